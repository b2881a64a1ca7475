//! Positions in a log, and trimming it.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use super::limits::LOG_ITEM_OVERHEAD;
use super::operation::removal_of;
use super::{CrdtError, Dot, Entry, Kind, LogItem};
use crate::clock::Stamp;

/// The position of an item in its log. It is the same on every node, and keeps its meaning once the item is gone.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogPosition(Stamp, Dot);

impl fmt::Display for LogPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}-{}", self.0.0, self.1)
    }
}

impl FromStr for LogPosition {
    type Err = CrdtError;

    fn from_str(text: &str) -> Result<Self, CrdtError> {
        let parse = |(stamp, dot): (&str, &str)| {
            Some(Self(Stamp(u64::from_str_radix(stamp, 16).ok()?), dot.parse().ok()?))
        };
        text.split_once('-').and_then(parse).ok_or(CrdtError::Invalid("expected the id of a log entry"))
    }
}

impl LogItem {
    /// Items are ordered by this.
    #[must_use]
    pub const fn position(&self) -> LogPosition {
        LogPosition(self.stamp, self.dot)
    }

    /// What it counts towards [`MAX_LOG_BYTES`](super::MAX_LOG_BYTES).
    #[must_use]
    pub const fn counted_bytes(&self) -> usize {
        self.value.len() + LOG_ITEM_OVERHEAD
    }
}

/// The oldest items of a log, which are to be removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Trim {
    /// All but this many.
    Keep(usize),
    /// Those up to and including the item at this position, unless that is gone.
    Through(LogPosition),
}

impl Entry {
    /// As [`write`](Self::write): the delta that removes those items. It is a deletion of some cells, so nodes of
    /// earlier releases merge it too.
    pub(crate) fn trim(&self, trim: Trim, dot: Dot) -> Result<Self, CrdtError> {
        self.check_write(Some(Kind::Log), dot)?;
        let mut positions: Vec<_> =
            self.live(Kind::Log).map(|(dot, update)| LogPosition(update.stamp, dot)).collect();
        positions.sort_unstable();
        let count = match trim {
            Trim::Keep(newest) => positions.len().saturating_sub(newest),
            Trim::Through(last) => match positions.binary_search(&last) {
                Ok(at) => at + 1,
                // It has been trimmed before.
                Err(earlier) if earlier == 0 || self.dots().any(|dot| dot == last.1) => 0,
                // An id from another log would take any number of items with it.
                Err(_) => return Err(CrdtError::Invalid("this node has no entry with that id in this log")),
            },
        };
        let oldest: BTreeSet<Dot> = positions[..count].iter().map(|position| position.1).collect();
        let cells = self.cells_of(Kind::Log).filter(|(id, cell)| oldest.contains(&id.dot(cell.sequence())));
        Ok(removal_of(cells, dot))
    }
}
