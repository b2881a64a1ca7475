//! Consecutive rows of a shard as its reader hands them on, and their texts.

use std::borrow::Cow;
use std::io;

use super::{Lines, Shard, TextColumns};
use crate::files::cells::field::Field;
use crate::files::cells::row_text;
use crate::files::error::Fault;
use crate::files::tables::text::{LONG_ROW_REMEDY, NOT_UTF_8, RowParser, as_utf8};
use crate::files::{CellType, LoadError, Preference};
use crate::memory::shortage;
use crate::text::json_text;

/// Takes the batches of one shard, in order.
pub(crate) trait BatchSink {
    type Error: From<LoadError>;

    /// The size at which a batch ends, with the row that reaches it.
    fn batch_bytes(&self) -> usize;

    /// Waits until the reader may hold a line that is far longer than a batch.
    fn admit_long_line(&mut self) -> Result<(), Self::Error>;

    /// `bytes_read` says how far the reader has come in the file.
    fn push(&mut self, batch: Batch, bytes_read: u64) -> Result<(), Self::Error>;
}

pub(crate) struct Batch {
    /// Counted within the shard.
    pub(crate) first_row: usize,
    pub(crate) rows: usize,
    /// The bytes that it holds.
    pub(crate) memory: usize,
    pub(super) content: Content,
}

pub(super) enum Content {
    Lines(Lines),
    /// The cells of the [`TextColumns`], row by row.
    Cells(Vec<Field>),
}

/// What is compared of a row, and its id.
#[derive(Default)]
pub(crate) struct TextRow {
    /// Counted within the shard.
    pub(crate) number: usize,
    pub(crate) cells: Vec<String>,
    pub(crate) types: Vec<CellType>,
    /// See [`Gaps::add_row`](crate::files::Gaps::add_row).
    pub(crate) is_unknown: bool,
    pub(crate) id: Option<String>,
    /// If that column is read.
    pub(crate) preference: Option<Preference>,
}

impl TextRow {
    fn fill(&mut self, number: usize, fields: &mut [Field], columns: &TextColumns) -> Result<(), Fault> {
        let (fields, others) = fields.split_at_mut(columns.text_count);
        let (preference, id) = others.split_at_mut(columns.has_preferences.into());
        self.number = number;
        self.preference =
            preference.first().map(|field| Preference::of_cell(field.text.as_deref(), number)).transpose()?;
        self.id = id.first_mut().map(|id| id.take_text(false));
        self.is_unknown = row_text::has_unknown(fields);

        self.cells.clear();
        self.types.clear();
        for field in fields {
            row_text::clear_if_missing(field);
            self.types.push(field.spell());
            self.cells.push(field.take_text(false));
        }
        Ok(())
    }

    /// The text that is compared.
    pub(crate) fn text(&self) -> Cow<'_, str> {
        match &*self.cells {
            [only] => only.into(),
            cells => row_text::join(&mut cells.to_vec()).into(),
        }
    }

    /// Makes one text of the cells for a result, in which lists and objects are valid JSON.
    pub(crate) fn take_shown_text(&mut self) -> String {
        for (cell, &cell_type) in self.cells.iter_mut().zip(&self.types) {
            if cell_type == CellType::Nested
                && let Some(json) = json_text::escape_nested(cell)
            {
                *cell = json;
            }
        }
        row_text::join(&mut self.cells)
    }
}

impl Batch {
    /// `None` for Parquet and Arrow.
    pub(crate) const fn lines(&self) -> Option<&Lines> {
        match &self.content {
            Content::Lines(lines) => Some(lines),
            Content::Cells(_) => None,
        }
    }
}

impl Shard {
    /// Reads all rows, and returns their number.
    pub(crate) fn read<S: BatchSink>(&self, columns: &TextColumns, sink: &mut S) -> Result<usize, S::Error> {
        if !self.has_lines() {
            return self.read_cells(columns, sink);
        }
        self.read_lines(sink)
    }

    /// The error for a batch whose work needs so many bytes that are not there. Only a long row makes a batch so large,
    /// and the batch ends with it.
    pub(crate) fn shortage(&self, batch: &Batch, bytes: u64) -> io::Error {
        let last = batch.rows.saturating_sub(1);
        let place = match batch.lines().filter(|_| batch.rows > 0) {
            Some(lines) => format!("line {}", lines.line_of(last)),
            None => format!("row {}", batch.first_row + last),
        };
        let fault = Fault::content(shortage(bytes, LONG_ROW_REMEDY)).at(place);
        io::Error::new(io::ErrorKind::OutOfMemory, self.error(fault).to_string())
    }

    /// Refuses the lines of a `.json` that are no whole rows. The reader of whole files accepts those.
    pub(crate) fn check_one_row_a_line(&self, batch: Batch) -> Result<(), LoadError> {
        let columns =
            TextColumns { names: Vec::new(), text_count: 0, has_preferences: false, holds_arrays: false };
        self.decode(batch, &columns, |_| self.is_presumed_lines, |_| Ok(()))
    }

    /// Decodes those rows of one of its batches whose numbers are wanted.
    pub(crate) fn decode<E: From<LoadError>>(
        &self,
        batch: Batch,
        columns: &TextColumns,
        is_wanted: impl Fn(usize) -> bool,
        mut take: impl FnMut(&mut TextRow) -> Result<(), E>,
    ) -> Result<(), E> {
        let names: Vec<&str> = columns.names.iter().map(String::as_str).collect();
        let mut parser = RowParser::new(&names);
        let mut parse = |line: &[u8]| {
            let line = as_utf8(line).ok_or_else(|| Fault::bad_line(NOT_UTF_8))?.trim();
            if columns.holds_arrays {
                Ok(vec![Field::of_json(line); names.len()])
            } else {
                parser.fields(line)
            }
        };

        let Batch { first_row, rows, mut content, .. } = batch;
        let mut row = TextRow::default();
        for at in (0..rows).filter(|at| is_wanted(first_row + at)) {
            let fields: &mut [Field] = match &mut content {
                Content::Lines(lines) => {
                    &mut parse(lines.row(at)).map_err(|fault| self.error_in_line(lines.line_of(at), fault))?
                }
                Content::Cells(cells) => &mut cells[at * names.len()..][..names.len()],
            };
            row.fill(first_row + at, fields, columns).map_err(|fault| self.error(fault))?;
            take(&mut row)?;
        }
        Ok(())
    }
}
