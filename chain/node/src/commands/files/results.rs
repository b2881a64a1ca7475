//! Streams the result rows of a command to `--out` or to stdout, and prints the final report.

use std::fmt::{self, Display};
use std::path::Path;

use serde::Serialize;
use tensor_datasets::files::write::{Cell, Column, ColumnType, FileFormat, Record, TableWriter};

use super::destination::Destination;
use super::input::{Description, Input};
use crate::config::{Config, Format};
use crate::exit::{Failure, OutputError};
use crate::format::{counted, grouped, significant};
use crate::output;

/// Rows in the table on stdout.
const PREVIEW_ROWS: usize = 20;
/// Characters of an id in the table on stdout.
const PREVIEW_ID_CHARS: usize = 40;
/// JSON for stdout is flushed at this size.
const JSON_BUFFER_BYTES: usize = 64 << 10;

/// A column of ids, looked up by the row number in another column. It is left out if the input has no ids.
pub(super) struct IdColumn<'a> {
    pub(super) name: &'static str,
    /// Position of the column that holds the row number.
    pub(super) row_column: usize,
    pub(super) input: &'a Input,
}

/// The result table of a command. Keeps only its first rows in memory.
pub(in crate::commands) struct Results<'a> {
    columns: Vec<Column>,
    ids: Vec<(usize, &'a [String])>,
    /// Reused for every row.
    cells: Vec<Cell<'a>>,
    sink: Sink,
    /// Another output file, which is committed after `--out`.
    companion: Option<Destination>,
    preview: Vec<Vec<String>>,
    count: u64,
}

/// Where all rows go.
enum Sink {
    File(Box<Destination>, TableWriter),
    /// `--output json` without `--out`: a program needs every row, so the array `results` is streamed to stdout.
    Json(Vec<u8>),
    Discard,
}

/// A row number, rank or cluster number as a cell.
pub(in crate::commands) fn integer(value: usize) -> Cell<'static> {
    Cell::Integer(i64::try_from(value).unwrap_or(i64::MAX))
}

