//! A part of an index: the rows of a range of blocks, and the search among those that pass a filter.

use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::Relaxed};

use tensor_kernels::{DenseView, Hit, Index, IndexError, KernelError, SparseVec, Wanted};

use super::columns::{Columns, Terms, unreadable};
use super::files::Saved;
use super::label::Label;
use super::mask::Mask;
use super::rank::{Query, Values};
use crate::document::filter::{Condition, StoredTest};
use crate::error::ChainError;
use crate::ledger::{Ledger, read_limits};
use crate::primitives::ids::{BlockHash, Height};

/// The end height of a row that its key still holds.
pub(super) const NEVER: u64 = u64::MAX;
/// What a label or an end weighs, in stored values.
pub(super) const ROW_WEIGHT: usize = 16;
/// If at most one row in this many passes a filter, reading just those is faster than a masked scan.
const GATHER_BELOW: usize = 16;

/// A run of blocks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Span {
    pub(super) first: Height,
    pub(super) last: Height,
    /// Hash of the last block, which identifies all before it too.
    pub(super) hash: BlockHash,
}

/// A write that replaced or deleted the vector of a key.
#[derive(Debug, Clone)]
pub(super) struct End {
    pub(super) key: Box<str>,
    pub(super) height: Height,
}

/// Which rows a search considers.
#[derive(Debug, Clone)]
pub(crate) struct Filter<'a> {
    /// One of the row's keys starts with this.
    pub(crate) prefix: &'a str,
    /// The row was written at one of these heights, and had not ended at the last of them.
    pub(crate) heights: RangeInclusive<Height>,
    /// The row is a document that satisfies this condition, which may read it from the ledger.
    pub(crate) condition: Option<(&'a Condition, &'a Ledger)>,
}

/// Rows in the order of their labels. A row's number is its id in `dense`, so the kernels break ties by label.
///
/// Only the end heights change. They are set to heights that no running search asks about, and the lock that
/// publishes those heights orders the stores.
#[derive(Debug)]
pub(super) struct Part {
    pub(super) span: Span,
    pub(super) labels: Vec<Label>,
    pub(super) dense: Index,
    /// The rows that `dense` lacks, ascending.
    pub(super) sparse: Vec<(u32, SparseVec)>,
    pub(super) columns: Columns,
    /// The writes in `span` that ended a row, of this part or an earlier one.
    pub(super) ends: Vec<End>,
    /// The last block that ended a row which was then removed, and its hash. Below it the part may lack rows.
    pub(super) dropped_to: (Height, BlockHash),
    pub(super) saved: Option<Saved>,
    /// Whether a scrub has found damage in its files.
    pub(super) is_damaged: AtomicBool,
    /// A sealed part is merged only with sealed ones. It has files unless they cannot be written.
    pub(super) is_sealed: bool,
    /// Roughly the number of stored values.
    pub(super) weight: usize,
    /// Each key of each row, as the row and the key's position in its label, sorted by key and then row.
    by_key: Vec<(u32, u32)>,
    ended_at: Vec<AtomicU64>,
    first_end: AtomicU64,
    ended: AtomicUsize,
}

/// A row on its way into a part.
pub(super) struct Row<'a> {
    pub(super) label: Label,
    pub(super) values: Values<'a>,
    pub(super) ended_at: u64,
    pub(super) terms: Terms,
}

impl Part {
    /// An unsealed part of rows that have not ended.
    pub(super) fn new(
        span: Span,
        labels: Vec<Label>,
        mut dense: Index,
        (sparse, columns): (Vec<(u32, SparseVec)>, Columns),
        ends: Vec<End>,
    ) -> Self {
        // Preparing would stall one read for as long as thousands take, and double the memory of the codes.
        dense.set_prepares_by_itself(false);
        let mut by_key = Vec::with_capacity(labels.len());
        for (row, label) in (0_u32..).zip(&labels) {
            by_key.extend((0..label.keys().len() as u32).map(|nth| (row, nth)));
        }
        by_key.sort_by_key(|&entry| key_of(&labels, entry));
        let stored = dense.len() * dense.dim() + sparse.iter().map(|(_, row)| row.nnz()).sum::<usize>();
        Self {
            weight: stored
                + columns.bytes() / size_of::<f32>()
                + ROW_WEIGHT * (labels.len().max(by_key.len()) + ends.len()),
            ended_at: labels.iter().map(|_| AtomicU64::new(NEVER)).collect(),
            first_end: AtomicU64::new(NEVER),
            ended: AtomicUsize::new(0),
            dropped_to: Default::default(),
            saved: None,
            is_damaged: AtomicBool::new(false),
            is_sealed: false,
            span,
            labels,
            dense,
            sparse,
            columns,
            ends,
            by_key,
        }
    }

