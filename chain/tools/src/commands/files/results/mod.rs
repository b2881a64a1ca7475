//! Streams the result rows of a command to `--out` or to stdout, and prints the final report.

mod layout;
mod scored;

use std::collections::BTreeMap;
use std::fmt::{self, Display};
use std::path::Path;

use serde::Serialize;
use tensor_datasets::files::Heading;
use tensor_datasets::files::write::{Cell, Column, ColumnType, FileFormat, Record, TableWriter};

use self::layout::Layout;
pub(super) use self::layout::Side;
use self::scored::Pieces;
pub(super) use self::scored::ScoredRow;
use super::destination::Destination;
use super::input::{Description, Input};
use crate::config::{Config, Format};
use crate::exit::{Failure, OutputError};
use crate::format::{counted, grouped, significant};
use crate::{notice, output};

/// Rows in the table on stdout.
pub(super) const PREVIEW_ROWS: usize = 20;
/// Characters of an id in the table on stdout.
const PREVIEW_ID_CHARS: usize = 40;
/// JSON for stdout is flushed at this size.
const JSON_BUFFER_BYTES: usize = 64 << 10;

/// The result table of a command. Its memory does not grow with its rows.
pub struct Results<'a> {
    layout: Layout<'a>,
    /// Only for a file.
    pieces: Pieces,
    /// Reused for every row.
    cells: Vec<Cell<'a>>,
    sink: Sink,
    /// The flag that names the file of the sink.
    pub(super) flag: &'static str,
    /// Other output files, which are committed after that of the sink.
    companions: Vec<Commit>,
    /// With `--out -`, the summary goes to stderr.
    is_stdout_taken: bool,
    preview: Vec<Vec<String>>,
    count: u64,
}

/// Gives a complete output its name.
type Commit = Box<dyn FnOnce() -> Result<(), Failure>>;

/// Where all rows go.
enum Sink {
    File(Box<Destination>, TableWriter),
    /// `--output json` without `--out`: a program needs every row, so the array `results` is streamed to stdout.
    Json(Vec<u8>),
    Discard,
}

/// A row number, rank or cluster number as a cell.
pub fn integer(value: usize) -> Cell<'static> {
    Cell::Integer(i64::try_from(value).unwrap_or(i64::MAX))
}

