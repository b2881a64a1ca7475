//! A column of texts from a table, or the lines of a file.

use std::path::Path;

use super::columns::{find, list};
use super::error::Fault;
use super::format::extension;
use super::{LoadError, NO_ROWS, memory, text};

/// Which columns [`load_texts`] reads.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct TextOptions {
    /// The column of texts (`--text`). Without it, a table must have only one column beside the ids.
    pub column: Option<String>,
    /// The column that holds an id for each row (`--id-column`).
    pub id_column: Option<String>,
}

impl TextOptions {
    /// Finds the columns among `names`, and records the choice in `found`.
    pub(super) fn choose(&self, names: &[&str], found: &mut Texts) -> Result<(usize, Option<usize>), Fault> {
        let id =
            self.id_column.as_deref().map(|name| find(names, name, "--id-column", "column")).transpose()?;
        let others: Vec<usize> = (0..names.len()).filter(|&at| Some(at) != id).collect();
        let text = match (&self.column, &*others) {
            (Some(name), _) => find(names, name, "--text", "column")?,
            (None, &[only]) => only,
            (None, _) => {
                let names = list(names.iter().copied());
                return Err(Fault::usage(format!("--text: name the column of texts; the file has {names}")));
            }
        };
        found.column = Some(names[text].to_owned());
        found.id_column = id.map(|id| names[id].to_owned());
        if id.is_some() {
            found.ids.get_or_insert_default();
        }
        Ok((text, id))
    }
}

/// Texts, and what [`load_texts`] found out while it read them.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Texts {
    /// One text for each row, and at least one. A null is empty.
    pub texts: Vec<String>,
    /// An id for each row, if [`TextOptions::id_column`] asked for them.
    pub ids: Option<Vec<String>>,
    /// `csv`, `tsv`, `jsonl`, `parquet` or `lines`.
    pub format: &'static str,
    /// The column that the texts came from; `None` for lines.
    pub column: Option<String>,
    /// The column that the ids came from.
    pub id_column: Option<String>,
    /// What the user should be told, such as rows that were skipped.
    pub warnings: Vec<String>,
}

impl Texts {
    pub(super) fn push(&mut self, text: String, id: Option<String>) -> Result<(), Fault> {
        if let (Some(ids), Some(id)) = (&mut self.ids, id) {
            memory::push(ids, id)?;
        }
        memory::push(&mut self.texts, text)
    }
}

/// Reads a column of texts from CSV with a header, JSON Lines, or Parquet, for [`tfidf`](crate::tfidf()).
///
/// A `.txt` has one text on each line, unless the options name a column: then it is CSV.
///
/// # Errors
/// A file that is damaged, has no rows or is no table; a wrong or missing column ([`LoadError::is_usage`]).
pub fn load_texts(path: &Path, options: &TextOptions) -> Result<Texts, LoadError> {
    read(path, options).map_err(|fault| LoadError { path: path.to_owned(), fault })
}

type Decoder = fn(&Path, &TextOptions) -> Result<Texts, Fault>;

fn read(path: &Path, options: &TextOptions) -> Result<Texts, Fault> {
    let metadata = path.metadata()?;
    let extension = match extension(path) {
        _ if metadata.is_dir() => "parquet".to_owned(),
        _ if !metadata.is_file() => {
            return Err(Fault::content("not a regular file; save the data to a file first"));
        }
        outer if outer == "gz" => extension(&path.with_extension("")),
        outer => outer,
    };
    let (format, decode): (_, Decoder) = match &*extension {
        "txt" if *options == TextOptions::default() => ("lines", |path, _| text::read_lines(path)),
        "csv" | "txt" => ("csv", |path, options| text::read_csv_texts(path, b"|;\t,", options)),
        "tsv" | "tab" => ("tsv", |path, options| text::read_csv_texts(path, b"\t", options)),
        "jsonl" | "ndjson" => ("jsonl", text::read_jsonl_texts),
        #[cfg(feature = "parquet")]
        "parquet" | "parq" | "pq" => ("parquet", super::parquet_file::read_texts),
        _ => return Err(Fault::usage("--text reads .csv, .tsv, .jsonl, .parquet and .txt files")),
    };
    let found = decode(path, options)?;
    if found.texts.is_empty() { Err(Fault::content(NO_ROWS)) } else { Ok(Texts { format, ..found }) }
}
