//! Cuts a shard of Parquet or Arrow into batches of cells, and copies its kept rows.

use std::fs::File;
use std::io;

use super::batch::Content;
use super::{Batch, BatchSink, Shard, TextColumns};
use crate::files::LoadError;
use crate::files::cells::field::Field;
use crate::files::error::Fault;
use crate::files::tables::added_columns::AddedColumn;
use crate::files::tables::arrow_file;
use crate::files::tables::encoding::{Encoding, Keep};
use crate::files::tables::range_index::RangeIndex;

impl Shard {
    /// The number of rows of a shard that has no lines.
    pub(crate) fn declared_rows(&self) -> Result<usize, LoadError> {
        if self.bytes() == 0 {
            return Ok(0);
        }
        Ok(self.part.declared_rows().map_err(|fault| self.error(fault))?.unwrap_or(0))
    }

    /// The index that pandas has stored as a range, unless it only numbers the rows.
    pub(crate) fn range_index(&self) -> Option<RangeIndex> {
        self.part.range_index().filter(|range| !range.only_numbers_rows())
    }

    /// Writes the rows of Parquet or Arrow for which `keep` is true in turn, with the shard's schema and metadata.
    /// With the `index` of the first shard, its own becomes a column. The `new` columns follow.
    pub(crate) fn copy_columns(
        &self,
        index: Option<&RangeIndex>,
        new: Vec<AddedColumn>,
        keep: &mut Keep<'_>,
        file: File,
    ) -> io::Result<()> {
        let copy = || {
            let mut added = Vec::new();
            if let Some(first) = index {
                let names = self.part.with_nesting().names(true)?;
                added.extend(AddedColumn::index(first, std::iter::once(self.part.range_index()), &names));
            }
            added.extend(new);

            let sources = [&self.part.source];
            match self.part.encoding {
                #[cfg(feature = "parquet")]
                Encoding::Parquet => {
                    crate::files::tables::parquet_file::copy(&sources, &added, keep, file, None)
                }
                // Only several parts can cause a warning.
                _ => arrow_file::copy(&sources, &added, keep, file).map(drop),
            }
        };
        copy().map_err(|fault| fault.into_io_error(self.path()))
    }

    /// Whether it is Arrow without rows, whose columns need not be those of the other shards.
    pub(crate) fn is_empty_arrow(&self) -> bool {
        matches!(self.part.encoding, Encoding::Arrow) && self.declared_rows().is_ok_and(|rows| rows == 0)
    }

    pub(crate) const fn is_npy(&self) -> bool {
        matches!(self.part.encoding, Encoding::Npy)
    }

    pub(super) fn read_cells<S: BatchSink>(
        &self,
        columns: &TextColumns,
        sink: &mut S,
    ) -> Result<usize, S::Error> {
        let bytes_per_row = self.bytes() as f64 / self.declared_rows()?.max(1) as f64;
        let mut pending = Pending::default();
        let mut refusal = None;
        let scanned = self.scan(columns, &mut |fields| {
            pending.add_row(fields);
            if pending.memory < sink.batch_bytes() {
                return Ok(());
            }

            let batch = pending.take();
            sink.push(batch, (pending.first_row as f64 * bytes_per_row) as u64).map_err(|error| {
                // Only a fault can end a scan.
                refusal = Some(error);
                Fault::content("stopped")
            })
        });
        if let Some(error) = refusal {
            return Err(error);
        }

        scanned.map_err(|fault| self.error(fault))?;
        sink.push(pending.take(), self.bytes())?;
        Ok(pending.first_row)
    }
}

/// The batch that is being filled.
#[derive(Default)]
struct Pending {
    first_row: usize,
    rows: usize,
    memory: usize,
    cells: Vec<Field>,
}

impl Pending {
    fn add_row(&mut self, fields: &mut [Field]) {
        for field in fields {
            self.memory += size_of::<Field>() + field.text.as_ref().map_or(0, String::len);
            self.cells.push(std::mem::take(field));
        }
        self.rows += 1;
    }

    fn take(&mut self) -> Batch {
        let next = Self { first_row: self.first_row + self.rows, ..Self::default() };
        let Self { first_row, rows, memory, cells } = std::mem::replace(self, next);
        Batch { first_row, rows, memory, content: Content::Cells(cells) }
    }
}
