//! One client's statements and its transaction.

mod copy;
mod rows;
mod statement;
mod transaction;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use futures_util::TryStreamExt;

pub use self::copy::CopyIn;
pub use self::rows::Rows;
pub use self::statement::Prepared;
pub(crate) use self::transaction::Boundary;
use self::transaction::Transaction;
use crate::budget::{Budget, Canceller, MemoryBudget, Reservation, step};
use crate::database::Database;
use crate::error::{Error, Result, SqlState};
use crate::expr::bind::Declared;
use crate::plan::Statement;
use crate::syntax::pieces;
use crate::value::{Row, Type, Value, size_of_rows};

/// Sending a page of this size takes long enough to let other tasks run first.
const LARGE_PAGE_BYTES: usize = 64 << 10;

/// What a session may use. A timeout of zero is no limit.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Limits {
    /// The longest statement. Default: 4 MiB.
    pub statement_bytes: usize,
    /// Most rows that a statement sorts in memory. Results that need no sort have no limit. Default: 100,000.
    pub rows: usize,
    /// The time that a statement may work, without the time that it waits for its client. Default: one minute.
    pub statement_timeout: Duration,
    /// The time that a transaction may be open. Default: one hour.
    pub transaction_timeout: Duration,
    /// Shared by the sessions that are created with clones of these limits. A session keeps the one that it was
    /// created with. Default: 256 MiB.
    pub memory: MemoryBudget,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            statement_bytes: 4 << 20,
            rows: 100_000,
            statement_timeout: Duration::from_mins(1),
            transaction_timeout: Duration::from_hours(1),
            memory: MemoryBudget::default(),
        }
    }
}

/// Whether a session is between `BEGIN` and its end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TransactionStatus {
    /// It is not.
    Idle,
    /// It is.
    Open,
    /// It is, and refuses statements until a rollback.
    Failed,
}

/// A message for the user that is not an error.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Notice {
    /// Whether the user probably made a mistake.
    pub is_warning: bool,
    /// Its code.
    pub state: SqlState,
    /// Its text.
    pub message: String,
}

/// Runs one client's statements, one at a time.
///
/// A transaction reads one snapshot and keeps its writes until `COMMIT`. That fails with SQLSTATE 40001 if another
/// transaction has written a key that this one wrote, read by name, or read `FOR UPDATE`. Outside a transaction, a
/// write commits by itself and is retried after a conflict.
///
/// Stop a statement with a [`Canceller`]. Dropping its future could interrupt a commit.
pub struct Session {
    database: Arc<dyn Database>,
    limits: Limits,
    canceller: Canceller,
    transaction: Option<Transaction>,
    /// Whether statements outside `BEGIN` share a transaction.
    is_implicit: bool,
    notices: Vec<Notice>,
    /// What the last statement did to the transaction.
    boundary: Option<Boundary>,
    /// Empty. Others are made from it.
    memory: Reservation,
}

impl fmt::Debug for Session {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Session").field("status", &self.status()).finish_non_exhaustive()
    }
}

impl Session {
    /// The isolation level of every transaction.
    pub const ISOLATION: &str = "repeatable read";

    /// Creates a session without a transaction.
    #[must_use]
    pub fn new(database: Arc<dyn Database>, limits: Limits) -> Self {
        Self {
            database,
            memory: limits.memory.session(),
            boundary: None,
            limits,
            canceller: Canceller::default(),
            transaction: None,
            is_implicit: false,
            notices: Vec::new(),
        }
    }

    /// Its limits.
    #[must_use]
    pub const fn limits(&self) -> &Limits {
        &self.limits
    }

    /// Changes its limits, from the next statement on.
    pub const fn limits_mut(&mut self) -> &mut Limits {
        &mut self.limits
    }

    /// A handle that stops the running statement from another task.
    #[must_use]
    pub fn canceller(&self) -> Canceller {
        self.canceller.clone()
    }

    /// An empty reservation, with which a caller counts its own buffers against the session's memory.
    #[doc(hidden)]
    #[must_use]
    pub fn reservation(&self) -> Reservation {
        self.memory.another()
    }

    /// The budget of a new statement.
    pub(crate) fn budget(&self) -> Budget {
        self.canceller.budget(self.limits.statement_timeout, &self.memory)
    }

    /// Forgets a cancel request that came while nothing was running.
    pub(crate) fn forget_cancel(&self) {
        self.canceller.reset();
    }

