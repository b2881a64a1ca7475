//! The rows of `blocks` and `history`. They show committed blocks only.

use std::collections::VecDeque;
use std::ops::RangeInclusive;
use std::sync::Arc;

use futures_util::stream::{self, StreamExt};

use super::Pages;
use crate::budget::hold;
use crate::database::{Change, Content, Database, block_row};
use crate::error::{Error, Result, SqlState};
use crate::table::Table;
use crate::value::{Row, Value, size_of_rows};

/// The blocks that are read at a time on the way down, since the database lists them upwards.
const DESCENDING_PAGE: u64 = 16;

/// The changes of each key within its range of heights, oldest first.
pub(super) fn history_of(
    database: Arc<dyn Database>,
    keys: VecDeque<(String, RangeInclusive<u64>)>,
) -> Pages {
    let pages = stream::try_unfold((database, keys), |(database, mut keys)| async move {
        let Some((key, heights)) = keys.pop_front() else { return Ok(None) };
        let page = database.history(&key, *heights.start()).await?;
        if let Some(next) = page.next.filter(|next| heights.contains(next)) {
            keys.push_front((key, next..=*heights.end()));
        }
        let rows = page.changes.into_iter().filter(|change| heights.contains(&change.height)).map(change_row);
        Ok(Some((rows.collect(), (database, keys))))
    });
    pages.boxed()
}

/// A range of one shard's blocks.
pub(super) struct Blocks {
    pub(super) database: Arc<dyn Database>,
    pub(super) table: Table,
    pub(super) shard: u16,
    /// Not above the tip.
    pub(super) heights: RangeInclusive<u64>,
    pub(super) is_descending: bool,
}

impl Blocks {
    pub(super) fn scan(self) -> Pages {
        stream::try_unfold(self, |mut scan| async move { Ok(scan.next().await?.map(|rows| (rows, scan))) })
            .boxed()
    }

    async fn next(&mut self) -> Result<Option<Vec<Row>>> {
        if self.heights.is_empty() {
            return Ok(None);
        }
        let (low, high) = (*self.heights.start(), *self.heights.end());
        if !self.is_descending {
            let (rows, next) = self.read(low, high).await?;
            self.heights = next..=high;
            return Ok(Some(rows));
        }
        if low == 0 && high > 0 {
            // Where a pruned chain starts. Without that, the way down would end in an error.
            let first = self.first_height(high).await?;
            if first > 0 {
                self.heights = first..=high;
                return Ok(Some(Vec::new()));
            }
        }
        let mut next = high.saturating_sub(DESCENDING_PAGE - 1).max(low);
        self.heights = next.checked_sub(1).map_or(RangeInclusive::new(1, 0), |below| low..=below);
        let (mut rows, mut held) = (Vec::new(), hold(0)?);
        while next <= high {
            let more;
            (more, next) = self.read(next, high).await?;
            held.grow(size_of_rows(&more))?;
            rows.extend(more);
        }
        rows.reverse();
        Ok(Some(rows))
    }

    async fn first_height(&self, high: u64) -> Result<u64> {
        if self.database.blocks(self.shard, 0..=0, false).await.is_ok() {
            return Ok(0);
        }
        Ok(self.database.blocks(self.shard, 0..=high, false).await?.first().map_or(0, |block| block.height))
    }

    /// The rows of the first blocks of a range, and the height after them.
    async fn read(&self, low: u64, high: u64) -> Result<(Vec<Row>, u64)> {
        let blocks = self.database.blocks(self.shard, low..=high, self.table == Table::History).await?;
        let missing = || Error::new(SqlState::INTERNAL_ERROR, format!("there is no block at height {low}"));
        let next = blocks.last().ok_or_else(missing)?.height + 1;
        let rows = match self.table {
            Table::History => blocks.into_iter().flat_map(|block| block.changes).map(change_row).collect(),
            _ => blocks.into_iter().map(block_row).collect(),
        };
        Ok((rows, next))
    }
}

fn change_row(Change { key, height, timestamp_ms, operation, content }: Change) -> Row {
    let (value, embedding) = match content {
        Some(Content::Bytes(bytes)) => (Value::Bytes(bytes), Value::Null),
        Some(Content::Vector(components)) => (Value::Null, Value::Vector(components)),
        None => (Value::Null, Value::Null),
    };
    vec![key.into(), height.into(), Value::from_unix_ms(timestamp_ms), operation.into(), value, embedding]
}
