//! Prints a statement's events as they arrive: as a table, or as one line of JSON.

use std::fmt::Write;

use serde_json::{Value, json};
use tensor_chain::document::Document;
use tensor_chain::encoding::Decode;
use tensor_client::text::unhex;
use tensor_client::wire::{DocumentContents, SqlColumn, SqlEvent};
use tensor_tools::format::counted;
use tensor_tools::{notice, output};

use crate::config::{Config, Format};
use crate::exit::OutputError;

/// Rows are printed once about this many bytes are waiting. The first of them decide the widths of a table's columns.
const BUFFER_BYTES: usize = 64 << 10;
/// A wider value is printed whole, but does not widen its column.
const MAX_WIDTH: usize = 100;
/// Characters that are shown on each side of an error's position.
const CONTEXT: usize = 40;

/// The output of one statement.
pub(super) struct Printer<'c> {
    config: &'c Config,
    columns: Option<Vec<SqlColumn>>,
    /// Rows that are not printed yet: their cells, or their JSON as one cell.
    waiting: Vec<Vec<String>>,
    waiting_bytes: usize,
    printed: u64,
    widths: Vec<usize>,
}

impl<'c> Printer<'c> {
    pub(super) const fn new(config: &'c Config) -> Self {
        Self { config, columns: None, waiting: Vec::new(), waiting_bytes: 0, printed: 0, widths: Vec::new() }
    }

    pub(super) fn print(&mut self, event: &SqlEvent) -> Result<(), OutputError> {
        match event {
            SqlEvent::Columns(columns) => self.columns = Some(columns.clone()),
            SqlEvent::Row(values) => {
                let cells = match self.config.output {
                    Format::Table => values.iter().map(cell).collect(),
                    Format::Json => vec![json!(values).to_string()],
                };
                self.waiting_bytes += cells.iter().map(|cell| cell.len() + 1).sum::<usize>();
                self.waiting.push(cells);
                if self.waiting_bytes >= BUFFER_BYTES {
                    return output::bytes(self.take_rows().as_bytes());
                }
            }
            SqlEvent::Notice(message) => {
                notice::info(&self.config.local(), format_args!("notice: {}", escaped(message)))
            }
            SqlEvent::Done(tag) => return output::bytes(self.end(tag).as_bytes()),
            // The line stays valid JSON, and has no tag.
            SqlEvent::Error(_) if self.config.output == Format::Json && self.printed > 0 => {
                return output::bytes(b"]}\n");
            }
            _ => {}
        }
        Ok(())
    }

    fn end(&mut self, tag: &str) -> String {
        match (self.config.output, self.columns.is_some()) {
            (Format::Json, _) => format!("{}],\"tag\":{}}}\n", self.take_rows(), json!(tag)),
            (Format::Table, true) => format!("{}({})\n", self.take_rows(), counted(self.printed, "row")),
            (Format::Table, false) => format!("{tag}\n"),
        }
    }

    /// The text of the waiting rows, after the header if they are the first.
    fn take_rows(&mut self) -> String {
        let (rows, mut text) = (std::mem::take(&mut self.waiting), String::new());
        let columns = self.columns.as_deref().unwrap_or_default();
        if self.config.output == Format::Json {
            if self.printed == 0 {
                text = format!("{{\"columns\":{},\"rows\":[", json!(columns));
            }
            for (number, row) in (self.printed..).zip(&rows) {
                text.extend([if number == 0 { "" } else { "," }, &row.concat()]);
            }
        } else {
            if self.printed == 0 {
                let names: Vec<_> = columns.iter().map(|column| escaped(&column.name)).collect();
                let width = |place| {
                    let cells = rows.iter().chain([&names]).filter_map(|row: &Vec<String>| row.get(place));
                    cells.map(|cell: &String| cell.chars().count()).filter(|&width| width <= MAX_WIDTH).max()
                };
                self.widths = (0..names.len()).map(|place| width(place).unwrap_or(0)).collect();
                let rule: Vec<_> = self.widths.iter().map(|&width| "-".repeat(width)).collect();
                text = format!("{}{}\n", self.line(&names), rule.join("-+-"));
            }
            text.extend(rows.iter().map(|row| self.line(row)));
        }
        (self.printed, self.waiting_bytes) = (self.printed + rows.len() as u64, 0);
        text
    }

    fn line(&self, cells: &[String]) -> String {
        let mut line = String::new();
        for (place, (cell, &width)) in cells.iter().zip(&self.widths).enumerate() {
            // Writing to a string cannot fail.
            let _ = if place + 1 < cells.len() {
                write!(line, "{cell:width$} | ")
            } else {
                write!(line, "{cell}")
            };
        }
        line + "\n"
    }
}

fn cell(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => document_in(text).unwrap_or_else(|| escaped(text)),
        other => escaped(&other.to_string()),
    }
}

/// The text and the metadata, if a cell has the bytes of a document, as those of `history` can.
fn document_in(cell: &str) -> Option<String> {
    let document = Document::from_bytes(&unhex(cell.strip_prefix(r"\x")?)?).ok()?;
    Some(DocumentContents::of(&document, false).to_string())
}

/// Stored text must not control the terminal, or forge a row.
pub(super) fn escaped(text: &str) -> String {
    text.chars().fold(String::new(), |mut shown, c| {
        match c.is_control() {
            true => shown.extend(c.escape_default()),
            false => shown.push(c),
        }
        shown
    })
}

/// Two further lines for an error message: the line of `text` with this character, counted from 1, and a mark below it.
pub(super) fn place(text: &str, position: usize, lines_before: usize) -> String {
    let at = text.char_indices().nth(position.saturating_sub(1)).map_or(text.len(), |(at, _)| at);
    let (before, after) = text.split_at(at);
    let label = format!("line {}: ", lines_before + 1 + before.matches('\n').count());
    let shown = |c: char| if c.is_control() { ' ' } else { c };
    let left: Vec<char> = before.chars().rev().take_while(|&c| c != '\n').take(CONTEXT).map(shown).collect();
    let right = after.chars().take_while(|&c| c != '\n').take(CONTEXT).map(shown);
    let excerpt: String = left.iter().rev().copied().chain(right).collect();
    format!("\n{label}{excerpt}\n{}^", " ".repeat(label.len() + left.len()))
}
