//! Writers for results: tables as CSV, TSV, JSON Lines, Parquet or Excel, and matrices also as `.npy` or `.npz`.
//!
//! Every writer streams, so its memory does not grow with the number of rows. The caller opens the file, and decides
//! whether to replace it atomically.
//!
//! ```
//! use tensor_datasets::files::write::{Cell, Column, ColumnType, FileFormat, TableWriter};
//! let dir = tempfile::tempdir()?;
//! let path = dir.path().join("scores.csv");
//! let columns = [Column::new("id", ColumnType::Text), Column::new("score", ColumnType::Float)];
//! let mut table = TableWriter::new(std::fs::File::create(&path)?, FileFormat::Csv, &columns)?;
//! table.row(&[Cell::Text("=1+1"), Cell::Float(-0.5)])?;
//! table.finish()?;
//! assert_eq!(std::fs::read_to_string(&path)?, "id,score\n'=1+1,-0.5\n");
//! # Ok::<(), std::io::Error>(())
//! ```

pub(super) mod changes;
mod csv_table;
mod excel_table;
mod format;
mod matrix;
#[cfg(feature = "parquet")]
mod parquet_arrays;
#[cfg(feature = "parquet")]
mod parquet_categories;
#[cfg(feature = "parquet")]
mod parquet_fields;
#[cfg(feature = "parquet")]
mod parquet_group;
#[cfg(feature = "parquet")]
mod parquet_table;
mod record;
mod table;
#[cfg(feature = "parquet")]
mod text_buffer;
pub(super) mod zip_output;

pub use csv_table::looks_like_formula;
pub use format::FileFormat;
pub(crate) use matrix::{CENTRE, CENTRED_CODES, CODES};
pub use matrix::{write_int8, write_int8_around, write_matrix, write_matrix_on, write_wide_matrix};
#[cfg(feature = "parquet")]
pub(super) use parquet_arrays::{
    ArrayColumn, ArrayTable, ArrayType, array_bytes, float_bytes_in_list, rebuilt_type,
};
#[cfg(feature = "parquet")]
pub(super) use parquet_categories::Categories;
#[cfg(feature = "parquet")]
pub(super) use parquet_group::{EncodedGroup, FileWriter, GroupEncoder};
#[cfg(feature = "parquet")]
pub(super) use parquet_table::io_error as parquet_io_error;
pub use record::{Cell, Column, ColumnType, Record};
pub use table::{PIECE_BYTES, TableWriter, TakeRow};
