//! Reads a row group in batches whose decoded size is bounded.
//!
//! A footer gives the encoded size of a column. That bounds the decoded size, except where each text is stored as its
//! difference from the one before. There a batch is sized by what the last one decoded to.

use ::parquet::arrow::ProjectionMask;
use ::parquet::arrow::arrow_reader::{ParquetRecordBatchReader, ParquetRecordBatchReaderBuilder};
use ::parquet::basic::Encoding;
use ::parquet::file::metadata::{ColumnChunkMetaData, RowGroupMetaData};

use super::{BATCH_BYTES, ParquetFile, check_size};
use crate::files::error::Fault;
use crate::files::tables::columnar::TakeBatch;
use crate::files::write::array_bytes;
use crate::files::{FileError, memory};

pub(super) const MIN_BATCH_ROWS: usize = 16;
/// Limits a batch where later rows may be much longer than those before.
pub(super) const MAX_MEASURED_ROWS: usize = 1 << 10;
/// A reader is restarted once its batches are so many times too large, which costs the decoding of a page.
const TOLERANCE: usize = 4;

pub(super) fn shares_prefixes(chunk: &ColumnChunkMetaData) -> bool {
    chunk.encodings().any(|encoding| encoding == Encoding::DELTA_BYTE_ARRAY)
}

/// How many rows take about [`BATCH_BYTES`], if the last `rows` took so many `bytes`.
pub(super) fn measured_rows(rows: usize, bytes: usize) -> usize {
    (BATCH_BYTES as usize / bytes.div_ceil(rows.max(1)).max(1)).clamp(1, MAX_MEASURED_ROWS)
}

impl ParquetFile {
    /// How many rows of some stored columns take about `bytes`. Refuses a batch that memory cannot hold.
    pub(super) fn batch_rows(group: &RowGroupMetaData, stored: &[usize], bytes: u64) -> Result<usize, Fault> {
        check_size(group)?;
        let size = |&at: &usize| {
            group.column(at).uncompressed_size().max(group.column(at).num_values().saturating_mul(8))
        };
        let rows = group.num_rows().cast_unsigned();
        let row_bytes = stored.iter().map(size).fold(0, i64::saturating_add).cast_unsigned() / rows + 1;
        let batch_rows = (bytes / row_bytes).max(MIN_BATCH_ROWS as u64).min(rows);
        memory::check(row_bytes.saturating_mul(2 * batch_rows))?;
        Ok(batch_rows as usize)
    }

    /// The stored columns of some top-level ones, which are ascending.
    fn stored_columns(&self, roots: &[usize]) -> Vec<usize> {
        (0..self.roots.len()).filter(|&at| roots.binary_search(&self.roots[at]).is_ok()).collect()
    }

    fn reader(
        &self,
        position: usize,
        stored: &[usize],
        first_row: usize,
        batch_rows: usize,
    ) -> Result<ParquetRecordBatchReader, Fault> {
        let builder =
            ParquetRecordBatchReaderBuilder::new_with_metadata(self.file.try_clone()?, self.metadata.clone())
                .with_projection(ProjectionMask::leaves(
                    self.metadata.parquet_schema(),
                    stored.iter().copied(),
                ))
                .with_row_groups(vec![position])
                .with_batch_size(batch_rows);
        let builder = match &self.rows {
            Some(rows) => builder.with_limit(rows.end - first_row),
            None => builder,
        };
        Ok(if first_row > 0 { builder.with_offset(first_row) } else { builder }.build()?)
    }

    /// A reader of the first few rows of a top-level column.
    pub(super) fn head_reader(
        &self,
        position: usize,
        root: usize,
    ) -> Result<ParquetRecordBatchReader, Fault> {
        let stored = self.stored_columns(&[root]);
        let batch_rows = Self::batch_rows(self.metadata.metadata().row_group(position), &stored, 0)?;
        self.reader(position, &stored, 0, batch_rows)
    }

    /// Reads top-level columns of one row group.
    pub(super) fn read_group(
        &self,
        position: usize,
        roots: &[usize],
        take: &mut TakeBatch<'_>,
    ) -> Result<(), Fault> {
        let group = self.metadata.metadata().row_group(position);
        let stored = self.stored_columns(roots);
        let is_measured = |root: &usize| {
            self.stored_columns(&[*root]).into_iter().any(|at| shares_prefixes(group.column(at)))
        };
        let measured: Vec<usize> = match stored.iter().any(|&at| shares_prefixes(group.column(at))) {
            true => (0..roots.len()).filter(|&at| is_measured(&roots[at])).collect(),
            false => Vec::new(),
        };

        let most_rows = Self::batch_rows(group, &stored, BATCH_BYTES)?;
        let mut batch_rows = if measured.is_empty() { most_rows } else { most_rows.min(MIN_BATCH_ROWS) };
        let first_row = self.rows.as_ref().map_or(0, |rows| rows.start);
        let expected = self.rows.as_ref().map_or(group.num_rows().cast_unsigned(), |rows| rows.end as u64);
        let mut reader = self.reader(position, &stored, first_row, batch_rows)?;
        let mut rows = first_row;
        while let Some(batch) = reader.next() {
            let batch = batch.map_err(|error| self.damaged(roots, error))?;
            let is_first = rows == first_row;
            rows += batch.num_rows();
            take(&batch)?;

            if !measured.is_empty() && (rows as u64) < expected {
                let bytes = measured.iter().map(|&at| array_bytes(batch.column(at))).sum();
                let fitting = measured_rows(batch.num_rows(), bytes).max(MIN_BATCH_ROWS).min(most_rows);
                if (is_first && fitting > batch_rows) || fitting * TOLERANCE < batch_rows {
                    batch_rows = fitting;
                    reader = self.reader(position, &stored, rows, batch_rows)?;
                }
            }
        }

        match rows as u64 {
            got if got == expected => Ok(()),
            got => Err(FileError::Length { what: "rows of a column", got, expected }.into()),
        }
    }
}
