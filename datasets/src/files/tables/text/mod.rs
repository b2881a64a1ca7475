//! Tables as text: CSV in its dialects, JSON and JSON Lines.
//!
//! Each reads a sample from the start of the file to learn the layout and the type of each column, then streams the
//! whole file. A later cell that does not fit is an error, never a reason to drop its row or column.

mod bad_lines;
mod cell;
mod csv_file;
mod csv_layout;
mod decode;
mod delimiter;
mod json;
mod json_row;
mod jsonl;
pub(crate) mod list_fields;
mod long_strings;
mod records;
mod shape;
mod text_record;
mod texts;
mod totals;

use std::io;

pub(crate) use bad_lines::BadLines;
pub(crate) use cell::{push_vector, with_vectors};
pub(crate) use csv_file::{read as read_csv, read_tsv};
pub(crate) use decode::{as_utf8, copy_byte_order_mark, encoding, is_recoded, open_lines};
pub(crate) use json::{is_json, write_lines as write_json_lines};
pub(crate) use json_row::RowParser;
pub(crate) use jsonl::{
    ONE_A_LINE, begins_as_json_lines, first_keys, holds_arrays, line_too_long, names as jsonl_names,
    names_in_line, read as read_jsonl, scan as scan_jsonl,
};
pub(crate) use shape::Shape;
pub(crate) use texts::{copy_lines, find_header, for_each_kept_line, scan_lines};

use crate::memory::{fits_in_memory, shortage};

/// The sample ends after this many rows or bytes.
pub(crate) const SAMPLE_ROWS: usize = 1_000;
const SAMPLE_BYTES: usize = 2 << 20;
/// The longest row. It bounds the memory that a file without line breaks can take.
pub(crate) const MAX_ROW_BYTES: usize = 64 << 20;

/// Splitting a file does not help where one row exceeds the memory.
pub(crate) const LONG_ROW_REMEDY: &str = "provide more memory, or remove this row";

/// Checks that memory holds so many more bytes for one long row.
pub(crate) fn check_row_memory(bytes: u64) -> io::Result<()> {
    if fits_in_memory(bytes) {
        return Ok(());
    }
    Err(io::Error::new(io::ErrorKind::OutOfMemory, shortage(bytes, LONG_ROW_REMEDY)))
}

pub(crate) const NOT_UTF_8: &str = "invalid UTF-8; save the file as UTF-8, or name its encoding, which for Western text \
                                    from Windows is probably --encoding windows-1252";
