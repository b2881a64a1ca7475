//! Prepares a statement. Those that only PostgreSQL clients send are handled here, and the rest by the session.

use pgwire::messages::data::{FieldDescription, RowDescription};

use super::catalog::CatalogQuery;
use super::command::Command;
use super::copy::CopyStatement;
use super::settings::Settings;
use super::types::{Encoding, Field, WireType, column_count};
use crate::{Prepared, Result, Session};

pub(super) struct Statement {
    pub(super) action: Action,
    pub(super) parameters: Vec<&'static WireType>,
    /// `None` if it returns no rows.
    pub(super) fields: Option<Vec<Field>>,
}

pub(super) enum Action {
    Empty,
    Session(Prepared),
    Catalog(CatalogQuery),
    Command(Command),
    Copy(CopyStatement),
}

impl Statement {
    pub(super) const fn empty() -> Self {
        Self { action: Action::Empty, parameters: Vec::new(), fields: None }
    }

    /// `sql` is one statement without comments around it. `oids` are the types that the client chose for the first
    /// parameters, with 0 for no choice.
    pub(super) fn prepare(session: &Session, settings: &Settings, sql: &str, oids: &[u32]) -> Result<Self> {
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
        } else if let Some(query) = CatalogQuery::recognize(&verb, sql) {
            let (parameters, fields) = (query.parameters(), query.fields(settings)?);
            (Action::Catalog(query), parameters, Some(fields))
        } else {
            let types: Vec<_> = chosen.iter().map(|wire| wire.map(|wire| wire.ty)).collect();
            let prepared = session.prepare(sql, &types)?;
            let parameters = prepared.parameters().iter().map(|&ty| WireType::of(ty)).collect();
            let fields = prepared.columns().map(Field::of_each);
            (Action::Session(prepared), parameters, fields)
        };
        column_count(fields.as_ref().map_or(0, Vec::len))?;
        let chosen_or = |(index, inferred)| chosen.get(index).copied().flatten().unwrap_or(inferred);
        Ok(Self { action, parameters: inferred.into_iter().enumerate().map(chosen_or).collect(), fields })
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
