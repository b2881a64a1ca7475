//! Runs a statement with its parameters, and sends its rows as the client asks for them.

use std::sync::Arc;
use std::vec;

use bytes::{Bytes, BytesMut};
use pgwire::messages::data::{DataRow, RowDescription};
use pgwire::messages::extendedquery::PortalSuspended;
use pgwire::messages::response::{CommandComplete, EmptyQueryResponse};

use super::Event;
use super::connection::Connection;
use super::cursor::Cursor;
use super::extended::no_portal;
use super::socket::{Outcome, violation};
use super::statement::{Action, Statement};
use super::types::{Encoding, Field, WireType, column_count};
use crate::budget::{Reservation, hold, step};
use crate::error::{Error, Result, SqlState};
use crate::session::{Boundary, Rows, TransactionStatus};
use crate::value::{Row, Value, size_of_row, size_of_rows};

/// A smaller row is encoded without a budget.
const LARGE_ROW_BYTES: usize = 32 << 10;
/// A value takes about this many times as many bytes while it is encoded or decoded.
const CODING_GROWTH: usize = 5;

pub(super) struct Portal {
    pub(super) statement: Arc<Statement>,
    parameters: Vec<Value>,
    /// One for each column.
    encodings: Vec<Encoding>,
    progress: Progress,
    /// Rows that have been fetched but not sent.
    page: vec::IntoIter<Row>,
    pub(super) memory: Reservation,
    /// The savepoints that there were when it was bound or started. `None` once its transaction has committed.
    pub(super) savepoints: Option<usize>,
    /// `WITH HOLD`
    pub(super) is_held: bool,
}

enum Progress {
    Bound,
    Streaming(Box<Rows>),
    /// All rows have been fetched. Holds the command tag.
    Complete(String),
    /// A `FETCH` that may still send this many rows.
    Fetching(usize),
    /// It returns no rows, and its tag has been sent.
    Spent,
}

impl Portal {
    pub(super) fn bind(
        statement: Arc<Statement>,
        parameters: &[Option<Bytes>],
        parameter_formats: &[i16],
        result_formats: &[i16],
    ) -> Result<Self> {
        let (given, needed) = (parameters.len(), statement.parameters.len());
        if given != needed {
            return Err(violation(format!(
                "the statement has {needed} parameters, but {given} were supplied"
            )));
        }
        let typed = statement.parameters.iter().zip(Encoding::of_each(parameter_formats, given)?);
        let mut memory = hold(0)?;
        let decode = |(bytes, (ty, encoding)): (&Option<Bytes>, (&&WireType, _))| {
            let length = bytes.as_ref().map_or(0, Bytes::len);
            let _held = step(length).and_then(|()| hold(CODING_GROWTH * length))?;
            let value = bytes.as_ref().map_or(Ok(Value::Null), |bytes| ty.decode(bytes, encoding))?;
            memory.grow(value.size()).map(|()| value)
        };
        let parameters = parameters.iter().zip(typed).map(decode).collect::<Result<_>>()?;
        Self::new(statement, parameters, result_formats, memory)
    }

    pub(super) fn new(
        statement: Arc<Statement>,
        parameters: Vec<Value>,
        result_formats: &[i16],
        memory: Reservation,
    ) -> Result<Self> {
        let encodings = match &statement.fields {
            Some(fields) => Encoding::of_each(result_formats, fields.len())?,
            None => Vec::new(),
        };
        let (progress, page) = (Progress::Bound, Vec::new().into_iter());
        Ok(Self {
            statement,
            parameters,
            encodings,
            progress,
            page,
            memory,
            savepoints: Some(0),
            is_held: false,
        })
    }

    /// Whether it stays open. Otherwise it could show rows, or run a write, of a transaction that has ended.
    pub(super) fn outlives(&mut self, boundary: Boundary) -> bool {
        match boundary {
            Boundary::Committed => self.savepoints = None,
            Boundary::Released(left) => self.savepoints = self.savepoints.min(Some(left)),
            Boundary::RolledBackTo(left) => return self.savepoints < Some(left),
            Boundary::RolledBack => return self.savepoints.is_none(),
            Boundary::Saved => {}
        }
        self.is_held || boundary != Boundary::Committed
    }

    pub(super) fn is_query(&self) -> bool {
        self.statement.fields.is_some()
            && matches!(self.statement.action, Action::Session(_) | Action::Catalog(_))
    }

    pub(super) fn description(&self) -> Option<RowDescription> {
        self.statement.description(&self.encodings)
    }

    pub(super) fn layout(&self) -> Layout<'_> {
        Layout { fields: self.statement.fields.as_deref().unwrap_or_default(), encodings: &self.encodings }
    }
}

/// The types and formats in which a portal sends its rows.
#[derive(Clone, Copy)]
pub(super) struct Layout<'p> {
    fields: &'p [Field],
    encodings: &'p [Encoding],
}

impl Layout<'_> {
    pub(super) fn has_types_of(self, other: Layout<'_>) -> bool {
        self.fields.iter().map(|field| field.ty).eq(other.fields.iter().map(|field| field.ty))
    }

    fn encode(self, row: &Row) -> Result<DataRow> {
        let mut data = BytesMut::new();
        for ((field, value), &encoding) in self.fields.iter().zip(row).zip(self.encodings) {
            field.ty.encode(value, encoding, &mut data)?;
        }
        Ok(DataRow::new(data, column_count(self.encodings.len())?))
    }
}

