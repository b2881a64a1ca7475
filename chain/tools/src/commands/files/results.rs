//! Streams the result rows of a command to `--out` or to stdout, and prints the final report.

use std::collections::BTreeMap;
use std::fmt::{self, Display};
use std::fs::File;
use std::hint::black_box;
use std::io;
use std::path::Path;

use serde::Serialize;
use tensor_datasets::files::write::{Cell, Column, ColumnType, FileFormat, Record, TableWriter};
use tensor_datasets::files::{Heading, KeptColumns};

use super::destination::Destination;
use super::input::{Description, Input};
use crate::config::{Config, Format};
use crate::exit::{Exit, Failure, OutputError};
use crate::format::{counted, grouped, significant};
use crate::{notice, output};

/// Rows in the table on stdout.
pub(super) const PREVIEW_ROWS: usize = 20;
/// Characters of an id in the table on stdout.
const PREVIEW_ID_CHARS: usize = 40;
/// JSON for stdout is flushed at this size.
const JSON_BUFFER_BYTES: usize = 64 << 10;

/// A column of the result that names rows of an input. Their ids, texts and kept cells follow in further columns.
#[derive(Clone, Copy)]
pub(super) struct Side<'a> {
    /// Position of the column.
    pub(super) column: usize,
    /// The columns of the ids and of the texts. What precedes `id` also precedes the names of kept columns.
    pub(super) names: [&'static str; 2],
    pub(super) input: &'a Input,
}

