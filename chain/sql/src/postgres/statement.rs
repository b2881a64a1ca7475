//! Prepares a statement. Those that only PostgreSQL clients send are handled here, and the rest by the session.

use pgwire::messages::data::{FieldDescription, RowDescription};

use super::catalog::CatalogQuery;
use super::command::Command;
use super::connection::Connection;
use super::copy::CopyStatement;
use super::cursor::Cursor;
use super::types::{Encoding, Field, WireType, column_count};
use crate::budget::{Reservation, hold};
use crate::error::Result;
use crate::expr::bind::Declared;
use crate::session::Prepared;

pub(super) struct Statement {
    pub(super) action: Action,
    pub(super) parameters: Vec<&'static WireType>,
    /// `None` if it returns no rows.
    pub(super) fields: Option<Vec<Field>>,
    pub(super) memory: Reservation,
}

pub(super) enum Action {
    Empty,
    Session(Prepared),
    Catalog(CatalogQuery),
    Command(Command),
    Copy(CopyStatement),
    Cursor(Cursor),
}

impl Statement {
    pub(super) fn empty() -> Result<Self> {
        Ok(Self { action: Action::Empty, parameters: Vec::new(), fields: None, memory: hold(0)? })
    }

    /// `sql` is one statement without comments around it. `oids` are the types that the client chose for the first
    /// parameters, with 0 for no choice.
    pub(super) fn prepare(connection: &Connection, sql: &str, oids: &[u32]) -> Result<Self> {
        let session = &connection.session;
        let chosen = oids.iter().map(|&oid| WireType::chosen(oid)).collect::<Result<Vec<_>>>()?;
        let verb =
            sql.split(|c: char| !c.is_ascii_alphabetic()).next().unwrap_or_default().to_ascii_lowercase();
        // The session refuses a statement that is too long.
        let fits = sql.len() <= session.limits().statement_bytes;
        let (action, inferred, fields) = if fits && verb == "copy" {
            (Action::Copy(CopyStatement::parse(session, sql)?), Vec::new(), None)
        } else if fits && let Some(command) = Command::parse(&verb, sql)? {
            let fields = command.fields();
            (Action::Command(command), Vec::new(), fields)
        } else if fits && ["declare", "fetch", "move"].contains(&verb.as_str()) {
            let cursor = Cursor::parse(connection, sql, oids)?;
            let (parameters, fields) = (cursor.parameters(), cursor.fields(connection));
            (Action::Cursor(cursor), parameters, fields)
        } else if let Some(query) = CatalogQuery::recognize(&verb, sql) {
            let (parameters, fields) = (query.parameters(), query.fields(&connection.settings)?);
            (Action::Catalog(query), parameters, Some(fields))
        } else {
            let declared: Vec<_> =
                chosen.iter().map(|wire| wire.map_or(Declared::Unknown, WireType::declared)).collect();
            let prepared = session.read(sql, &declared)?;
            let parameters = prepared.parameters().iter().map(|&ty| WireType::of(ty)).collect();
            let fields = prepared.columns().map(Field::of_each);
            (Action::Session(prepared), parameters, fields)
        };
        column_count(fields.as_ref().map_or(0, Vec::len))?;
        let chosen_or = |(index, inferred)| chosen.get(index).copied().flatten().unwrap_or(inferred);
        let columns: usize = fields.iter().flatten().map(|field| size_of::<Field>() + field.name.len()).sum();
        let memory = hold(2 * sql.len() + size_of_val(&inferred[..]) + columns)?;
        Ok(Self {
            action,
            parameters: inferred.into_iter().enumerate().map(chosen_or).collect(),
            fields,
            memory,
        })
    }

    /// Columns without an encoding are described as text.
    pub(super) fn description(&self, encodings: &[Encoding]) -> Option<RowDescription> {
        let describe = |(index, field): (usize, &Field)| {
            let format = encodings.get(index).map_or(0, |&encoding| encoding as i16);
            FieldDescription::new(field.name.clone(), 0, 0, field.ty.oid, field.ty.size, -1, format)
        };
        Some(RowDescription::new(self.fields.as_ref()?.iter().enumerate().map(describe).collect()))
    }
}