impl Connection {
    /// Executes the portal's statement, unless that has been done.
    pub(super) async fn start(&mut self, portal: &mut Portal) -> Outcome {
        let (action, is_new) = (&portal.statement.action, matches!(portal.progress, Progress::Bound));
        // The session knows which of its own statements end a failed transaction.
        let is_checked_later = is_new && matches!(action, Action::Session(_) | Action::Empty);
        if self.session.status() == TransactionStatus::Failed && !is_checked_later {
            let message = "current transaction is aborted, commands ignored until end of transaction block";
            return Err(Error::new(SqlState::IN_FAILED_SQL_TRANSACTION, message).into());
        }
        match &mut portal.progress {
            Progress::Bound => portal.savepoints = Some(self.session.savepoints()),
            Progress::Spent => {
                return Err(Error::new(
                    SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE,
                    "the portal has already run",
                )
                .into());
            }
            Progress::Streaming(rows) => return Ok(self.session.resume(rows).await?),
            _ => return Ok(()),
        }
        self.settings.is_read_only = self.session.is_read_only();
        let (tag, rows) = match action {
            Action::Session(prepared) => {
                let rows = self.session.start(prepared, &portal.parameters).await;
                if let Some(boundary) = self.session.take_boundary() {
                    self.cross(boundary);
                }
                portal.progress = Progress::Streaming(Box::new(rows?));
                return Ok(());
            }
            Action::Empty => (String::new(), Vec::new()),
            Action::Catalog(query) => {
                let rows =
                    self.session.budget().compute(|| query.rows(&portal.parameters, &self.settings))?;
                portal.memory.grow(size_of_rows(&rows))?;
                (format!("SELECT {}", rows.len()), rows)
            }
            Action::Cursor(Cursor::Declare { name, query, is_held }) => {
                self.declare(name, query, *is_held, std::mem::take(&mut portal.parameters)).await?;
                ("DECLARE CURSOR".to_owned(), Vec::new())
            }
            Action::Cursor(Cursor::Fetch { name, count, is_move: true }) => {
                (format!("MOVE {}", Box::pin(self.fetch(name, *count, None)).await?), Vec::new())
            }
            Action::Cursor(Cursor::Fetch { name, count, .. }) => {
                self.named.portals.get(name).ok_or_else(|| no_portal(name))?;
                portal.progress = Progress::Fetching(*count);
                return Ok(());
            }
            Action::Command(command) => self.command(command)?,
            Action::Copy(copy) => (format!("COPY {}", self.copy(copy).await?), Vec::new()),
        };
        (portal.progress, portal.page) = (Progress::Complete(tag), rows.into_iter());
        Ok(())
    }

    /// Sends up to `max_rows` rows of a portal that has been started. Only one page of them is in memory.
    pub(super) async fn run(&mut self, portal: &mut Portal, max_rows: usize) -> Outcome {
        let (mut sent, mut tag) = (0, None);
        if let (&Progress::Fetching(left), Action::Cursor(Cursor::Fetch { name, .. })) =
            (&portal.progress, &portal.statement.action)
        {
            sent = Box::pin(self.fetch(name, left.min(max_rows), Some(portal.layout()))).await?;
            (portal.progress, tag) = (Progress::Fetching(left - sent), Some(format!("FETCH {sent}")));
        }
        while sent < max_rows
            && let Some(row) = self.next_row(portal).await?
        {
            self.send_row(portal.layout(), &row).await?;
            sent += 1;
        }
        let tag = match (&portal.progress, tag) {
            _ if sent == max_rows => return self.socket.send(&PortalSuspended::new()),
            (_, Some(tag)) => tag,
            (Progress::Complete(tag), _) if portal.statement.fields.is_some() => match tag.rsplit_once(' ') {
                // The tag counts only the rows of this Execute.
                Some((verb, count)) if count.parse::<u64>().is_ok() => format!("{verb} {sent}"),
                _ => tag.clone(),
            },
            (Progress::Complete(tag), _) if !tag.is_empty() => tag.clone(),
            _ => return self.socket.send(&EmptyQueryResponse::new()),
        };
        if portal.statement.fields.is_none() {
            portal.progress = Progress::Spent;
        }
        self.send_notices()?;
        self.registration.shared.login.observe(Event::StatementSucceeded);
        self.socket.send(&CommandComplete::new(tag))
    }

    pub(super) async fn next_row(&mut self, portal: &mut Portal) -> Outcome<Option<Row>> {
        loop {
            match (portal.page.next(), &mut portal.progress) {
                (None, Progress::Streaming(rows)) => match self.session.fetch(rows).await? {
                    Some(page) => portal.page = page.into_iter(),
                    None => portal.progress = Progress::Complete(rows.tag()),
                },
                (row, _) => return Ok(row),
            }
        }
    }

    pub(super) async fn send_row(&mut self, layout: Layout<'_>, row: &Row) -> Outcome {
        let (message, _held) = self.encoded(row, || layout.encode(row))?;
        self.socket.send(&message)?;
        drop(message);
        self.socket.flush_if_full().await
    }

    /// Encodes a row, and returns the memory for its bytes until they have been sent.
    pub(super) fn encoded<T>(
        &self,
        row: &Row,
        encode: impl FnOnce() -> Result<T>,
    ) -> Result<(T, Reservation)> {
        let size = size_of_row(row);
        if size < LARGE_ROW_BYTES {
            return Ok((encode()?, Reservation::default()));
        }
        self.session.budget().compute(|| {
            let held = step(CODING_GROWTH * size).and_then(|()| hold(CODING_GROWTH * size))?;
            Ok((encode()?, held))
        })
    }
}
