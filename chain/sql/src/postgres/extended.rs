//! The extended query protocol: prepared statements, and portals that bind them to parameters.

use std::collections::HashMap;
use std::sync::Arc;

use pgwire::messages::data::{NoData, ParameterDescription, RowDescription};
use pgwire::messages::extendedquery::{
    Bind, BindComplete, Close, CloseComplete, Describe, Execute, Parse, ParseComplete,
};

use super::connection::Connection;
use super::portal::Portal;
use super::socket::{Outcome, violation};
use super::statement::{Action, Statement};
use crate::budget::step;
use crate::error::{Error, Result, SqlState};
use crate::session::Boundary;
use crate::syntax::pieces;

const MAX_STATEMENTS: usize = 1_024;
const MAX_PORTALS: usize = 64;
/// Most bytes in the text of a connection's statements, and likewise in the parameters of its portals.
const MAX_BYTES: usize = 16 << 20;

/// A connection's statements and portals, each with its size. The unnamed ones have the empty name.
#[derive(Default)]
pub(super) struct Named {
    statements: HashMap<String, (Arc<Statement>, usize)>,
    pub(super) portals: HashMap<String, (Portal, usize)>,
}

impl Named {
    pub(super) fn close_portals(&mut self) {
        self.portals.clear();
    }

    /// Closes the portals that do not outlive this.
    pub(super) fn cross(&mut self, boundary: Boundary) {
        self.portals.retain(|_, (portal, _)| portal.outlives(boundary));
    }

    /// Checks that a named portal can be added.
    pub(super) fn check_portal(&self, name: &str, size: usize) -> Result<()> {
        if self.portals.contains_key(name) {
            return Err(Error::new(SqlState("42P03"), format!("portal \"{name}\" already exists")));
        }
        check_room(&self.portals, size, MAX_PORTALS, "portals")
    }

    /// Drops one statement, or all.
    pub(super) fn deallocate(&mut self, name: Option<&str>) -> Result<()> {
        match name {
            Some(name) => self.statements.remove(name).map(drop).ok_or_else(|| no_statement(name)),
            None => {
                self.statements.clear();
                Ok(())
            }
        }
    }

    fn statement(&self, name: &str) -> Result<&Arc<Statement>> {
        self.statements.get(name).map(|(statement, _)| statement).ok_or_else(|| no_statement(name))
    }
}

fn no_statement(name: &str) -> Error {
    Error::new(SqlState("26000"), format!("prepared statement \"{name}\" does not exist"))
}

pub(super) fn no_portal(name: &str) -> Error {
    Error::new(SqlState("34000"), format!("portal \"{name}\" does not exist"))
}

fn check_room<T>(held: &HashMap<String, (T, usize)>, size: usize, most: usize, what: &str) -> Result<()> {
    if held.len() < most && size + held.values().map(|(_, size)| size).sum::<usize>() <= MAX_BYTES {
        return Ok(());
    }
    let message = format!("a connection holds at most {most} {what}, of {} MiB in all", MAX_BYTES >> 20);
    Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message)
        .with_hint("Close those that are no longer needed."))
}

impl Connection {
    pub(super) fn parse(&mut self, parse: Parse) -> Outcome {
        let (name, statements) = (parse.name.unwrap_or_default(), &mut self.named.statements);
        if name.is_empty() {
            statements.remove("");
        } else if statements.contains_key(&name) {
            return Err(Error::new(
                SqlState("42P05"),
                format!("prepared statement \"{name}\" already exists"),
            )
            .into());
        }
        let size = name.len() + parse.query.len();
        if !name.is_empty() {
            check_room(statements, size, MAX_STATEMENTS, "prepared statements")?;
        }
        let statement = self.session.budget().compute(|| {
            step(size)?;
            let mut pieces = pieces(&parse.query);
            let mut statement = match (pieces.next(), pieces.next()) {
                (None, _) => Statement::empty()?,
                (Some(piece), None) => Statement::prepare(self, piece.text, &parse.type_oids)
                    .map_err(|error| error.shifted(piece.offset))?,
                _ => {
                    let message = "cannot insert multiple commands into a prepared statement";
                    return Err(Error::new(SqlState::SYNTAX_ERROR, message));
                }
            };
            statement.memory.grow(name.len()).map(|()| statement)
        })?;
        self.named.statements.insert(name, (Arc::new(statement), size));
        self.socket.send(&ParseComplete::new())
    }

    pub(super) fn bind(&mut self, bind: Bind) -> Outcome {
        let name = bind.portal_name.unwrap_or_default();
        let size = name.len() + bind.parameters.iter().flatten().map(|bytes| bytes.len()).sum::<usize>();
        if !name.is_empty() {
            self.named.check_portal(&name, size)?;
        }
        let statement = Arc::clone(self.named.statement(&bind.statement_name.unwrap_or_default())?);
        let mut portal = self.session.budget().compute(|| {
            Portal::bind(
                statement,
                &bind.parameters,
                &bind.parameter_format_codes,
                &bind.result_column_format_codes,
            )
        })?;
        portal.memory.grow(name.len())?;
        portal.savepoints = Some(self.session.savepoints());
        self.named.portals.insert(name, (portal, size));
        self.socket.send(&BindComplete::new())
    }

    pub(super) fn describe(&mut self, describe: Describe) -> Outcome {
        let name = describe.name.unwrap_or_default();
        let description: Option<RowDescription> = match describe.target_type {
            b'S' => {
                let statement = self.named.statement(&name)?;
                self.socket.send(&ParameterDescription::new(
                    statement.parameters.iter().map(|ty| ty.oid).collect(),
                ))?;
                statement.description(&[])
            }
            b'P' => self.named.portals.get(&name).ok_or_else(|| no_portal(&name))?.0.description(),
            other => return Err(violation(format!("invalid DESCRIBE message subtype {other}")).into()),
        };
        match description {
            Some(description) => self.socket.send(&description),
            None => self.socket.send(&NoData::new()),
        }
    }

    pub(super) async fn execute(&mut self, execute: Execute) -> Outcome {
        let name = execute.name.unwrap_or_default();
        let (mut portal, size) = self.named.portals.remove(&name).ok_or_else(|| no_portal(&name))?;
        // The statements up to a Sync form one transaction. One that is alone commits by itself, and retries conflicts.
        // The next message decides, however late it comes: a client sends Sync or Flush before it waits for an answer.
        let can_be_alone =
            !self.session.is_in_block() && matches!(portal.statement.action, Action::Session(_));
        if !can_be_alone || self.socket.await_tag().await? != b'S' {
            self.session.begin_implicit();
        }
        let max_rows = usize::try_from(execute.max_rows).ok().filter(|&rows| rows > 0).unwrap_or(usize::MAX);
        self.start(&mut portal).await?;
        self.run(&mut portal, max_rows).await?;
        self.named.portals.insert(name, (portal, size));
        Ok(())
    }

    pub(super) fn close(&mut self, close: Close) -> Outcome {
        let name = close.name.unwrap_or_default();
        match close.target_type {
            b'S' => drop(self.named.statements.remove(&name)),
            b'P' => drop(self.named.portals.remove(&name)),
            other => return Err(violation(format!("invalid CLOSE message subtype {other}")).into()),
        }
        self.socket.send(&CloseComplete::new())
    }
}