impl<'a> Results<'a> {
    pub(super) fn new(
        config: &Config,
        out: Option<Destination>,
        columns: &[Column],
        id_columns: &[IdColumn<'a>],
    ) -> Result<Self, Failure> {
        Self::with_texts(config, out, columns, id_columns, &[])
    }

    /// With `--text`, adds the text beside each of `id_columns`, under the names `text_names`.
    pub(super) fn with_texts(
        config: &Config,
        out: Option<Destination>,
        columns: &[Column],
        id_columns: &[IdColumn<'a>],
        text_names: &[&'static str],
    ) -> Result<Self, Failure> {
        let (mut columns, mut ids) = (columns.to_vec(), Vec::new());
        for column in id_columns {
            if let Some(values) = column.input.ids() {
                columns.push(Column::new(column.name, ColumnType::Text));
                ids.push((column.row_column, values));
            }
        }
        for (column, &name) in id_columns.iter().zip(text_names) {
            if let Some(texts) = column.input.texts() {
                columns.push(Column::new(name, ColumnType::Text));
                ids.push((column.row_column, texts));
            }
        }
        let sink = match (out, config.output) {
            (Some(out), _) => {
                let table = out.write(|file| TableWriter::new(file, out.format(), &columns))?;
                Sink::File(Box::new(out), table)
            }
            (None, Format::Json) => Sink::Json(b"{\n  \"results\": [".to_vec()),
            (None, Format::Table) => Sink::Discard,
        };
        Ok(Self { columns, ids, cells: Vec::new(), sink, companion: None, preview: Vec::new(), count: 0 })
    }

    /// The results of a command that reads no data file.
    pub(in crate::commands) fn without_input(
        config: &Config,
        out: Option<&Path>,
        columns: &[Column],
    ) -> Result<Self, Failure> {
        let out = out.map(|out| Destination::open("--out", out, FileFormat::TABLES, &[])).transpose()?;
        Self::new(config, out, columns, &[])
    }

    /// Like [`finish`](Self::finish), for a command that reads no data file.
    pub(in crate::commands) fn finish_without_input(
        self,
        config: &Config,
        summary: impl Display + Serialize,
    ) -> Result<(), Failure> {
        self.finish(config, &[], summary)
    }

    /// Commits another, complete output file after `--out`, so that a failure there changes neither.
    ///
    /// Without `--out` it is committed at once: a reader that closes stdout early ends the command with success.
    pub(super) fn commit_last(&mut self, file: Destination) -> Result<(), Failure> {
        if matches!(self.sink, Sink::File(..)) {
            self.companion = Some(file);
        } else {
            file.commit()?;
        }
        Ok(())
    }

    /// Appends a row. The ids are added here.
    pub(in crate::commands) fn push(&mut self, numbers: &[Cell<'a>]) -> Result<(), Failure> {
        self.cells.clear();
        self.cells.extend_from_slice(numbers);
        for &(row_column, ids) in &self.ids {
            if let Cell::Integer(row) = numbers[row_column] {
                self.cells.push(Cell::Text(&ids[row as usize]));
            }
        }
        if self.preview.len() < PREVIEW_ROWS {
            self.preview.push(self.cells.iter().map(preview_text).collect());
        }
        match &mut self.sink {
            Sink::File(out, table) => table.row(&self.cells).map_err(|error| out.failure(error))?,
            Sink::Json(buffer) => {
                buffer.extend_from_slice(if self.count == 0 { b"\n    " } else { b",\n    " });
                let record = Record::new(&self.columns, &self.cells);
                serde_json::to_writer(&mut *buffer, &record).map_err(OutputError::Json)?;
                if buffer.len() >= JSON_BUFFER_BYTES {
                    output::bytes(buffer)?;
                    buffer.clear();
                }
            }
            Sink::Discard => {}
        }
        self.count += 1;
        Ok(())
    }

    /// Completes the output file and prints the first rows with the command's summary.
    pub(super) fn finish(
        self,
        config: &Config,
        inputs: &[&Input],
        summary: impl Display + Serialize,
    ) -> Result<(), Failure> {
        let Self { columns, sink, companion, preview, count, .. } = self;
        let inputs = inputs.iter().map(|input| input.describe()).collect();
        let mut report = Report { inputs, summary, count, out: None, columns, preview };
        match sink {
            Sink::File(out, table) => {
                table.finish().map_err(|error| out.failure(error))?;
                report.out = Some(out.commit()?);
                companion.map(Destination::commit).transpose()?;
            }
            Sink::Json(mut buffer) => {
                // The fields of the report continue the object that `results` began.
                let fields = serde_json::to_string_pretty(&report).map_err(OutputError::Json)?;
                buffer.extend_from_slice(format!("\n  ],{}\n", &fields[1..]).as_bytes());
                return Ok(output::bytes(&buffer)?);
            }
            Sink::Discard => {}
        }
        Ok(output::answer(config.output, &report)?)
    }
}

fn preview_text(cell: &Cell<'_>) -> String {
    match *cell {
        Cell::Integer(value) => value.to_string(),
        Cell::Float(value) => significant(value),
        Cell::Text(text) => {
            // A line break or an escape sequence in an id must not reach the terminal.
            let mut characters = text.chars().map(|c| if c.is_control() { ' ' } else { c });
            let mut shown: String = characters.by_ref().take(PREVIEW_ID_CHARS).collect();
            shown.extend(characters.next().map(|_| '…'));
            shown
        }
        other => format!("{other:?}"),
    }
}

#[derive(Serialize)]
struct Report<S> {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    inputs: Vec<Description>,
    #[serde(flatten)]
    summary: S,
    /// Rows of the whole result.
    count: u64,
    out: Option<String>,
    #[serde(skip)]
    columns: Vec<Column>,
    #[serde(skip)]
    preview: Vec<Vec<String>>,
}

impl<S: Display> Display for Report<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let header: Vec<_> = self.columns.iter().map(|column| column.name.to_owned()).collect();
        let lines = || std::iter::once(&header).chain(&self.preview);
        let width = |column: usize| lines().map(|line| line[column].chars().count()).max().unwrap_or(0);
        let widths: Vec<_> = (0..header.len()).map(width).collect();
        for line in lines() {
            let padded = line.iter().zip(&self.columns).zip(&widths).map(|((text, column), &width)| {
                if column.kind == ColumnType::Text {
                    format!("{text:<width$}")
                } else {
                    format!("{text:>width$}")
                }
            });
            writeln!(f, "{}", padded.collect::<Vec<_>>().join("  ").trim_end())?;
        }
        writeln!(f, "\n{}", self.summary)?;
        let rows = counted(self.count, "row");
        match &self.out {
            Some(out) => write!(f, "wrote {rows} to {out}"),
            None if self.count > self.preview.len() as u64 => {
                let shown = grouped(self.preview.len() as u64);
                write!(f, "showing {shown} of {rows}; --out FILE writes all of them")
            }
            None => write!(f, "{rows}"),
        }
    }
}
