//! `DECLARE`, `FETCH` and `MOVE`. A cursor is a named portal, and moves only forwards.

use std::sync::Arc;

use sqlparser::tokenizer::Token;

use super::connection::Connection;
use super::extended::no_portal;
use super::portal::{Layout, Portal};
use super::socket::Outcome;
use super::statement::Statement;
use super::types::{Field, WireType};
use crate::error::{Error, Result, SqlState};
use crate::syntax::Reader;
use crate::value::Value;

pub(super) enum Cursor {
    Declare { name: String, query: Arc<Statement>, is_held: bool },
    Fetch { name: String, count: usize, is_move: bool },
}

fn backwards() -> Error {
    Error::unsupported(
        "this kind of cursor",
        "A cursor moves only forwards, by NEXT, a positive count or ALL, and is not BINARY.",
    )
}

impl Cursor {
    pub(super) fn parse(connection: &Connection, sql: &str, oids: &[u32]) -> Result<Self> {
        let mut reader = Reader::new(sql)?;
        if !reader.take("declare") {
            return fetch(&mut reader);
        }
        let name = reader.name()?.text;
        while reader.take_any(&["no scroll", "insensitive", "asensitive"]) {}
        if reader.take_any(&["scroll", "binary"]) {
            return Err(backwards());
        }
        reader.expect("cursor")?;
        let is_held = !reader.take("without hold") && reader.take("with hold");
        reader.expect("for")?;
        if !reader.sees("select") {
            return Err(reader.unexpected());
        }
        let (text, before) = reader.rest();
        drop(reader);
        let query = Statement::prepare(connection, text, oids).map_err(|error| error.shifted(before))?;
        Ok(Self::Declare { name, query: Arc::new(query), is_held })
    }

    pub(super) fn parameters(&self) -> Vec<&'static WireType> {
        match self {
            Self::Declare { query, .. } => query.parameters.clone(),
            Self::Fetch { .. } => Vec::new(),
        }
    }

    pub(super) fn fields(&self, connection: &Connection) -> Option<Vec<Field>> {
        let Self::Fetch { name, is_move: false, .. } = self else { return None };
        connection.named.portals.get(name)?.0.statement.fields.clone()
    }
}

fn fetch(reader: &mut Reader<'_>) -> Result<Cursor> {
    let is_move = reader.take("move");
    if !is_move {
        reader.expect("fetch")?;
    }
    if reader.take_any(&["prior", "first", "last", "absolute", "relative", "backward"]) {
        return Err(backwards());
    }
    reader.take_any(&["next", "forward"]);
    let count = match reader.peek(0).clone() {
        Token::Minus => None,
        ref token @ Token::Number(ref digits, _) => {
            reader.take_token(token);
            digits.parse().ok().filter(|&count| count > 0)
        }
        _ => Some(if reader.take("all") { usize::MAX } else { 1 }),
    };
    let count = count.ok_or_else(backwards)?;
    reader.take_any(&["from", "in"]);
    let name = reader.name()?.text;
    reader.expect_end().map(|()| Cursor::Fetch { name, count, is_move })
}

impl Connection {
    pub(super) async fn declare(
        &mut self,
        name: &str,
        query: &Arc<Statement>,
        is_held: bool,
        parameters: Vec<Value>,
    ) -> Outcome {
        if !is_held && !self.session.is_in_block() {
            let message = "DECLARE CURSOR can only be used in transaction blocks";
            return Err(Error::new(SqlState::NO_ACTIVE_SQL_TRANSACTION, message).into());
        }
        self.named.check_portal(name, name.len())?;
        let mut memory = self.session.reservation();
        memory.resize(name.len() + parameters.iter().map(Value::size).sum::<usize>())?;
        let mut cursor = Portal::new(Arc::clone(query), parameters, &[], memory)?;
        cursor.is_held = is_held;
        Box::pin(self.start(&mut cursor)).await?;
        self.named.portals.insert(name.to_owned(), (cursor, name.len()));
        Ok(())
    }

    /// Passes up to `count` rows of a cursor, and returns their number. With a layout, it sends them.
    pub(super) async fn fetch(
        &mut self,
        name: &str,
        count: usize,
        through: Option<Layout<'_>>,
    ) -> Outcome<usize> {
        let (mut cursor, size) = self.named.portals.remove(name).ok_or_else(|| no_portal(name))?;
        if !cursor.is_query() || through.is_some_and(|layout| !layout.has_types_of(cursor.layout())) {
            let hint = "The cursor must be that of a query, and be declared before its FETCH is prepared.";
            return Err(Error::unsupported("this FETCH", hint).into());
        }
        self.start(&mut cursor).await?;
        let mut passed = 0;
        while passed < count
            && let Some(row) = self.next_row(&mut cursor).await?
        {
            if let Some(layout) = through {
                self.send_row(layout, &row).await?;
            }
            passed += 1;
        }
        self.named.portals.insert(name.to_owned(), (cursor, size));
        Ok(passed)
    }
}
