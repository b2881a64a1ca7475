//! The columns of each export, and the text form of values.

use std::borrow::Cow;

use tensor_client::text::hex;
use tensor_datasets::files::write::{Cell, Column, ColumnType, FileFormat, TableWriter, looks_like_formula};
use tensor_tools::commands::files::Destination;

use super::ExportKind;
use super::writes::{Value, Write};
use crate::exit::{Exit, Failure};
use tensor_client::at::rfc3339;

const MAX_QUOTED_CHARS: usize = 60;

const KEY: Column = Column::new("key", ColumnType::Text);
const HEIGHT: Column = Column::new("height", ColumnType::Integer);
const SHARD: Column = Column::new("shard", ColumnType::Integer);
const TIME: Column = Column::new("time", ColumnType::Text);
const OPERATION: Column = Column::new("operation", ColumnType::Text);
const ENCODING: Column = Column::new("encoding", ColumnType::Text);
const VALUE: Column = Column::new("value", ColumnType::Text);

/// A table that is being written.
pub(super) struct Rows<'a> {
    kind: ExportKind,
    destination: &'a Destination,
    /// Whether the rows are from several shards, so that each height needs its shard.
    has_shards: bool,
    /// Started with the first row, which gives the dimension of the vectors.
    table: Option<TableWriter>,
    dim: usize,
    count: u64,
}

impl<'a> Rows<'a> {
    pub(super) const fn new(kind: ExportKind, destination: &'a Destination, has_shards: bool) -> Self {
        Self { kind, destination, has_shards, table: None, dim: 0, count: 0 }
    }

    pub(super) fn add(&mut self, shard: u16, write: &Write) -> Result<(), Failure> {
        let (key, height) = (Cell::Text(&write.key), Cell::Integer(write.height.cast_signed()));
        check_cell(self.destination, "the key", &write.key)?;
        if let (ExportKind::Vectors, Some(Value::Vector(vector))) = (self.kind, &write.value) {
            let vector = vector.to_sparse().to_dense();
            self.check_dim(&write.key, vector.len())?;
            return self.row(&[key, Cell::Vector(&vector)]);
        }
        let (encoding, value) = self.text(write.value.as_ref());
        let (encoding, value) = (Cell::Text(encoding), Cell::Text(&value));
        let (shard, unused) = (Cell::Integer(shard.into()), usize::from(!self.has_shards));
        if self.kind == ExportKind::History {
            let (time, operation) = (rfc3339(write.timestamp_ms), write.operation.to_string());
            return self.row(
                &[shard, height, Cell::Text(&time), key, Cell::Text(&operation), encoding, value][unused..],
            );
        }
        self.row(&[shard, key, height, encoding, value][unused..])
    }

    /// Completes the file and returns its number of rows.
    pub(super) fn finish(mut self) -> Result<u64, Failure> {
        if self.kind == ExportKind::Vectors && self.count == 0 {
            let message = "no key holds a vector; `export state` writes values of every kind";
            return Err(Failure::new(Exit::Failed, message));
        }
        let table = self.table.take().map_or_else(|| self.start(), Ok)?;
        table.finish().map_err(|error| self.destination.failure(error))?;
        Ok(self.count)
    }

    fn check_dim(&mut self, key: &str, dim: usize) -> Result<(), Failure> {
        if self.count == 0 {
            self.dim = dim;
        }
        let reason = match dim {
            0 => "has no components".to_owned(),
            _ if dim != self.dim => format!("has dimension {dim}, but those before it have {}", self.dim),
            _ => return Ok(()),
        };
        let message =
            format!("the vector of {key:?} {reason}; choose keys with --prefix, or use `export state`");
        Err(Failure::new(Exit::Failed, message))
    }

    /// The encoding and the text of a value. Bytes that a format would alter are hexadecimal.
    fn text<'v>(&self, value: Option<&'v Value>) -> (&'static str, Cow<'v, str>) {
        let survives = |text: &str| !(text.contains('\0') || is_altered(self.destination, text));
        match value {
            None => ("none", Cow::Borrowed("")),
            Some(Value::Vector(vector)) => {
                ("vector", Cow::Owned(format!("{:?}", vector.to_sparse().to_dense())))
            }
            Some(Value::Bytes(bytes)) => match str::from_utf8(bytes) {
                Ok(text) if survives(text) => ("text", Cow::Borrowed(text)),
                _ => ("hex", Cow::Owned(hex(bytes))),
            },
        }
    }

    fn row(&mut self, cells: &[Cell<'_>]) -> Result<(), Failure> {
        let table = self.table.take().map_or_else(|| self.start(), Ok)?;
        self.table.insert(table).row(cells).map_err(|error| self.destination.failure(error))?;
        self.count += 1;
        Ok(())
    }

    fn start(&self) -> Result<TableWriter, Failure> {
        let mut columns = match self.kind {
            ExportKind::State | ExportKind::Documents => vec![KEY, HEIGHT, ENCODING, VALUE],
            ExportKind::History => vec![HEIGHT, TIME, KEY, OPERATION, ENCODING, VALUE],
            // No height: in CSV, `import` would take it for a component.
            ExportKind::Vectors => vec![KEY, Column::new("vector", ColumnType::Vector(self.dim))],
        };
        if self.has_shards && self.kind != ExportKind::Vectors {
            columns.insert(0, SHARD);
        }
        Ok(self.destination.write(|file| TableWriter::new(file, self.destination.format(), &columns))?)
    }
}

/// Whether a text does not read back as it is. CSV puts a `'` before a formula, and a sheet's readers trim spaces.
fn is_altered(destination: &Destination, text: &str) -> bool {
    match destination.format() {
        FileFormat::Csv | FileFormat::Tsv => looks_like_formula(text) || text.trim() != text,
        FileFormat::Excel => text.trim() != text,
        _ => false,
    }
}

/// Refuses a text that would not read back as it is.
pub(super) fn check_cell(destination: &Destination, what: &str, text: &str) -> Result<(), Failure> {
    if !is_altered(destination, text) {
        return Ok(());
    }
    let start: String = text.chars().take(MAX_QUOTED_CHARS).collect();
    let message = format!(
        "this format cannot keep {what} {start:?}, which looks like a formula or has spaces around it; export to \
         .parquet or .jsonl"
    );
    Err(Failure::new(Exit::Failed, message))
}