/// The result table of a command. Keeps only its first rows in memory.
pub struct Results<'a> {
    columns: Vec<Column>,
    sides: Vec<Side<'a>>,
    /// Ids and texts, each with the column that holds their row.
    labels: Vec<(usize, &'a [String])>,
    kept: Kept,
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

/// The columns of `--keep`.
#[derive(Default)]
struct Kept {
    headings: Vec<Heading>,
    files: Vec<KeptColumns>,
    /// The column that holds a row's number in its file, and the position of that file.
    sides: Vec<(usize, usize)>,
}

impl Kept {
    /// Of two files, each gives the columns that it has.
    fn read(
        keep: &[String],
        sides: &[Side<'_>],
        taken: &[Column],
        format: Option<FileFormat>,
    ) -> Result<Self, Failure> {
        let mut kept = Self::default();
        let mut unknown = keep.to_vec();
        for (at, side) in sides.iter().enumerate() {
            let Some(table) = side.input.table.as_ref().filter(|_| !keep.is_empty()) else { continue };
            if at == 0 || !std::ptr::eq(side.input, sides[0].input) {
                let columns = table.keepable_columns(keep)?;
                let names = columns.names();
                let is_all = keep == ["all"];
                unknown.retain(|name| !is_all && !names.contains(name));
                // The last file is asked for the names that none has, so that its error lists its columns.
                let is_last = sides[at..].iter().all(|later| std::ptr::eq(later.input, side.input));
                let is_wanted = |name: &&String| names.contains(name) || (is_last && unknown.contains(name));
                let wanted =
                    if is_all { names.clone() } else { keep.iter().filter(is_wanted).cloned().collect() };
                kept.files.push(columns.read(&wanted, format)?);
                unknown.retain(|name| !wanted.contains(name));
            }
            let file = kept.files.len() - 1;
            kept.sides.push((side.column, file));
            let first = kept.headings.len();
            kept.headings.extend_from_slice(kept.files[file].headings());
            let prefix = side.names[0].trim_end_matches("id");
            kept.headings[first..].iter_mut().for_each(|heading| heading.name.insert_str(0, prefix));
        }
        Heading::make_distinct(
            &mut kept.headings,
            &taken.iter().map(|column| column.name).collect::<Vec<_>>(),
        );
        let Some(name) = unknown.first() else { return Ok(kept) };
        let reason =
            if kept.files.is_empty() { "an array has no named columns" } else { "no file has this column" };
        Err(Failure::new(Exit::Usage, format!("--keep {name}: {reason}")))
    }

    fn of(&self, cells: &[Cell<'_>]) -> Vec<Option<&str>> {
        self.sides.iter().flat_map(|&(column, file)| self.files[file].texts(row_in(cells, column))).collect()
    }

    fn shown(&self, cells: &[Cell<'_>]) -> Vec<String> {
        self.sides.iter().flat_map(|&(column, file)| self.files[file].shown(row_in(cells, column))).collect()
    }

    fn writer(&self, file: File, format: FileFormat, columns: &[Column]) -> io::Result<TableWriter> {
        let sides = Vec::from_iter(self.sides.iter().map(|&(column, file)| (column, &self.files[file])));
        KeptColumns::writer(file, format, columns, &self.headings, &sides)
    }
}

fn row_in(cells: &[Cell<'_>], column: usize) -> usize {
    if let Cell::Integer(row) = cells[column] { row as usize } else { 0 }
}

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
        let mut columns = columns.to_vec();
        let mut labels = Vec::new();
        for (kind, of) in [Input::ids, Input::texts].into_iter().enumerate() {
            for (side, values) in sides.iter().filter_map(|side| Some((side, of(side.input)?))) {
                columns.push(Column::new(side.names[kind], ColumnType::Text));
                labels.push((side.column, values));
            }
        }
        let format = out
            .as_ref()
            .map(Destination::format)
            .or((config.output == Format::Json).then_some(FileFormat::JsonLines));
        let kept = Kept::read(keep, sides, &columns, format)?;
        if let Some((format, side)) = format.zip(sides.first()) {
            side.input.add_warnings(config, Heading::warnings(&kept.headings, format));
        }
        let is_stdout_taken = out.as_ref().is_some_and(Destination::is_piped);
        let sink = match (out, config.output) {
            (Some(out), _) => {
                let table = out.write(|file| kept.writer(file, out.format(), &columns))?;
                Sink::File(Box::new(out), table)
            }
            (None, Format::Json) => Sink::Json(b"{\n  \"results\": [".to_vec()),
            (None, Format::Table) => Sink::Discard,
        };

        Ok(Self {
            columns,
            sides: sides.to_vec(),
            labels,
            kept,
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

    /// Loads the ids, texts and kept cells of the rows that the next results name in `column`. They are scattered in
    /// memory, and here the processor waits for all of them at once.
    pub(super) fn prefetch(&self, column: usize, rows: impl Iterator<Item = usize> + Clone) {
        let touch = |text: &str| black_box(text.as_bytes().first().copied());
        for (_, labels) in self.labels.iter().filter(|(at, _)| *at == column) {
            for row in rows.clone() {
                touch(&labels[row]);
            }
        }

        let side = self.sides.iter().find(|side| side.column == column);
        let kept = self.kept.sides.iter().find(|(at, _)| *at == column);
        if let Some((side, &(_, file))) = side.zip(kept) {
            for row in rows {
                for cell in self.kept.files[file].texts(side.input.number(row)).flatten() {
                    touch(cell);
                }
            }
        }
    }

    /// Appends a row. Here the rows of the sides get their numbers in the file, and their ids, texts and kept cells.
    pub fn push(&mut self, numbers: &[Cell<'a>]) -> Result<(), Failure> {
        let mut cells = std::mem::take(&mut self.cells);
        cells.clear();
        cells.extend_from_slice(numbers);
        for side in &self.sides {
            cells[side.column] = integer(side.input.number(row_in(numbers, side.column)));
        }
        cells
            .extend(self.labels.iter().map(|&(column, labels)| Cell::Text(&labels[row_in(numbers, column)])));

        let pushed = self.push_complete(&cells);
        self.cells = cells;
        pushed
    }

    /// Appends a row that has its ids and texts already.
    pub(super) fn push_complete(&mut self, cells: &[Cell<'_>]) -> Result<(), Failure> {
        let kept = self.kept.of(cells);
        if self.preview.len() < PREVIEW_ROWS {
            let shown = self.kept.shown(cells);
            let kept = shown.iter().map(|text| Cell::Text(text));
            self.preview.push(cells.iter().copied().chain(kept).map(preview_text).collect());
        }
        match &mut self.sink {
            Sink::File(out, table) => table.row_with(cells, &kept).map_err(|error| out.failure(error))?,
            Sink::Json(buffer) => {
                buffer.extend_from_slice(if self.count == 0 { b"\n    " } else { b",\n    " });
                let record = Record::new(&self.columns, cells).with(&self.kept.headings, &kept);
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
        let Self { columns, kept, sink, flag, companions, is_stdout_taken, preview, count, .. } = self;
        let own = columns.iter().map(|column| (column.name.to_owned(), column.kind == ColumnType::Text));
        let kept = kept.headings.iter().map(|heading| (preview_text(Cell::Text(&heading.name)), true));
        let columns = own.chain(kept).collect();
        let file = BTreeMap::from([(flag, None)]);
        let mut report = Report { inputs, summary, count, file, columns, preview };
        match sink {
            Sink::File(out, table) => {
                table.finish().map_err(|error| out.failure(error))?;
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
