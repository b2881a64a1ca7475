//! `COPY ... FROM`: inserts rows in batches that each fit a block.

use tensor_chain::Operation;

use super::Session;
use super::statement::Work;
use crate::error::{Error, Result, SqlState};
use crate::execute::{Size, operation, too_large};
use crate::plan::{target_columns, writable};
use crate::table::Table;
use crate::value::{Column, Row, Value};

/// A `COPY ... FROM` in progress. Dropping it discards the rows of its last batch.
#[derive(Debug)]
pub struct CopyIn {
    table: Table,
    columns: Vec<Column>,
    /// The position in the table of each column.
    targets: Vec<usize>,
    batch: Vec<Operation>,
    size: Size,
    /// The rows of the earlier batches.
    written: u64,
    batches: u64,
}

impl CopyIn {
    /// The columns that each row must have.
    #[must_use]
    pub fn columns(&self) -> &[Column] {
        &self.columns
    }

    /// The rows of the batches that have been committed. They stay if the rest fails.
    #[must_use]
    pub const fn committed(&self) -> u64 {
        self.written
    }

    fn operation(&self, row: Row, dimension: usize) -> Result<Operation> {
        if row.len() != self.columns.len() {
            let message = format!("a row has {} values for {} columns", row.len(), self.columns.len());
            return Err(Error::new(SqlState::DATA_EXCEPTION, message));
        }
        let mut ordered = vec![Value::Null; 2];
        for ((value, column), &target) in row.into_iter().zip(&self.columns).zip(&self.targets) {
            let is_raw = column.name == "value" && matches!(value, Value::Bytes(_));
            ordered[target] = if is_raw { value } else { value.into_type(column.ty)? };
        }
        operation(self.table, ordered, dimension)
    }
}

impl Session {
    /// Begins a `COPY` into some columns of a table, or into its key and content if none is named.
    ///
    /// Outside a transaction, one that is larger than a block commits in batches and says so in a notice. Inside, it
    /// must fit the transaction.
    ///
    /// # Errors
    /// The table or a column cannot be written, or the transaction has failed.
    pub fn copy_in(&mut self, table: Table, columns: &[String]) -> Result<CopyIn> {
        self.canceller.reset();
        let names: Vec<_> = columns.iter().map(String::as_str).collect();
        let allowed = self.admit(false).and_then(|()| self.check_writable()).and_then(|()| writable(table));
        let targets =
            self.note(allowed.and_then(|()| target_columns(table, &names).map_err(|(_, error)| error)))?;
        let columns = targets
            .iter()
            .map(|&target| table.fields()[target])
            .map(|(name, ty)| Column::new(name, ty))
            .collect();
        Ok(CopyIn {
            table,
            columns,
            targets,
            batch: Vec::new(),
            size: Size::default(),
            written: 0,
            batches: 0,
        })
    }

    /// Adds rows. A text given for a column of another type is parsed.
    ///
    /// # Errors
    /// A row is invalid, or its key exists. The `COPY` has ended then, and the transaction has failed.
    pub async fn copy_rows(&mut self, copy: &mut CopyIn, rows: Vec<Row>) -> Result<()> {
        let result = self.add_rows(copy, rows).await;
        self.note(result)
    }

    /// Writes the last batch, and returns the number of rows.
    ///
    /// # Errors
    /// As for [`copy_rows`](Self::copy_rows).
    pub async fn finish_copy(&mut self, mut copy: CopyIn) -> Result<u64> {
        let result = self.write_batch(&mut copy).await;
        self.note(result)?;
        if copy.batches > 1 {
            self.inform(format!(
                "COPY committed {} rows in {} transactions, since one cannot hold them",
                copy.written, copy.batches
            ));
        }
        Ok(copy.written)
    }

    async fn add_rows(&mut self, copy: &mut CopyIn, rows: Vec<Row>) -> Result<()> {
        let dimension = self.budget().spend(self.database.dimension()).await?;
        for row in rows {
            let number = copy.written + copy.batch.len() as u64 + 1;
            let in_row = |error: Error| Error { message: format!("COPY row {number}: {error}"), ..error };
            let operation = copy.operation(row, dimension).map_err(in_row)?;
            copy.size = match copy.size.with(&operation) {
                Some(size) => size,
                None => {
                    self.forbid_transaction("COPY").map_err(|_| too_large())?;
                    self.write_batch(copy).await?;
                    Size::default().with(&operation).ok_or_else(too_large)?
                }
            };
            copy.batch.push(operation);
        }
        Ok(())
    }

    /// Each batch has the time of a statement.
    async fn write_batch(&mut self, copy: &mut CopyIn) -> Result<()> {
        let mut budget = self.budget();
        let batch = std::mem::take(&mut copy.batch);
        let (count, _) = Box::pin(self.write(&Work::Copy(copy.table, &batch), &mut budget)).await?;
        copy.written += count as u64;
        copy.batches += 1;
        Ok(())
    }
}