    /// Gives a result that was left waiting the time of a new statement, if the user may still read.
    pub(crate) async fn resume(&mut self, rows: &mut Rows) -> Result<()> {
        rows.budget.renew(self.limits.statement_timeout);
        // The cheapest read. The next rows may have been read already.
        self.database.dimension().await.map(drop)
    }

    /// Reads one statement. `declared` has the types of the first parameters; the others are inferred.
    ///
    /// # Errors
    /// The statement is invalid or not supported. This does not [`fail`](Self::fail) the transaction.
    pub fn prepare(&self, sql: &str, declared: &[Option<Type>]) -> Result<Prepared> {
        self.forget_cancel();
        let declared: Vec<_> =
            declared.iter().map(|ty| ty.map_or(Declared::Unknown, Declared::Plain)).collect();
        self.budget().compute(|| self.read(sql, &declared))
    }

    /// [`prepare`](Self::prepare) under the caller's budget.
    pub(crate) fn read(&self, sql: &str, declared: &[Declared]) -> Result<Prepared> {
        if sql.len() > self.limits.statement_bytes {
            let message = format!("the statement is longer than {} bytes", self.limits.statement_bytes);
            return Err(
                Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message).with_hint("Load many rows with COPY.")
            );
        }
        step(sql.len())?;
        let mut pieces = pieces(sql);
        match (pieces.next(), pieces.next()) {
            (Some(only), None) => Statement::parse(only.text, declared)
                .map(Prepared::new)
                .map_err(|error| error.shifted(only.offset)),
            (None, _) => Err(Error::new(SqlState::SYNTAX_ERROR, "the statement is empty")),
            (_, Some(second)) => {
                let message = "cannot insert multiple commands into a prepared statement";
                Err(Error::new(SqlState::SYNTAX_ERROR, message).at(second.offset + 1))
            }
        }
    }

    /// Runs a statement. A text given for a parameter of another type is parsed.
    ///
    /// # Errors
    /// Any error fails the transaction.
    pub async fn execute(&mut self, prepared: &Prepared, parameters: &[Value]) -> Result<Rows> {
        self.forget_cancel();
        self.start(prepared, parameters).await
    }

    /// [`execute`](Self::execute), which a cancel request since [`forget_cancel`](Self::forget_cancel) also stops.
    pub(crate) async fn start(&mut self, prepared: &Prepared, parameters: &[Value]) -> Result<Rows> {
        // Boxed, to keep the futures of the callers small.
        let result = Box::pin(self.dispatch(prepared, parameters)).await;
        self.note(result)
    }

    /// Prepares and executes a statement.
    ///
    /// # Errors
    /// Any error fails the transaction.
    pub async fn run(&mut self, sql: &str, parameters: &[Value]) -> Result<Rows> {
        let prepared = self.note(self.prepare(sql, &[]))?;
        self.start(&prepared, parameters).await
    }

    /// The next page of a result, which is never empty; `None` after the last.
    ///
    /// # Errors
    /// Any error ends the result and fails the transaction.
    pub async fn fetch(&mut self, rows: &mut Rows) -> Result<Option<Vec<Row>>> {
        rows.page.clear();
        while let Some(mut pages) = rows.pages.take() {
            // A committed write must not look cancelled.
            let page = if rows.is_computed {
                pages.try_next().await
            } else {
                rows.budget.spend(pages.try_next()).await
            };
            let Some(page) = self.note(page)? else { break };
            let size = size_of_rows(&page);
            if !rows.is_computed {
                self.note(rows.page.resize(size))?;
            }
            rows.pages = Some(pages);
            if size > LARGE_PAGE_BYTES {
                tokio::task::yield_now().await;
            }
            rows.fetched += page.len();
            if !page.is_empty() {
                return Ok(Some(page));
            }
        }
        Ok(None)
    }

    /// Takes the notices since the last call.
    pub fn take_notices(&mut self) -> Vec<Notice> {
        std::mem::take(&mut self.notices)
    }

    pub(crate) fn warn(&mut self, state: SqlState, message: &str) {
        self.notices.push(Notice { is_warning: true, state, message: message.to_owned() });
    }

    pub(crate) fn inform(&mut self, message: String) {
        self.notices.push(Notice { is_warning: false, state: SqlState::SUCCESSFUL_COMPLETION, message });
    }

    /// Fails the transaction if this is an error.
    fn note<T>(&mut self, result: Result<T>) -> Result<T> {
        result.inspect_err(|_| self.fail())
    }
}
