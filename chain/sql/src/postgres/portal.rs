//! Runs a statement with its parameters, and sends its rows as the client asks for them.

use std::sync::Arc;
use std::vec;

use bytes::{Bytes, BytesMut};
use pgwire::messages::data::{DataRow, RowDescription};
use pgwire::messages::extendedquery::PortalSuspended;
use pgwire::messages::response::{CommandComplete, EmptyQueryResponse};

use super::Event;
use super::connection::Connection;
use super::socket::{Outcome, violation};
use super::statement::{Action, Statement};
use super::types::{Encoding, column_count};
use crate::{Error, Result, Row, Rows, SqlState, TransactionStatus, Value};

pub(super) struct Portal {
    statement: Arc<Statement>,
    parameters: Vec<Value>,
    /// One for each column.
    encodings: Vec<Encoding>,
    progress: Progress,
    /// Rows that have been fetched but not sent.
    page: vec::IntoIter<Row>,
}

enum Progress {
    Bound,
    Streaming(Box<Rows>),
    /// All rows have been fetched. Holds the command tag.
    Complete(String),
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
        let parameters = parameters
            .iter()
            .zip(typed)
            .map(|(bytes, (ty, encoding))| {
                bytes.as_ref().map_or(Ok(Value::Null), |bytes| ty.decode(bytes, encoding))
            })
            .collect::<Result<_>>()?;
        let encodings = match &statement.fields {
            Some(fields) => Encoding::of_each(result_formats, fields.len())?,
            None => Vec::new(),
        };
        Ok(Self { statement, parameters, encodings, progress: Progress::Bound, page: Vec::new().into_iter() })
    }

    pub(super) fn description(&self) -> Option<RowDescription> {
        self.statement.description(&self.encodings)
    }

    fn encode(&self, row: &Row) -> Result<DataRow> {
        let mut data = BytesMut::new();
        let fields = self.statement.fields.iter().flatten();
        for ((field, value), &encoding) in fields.zip(row).zip(&self.encodings) {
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
        if !is_new {
            return Ok(());
        }
        let (tag, rows) = match action {
            Action::Session(prepared) => {
                let rows = self.session.execute(prepared, &portal.parameters).await?;
                portal.progress = Progress::Streaming(Box::new(rows));
                return Ok(());
            }
            Action::Empty => (String::new(), Vec::new()),
            Action::Catalog(query) => {
                let rows = query.rows(&portal.parameters, &self.settings)?;
                (format!("SELECT {}", rows.len()), rows)
            }
            Action::Command(command) => self.command(command)?,
            Action::Copy(copy) => (format!("COPY {}", self.copy(copy).await?), Vec::new()),
        };
        (portal.progress, portal.page) = (Progress::Complete(tag), rows.into_iter());
        Ok(())
    }

    /// Sends up to `max_rows` rows of a portal that has been started. Only one page of them is in memory.
    pub(super) async fn run(&mut self, portal: &mut Portal, max_rows: usize) -> Outcome {
        let mut sent = 0;
        while sent < max_rows {
            if let Some(row) = portal.page.next() {
                self.socket.send(&portal.encode(&row)?)?;
                self.socket.flush_if_full().await?;
                sent += 1;
                continue;
            }
            match &mut portal.progress {
                Progress::Streaming(rows) => match self.session.fetch(rows).await? {
                    Some(page) => portal.page = page.into_iter(),
                    None => portal.progress = Progress::Complete(rows.tag()),
                },
                Progress::Complete(tag) if !tag.is_empty() => {
                    self.send_notices()?;
                    self.registration.shared.login.observe(Event::StatementSucceeded);
                    return self.socket.send(&CommandComplete::new(tag.clone()));
                }
                _ => return self.socket.send(&EmptyQueryResponse::new()),
            }
        }
        self.socket.send(&PortalSuspended::new())
    }
}
