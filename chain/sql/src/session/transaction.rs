//! The states of a session's transaction, and the statements that move between them.

use std::sync::Arc;

use tensor_kernels::DeltaVector;
use tokio::time::Instant;

use super::{Session, TransactionStatus};
use crate::budget::Budget;
use crate::database::Receipt;
use crate::error::{Error, Result, SqlState};
use crate::execute::{Pending, rounded};
use crate::plan::Control;
use crate::value::{Row, Value};

/// Most savepoints of a transaction.
const MAX_SAVEPOINTS: usize = 1_000;
/// The longest name of a savepoint, as in PostgreSQL.
const MAX_NAME_BYTES: usize = 63;

/// What a statement has done to the transaction. A number is that of the savepoints that remain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Boundary {
    Committed,
    RolledBack,
    Saved,
    Released(usize),
    RolledBackTo(usize),
}

#[derive(Debug)]
pub(super) struct Transaction {
    pub(super) pending: Pending,
    /// `Idle` for an implicit transaction.
    status: TransactionStatus,
    is_read_only: bool,
    began: Instant,
    savepoints: Vec<Savepoint>,
}

#[derive(Debug)]
struct Savepoint {
    name: String,
    operations: usize,
    delta: Option<Arc<DeltaVector>>,
    is_read_only: bool,
}

impl Transaction {
    fn new() -> Self {
        let (pending, status) = (Pending::default(), TransactionStatus::Idle);
        Self { pending, status, is_read_only: false, began: Instant::now(), savepoints: Vec::new() }
    }

    fn save(&mut self, name: &str) -> Result<()> {
        if self.savepoints.len() == MAX_SAVEPOINTS {
            let message = format!("a transaction has at most {MAX_SAVEPOINTS} savepoints");
            return Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message)
                .with_hint("RELEASE those that are done."));
        }
        let (operations, delta) = (self.pending.written(), self.pending.delta.clone());
        let (name, is_read_only) = (truncated(name).to_owned(), self.is_read_only);
        self.savepoints.push(Savepoint { name, operations, delta, is_read_only });
        Ok(())
    }

    /// Removes the latest savepoint of this name and all after it.
    fn release(&mut self, name: &str) -> Result<Savepoint> {
        let index = self.savepoints.iter().rposition(|savepoint| savepoint.name == truncated(name));
        let missing = || {
            Error::new(
                SqlState::INVALID_SAVEPOINT_SPECIFICATION,
                format!("savepoint \"{name}\" does not exist"),
            )
        };
        let savepoint = index.and_then(|index| self.savepoints.drain(index..).next()).ok_or_else(missing)?;
        self.is_read_only = savepoint.is_read_only;
        Ok(savepoint)
    }

    fn roll_back_to(&mut self, name: &str) -> Result<()> {
        let Savepoint { operations, delta, .. } = self.release(name)?;
        self.pending.truncate(operations)?;
        (self.pending.delta, self.status) = (delta, TransactionStatus::Open);
        self.save(name)
    }
}

fn truncated(name: &str) -> &str {
    &name[..name.floor_char_boundary(MAX_NAME_BYTES)]
}

impl Session {
    /// Whether a `BEGIN` is in effect.
    #[must_use]
    pub fn status(&self) -> TransactionStatus {
        self.transaction.as_ref().map_or(TransactionStatus::Idle, |transaction| transaction.status)
    }

    /// What the last statement did to the transaction, unless that has been taken.
    pub(crate) const fn take_boundary(&mut self) -> Option<Boundary> {
        self.boundary.take()
    }

    pub(crate) fn savepoints(&self) -> usize {
        self.transaction.as_ref().map_or(0, |transaction| transaction.savepoints.len())
    }

    /// Whether the next statement shares a transaction with later ones.
    pub(crate) const fn is_in_block(&self) -> bool {
        self.is_implicit || self.transaction.is_some()
    }