    /// Whether its files may still be read.
    pub(super) fn is_intact(&self) -> bool {
        !self.is_damaged.load(Relaxed) && !self.saved.as_ref().is_some_and(Saved::has_changed)
    }

    /// Copies rows, given in any order, into an unsealed part.
    pub(super) fn build(
        dim: usize,
        span: Span,
        mut rows: Vec<Row<'_>>,
        ends: Vec<End>,
    ) -> Result<Self, KernelError> {
        rows.sort_by(|a, b| a.label.cmp(&b.label));
        let dense_rows = rows.iter().filter(|row| matches!(row.values, Values::Dense(_))).count();
        let (mut ids, mut values, mut sparse) =
            (Vec::new(), Vec::with_capacity(dense_rows * dim), Vec::new());
        for (id, row) in (0_u32..).zip(&rows) {
            match row.values {
                Values::Dense(row) => {
                    ids.push(u64::from(id));
                    values.extend_from_slice(row);
                }
                Values::Sparse(row) => sparse.push((id, row.clone())),
            }
        }
        let refused = |error| match error {
            IndexError::Input(error) => error,
            // The ids are distinct and no file is used, so this is not reached.
            _ => KernelError::LengthMismatch { what: "ids", got: ids.len(), expected: dense_rows },
        };
        let mut dense = Index::new(dim).map_err(refused)?;
        dense.upsert(&ids, DenseView::new(&values, dense_rows, dim)?).map_err(refused)?;
        let columns = Columns::of(rows.iter().map(|row| &row.terms));
        let (labels, ended_at): (Vec<Label>, Vec<u64>) =
            rows.into_iter().map(|row| (row.label, row.ended_at)).unzip();
        let part = Self::new(span, labels, dense, (sparse, columns), ends);
        ended_at.into_iter().enumerate().for_each(|(row, height)| part.end_row(row, height));
        Ok(part)
    }

