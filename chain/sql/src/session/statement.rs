//! Runs a prepared statement in the session's transaction, or in one of its own.

use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt, TryStreamExt};
use tensor_chain::Operation;
use tokio::time::{Instant, sleep};

use super::{Rows, Session};
use crate::budget::{Budget, Reservation, hold, keep, step};
use crate::error::{Error, Result, SqlState};
use crate::execute::{self, Changed, Pages, Pending, Scope, one_page};
use crate::expr::{fold_all, project};
use crate::plan::{Action, OnConflict, Plan, Query, Statement, Write};
use crate::table::{HEIGHT, KEY, Table};
use crate::value::{Column, Row, Type, Value, size_of_row};

/// Most bytes of the rows of `RETURNING`, which are all computed before the commit.
const MAX_RETURNED_BYTES: usize = 64 << 20;
/// The longest pause between two attempts of a write.
const MAX_BACKOFF: Duration = Duration::from_millis(50);

/// A statement that has been read and checked. Clones share it.
#[derive(Debug, Clone)]
pub struct Prepared(Arc<Statement>);

impl Prepared {
    pub(super) fn new(statement: Statement) -> Self {
        Self(Arc::new(statement))
    }

    /// The types of `$1`, `$2` and so on.
    #[must_use]
    pub fn parameters(&self) -> &[Type] {
        &self.0.parameters
    }

    /// The columns of its result; `None` if it returns no rows.
    #[must_use]
    pub fn columns(&self) -> Option<&[Column]> {
        self.0.columns.as_deref()
    }

    /// The values with the parameters' types.
    fn typed(&self, values: &[Value]) -> Result<Vec<Value>> {
        let (given, expected) = (values.len(), self.parameters().len());
        if given != expected {
            let message = format!("the statement has {expected} parameters, but {given} were given");
            return Err(Error::new(SqlState::PROTOCOL_VIOLATION, message));
        }
        let typed = values.iter().zip(self.parameters()).zip(1..).map(|((value, &ty), number)| {
            step(value.size())?;
            let value = value.clone().into_type(ty);
            let value =
                value.map_err(|error| Error { message: format!("parameter ${number}: {error}"), ..error })?;
            keep(value.size()).map(|()| value)
        });
        typed.collect()
    }
}

/// The work of a write.
pub(super) enum Work<'a> {
    Statement(&'a Write, &'a [Value]),
    /// One batch of `COPY`.
    Copy(Table, &'a [Operation]),
}

impl Work<'_> {
    async fn apply(&self, scope: &mut Scope<'_>) -> Result<Changed> {
        match *self {
            Self::Statement(write, parameters) => execute::write(write, parameters, scope).await,
            Self::Copy(table, operations) => {
                execute::insert(table, operations, &OnConflict::Fail, &[], scope, Changed::default()).await
            }
        }
    }

    /// The rows of `RETURNING`, and their memory.
    fn returned(&self, rows: &[Row]) -> Result<(Vec<Row>, Reservation)> {
        let Self::Statement(Write { returning: Some(output), .. }, parameters) = self else {
            return Ok(Default::default());
        };
        let output = fold_all(&output.exprs, parameters)?;
        let (mut returned, mut bytes, mut memory) = (Vec::new(), 0, hold(0)?);
        for row in rows {
            let row = project(&output, row)?;
            bytes += size_of_row(&row);
            if bytes > MAX_RETURNED_BYTES {
                let error =
                    Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, "the rows of RETURNING exceed 64 MiB");
                return Err(error.with_hint("Return fewer columns, or write fewer rows at once."));
            }
            memory.resize(bytes)?;
            returned.push(row);
        }
        Ok((returned, memory))
    }
}

