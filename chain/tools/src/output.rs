//! The only module that writes to stdout. Stdout carries results only; logs and progress bars go to stderr.
//!
//! With `--output json` a command prints one document, except `dump`, `watch` and `sql` (one per line), `completions`
//! and `man`.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::fs::File;
use std::io::{self, IsTerminal, Write};

use serde::Serialize;

use crate::config::Format;
pub use crate::exit::OutputError;
use crate::platform;

/// What a command answers: `Display` is for people, `Serialize` for programs.
pub trait Answer: Display + Serialize {}

impl<T: Display + Serialize> Answer for T {}

/// Writes one result in the requested format. A closed pipe is ignored, so it does not change the exit code.
pub fn answer(format: Format, answer: &impl Answer) -> Result<(), OutputError> {
    answer_as(format, answer, answer)
}

/// Like [`answer`], for a result whose text is not its own `Display`.
pub fn answer_as(format: Format, json: &impl Serialize, table: &impl Display) -> Result<(), OutputError> {
    lines(match format {
        Format::Table => table.to_string(),
        Format::Json => serde_json::to_string_pretty(json).map_err(OutputError::Json)?,
    })
}

fn lines(mut text: String) -> Result<(), OutputError> {
    // An empty list has no line.
    if !text.is_empty() && !text.ends_with('\n') {
        text.push('\n');
    }
    match bytes(text.as_bytes()) {
        Err(OutputError::ReaderGone) => Ok(()),
        written => written,
    }
}

/// Like [`answer_as`], for a JSON object with one field.
pub fn field(
    format: Format,
    name: &str,
    value: impl Serialize,
    table: impl Display,
) -> Result<(), OutputError> {
    answer_as(format, &BTreeMap::from([(name, value)]), &table)
}

/// Writes one answer of many as a line of JSON.
pub fn json_line(answer: &impl Serialize) -> Result<(), OutputError> {
    let mut line = serde_json::to_vec(answer).map_err(OutputError::Json)?;
    line.push(b'\n');
    bytes(&line)
}

/// Writes a value as it is, so that a pipe gets what was put; on a terminal what follows begins a new line.
pub fn value(value: &[u8]) -> Result<(), OutputError> {
    bytes(value)?;
    if io::stdout().is_terminal() { bytes(b"\n") } else { Ok(()) }
}

/// Stdout for a writer of tables, which brings its own buffer.
pub(crate) fn file() -> io::Result<File> {
    platform::duplicate(io::stdout())
}

/// Writes raw bytes: a value, a completion script, a man page.
pub fn bytes(bytes: &[u8]) -> Result<(), OutputError> {
    let mut stdout = io::stdout().lock();
    stdout.write_all(bytes).and_then(|()| stdout.flush()).map_err(|error| match error.kind() {
        io::ErrorKind::BrokenPipe => OutputError::ReaderGone,
        _ => OutputError::Io(error),
    })
}
