//! The rows of `kv` and `vectors`: a state of the database, with a transaction's own writes on top.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures_util::stream::{self, StreamExt};
use tensor_chain::contract::CONTRACT_KEY;
use tensor_chain::document::{is_collection_record, is_document};
use tensor_chain::{CODEBOOK_KEY, IMPORT_KEY_PREFIX};

use super::access::{Bounds, Keys, is_key};
use super::pending::Writes;
use super::{PAGE_BYTES, Pages};
use crate::budget::{Reservation, hold, keep, step};
use crate::database::{Content, Database, KeyRange, MAX_KEYS, View};
use crate::error::{Error, Result, SqlState};
use crate::table::Table;
use crate::value::{Row, Value, size_of_row, size_of_rows};

/// The keys of the first page. Pages grow from there while their values are small.
const FIRST_PAGE: usize = 16;
/// Most keys that one call lists.
const MAX_LISTED: usize = 1_000;

/// Whether the chain keeps its own records under this key. They are in neither table.
pub(super) fn is_reserved(key: &str) -> bool {
    [CODEBOOK_KEY, CONTRACT_KEY, "_crdt:checkpoint"].contains(&key) || key.starts_with(IMPORT_KEY_PREFIX)
}

/// What a statement sees.
#[derive(Clone)]
pub(super) struct State {
    pub(super) database: Arc<dyn Database>,
    pub(super) view: View,
    pub(super) writes: Arc<Writes>,
}

/// A key's row, and the table that it is in. The height is NULL while the write is not committed.
pub(super) fn row_of(key: &str, content: Content, height: Option<u64>) -> (Table, Row) {
    let (table, content) = match content {
        // No scan of `kv` is to show these.
        Content::Bytes(bytes) if is_document(key, &bytes) || is_collection_record(key, &bytes) => {
            (Table::Documents, Value::Bytes(bytes))
        }
        Content::Bytes(bytes) => (Table::Kv, Value::Bytes(bytes)),
        Content::Vector(components) => (Table::Vectors, Value::Vector(components)),
    };
    (table, vec![key.into(), content, height.into()])
}

impl State {
    pub(super) fn can_hold(&self, key: &str) -> bool {
        let is_elsewhere =
            matches!(self.view, View::Shard { shard, .. } if shard != self.database.shard_of(key));
        is_key(key) && !is_reserved(key) && !is_elsewhere
    }

    /// The rows of the first keys, in whichever table they are: of at least one key and at most [`MAX_KEYS`], and
    /// not much more than a page.
    pub(super) async fn get(&self, keys: &[String]) -> Result<Vec<Option<(Table, Row)>>> {
        let keys = &keys[..keys.len().min(MAX_KEYS)];
        let is_stored = |key: &String| self.can_hold(key) && self.writes.get(key).is_none();
        let asked: Vec<_> = keys.iter().filter(|key| is_stored(key)).cloned().collect();
        let stored =
            if asked.is_empty() { Vec::new() } else { self.database.get_page(&asked, &self.view).await? };
        if stored.is_empty() != asked.is_empty() {
            return Err(Error::new(SqlState::INTERNAL_ERROR, "the database returned no result for a key"));
        }
        let (mut stored, mut rows, mut own_bytes) = (stored.into_iter(), Vec::new(), 0);
        for key in keys {
            if is_stored(key) {
                let Some(entry) = stored.next() else { break };
                rows.push(entry.map(|entry| row_of(key, entry.content, Some(entry.height))));
                continue;
            }
            let written = self.writes.get(key).filter(|_| self.can_hold(key));
            let row = written.and_then(Content::written_by).map(|content| row_of(key, content, None));
            own_bytes += row.as_ref().map_or(0, |(_, row)| size_of_row(row));
            rows.push(row);
            if own_bytes >= PAGE_BYTES {
                break;
            }
        }
        Ok(rows)
    }

    /// The rows that these keys have in a table, by ascending key.
    pub(super) fn scan(&self, table: Table, keys: Keys) -> Result<Pages> {
        // The transaction may go on to change its writes, and then these are a copy.
        keep(self.writes.memory())?;
        let (queue, unlisted) = match keys {
            Keys::Named(keys) => (keys, None),
            // A listing starts after a key, so that key is looked up.
            Keys::Range(bounds) => (self.writes.keys().chain(&bounds.from).cloned().collect(), Some(bounds)),
        };
        let scan = Scan { state: self.clone(), table, queue, listed: hold(0)?, unlisted, page: FIRST_PAGE };
        Ok(stream::try_unfold(
            scan,
            |mut scan| async move { Ok(scan.next().await?.map(|rows| (rows, scan))) },
        )
        .boxed())
    }
}

/// Counts what [`State::get`] has returned against the statement's memory.
pub(super) fn hold_rows(found: &[Option<(Table, Row)>]) -> Result<Reservation> {
    hold(found.iter().flatten().map(|(_, row)| size_of_row(row)).sum())
}

struct Scan {
    state: State,
    table: Table,
    /// Keys that may have a row.
    queue: BTreeSet<String>,
    /// Covers the keys of the last listing.
    listed: Reservation,
    /// The keys that are still to be listed: those after `from`.
    unlisted: Option<Bounds>,
    page: usize,
}

impl Scan {
    async fn next(&mut self) -> Result<Option<Vec<Row>>> {
        let mut keys = Vec::new();
        while keys.len() < self.page {
            let is_next =
                |key: &&String| self.unlisted.as_ref().is_none_or(|rest| Some(*key) <= rest.from.as_ref());
            if self.queue.first().filter(is_next).is_some() {
                keys.extend(self.queue.pop_first());
            } else if let Some(rest) = self.unlisted.take() {
                self.list(rest).await?;
            } else if keys.is_empty() {
                return Ok(None);
            } else {
                break;
            }
        }
        step(keys.iter().map(|key| size_of::<String>() + key.len()).sum())?;
        let found = self.state.get(&keys).await?;
        self.queue.extend(keys.drain(found.len()..));
        let (tables, rows): (Vec<_>, Vec<_>) = found.into_iter().flatten().unzip();
        let page = if size_of_rows(&rows) < PAGE_BYTES { self.page * 2 } else { self.page / 2 };
        self.page = page.clamp(1, MAX_KEYS);
        Ok(Some(
            rows.into_iter()
                .zip(tables)
                .filter(|(_, table)| *table == self.table)
                .map(|(row, _)| row)
                .collect(),
        ))
    }

    async fn list(&mut self, mut rest: Bounds) -> Result<()> {
        let after = rest.from.take().filter(|from| !from.is_empty());
        let range = KeyRange { prefix: rest.prefix.clone(), after, limit: (self.page * 8).min(MAX_LISTED) };
        let page = self.state.database.list_skipping_documents(&range, &self.state.view).await?;
        self.listed.resize(page.keys.iter().map(|key| 2 * size_of::<String>() + key.len()).sum())?;
        let is_within = |key: &String| rest.to.as_ref().is_none_or(|to| key <= to);
        let last = page.keys.last().filter(|last| page.more && is_within(last)).cloned();
        self.queue.extend(page.keys.into_iter().filter(is_within));
        self.unlisted = last.map(|last| Bounds { from: Some(last), ..rest });
        Ok(())
    }
}
