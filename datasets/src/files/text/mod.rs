//! Tables as text: CSV in its dialects, and JSON Lines.
//!
//! Both read a sample from the start of the file to learn the layout and the type of each column, then stream the
//! whole file. A later cell that does not fit is an error, never a reason to drop its row or column.

mod cell;
mod csv_file;
mod csv_layout;
mod decode;
mod jsonl;
mod texts;

pub(super) use csv_file::{read as read_csv, read_tsv};
pub(super) use jsonl::{read as read_jsonl, read_texts as read_jsonl_texts};
pub(super) use texts::{read_csv as read_csv_texts, read_lines};

/// The sample ends after this many rows or bytes.
const SAMPLE_ROWS: usize = 1_000;
const SAMPLE_BYTES: usize = 2 << 20;
/// The longest row. It bounds the memory that a file without line breaks can take.
const MAX_ROW_BYTES: usize = 64 << 20;
