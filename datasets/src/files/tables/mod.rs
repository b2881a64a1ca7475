//! Files of named columns: CSV, JSON, Excel, Parquet and Arrow, and the shards of a corpus.
//!
//! `files/format.rs` picks the decoder. It reads the vectors or the texts, and a `table` serves the other columns later.

pub(crate) mod added_columns;
pub(super) mod arrow_file;
pub(super) mod columnar;
pub(super) mod encoding;
pub(crate) mod new_columns;
#[cfg(feature = "parquet")]
pub(super) mod parquet_file;
pub(crate) mod range_index;
pub(crate) mod shards;
pub(super) mod table;
pub(super) mod text;
pub(super) mod workbook;