    /// Every row of some parts, for a merge.
    pub(super) fn rows_of<'p>(parts: impl Iterator<Item = &'p Self>) -> Result<Vec<Row<'p>>, ChainError> {
        let mut rows = Vec::new();
        for part in parts {
            let terms = part.columns.by_row(part.labels.len()).map_err(unreadable)?;
            rows.extend(part.labels.iter().zip(terms).enumerate().filter_map(|(row, (label, terms))| {
                Some(Row {
                    label: label.clone(),
                    values: part.values(row)?,
                    ended_at: part.ended_at[row].load(Relaxed),
                    terms,
                })
            }));
        }
        Ok(rows)
    }

    /// The values of a row; `None` if there is no such row.
    pub(super) fn values(&self, row: usize) -> Option<Values<'_>> {
        match self.sparse.binary_search_by_key(&row, |entry| entry.0 as usize) {
            Ok(at) => Some(Values::Sparse(&self.sparse[at].1)),
            Err(_) => self.dense.get(row as u64).map(Values::Dense),
        }
    }

    /// In a part of keys, the last row that `key` got below `height`.
    pub(super) fn last_row_of(&self, key: &str, height: Height) -> Option<usize> {
        let is_before = |&entry: &(u32, u32)| {
            (key_of(&self.labels, entry), self.labels[entry.0 as usize].height()) < (key, height)
        };
        let entry = self.by_key[self.by_key.partition_point(is_before).checked_sub(1)?];
        (key_of(&self.labels, entry) == key).then_some(entry.0 as usize)
    }

    /// Ends a row at `height`, unless it ended earlier.
    pub(super) fn end_row(&self, row: usize, height: u64) {
        if self.ended_at[row].fetch_min(height, Relaxed) == NEVER && height != NEVER {
            self.ended.fetch_add(1, Relaxed);
        }
        self.first_end.fetch_min(height, Relaxed);
    }

    /// The number of rows that have ended at or below a height.
    pub(super) fn ended_by(&self, height: Height) -> usize {
        match self.first_end.load(Relaxed) <= height.0 {
            true => self.ended_at.iter().filter(|end| end.load(Relaxed) <= height.0).count(),
            false => 0,
        }
    }

    /// The number of rows that have ended at all, without counting them.
    pub(super) fn ended(&self) -> usize {
        self.ended.load(Relaxed)
    }

    /// Whether a row had not ended below `height`.
    pub(super) fn lasts_until(&self, row: usize, height: Height) -> bool {
        self.ended_at[row].load(Relaxed) >= height.0
    }

    /// The rows that pass a filter.
    pub(super) fn passing(&self, filter: &Filter<'_>) -> Result<Mask, ChainError> {
        self.passing_among(filter, self.rows_with(filter.prefix))
    }

    /// The first `limit` rows from `first` on that pass a filter.
    pub(super) fn first_passing(
        &self,
        filter: &Filter<'_>,
        mut first: usize,
        limit: usize,
    ) -> Result<Vec<usize>, ChainError> {
        if !filter.condition.is_some_and(|(condition, _)| condition.reads_documents()) {
            return Ok(self.passing(filter)?.rows().skip_while(|&row| row < first).take(limit).collect());
        }
        // In growing windows, or each page of a list would read every document.
        let (mut found, mut window) = (Vec::new(), limit);
        while found.len() < limit && first < self.labels.len() {
            let (mut among, end) = (self.rows_with(filter.prefix), first.saturating_add(window));
            among.retain(|row| (first..end).contains(&row));
            found.extend(self.passing_among(filter, among)?.rows());
            (first, window) = (end, window.saturating_mul(2));
        }
        found.truncate(limit);
        Ok(found)
    }

    fn passing_among(&self, filter: &Filter<'_>, mut mask: Mask) -> Result<Mask, ChainError> {
        let (from, to, rows) = (*filter.heights.start(), *filter.heights.end(), self.labels.len());
        if self.span.last < from || self.span.first > to {
            return Ok(Mask::none(rows));
        }
        if let Some((condition, ledger)) = filter.condition {
            let test = |row: usize, test: &StoredTest| {
                read_limits::check()?;
                let label = &self.labels[row];
                let is_live = label.height() <= to && self.ended_at[row].load(Relaxed) > to.0;
                Ok(is_live
                    && ledger.value_at(&label.keys()[0], to)?.is_some_and(|value| test.passes(&value.bytes)))
            };
            mask = self.columns.mask(condition, mask, &test)?;
        }
        if self.first_end.load(Relaxed) <= to.0 {
            mask.retain(|row| self.ended_at[row].load(Relaxed) > to.0);
        }
        if self.span.first < from || to < self.span.last {
            mask.retain(|row| filter.heights.contains(&self.labels[row].height()));
        }
        Ok(mask)
    }

    /// For each query, rows that pass the filter and include the `k` nearest of those that do; at most `2 k`, in any
    /// order.
    pub(super) fn candidates(
        &self,
        queries: &[Query<'_>],
        filter: &Filter<'_>,
    ) -> Result<Vec<Vec<usize>>, ChainError> {
        let passing = self.passing(filter)?;
        let (count, Some(&Query { kernels, metric, k, .. })) = (passing.len(), queries.first()) else {
            return Ok(Vec::new());
        };
        if count * queries.len() <= self.labels.len() / GATHER_BELOW {
            return queries
                .iter()
                .map(|query| Ok(self.nearest_of(query, passing.rows().collect())?))
                .collect();
        }
        let values: Vec<f32> = queries.iter().flat_map(|query| query.vector).copied().collect();
        let (view, wanted) = (DenseView::new(&values, queries.len(), self.dense.dim())?, Wanted::Top(k));
        let hits = match count == self.labels.len() {
            true => self.dense.search(kernels, view, metric, wanted)?,
            false => {
                self.dense.search_filtered(kernels, view, metric, wanted, |id| passing.has(id as usize))?
            }
        };
        let sparse: Vec<_> =
            self.sparse.iter().map(|entry| entry.0 as usize).filter(|&row| passing.has(row)).collect();
        let with_sparse = |(query, hits): (&Query<'_>, Vec<Hit>)| {
            let mut found = self.nearest_of(query, sparse.clone())?;
            found.extend(hits.iter().map(|hit| hit.id as usize));
            Ok(found)
        };
        queries.iter().zip(hits.value).map(with_sparse).collect()
    }

    /// The rows that have a key with this prefix. Every row has the empty prefix.
    fn rows_with(&self, prefix: &str) -> Mask {
        let mut rows = Mask::none(self.labels.len());
        if prefix.is_empty() {
            return rows.not();
        }
        let key = |entry: &(u32, u32)| key_of(&self.labels, *entry);
        let rest = &self.by_key[self.by_key.partition_point(|entry| key(entry) < prefix)..];
        let matching = &rest[..rest.partition_point(|entry| key(entry).starts_with(prefix))];
        matching.iter().for_each(|entry| rows.set(entry.0 as usize));
        rows
    }

    /// The `k` nearest of these rows, which are ascending.
    fn nearest_of(&self, query: &Query<'_>, rows: Vec<usize>) -> Result<Vec<usize>, KernelError> {
        if rows.len() <= query.k {
            return Ok(rows);
        }
        let (rows, values): (Vec<usize>, Vec<Values<'_>>) =
            rows.into_iter().filter_map(|row| Some((row, self.values(row)?))).unzip();
        let mut kept = query.shortlist(&values);
        // Only rows that nearly tie need the kernels here.
        if kept.len() > query.k {
            kept = query.rank(&values)?.into_iter().map(|(at, _)| at).collect();
        }
        Ok(kept.into_iter().map(|at| rows[at]).collect())
    }
}

fn key_of(labels: &[Label], (row, nth): (u32, u32)) -> &str {
    &labels[row as usize].keys()[nth as usize]
}
