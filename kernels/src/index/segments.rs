//! The rows of an index by id: dense, sparse or bits.
//!
//! Rows are held in immutable segments, each more than twice as large as the next (the logarithmic method). A
//! removal only clears a bit; a segment is rewritten when fewer than half of its rows are live.

use std::borrow::Cow;
use std::fmt;

use super::IndexError;
use super::segment::{Segment, SegmentRows};
use crate::types::{Filter, KernelError, RowMask};

/// Maximum number of rows, of components in a row, and of values in sparse rows: the limits of the input types.
pub(super) const LIMIT: usize = u32::MAX as usize;

pub(super) struct Segments<R> {
    pub(super) dim: usize,
    /// Largest first. An id is live in at most one of them.
    pub(super) list: Vec<Segment<R>>,
}

impl<R: SegmentRows> Segments<R> {
    pub(super) fn new(dim: usize) -> Result<Self, KernelError> {
        match dim {
            0 => Err(KernelError::ZeroDimension),
            1..=LIMIT => Ok(Self { dim, list: Vec::new() }),
            _ => Err(KernelError::TooLarge { what: "dimension", got: dim, limit: LIMIT }),
        }
    }

    /// A copy, given a way to share the rows of a segment.
    pub(super) fn shared(&self, share: impl Fn(&R) -> R) -> Self {
        Self {
            dim: self.dim,
            list: self.list.iter().map(|segment| segment.with_rows(share(&segment.rows))).collect(),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.list.iter().map(Segment::live_rows).sum()
    }

    pub(super) fn get(&self, id: u64) -> Option<R::Row<'_>> {
        self.list.iter().find_map(|segment| segment.find(id).map(|row| segment.rows.row(row)))
    }

    fn contains(&self, id: u64) -> bool {
        self.get(id).is_some()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (u64, R::Row<'_>)> {
        self.list.iter().flat_map(Segment::entries)
    }

    /// All rows in ascending order of id.
    pub(super) fn ascending(&self) -> impl Iterator<Item = (u64, R::Row<'_>)> {
        let mut runs: Vec<_> = self.list.iter().map(|segment| segment.entries().peekable()).collect();
        std::iter::from_fn(move || {
            let heads = runs.iter_mut().filter_map(|run| {
                let &(id, _) = run.peek()?;
                Some((id, run))
            });
            let (_, lowest) = heads.min_by_key(|&(id, _)| id)?;
            lowest.next()
        })
    }

    /// By segment, the live rows that pass a filter; `None` for all its rows.
    pub(super) fn masks(&self, filter: Option<Filter<'_>>) -> Vec<Option<Cow<'_, RowMask>>> {
        let masks = self.list.iter().map(|segment| match filter {
            None => segment.live(),
            Some(Filter::Ids(ids)) => Some(Cow::Owned(segment.mask_of(ids))),
            Some(Filter::Except(ids)) => segment.mask_without(ids),
            Some(Filter::Kept(filter)) => Some(Cow::Owned(segment.mask_by(filter))),
            Some(Filter::Mask(mask)) => {
                Some(Cow::Owned(segment.passing(&mut |id| id.try_into().is_ok_and(|id| mask.allows(id)))))
            }
        });
        masks.collect()
    }

    pub(super) fn require_new(&self, ids: &[u64]) -> Result<(), IndexError> {
        match ids.iter().find(|&&id| self.contains(id)) {
            Some(&id) => Err(IndexError::IdExists { id }),
            None => Ok(()),
        }
    }

    pub(super) fn require_known(&self, ids: &[u64]) -> Result<(), IndexError> {
        match ids.iter().find(|&&id| !self.contains(id)) {
            Some(&id) => Err(IndexError::NoSuchId { id }),
            None => Ok(()),
        }
    }

    /// Adds or replaces rows of dimension `dim`. An error changes nothing.
    pub(super) fn upsert<'a>(
        &mut self,
        ids: &[u64],
        dim: usize,
        rows: impl ExactSizeIterator<Item = R::Row<'a>>,
    ) -> Result<(), IndexError> {
        if ids.len() != rows.len() {
            let got = ids.len();
            let expected = rows.len();
            return Err(KernelError::LengthMismatch { what: "ids", got, expected }.into());
        }
        if ids.is_empty() {
            return Ok(());
        }
        self.check_dim(dim)?;

        let mut entries: Vec<_> = ids.iter().copied().zip(rows).collect();
        entries.sort_unstable_by_key(|entry| entry.0);
        if let Some(pair) = entries.windows(2).find(|pair| pair[0].0 == pair[1].0) {
            return Err(IndexError::RepeatedId { id: pair[0].0 });
        }
        let total = self.len().saturating_add(ids.iter().filter(|&&id| !self.contains(id)).count());
        if total > LIMIT {
            return Err(KernelError::TooLarge { what: "rows", got: total, limit: LIMIT }.into());
        }

        for &id in ids {
            self.mark_removed(id);
        }
        self.merge(&entries);
        Ok(())
    }

    pub(super) fn remove(&mut self, id: u64) -> bool {
        let removed = self.mark_removed(id);
        self.merge(&[]);
        removed
    }

    /// The rows of all segments, removed ones included.
    pub(super) fn stored_rows(&self) -> usize {
        self.list.iter().map(Segment::stored_rows).sum()
    }

    pub(super) fn check_dim(&self, got: usize) -> Result<(), KernelError> {
        if got == self.dim { Ok(()) } else { Err(KernelError::DimensionMismatch { got, expected: self.dim }) }
    }

    /// Whether a [`merge`](Self::merge) of nothing would rewrite a segment.
    pub(super) fn needs_merge(&self) -> bool {
        self.list.iter().any(Segment::is_mostly_removed)
    }

    pub(super) fn mark_removed(&mut self, id: u64) -> bool {
        self.list.iter_mut().any(|segment| segment.remove(id))
    }

    /// Writes one new segment from `added` and the trailing segments that would break an invariant.
    ///
    /// The segments after a mostly removed one are together smaller than it, so its removals pay for rewriting them.
    pub(super) fn merge(&mut self, added: &[(u64, R::Row<'_>)]) {
        let mut first = self.list.iter().position(Segment::is_mostly_removed).unwrap_or(self.list.len());
        let mut rows = added.len() + self.list[first..].iter().map(Segment::live_rows).sum::<usize>();
        while first > 0 && self.list[first - 1].stored_rows().div_ceil(2) <= rows {
            first -= 1;
            rows += self.list[first].live_rows();
        }

        if rows == 0 {
            self.list.truncate(first);
            return;
        }

        let kept = self.list[first..].iter().flat_map(Segment::entries);
        let added = added.iter().map(|&(id, row)| (id, R::shorten(row)));
        let mut merged = Segment::copy(self.dim, kept.chain(added).collect());
        for old in self.list.drain(first..) {
            merged.inherit(&old);
        }
        self.list.push(merged);
    }
}

impl<R> fmt::Debug for Segments<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} of dimension {}", self.list, self.dim)
    }
}

/// The share of the next segment in the progress that is left, which goes by rows.
pub(super) fn take_share(rows: usize, rows_left: &mut usize) -> f64 {
    let share = rows as f64 / (*rows_left).max(1) as f64;
    *rows_left -= rows;
    share
}