impl Session {
    pub(super) async fn dispatch(&mut self, prepared: &Prepared, values: &[Value]) -> Result<Rows> {
        let plan = &prepared.0.plan;
        self.admit(matches!(plan, Plan::Control(control) if control.ends_failure()))?;
        let mut budget = self.budget();
        let parameters = &budget.compute(|| prepared.typed(values))?;
        let (tag, pages, is_computed) = match plan {
            Plan::Query(Query::Select(select)) => {
                let mut own = Pending::default();
                let mut scope = self.scope(&mut own);
                let pages = budget.spend(execute::select(select, parameters, &mut scope)).await?;
                scope.notices.into_iter().for_each(|notice| self.inform(notice));
                (None, pages, false)
            }
            Plan::Query(Query::Write(write)) => {
                let (count, rows) = self.write(&Work::Statement(write, parameters), &mut budget).await?;
                let verb = match write.action {
                    Action::Insert(..) => "INSERT 0",
                    Action::Update(..) => "UPDATE",
                    Action::Delete(..) => "DELETE",
                };
                (Some(format!("{verb} {count}")), rows, true)
            }
            Plan::Explain(query) => {
                let rows = budget.spend(execute::explain(query, parameters, &*self.database)).await?;
                (Some("EXPLAIN".to_owned()), one_page(rows), false)
            }
            Plan::Control(control) => {
                let (tag, rows) = self.control(control, parameters, &mut budget).await?;
                (Some(tag.to_owned()), one_page(rows), true)
            }
            Plan::Chain(statement) if statement.writes() => {
                self.forbid_transaction(statement.tag())?;
                // It reads first, and commits when its rows are taken.
                let commit = budget.spend(statement.run(self.database.clone(), parameters)).await?;
                (Some(statement.tag().to_owned()), one_page(commit.try_concat().await?), true)
            }
            Plan::Chain(statement) => {
                let pages = budget.spend(statement.run(self.database.clone(), parameters)).await?;
                if let Some(notice) = budget.spend(statement.notice(&*self.database, parameters)).await? {
                    self.inform(notice);
                }
                (Some(statement.tag().to_owned()), pages, false)
            }
        };
        let page = budget.reservation();
        Ok(Rows {
            prepared: prepared.clone(),
            pages: Some(pages),
            is_computed,
            budget,
            page,
            tag,
            fetched: 0,
        })
    }

    /// The open transaction, or else `own`.
    fn scope<'a>(&'a mut self, own: &'a mut Pending) -> Scope<'a> {
        let is_alone = self.transaction.is_none();
        let pending = self.transaction.as_mut().map_or(own, |transaction| &mut transaction.pending);
        Scope { database: &self.database, pending, is_alone, max_rows: self.limits.rows, notices: Vec::new() }
    }

    /// Returns the number of rows written, and those of `RETURNING`. Outside a transaction it commits.
    pub(super) async fn write(&mut self, work: &Work<'_>, budget: &mut Budget) -> Result<(usize, Pages)> {
        self.check_writable()?;
        let mut backoff = Duration::ZERO;
        loop {
            let mut own = Pending::default();
            let kept = budget.kept();
            let Changed { count, rows } = budget.spend(work.apply(&mut self.scope(&mut own))).await?;
            let mut rows = rows.unwrap_or_default();
            // Before the commit, so that an error here leaves nothing written.
            let (returned, memory) = budget.compute(|| work.returned(&rows))?;
            let started = Instant::now();
            match own.commit(&*self.database).await {
                Ok(Some(receipt)) if !returned.is_empty() => {
                    // Only the receipt's shard has a known height. A deleted row keeps its own.
                    for row in rows.iter_mut().filter(|row| row[HEIGHT] == Value::Null) {
                        let is_there = receipt
                            .shard
                            .is_none_or(|shard| shard == self.database.shard_of(&row[KEY].to_string()));
                        row[HEIGHT] = is_there.then_some(receipt.height).into();
                    }
                    drop((returned, memory));
                    let returned = budget.finish(|| work.returned(&rows));
                    return returned.map(|(returned, memory)| (count, kept_in(returned, memory))).map_err(
                        |error| {
                            error.with_hint(format!(
                                "The write itself was committed, at height {}.",
                                receipt.height
                            ))
                        },
                    );
                }
                Ok(_) => return Ok((count, kept_in(returned, memory))),
                Err(error) if error.state == SqlState::SERIALIZATION_FAILURE => {
                    drop((rows, returned, memory));
                    budget.keep_only(kept);
                    // At random, so that the losers of a conflict do not meet again.
                    sleep(
                        backoff
                            .mul_f64(f64::from(getrandom::u32().unwrap_or(u32::MAX)) / f64::from(u32::MAX)),
                    )
                    .await;
                    backoff = (2 * backoff + Duration::from_millis(1)).min(MAX_BACKOFF);
                    budget.charge(started);
                }
                Err(error) => return Err(error),
            }
        }
    }
}

/// One page, whose memory is given back when the result ends.
fn kept_in(rows: Vec<Row>, memory: Reservation) -> Pages {
    let keep = move |_: &Result<Vec<Row>>| {
        let _kept = &memory;
    };
    one_page(rows).inspect(keep).boxed()
}