    pub(crate) fn is_read_only(&self) -> bool {
        self.transaction.as_ref().is_some_and(|transaction| transaction.is_read_only)
    }

    /// Treats the transaction as after an error: an explicit one fails, and an implicit one is rolled back.
    pub fn fail(&mut self) {
        self.transaction.take_if(|transaction| transaction.status == TransactionStatus::Idle);
        if let Some(transaction) = &mut self.transaction {
            transaction.status = TransactionStatus::Failed;
        }
    }

    /// Makes the statements up to [`end_implicit`](Self::end_implicit) share a transaction, as those of one message do
    /// in PostgreSQL.
    pub const fn begin_implicit(&mut self) {
        self.is_implicit = true;
    }

    /// Commits the implicit transaction, unless an error has ended it or `BEGIN` has made it explicit.
    ///
    /// # Errors
    /// The commit failed.
    pub async fn end_implicit(&mut self) -> Result<()> {
        self.is_implicit = false;
        if self.status() == TransactionStatus::Idle { self.commit().await.map(drop) } else { Ok(()) }
    }

    /// Checks that a statement may run now, and opens the implicit transaction.
    pub(super) fn admit(&mut self, ends_failure: bool) -> Result<()> {
        if self.is_implicit {
            self.transaction.get_or_insert_with(Transaction::new);
        }
        match &self.transaction {
            _ if ends_failure => Ok(()),
            Some(Transaction { status: TransactionStatus::Failed, .. }) => {
                let message =
                    "current transaction is aborted, commands ignored until end of transaction block";
                Err(Error::new(SqlState::IN_FAILED_SQL_TRANSACTION, message))
            }
            Some(transaction) => self.check_age(transaction),
            None => Ok(()),
        }
    }

    fn check_age(&self, transaction: &Transaction) -> Result<()> {
        let limit = self.limits.transaction_timeout;
        if limit.is_zero() || transaction.began.elapsed() <= limit {
            return Ok(());
        }
        let error = Error::new(
            SqlState::TRANSACTION_TIMEOUT,
            format!("the transaction has been open for more than {limit:?}"),
        );
        Err(error.with_hint("Nothing was written. Roll back and run it again."))
    }

    pub(super) fn check_writable(&self) -> Result<()> {
        match self.is_read_only() {
            true => Err(Error::new(
                SqlState::READ_ONLY_SQL_TRANSACTION,
                "cannot write in a read-only transaction",
            )),
            false => Ok(()),
        }
    }

    /// For a statement that commits by itself. An implicit transaction that has written nothing is ended.
    pub(super) fn forbid_transaction(&mut self, statement: &str) -> Result<()> {
        self.transaction
            .take_if(|open| open.status == TransactionStatus::Idle && open.pending.written() == 0);
        if self.transaction.is_none() {
            return Ok(());
        }
        let error = Error::new(
            SqlState::ACTIVE_SQL_TRANSACTION,
            format!("{statement} cannot run inside a transaction block"),
        );
        Err(error.with_hint("End the transaction first. In a driver, turn on autocommit."))
    }

