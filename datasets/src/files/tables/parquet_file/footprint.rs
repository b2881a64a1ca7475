//! What the footer of a Parquet file says about the cost of reading it.

use ::parquet::file::metadata::{ParquetMetaData, RowGroupMetaData};
use ::parquet::file::reader::FileReader;

use super::open;
use crate::files::error::{Fault, without_panic};
use crate::files::source::Source;

/// Most writers end a page at this size, but look at the size only after so many rows.
const PAGE_BYTES: u64 = if cfg!(test) { 64 } else { 1 << 20 };
const ROWS_BETWEEN_CHECKS: u64 = if cfg!(test) { 1 } else { 1_024 };
const DUCKDB_PAGE_BYTES: u64 = 100 << 20;
/// A reader holds the dictionary, and a page both compressed and not.
const PAGES_IN_MEMORY: u64 = 3;

#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Footprint {
    pub(crate) rows: usize,
    /// An estimate of the bytes that a reader of the largest column holds. It never holds a whole row group.
    pub(crate) memory: u64,
}

impl Footprint {
    pub(crate) fn of(source: &Source) -> Result<Self, Fault> {
        let reader = without_panic(|| open(source))?;
        let mut footprint = Self::default();
        for group in reader.metadata().row_groups() {
            footprint.memory = footprint.memory.max(reader_bytes(reader.metadata(), group));
            footprint.rows = footprint.rows.saturating_add(group.num_rows().cast_unsigned() as usize);
        }
        Ok(footprint)
    }
}

/// As [`Footprint::memory`], for one row group of a file.
pub(super) fn reader_bytes(file: &ParquetMetaData, group: &RowGroupMetaData) -> u64 {
    page_bytes(file, group).saturating_mul(PAGES_IN_MEMORY)
}

/// An estimate of the largest page of a row group.
pub(super) fn page_bytes(file: &ParquetMetaData, group: &RowGroupMetaData) -> u64 {
    let writer = file.file_metadata().created_by().unwrap_or_default();
    let page_limit = if writer.starts_with("DuckDB") { DUCKDB_PAGE_BYTES } else { PAGE_BYTES };

    let sizes = group.columns().iter().map(|column| column.uncompressed_size().cast_unsigned());
    let chunk = sizes.max().unwrap_or(0);
    let excess = (chunk / group.num_rows().cast_unsigned().max(1)).saturating_mul(ROWS_BETWEEN_CHECKS);
    chunk.min(page_limit.saturating_add(excess))
}
