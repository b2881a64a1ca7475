//! Runs SQL text in a session, and yields what happens as the events of the HTTP API. The route and the shell share it.

use std::collections::VecDeque;

use futures_util::future::BoxFuture;
use serde_json::Value as Json;
use tensor_client::wire::{SqlColumn, SqlEvent};
use tensor_sql::{Error, Reservation, Result, Row, Rows, Session, SqlState, Type, Value};

use crate::service::ledger::sql_calls::to_wire;

const MAX_STATEMENTS: usize = 10_000;

/// Statements that are running. Several are one transaction unless they say otherwise, as in PostgreSQL.
#[expect(missing_debug_implementations, reason = "a session has none")]
pub struct Script {
    session: Session,
    /// Those that have not started, each with the number of characters before it.
    waiting: VecDeque<(String, usize)>,
    is_several: bool,
    params: Vec<Json>,
    /// The running statement's result, and the number of characters before it.
    running: Option<(Rows, usize)>,
    page: std::vec::IntoIter<Row>,
    events: VecDeque<SqlEvent>,
    /// Covers the statements and parameters.
    _request: Reservation,
    /// Why there was no room for those.
    refusal: Option<Error>,
    /// Covers the last row as JSON.
    row: Reservation,
}

impl Script {
    /// Splits `sql` into statements, which will run in `session`.
    pub fn new(session: Session, sql: &str, params: Vec<Json>) -> Self {
        let pieces = tensor_sql::split(sql).into_iter().take(MAX_STATEMENTS + 1);
        let waiting: VecDeque<_> = pieces.map(|piece| (piece.text.to_owned(), piece.offset)).collect();
        let (mut request, row) = (session.reservation(), session.reservation());
        let refusal = request.resize(2 * sql.len() + size_of_json(&params)).err();
        let (waiting, params) = if refusal.is_none() { (waiting, params) } else { Default::default() };
        Self {
            _request: request,
            refusal,
            row,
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
    pub async fn next(&mut self) -> Option<SqlEvent> {
        loop {
            if let Some(event) = self.events.pop_front() {
                return Some(event);
            }
            if let Some(row) = self.page.next() {
                self.refusal = self.row.resize(row.iter().map(size_as_json).sum()).err();
                if self.refusal.is_none() {
                    let columns =
                        self.running.as_ref().and_then(|(rows, _)| rows.columns()).unwrap_or_default();
                    let values =
                        row.into_iter().zip(columns).map(|(value, column)| match (value, column.ty) {
                            (Value::Float(number), Type::Float4) if number.is_finite() => {
                                widened(number as f32).into()
                            }
                            (value, _) => to_json(value),
                        });
                    return Some(SqlEvent::Row(values.collect()));
                }
            }
            self.advance().await?;
        }
    }

    /// Starts a statement or fetches a page; `None` at the end. Boxed, so that the shell does not compile SQL again.
    #[inline(never)]
    fn advance(&mut self) -> BoxFuture<'_, Option<()>> {
        Box::pin(async {
            let (step, offset) = match (self.refusal.take(), self.running.take()) {
                (Some(error), _) => (Err(error), 0),
                (None, Some((rows, offset))) => (self.fetch(rows, offset).await, offset),
                (None, None) => {
                    let (sql, offset) = self.waiting.pop_front()?;
                    (self.start(&sql, offset).await, offset)
                }
            };
            if let Err(error) = step {
                self.fail(error.shifted(offset)).await;
            }
            Some(())
        })
    }

    /// Ends the script with an error, and fails its transaction.
    pub async fn fail(&mut self, error: Error) {
        (self.running, self.page) = (None, Vec::new().into_iter());
        self.waiting.clear();
        self.session.fail();
        // This only discards now, and the first error is the one to report.
        let _ = self.session.end_implicit().await;
        self.events.clear();
        self.queue_notices();
        self.events.push_back(SqlEvent::Error(to_wire(error)));
    }

    /// Ends the script, and gives its session back.
    pub fn into_session(self) -> Session {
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
        let params = self.params.iter().enumerate().map(|(place, json)| from_json(json, ty(place)));
        let params = params.collect::<Result<Vec<_>>>()?;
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

/// A parameter as text, which the session parses as the parameter's type. A JSON array is already a vector's text.
fn from_json(json: &Json, ty: Option<Type>) -> Result<Value> {
    Ok(match (json, ty.and_then(Type::element)) {
        (Json::Null, _) => Value::Null,
        (Json::String(text), _) => Value::Text(text.clone()),
        // A longer integer has been read as a float, and two of them could become the same key.
        (Json::Number(number), _)
            if ty == Some(Type::Text) && number.is_f64() && number.as_f64().map(f64::abs) >= Some(1e18) =>
        {
            let message = format!("the parameter {number} may have lost digits as a JSON number");
            return Err(
                Error::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, message).with_hint("Send it as a string.")
            );
        }
        (Json::Array(elements), element @ Some(_)) => {
            let elements = elements.iter().map(|json| from_json(json, element)).collect::<Result<_>>()?;
            Value::Text(Value::Array(elements).to_string())
        }
        (other, _) => Value::Text(other.to_string()),
    })
}

/// About the memory of a text as JSON, and again as written, where a control character takes six bytes.
fn size_of_text(text: &str) -> usize {
    3 * text.len() + 6 * text.bytes().filter(u8::is_ascii_control).count()
}

/// About the memory of a JSON value without its text, and again as written.
const JSON_BYTES: usize = size_of::<Json>() + 16;

fn size_of_json<'j>(values: impl IntoIterator<Item = &'j Json>) -> usize {
    let size = |json: &Json| match json {
        Json::String(text) => size_of_text(text),
        Json::Array(elements) => size_of_json(elements),
        // A map allocates room for several members at once.
        Json::Object(members) => {
            16 * JSON_BYTES + members.keys().map(String::len).sum::<usize>() + size_of_json(members.values())
        }
        _ => 0,
    };
    values.into_iter().map(|json| JSON_BYTES + size(json)).sum()
}

/// About the memory of an event, and again as written.
pub(crate) fn size_of_event(event: &SqlEvent) -> usize {
    size_of::<SqlEvent>()
        + match event {
            SqlEvent::Row(values) => size_of_json(values),
            SqlEvent::Columns(columns) => {
                columns.iter().map(|column| 3 * JSON_BYTES + size_of_text(&column.name)).sum()
            }
            _ => 0,
        }
}

/// The same for a value that is still to become JSON.
fn size_as_json(value: &Value) -> usize {
    JSON_BYTES
        + match value {
            Value::Text(text) => size_of_text(text),
            Value::Bytes(bytes) => 6 * bytes.len(),
            Value::Vector(components) => JSON_BYTES * components.len(),
            Value::Array(elements) => elements.iter().map(size_as_json).sum(),
            _ => 0,
        }
}

/// Through its digits: 0.1 would otherwise become 0.10000000149011612.
fn widened(number: f32) -> Option<f64> {
    number.to_string().parse().ok()
}

/// Whatever JSON has no type for is a string in PostgreSQL's text format.
fn to_json(value: Value) -> Json {
    match value {
        Value::Null => Json::Null,
        Value::Bool(truth) => truth.into(),
        Value::Int(number) => number.into(),
        Value::Float(number) if number.is_finite() => number.into(),
        Value::Text(text) => text.into(),
        Value::Vector(components) => components.into_iter().map(widened).collect(),
        Value::Array(elements) => elements.into_iter().map(to_json).collect(),
        other => other.to_string().into(),
    }
}
