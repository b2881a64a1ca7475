//! `COPY` in both directions, as text, CSV or binary. Rows stream, so memory does not grow with their number.

mod read;
mod syntax;
mod write;

use bytes::BytesMut;
use pgwire::messages::PgWireFrontendMessage as Frontend;
use pgwire::messages::copy::{CopyData, CopyDone, CopyInResponse, CopyOutResponse};

use self::read::Decoder;
use super::connection::Connection;
use super::socket::{Failure, MAX_MESSAGE, Outcome, violation};
use super::types::{Encoding, Field, column_count};
use crate::budget::{hold, step};
use crate::error::{Error, SqlState};
use crate::session::{CopyIn, Prepared};
use crate::table::Table;
use crate::value::{Type, Value};

/// The start of the binary format: its signature, no flags and no header extension.
const BINARY_HEADER: &[u8] = b"PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0";

/// The memory of the rows that wait for their commit.
const BATCH_BYTES: usize = 2 << 20;

pub(super) struct CopyStatement {
    direction: Direction,
    format: Format,
}

enum Direction {
    In { table: Table, columns: Vec<String> },
    Out(Prepared),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Style {
    Text,
    Csv,
    Binary,
}

#[derive(Debug, Clone)]
struct Format {
    style: Style,
    has_header: bool,
    delimiter: u8,
    quote: u8,
    null: String,
}

impl Format {
    fn new(style: Style) -> Self {
        let (delimiter, null) = if style == Style::Csv { (b',', "") } else { (b'\t', "\\N") };
        Self { style, has_header: false, delimiter, quote: b'"', null: null.into() }
    }

    fn encoding(&self) -> Encoding {
        if self.style == Style::Binary { Encoding::Binary } else { Encoding::Text }
    }
}

impl Connection {
    /// Returns the number of rows.
    pub(super) async fn copy(&mut self, statement: &CopyStatement) -> Outcome<u64> {
        match &statement.direction {
            Direction::Out(query) => self.copy_out(query, &statement.format).await,
            Direction::In { table, columns } => {
                let mut copy = self.session.copy_in(*table, columns)?;
                let received = self.receive_rows(&mut copy, &statement.format).await;
                let committed = copy.committed();
                received.map_err(|failure| after(committed, failure))?;
                self.session.finish_copy(copy).await.map_err(|error| after(committed, error.into()))
            }
        }
    }

    async fn copy_out(&mut self, query: &Prepared, format: &Format) -> Outcome<u64> {
        let fields = Field::of_each(query.columns().unwrap_or_default());
        let mut rows = self.session.start(query, &[]).await?;
        let code = format.encoding() as i16;
        self.socket.send(&CopyOutResponse::new(
            code as i8,
            column_count(fields.len())?,
            vec![code; fields.len()],
        ))?;
        // Clients expect one row in each message, and the binary header with the first.
        let (mut data, mut count) = (BytesMut::new(), 0);
        let value = fields.iter().position(|field| field.name == "value");
        format.write_header(&fields, &mut data);
        if format.has_header {
            self.socket.send(&CopyData::new(data.split().freeze()))?;
        }
        while let Some(page) = self.session.fetch(&mut rows).await? {
            for row in &page {
                if value.and_then(|column| row.get(column)).is_some_and(stands_for_bytes) {
                    return Err(not_text().into());
                }
                let ((), _held) = self.encoded(row, || format.write_row(&fields, row, &mut data))?;
                self.socket.send(&CopyData::new(std::mem::take(&mut data).freeze()))?;
                self.socket.flush_if_full().await?;
                count += 1;
            }
        }
        if format.style == Style::Binary {
            data.extend_from_slice(&[0xff; 2]);
            self.socket.send(&CopyData::new(data.freeze()))?;
        }
        self.socket.send(&CopyDone::new())?;
        Ok(count)
    }

    async fn receive_rows(&mut self, copy: &mut CopyIn, format: &Format) -> Outcome {
        let fields = Field::of_each(copy.columns());
        let code = format.encoding() as i16;
        self.socket.send(&CopyInResponse::new(
            code as i8,
            column_count(fields.len())?,
            vec![code; fields.len()],
        ))?;
        self.socket.flush().await?;
        let (mut decoder, mut memory) = (Decoder::new(format.clone(), fields), self.session.reservation());
        let (mut waiting, mut committed) = (self.session.budget(), 0);
        loop {
            // Each batch has the time of a statement to arrive.
            if committed != copy.committed() {
                (waiting, committed) = (self.session.budget(), copy.committed());
            }
            match waiting.spend(async { Ok(self.socket.read(MAX_MESSAGE).await) }).await??.1? {
                Frontend::CopyData(message) => decoder.push(&message.data),
                Frontend::CopyDone(_) => decoder.end(),
                Frontend::CopyFail(failure) => {
                    let message = format!("COPY from stdin failed: {}", failure.message);
                    return Err(Error::new(SqlState::QUERY_CANCELED, message).into());
                }
                // A client sends these after Execute, before it learns that the statement is a COPY.
                Frontend::Flush(_) | Frontend::Sync(_) => continue,
                _ => return Err(Failure::Fatal(violation("unexpected message during COPY from stdin"))),
            }
            memory.resize(BATCH_BYTES + 3 * decoder.largest())?;
            let mut page = || {
                step(decoder.buffered())
                    .and_then(|()| hold(4 * decoder.buffered()))
                    .and_then(|_held| decoder.page())
            };
            while let Some(rows) = self.session.budget().compute(&mut page)? {
                self.session.copy_rows(copy, rows).await?;
            }
            if decoder.has_ended() {
                if decoder.had_mark() {
                    self.session
                        .inform("the byte order mark at the start of the data was left out".to_owned());
                }
                return Ok(());
            }
        }
    }
}

/// Whether this is how [`Value::text_of`] shows bytes that are not text.
fn stands_for_bytes(value: &Value) -> bool {
    let Value::Text(text) = value else { return false };
    text.starts_with("\\x")
        && matches!(Value::parse(text, Type::Bytea), Ok(Value::Bytes(bytes)) if Value::text_of(bytes.clone()) == *value)
}

fn not_text() -> Error {
    let message = "a value is not text, and COPY FROM would store its hex digits in the place of its bytes";
    Error::new(SqlState::CHARACTER_NOT_IN_REPERTOIRE, message)
        .with_hint("Copy a query that selects value::bytea, and INSERT that as a bytea.")
}

/// Says what a failed `COPY` leaves behind.
fn after(committed: u64, mut failure: Failure) -> Failure {
    if let (1.., Failure::Error(error) | Failure::Fatal(error)) = (committed, &mut failure) {
        let before = error.hint.take().map(|hint| hint + " ").unwrap_or_default();
        error.hint =
            Some(format!("{before}The first {committed} rows were committed in earlier batches, and stay."));
    }
    failure
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_values_that_are_not_text_are_refused() {
        let is_refused = |stored: &[u8]| stands_for_bytes(&Value::text_of(stored.to_vec()));
        assert!(is_refused(b"\xff") && is_refused(b"a\0"));
        assert!(!is_refused(b"text") && !is_refused(br"\x41") && !is_refused(br"\xyz"));
    }
}
