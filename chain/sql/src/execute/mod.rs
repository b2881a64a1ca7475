//! Runs plans against a [`Database`]. Rows travel in pages, so memory does not grow with the size of a result.

mod access;
mod blocks;
mod documents;
mod explain;
mod keys;
mod pending;
mod search;
mod select;
mod sort;
mod write;

use std::sync::Arc;

use futures_util::stream::{self, BoxStream, StreamExt};

pub(crate) use self::explain::explain;
pub(crate) use self::pending::{Pending, Size, too_large};
pub(crate) use self::select::select;
pub(crate) use self::write::{Changed, insert, operation, rounded, write};
use crate::database::{Database, Snapshot, View};
use crate::error::Result;
use crate::value::Row;

/// The size at which pages stop growing.
const PAGE_BYTES: usize = 1 << 20;

/// Rows in pages, some of which may be empty.
pub(crate) type Pages = BoxStream<'static, Result<Vec<Row>>>;

/// Rows that are already there, as one page.
pub(crate) fn one_page(rows: Vec<Row>) -> Pages {
    stream::iter([Ok(rows)]).boxed()
}
/// What a statement runs in.
pub(crate) struct Scope<'a> {
    pub(crate) database: &'a Arc<dyn Database>,
    /// The open transaction, or one for this statement alone.
    pub(crate) pending: &'a mut Pending,
    /// Whether no later statement shares `pending`.
    pub(crate) is_alone: bool,
    /// Most rows that it may hold in memory.
    pub(crate) max_rows: usize,
    /// What the user should know about the result.
    pub(crate) notices: Vec<String>,
}

impl Scope<'_> {
    async fn snapshot(&mut self) -> Result<Snapshot> {
        self.pending.snapshot(&**self.database).await
    }

    /// The transaction's snapshot with its own writes.
    async fn state(&mut self) -> Result<keys::State> {
        let view = View::At(self.snapshot().await?);
        Ok(keys::State { database: self.database.clone(), view, writes: self.pending.writes() })
    }
}
