//! Runs SQL text in a session, and yields what happens as the events of the HTTP API. The route and the shell share it.

use std::collections::VecDeque;

use serde_json::Value as Json;
use tensor_client::wire::{SqlColumn, SqlError, SqlEvent};
use tensor_sql::{Error, Result, Row, Rows, Session, SqlState, Type, Value};

const MAX_STATEMENTS: usize = 10_000;

/// Statements that are running. Several are one transaction unless they say otherwise, as in PostgreSQL.
pub(crate) struct Script {
    session: Session,
    /// Those that have not started, each with the number of characters before it.
    waiting: VecDeque<(String, usize)>,
    is_several: bool,
    params: Vec<Json>,
    /// The running statement's result, and the number of characters before it.
    running: Option<(Rows, usize)>,
    page: std::vec::IntoIter<Row>,
    events: VecDeque<SqlEvent>,
}

impl Script {
    pub(crate) fn new(session: Session, sql: &str, params: Vec<Json>) -> Self {
        let pieces = tensor_sql::split(sql).into_iter().take(MAX_STATEMENTS + 1);
        let waiting: VecDeque<_> = pieces.map(|piece| (piece.text.to_owned(), piece.offset)).collect();
        Self {
            session,
            is_several: waiting.len() > 1,
            waiting,
            params,
            running: None,
            page: Vec::new().into_iter(),
            events: VecDeque::new(),
        }
    }

    /// The next event, or `None` at the end. It is never [`SqlEvent::End`].
    pub(crate) async fn next(&mut self) -> Option<SqlEvent> {
        loop {
            if let Some(event) = self.events.pop_front() {
                return Some(event);
            }
            if let Some(row) = self.page.next() {
                return Some(SqlEvent::Row(row.into_iter().map(to_json).collect()));
            }
            let (step, offset) = match self.running.take() {
                Some((rows, offset)) => (self.fetch(rows, offset).await, offset),
                None => {
                    let (sql, offset) = self.waiting.pop_front()?;
                    (self.start(&sql, offset).await, offset)
                }
            };
            if let Err(error) = step {
                self.fail(error.shifted(offset)).await;
            }
        }
    }

    /// Ends the script with an error, and fails its transaction.
    pub(crate) async fn fail(&mut self, error: Error) {
        (self.running, self.page) = (None, Vec::new().into_iter());
        self.waiting.clear();
        self.session.fail();
        // This only discards now, and the first error is the one to report.
        let _ = self.session.end_implicit().await;
        self.events.clear();
        self.queue_notices();
        self.events.push_back(SqlEvent::Error(to_wire(error)));
    }

    pub(crate) fn into_session(self) -> Session {
        self.session
    }

    async fn start(&mut self, sql: &str, offset: usize) -> Result<()> {
        if self.is_several {
            if !self.params.is_empty() {
                return Err(Error::unsupported("a script with parameters", "Send one statement at a time."));
            }
            if self.waiting.len() >= MAX_STATEMENTS {
                let message = format!("a script may have at most {MAX_STATEMENTS} statements");
                return Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message));
            }
            // Statements that never wait must not keep a node's thread from its peers.
            tokio::task::yield_now().await;
            self.session.begin_implicit();
        }
        let prepared = self.session.prepare(sql, &[])?;
        let ty = |place: usize| prepared.parameters().get(place).copied();
        let params: Vec<_> =
            self.params.iter().enumerate().map(|(place, json)| from_json(json, ty(place))).collect();
        let rows = self.session.execute(&prepared, &params).await?;
        if let Some(columns) = rows.columns() {
            let columns = columns.iter().map(|column| SqlColumn::new(&column.name, column.ty.name()));
            self.events.push_back(SqlEvent::Columns(columns.collect()));
        }
        self.running = Some((rows, offset));
        Ok(())
    }

    async fn fetch(&mut self, mut rows: Rows, offset: usize) -> Result<()> {
        if let Some(page) = self.session.fetch(&mut rows).await? {
            (self.page, self.running) = (page.into_iter(), Some((rows, offset)));
            return Ok(());
        }
        // The last statement is complete only once the commit has succeeded.
        if self.is_several && self.waiting.is_empty() {
            self.session.end_implicit().await?;
        }
        self.queue_notices();
        self.events.push_back(SqlEvent::Done(rows.tag()));
        Ok(())
    }

    fn queue_notices(&mut self) {
        self.events
            .extend(self.session.take_notices().into_iter().map(|notice| SqlEvent::Notice(notice.message)));
    }
}

/// An error as the HTTP API sends it.
pub(crate) fn to_wire(error: Error) -> SqlError {
    let mut sent = SqlError::new(error.state.0, error.message);
    (sent.hint, sent.position) = (error.hint, error.position);
    sent
}

/// A parameter as text, which the session parses as the parameter's type. A JSON array is already a vector's text.
fn from_json(json: &Json, ty: Option<Type>) -> Value {
    match json {
        Json::Null => Value::Null,
        Json::String(text) => Value::Text(text.clone()),
        Json::Array(elements) if ty.and_then(Type::element).is_some() => {
            Value::Text(Value::Array(elements.iter().map(|json| from_json(json, None)).collect()).to_string())
        }
        other => Value::Text(other.to_string()),
    }
}

/// Whatever JSON has no type for is a string in PostgreSQL's text format.
fn to_json(value: Value) -> Json {
    match value {
        Value::Null => Json::Null,
        Value::Bool(truth) => truth.into(),
        Value::Int(number) => number.into(),
        Value::Float(number) if number.is_finite() => number.into(),
        Value::Text(text) => text.into(),
        // Through their digits: 0.1 would otherwise become 0.10000000149011612.
        Value::Vector(components) => components.iter().map(|x| x.to_string().parse::<f64>().ok()).collect(),
        Value::Array(elements) => elements.into_iter().map(to_json).collect(),
        other => other.to_string().into(),
    }
}