impl<'a> Results<'a> {
    pub(super) fn new(
        config: &Config,
        out: Option<Destination>,
        columns: &[Column],
        sides: &[Side<'a>],
        keep: &[String],
    ) -> Result<Self, Failure> {
        let format = out
            .as_ref()
            .map(Destination::format)
            .or((config.output == Format::Json).then_some(FileFormat::JsonLines));
        let layout = Layout::new(columns, sides, keep, format)?;
        if let Some((format, side)) = format.zip(sides.first()) {
            side.input.add_warnings(config, Heading::warnings(&layout.kept.headings, format));
        }
        let is_stdout_taken = out.as_ref().is_some_and(Destination::is_piped);
        let sink = match (out, config.output) {
            (Some(out), _) => {
                let table = out.write(|file| layout.kept.writer(file, out.format(), &layout.columns))?;
                Sink::File(Box::new(out), table)
            }
            (None, Format::Json) => Sink::Json(b"{\n  \"results\": [".to_vec()),
            (None, Format::Table) => Sink::Discard,
        };

        Ok(Self {
            layout,
            pieces: Pieces::new(config.threads),
            cells: Vec::new(),
            sink,
            flag: "out",
            companions: Vec::new(),
            is_stdout_taken,
            preview: Vec::new(),
            count: 0,
        })
    }

    /// The results of a command that reads no data file.
    pub fn without_input(config: &Config, out: Option<&Path>, columns: &[Column]) -> Result<Self, Failure> {
        let out = out.map(|out| Destination::open("--out", out, FileFormat::TABLES, &[])).transpose()?;
        Self::new(config, out, columns, &[], &[])
    }

    /// Like [`finish`](Self::finish), for a command that reads no data file.
    pub fn finish_without_input(
        self,
        config: &Config,
        summary: impl Display + Serialize,
    ) -> Result<(), Failure> {
        self.finish(config, &[], summary)
    }

    /// Commits another, complete output file after `--out`, so that a failure there changes neither.
    ///
    /// If the rows go to stdout it is committed at once: a reader that closes stdout ends the command with success.
    pub(super) fn commit_last(&mut self, file: Destination) -> Result<(), Failure> {
        file.finish()?;
        self.commit_last_with(|| file.commit().map(drop))
    }

    /// Like [`commit_last`](Self::commit_last), for any kind of output.
    pub(super) fn commit_last_with(
        &mut self,
        commit: impl FnOnce() -> Result<(), Failure> + 'static,
    ) -> Result<(), Failure> {
        match &self.sink {
            Sink::File(out, _) if !out.is_piped() => self.companions.push(Box::new(commit)),
            _ => commit()?,
        }
        Ok(())
    }

    /// Writes nothing to stdout, which another output needs.
    pub(super) fn leave_the_pipe(&mut self) {
        self.is_stdout_taken = true;
        if matches!(self.sink, Sink::Json(_)) {
            self.sink = Sink::Discard;
        }
    }

    /// As [`push`](Self::push), and faster for millions of rows. A result must not get rows in both ways.
    #[inline]
    pub(super) fn push_scored(&mut self, row: ScoredRow) -> Result<(), Failure> {
        if self.preview.len() < PREVIEW_ROWS || matches!(self.sink, Sink::Json(_)) {
            let mut cells = Vec::new();
            row.write_cells(&self.layout, &mut cells);
            if !matches!(self.sink, Sink::File(..)) {
                return self.push_complete(&cells);
            }
            self.add_to_preview(&cells);
        }
        if let Sink::File(out, table) = &mut self.sink {
            self.pieces.push(row, &self.layout, table).map_err(|error| out.failure(error))?;
        }
        self.count += 1;
        Ok(())
    }

    /// Appends a row. Here the rows of the sides get their numbers in the file, and their ids, texts and kept cells.
    pub fn push(&mut self, numbers: &[Cell<'a>]) -> Result<(), Failure> {
        let mut cells = std::mem::take(&mut self.cells);
        cells.clear();
        cells.extend_from_slice(numbers);
        self.layout.complete(&mut cells);

        let pushed = self.push_complete(&cells);
        self.cells = cells;
        pushed
    }

    /// Appends a row that has its ids and texts already.
    pub(super) fn push_complete(&mut self, cells: &[Cell<'_>]) -> Result<(), Failure> {
        self.add_to_preview(cells);
        let kept = self.layout.kept.of(cells);
        match &mut self.sink {
            Sink::File(out, table) => table.row_with(cells, &kept).map_err(|error| out.failure(error))?,
            Sink::Json(buffer) => {
                buffer.extend_from_slice(if self.count == 0 { b"\n    " } else { b",\n    " });
                let record = Record::new(&self.layout.columns, cells).with(&self.layout.kept.headings, &kept);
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

    fn add_to_preview(&mut self, cells: &[Cell<'_>]) {
        if self.preview.len() < PREVIEW_ROWS {
            let shown = self.layout.kept.shown(cells);
            let kept = shown.iter().map(|text| Cell::Text(text));
            self.preview.push(cells.iter().copied().chain(kept).map(preview_text).collect());
        }
    }

    /// Whether the preview is full, and there is no other output.
    pub(super) const fn only_counts(&self) -> bool {
        matches!(self.sink, Sink::Discard) && self.preview.len() >= PREVIEW_ROWS
    }

    pub(super) const fn count_row(&mut self) {
        self.count += 1;
    }

    /// Completes the output file and prints the first rows with the command's summary.
    pub(super) fn finish(
        self,
        config: &Config,
        inputs: &[&Input],
        summary: impl Display + Serialize,
    ) -> Result<(), Failure> {
        self.finish_described(config, inputs.iter().map(|input| input.describe()).collect(), summary)
    }

    /// Like [`finish`](Self::finish), for inputs that need not be in memory.
    pub(super) fn finish_described(
        self,
        config: &Config,
        inputs: Vec<Description>,
        summary: impl Display + Serialize,
    ) -> Result<(), Failure> {
        let Self { layout, mut pieces, sink, flag, companions, is_stdout_taken, preview, count, .. } = self;
        let own =
            layout.columns.iter().map(|column| (column.name.to_owned(), column.kind == ColumnType::Text));
        let kept = layout.kept.headings.iter().map(|heading| (preview_text(Cell::Text(&heading.name)), true));
        let columns = own.chain(kept).collect();
        let file = BTreeMap::from([(flag, None)]);
        let mut report = Report { inputs, summary, count, file, columns, preview };
        match sink {
            Sink::File(out, mut table) => {
                pieces
                    .flush(&layout, &mut table)
                    .and_then(|()| table.finish())
                    .map_err(|error| out.failure(error))?;
                report.file.insert(flag, Some(out.commit()?));
                companions.into_iter().try_for_each(|commit| commit())?;
            }
            Sink::Json(mut buffer) => {
                // The fields of the report continue the object that `results` began.
                let fields = serde_json::to_string_pretty(&report).map_err(OutputError::Json)?;
                buffer.extend_from_slice(format!("\n  ],{}\n", &fields[1..]).as_bytes());
                return Ok(output::bytes(&buffer)?);
            }
            Sink::Discard => {}
        }
        if is_stdout_taken {
            report.summary.to_string().lines().for_each(|line| notice::info(config, line));
            return Ok(());
        }
        Ok(output::answer(config.output, &report)?)
    }
}

fn preview_text(cell: Cell<'_>) -> String {
    match cell {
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
    /// One flag, with the file that it names.
    #[serde(flatten)]
    file: BTreeMap<&'static str, Option<String>>,
    /// The name of each column, and whether it holds text.
    #[serde(skip)]
    columns: Vec<(String, bool)>,
    #[serde(skip)]
    preview: Vec<Vec<String>>,
}

impl<S: Display> Display for Report<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let header: Vec<_> = self.columns.iter().map(|(name, _)| name.clone()).collect();
        let lines = || std::iter::once(&header).chain(&self.preview);
        let width = |column: usize| lines().map(|line| line[column].chars().count()).max().unwrap_or(0);
        let widths: Vec<_> = (0..header.len()).map(width).collect();
        for line in lines() {
            let padded = line.iter().zip(&self.columns).zip(&widths).map(|((text, (_, is_text)), &width)| {
                if *is_text { format!("{text:<width$}") } else { format!("{text:>width$}") }
            });
            writeln!(f, "{}", padded.collect::<Vec<_>>().join("  ").trim_end())?;
        }
        writeln!(f, "\n{}", self.summary)?;
        let rows = counted(self.count, "row");
        match self.file.first_key_value() {
            Some((_, Some(out))) => write!(f, "wrote {rows} to {out}"),
            Some((flag, None)) if self.count > self.preview.len() as u64 => {
                let shown = grouped(self.preview.len() as u64);
                write!(f, "showing {shown} of {rows}; --{flag} FILE writes all of them")
            }
            _ => write!(f, "{rows}"),
        }
    }
}