    /// Returns the command tag and the rows.
    pub(super) async fn control(
        &mut self,
        control: &Control,
        parameters: &[Value],
        budget: &mut Budget,
    ) -> Result<(&'static str, Vec<Row>)> {
        let status = self.status();
        if status == TransactionStatus::Idle && matches!(control, Control::Commit { .. } | Control::Rollback)
        {
            self.warn(SqlState::NO_ACTIVE_SQL_TRANSACTION, "there is no transaction in progress");
        }
        let tag = match control {
            Control::Begin { reports, is_read_only } => {
                if status == TransactionStatus::Open {
                    self.warn(SqlState::ACTIVE_SQL_TRANSACTION, "there is already a transaction in progress");
                }
                let transaction = self.transaction.get_or_insert_with(Transaction::new);
                transaction.status = TransactionStatus::Open;
                transaction.is_read_only |= is_read_only;
                if *reports {
                    let heights = budget.spend(transaction.pending.snapshot(&*self.database)).await?.heights;
                    let row = |(shard, &height): (usize, &u64)| {
                        vec![height.into(), (heights.len() > 1).then_some(shard).into()]
                    };
                    return Ok(("BEGIN", heights.iter().enumerate().map(row).collect()));
                }
                "BEGIN"
            }
            Control::Commit { reports } if status != TransactionStatus::Failed => {
                let receipt = self.commit().await?;
                self.boundary = Some(Boundary::Committed);
                if *reports {
                    let Receipt { height, hash, shard } = match receipt {
                        Some(receipt) => receipt,
                        None => budget.spend(self.tip()).await?,
                    };
                    return Ok((
                        "COMMIT",
                        vec![vec![height.into(), hash.into(), shard.map(u64::from).into()]],
                    ));
                }
                "COMMIT"
            }
            Control::Commit { .. } | Control::Rollback => {
                (self.transaction, self.boundary) = (None, Some(Boundary::RolledBack));
                "ROLLBACK"
            }
            Control::SetModes { is_read_only } => {
                match &mut self.transaction {
                    Some(transaction) => transaction.is_read_only |= is_read_only,
                    None => self.warn(
                        SqlState::NO_ACTIVE_SQL_TRANSACTION,
                        "SET TRANSACTION can only be used in transaction blocks",
                    ),
                }
                "SET"
            }
            Control::Savepoint(name) => {
                self.explicit("SAVEPOINT")?.save(name)?;
                self.boundary = Some(Boundary::Saved);
                "SAVEPOINT"
            }
            Control::Release(name) => {
                self.explicit("RELEASE SAVEPOINT")?.release(name)?;
                self.boundary = Some(Boundary::Released(self.savepoints()));
                "RELEASE"
            }
            Control::RollbackTo(name) => {
                self.explicit("ROLLBACK TO SAVEPOINT")?.roll_back_to(name)?;
                self.boundary = Some(Boundary::RolledBackTo(self.savepoints()));
                "ROLLBACK"
            }
            Control::SetDelta(expr) => {
                let dimension = budget.spend(self.database.dimension()).await?;
                budget.compute(|| {
                    let delta = match expr.value(parameters)? {
                        Value::Vector(components) => {
                            Some(rounded(&components, dimension, DeltaVector::from_sparse)?)
                        }
                        _ => None,
                    };
                    self.explicit("SET delta")?.pending.set_delta(delta)
                })?;
                "SET"
            }
        };
        Ok((tag, Vec::new()))
    }

    fn explicit(&mut self, statement: &str) -> Result<&mut Transaction> {
        let outside = || {
            Error::new(
                SqlState::NO_ACTIVE_SQL_TRANSACTION,
                format!("{statement} can only be used in transaction blocks"),
            )
        };
        self.transaction
            .as_mut()
            .filter(|transaction| transaction.status != TransactionStatus::Idle)
            .ok_or_else(outside)
    }

    /// Ends the transaction, whether or not its commit succeeds.
    async fn commit(&mut self) -> Result<Option<Receipt>> {
        let Some(transaction) = self.transaction.take() else { return Ok(None) };
        if transaction.pending.written() > 0 {
            self.check_age(&transaction)?;
        }
        transaction.pending.commit(&*self.database).await
    }

    /// What `COMMIT CHAIN` reports if there was nothing to write.
    async fn tip(&mut self) -> Result<Receipt> {
        let heights = self.database.snapshot().await?.heights;
        let height = heights.first().copied().unwrap_or(0);
        let hash = self
            .database
            .blocks(0, height..=height, false)
            .await?
            .pop()
            .map(|block| block.hash)
            .unwrap_or_default();
        self.inform("nothing was written, so there is no new block; this is the tip".to_owned());
        Ok(Receipt { height, hash, shard: (heights.len() > 1).then_some(0) })
    }
}
