//! Counts memory at three levels: a statement, its session, and all sessions together.

use std::sync::{Arc, Mutex, PoisonError};

use crate::error::{Error, Result, SqlState};

/// What each session may hold outside the total, so that small statements run while others have taken all of it.
const FREE_BYTES: usize = 256 << 10;
/// A sort of more bytes moves to the reserve, if there is one. Its statement still has room to read rows until then.
const LARGE_SORT_BYTES: usize = 64 << 20;
/// 256 MiB of values, and the list of as many rows as a sort may have.
const SORT_RESERVE_BYTES: usize = 264 << 20;

/// The memory that some sessions may hold together. Clones share it.
///
/// One session may take half of it, and one statement three eighths. Beyond those a statement fails with SQLSTATE
/// 54000, and beyond the total with 53200.
#[derive(Debug, Clone)]
pub struct MemoryBudget(Arc<Pool>);

impl MemoryBudget {
    /// A budget of this many bytes, none of which is in use.
    #[must_use]
    pub fn new(bytes: usize) -> Self {
        Self(Arc::new(Pool::new(Level::All, bytes)))
    }

    /// Its size in bytes, without a reserve for sorts.
    #[must_use]
    pub fn total(&self) -> usize {
        self.0.limit
    }

    /// The bytes of that which are in use, without the first 256 KiB of each session.
    #[must_use]
    pub fn used(&self) -> usize {
        *self.0.used.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// An empty reservation of a new session.
    pub(crate) fn session(&self) -> Reservation {
        Reservation { pool: Some(self.0.part(Level::Session, self.total() / 2)), bytes: 0 }
    }
}

/// 256 MiB, and beside them a reserve that all sorts of more than 64 MiB share. It holds 256 MiB of values.
impl Default for MemoryBudget {
    fn default() -> Self {
        let sort_reserve = Some(Arc::new(Pool::new(Level::LargeSorts, SORT_RESERVE_BYTES)));
        Self(Arc::new(Pool { sort_reserve, ..Pool::new(Level::All, 256 << 20) }))
    }
}

/// Budgets of the same size are equal.
impl PartialEq for MemoryBudget {
    fn eq(&self, other: &Self) -> bool {
        self.total() == other.total()
    }
}

impl Eq for MemoryBudget {}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Level {
    Statement,
    Session,
    All,
    LargeSorts,
}

#[derive(Debug)]
struct Pool {
    level: Level,
    limit: usize,
    used: Mutex<usize>,
    parent: Option<Arc<Self>>,
    sort_reserve: Option<Arc<Self>>,
}

impl Pool {
    const fn new(level: Level, limit: usize) -> Self {
        Self { level, limit, used: Mutex::new(0), parent: None, sort_reserve: None }
    }

    fn root(&self) -> &Self {
        self.parent.as_deref().map_or(self, Self::root)
    }

    fn part(self: &Arc<Self>, level: Level, limit: usize) -> Arc<Self> {
        Arc::new(Self { parent: Some(Arc::clone(self)), ..Self::new(level, limit) })
    }

    /// Replaces one share of what is used by another. A smaller one always fits.
    fn exchange(&self, old: usize, new: usize) -> Result<()> {
        if old == new {
            return Ok(());
        }
        let mut used = self.used.lock().unwrap_or_else(PoisonError::into_inner);
        let next = (*used - old).saturating_add(new);
        if next > self.limit {
            return Err(self.exhausted());
        }
        if let Some(parent) = &self.parent {
            let free = if self.level == Level::Session { FREE_BYTES } else { 0 };
            parent.exchange(used.saturating_sub(free), next.saturating_sub(free))?;
        }
        *used = next;
        Ok(())
    }

    fn exhausted(&self) -> Error {
        let (state, subject, hint) = match self.level {
            Level::Statement => (
                SqlState::PROGRAM_LIMIT_EXCEEDED,
                "the statement needs",
                "Add a LIMIT, select fewer columns, or split the statement.",
            ),
            Level::Session => (
                SqlState::PROGRAM_LIMIT_EXCEEDED,
                "the connection needs",
                "Close the cursors, portals and prepared statements that are no longer needed.",
            ),
            Level::All => (SqlState::OUT_OF_MEMORY, "all connections together need", "Try again later."),
            Level::LargeSorts => {
                (SqlState::OUT_OF_MEMORY, "all large sorts together need", "Try again later.")
            }
        };
        Error::new(state, format!("{subject} more than {} MiB of memory", self.limit >> 20))
            .with_hint(format!("{hint} On a node, the setting sql_memory_mib raises the limit."))
    }
}

/// Bytes that count against a session's [`MemoryBudget`] until this is dropped. The default one counts against none.
#[doc(hidden)]
#[derive(Debug, Default)]
pub struct Reservation {
    pool: Option<Arc<Pool>>,
    pub(super) bytes: usize,
}

impl Reservation {
    /// Changes its size.
    ///
    /// # Errors
    /// There is no room. It keeps its size then.
    pub fn resize(&mut self, bytes: usize) -> Result<()> {
        if let Some(pool) = &self.pool {
            pool.exchange(self.bytes, bytes)?;
        }
        self.bytes = bytes;
        Ok(())
    }

    /// Adds to its size.
    ///
    /// # Errors
    /// As for [`resize`](Self::resize).
    pub fn grow(&mut self, bytes: usize) -> Result<()> {
        self.resize(self.bytes.saturating_add(bytes))
    }

    /// [`grow`](Self::grow) for the rows of a sort. A large one leaves the memory of other statements alone.
    pub(crate) fn grow_sort(&mut self, bytes: usize) -> Result<()> {
        let size = self.bytes.saturating_add(bytes);
        let pool = self.pool.as_ref().filter(|_| size > LARGE_SORT_BYTES);
        let Some(reserve) = pool.and_then(|pool| pool.root().sort_reserve.as_ref()) else {
            return self.resize(size);
        };
        let mut moved = Self { pool: Some(reserve.part(Level::Statement, reserve.limit)), bytes: 0 };
        moved.resize(size)?;
        *self = moved;
        Ok(())
    }

    /// Gives back this many bytes, or all that it has.
    pub fn shrink(&mut self, bytes: usize) {
        let _ = self.resize(self.bytes.saturating_sub(bytes));
    }

    /// Gives everything back.
    pub(crate) fn clear(&mut self) {
        self.shrink(self.bytes);
    }

    /// An empty reservation against the same limits.
    pub(crate) fn another(&self) -> Self {
        Self { pool: self.pool.clone(), bytes: 0 }
    }

    /// Given a session's reservation, an empty one of a new statement.
    pub(super) fn statement(&self) -> Self {
        Self {
            pool: self.pool.as_ref().map(|pool| pool.part(Level::Statement, pool.limit / 4 * 3)),
            bytes: 0,
        }
    }

    /// Given a statement's reservation, an empty one of its session.
    pub(super) fn session(&self) -> Self {
        Self { pool: self.pool.as_ref().and_then(|pool| pool.parent.clone()), bytes: 0 }
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.clear();
    }
}
