//! The rows of a segment of an [`Index`](super::Index), in memory or mapped, with what searches have computed from
//! them.

use std::sync::{Arc, OnceLock};

use super::lazy_checks::LazyChecks;
use super::segment::SegmentRows;
use crate::dense::bands::Guard;
use crate::planner::corpus::Corpus;
use crate::planner::{Cache, MIN_KEPT_ROWS, Preparation, Prepared, SearchSource, get_or_make};
use crate::types::{
    Bytes, Cancellation, EqualRows, KernelError, Metric, RowType, SearchRows, StoredRow, StoredRows,
};

enum Storage {
    Memory(StoredRows),
    /// Verified rows of a file, which may have been loaded.
    OfFile(StoredRows),
    /// Rows that are checked as they are read, and never packed.
    Unchecked(Box<LazyChecks>),
}

impl Storage {
    fn rows(&self) -> &StoredRows {
        match self {
            Self::Memory(rows) | Self::OfFile(rows) => rows,
            Self::Unchecked(checks) => &checks.rows,
        }
    }
}

/// What searches compute from the rows.
struct Derived<'a> {
    corpus: Corpus<'a>,
    greatest_magnitude: OnceLock<f32>,
    /// The rows that the graph of the index does not cover.
    uncovered: OnceLock<Vec<u32>>,
    equal_rows: OnceLock<EqualRows>,
}

self_cell::self_cell!(
    /// Rows together with the corpus that borrows them.
    pub(super) struct DenseSegmentRows {
        owner: Arc<Storage>,
        #[covariant]
        dependent: Derived,
    }
);

impl SegmentRows for DenseSegmentRows {
    type Row<'a> = StoredRow<'a>;

    fn copy<'a>(dim: usize, rows: impl ExactSizeIterator<Item = Self::Row<'a>>) -> Self {
        Self::of(Storage::Memory(StoredRows::copy(dim, rows)))
    }

    fn row(&self, row: usize) -> StoredRow<'_> {
        self.borrow_owner().rows().row(row)
    }

    fn inherit(&mut self, from: &Self, moved: impl FnOnce() -> Vec<Option<u32>>) {
        let cache = &from.corpus().cache;
        if cache.has_trained_lists() {
            let rows = self.view().rows();
            self.with_dependent_mut(|_, derived| derived.corpus.cache.inherit(cache, &moved(), rows));
        }
    }

    fn shorten<'short, 'long: 'short>(row: Self::Row<'long>) -> Self::Row<'short> {
        row
    }
}

impl DenseSegmentRows {
    fn of(storage: impl Into<Arc<Storage>>) -> Self {
        Self::new(storage.into(), |storage| {
            let keeps = !matches!(**storage, Storage::Unchecked(_)) && storage.rows().len() >= MIN_KEPT_ROWS;
            Derived {
                corpus: Corpus::new(storage.rows().view(), Cache::new(keeps)),
                greatest_magnitude: OnceLock::new(),
                uncovered: OnceLock::new(),
                equal_rows: OnceLock::new(),
            }
        })
    }

    /// The same rows, without a copy. Of what has been computed from them, it has only which are uncovered.
    pub(super) fn shared(&self) -> Self {
        let mut shared = Self::of(Arc::clone(self.borrow_owner()));
        shared.set_uncovered(self.borrow_dependent().uncovered.get().cloned());
        shared
    }

    /// Uses the rows of a file in place.
    pub(super) fn mapped(rows: StoredRows) -> Self {
        Self::of(Storage::OfFile(rows))
    }

    /// The same for rows that nobody has read yet. After a search, the caller must ask `checks` for damage.
    pub(super) fn unchecked(checks: LazyChecks) -> Self {
        Self::of(Storage::Unchecked(Box::new(checks)))
    }

    /// A copy in f32.
    pub(super) fn widened(&self) -> Result<Self, KernelError> {
        let bytes = Bytes::Memory(RowType::Float32.convert(self.view(), 0)?);
        let mut copy = Self::of(Storage::Memory(StoredRows::new(bytes, RowType::Float32, self.view().dim())));
        copy.set_uncovered(self.borrow_dependent().uncovered.get().cloned());
        Ok(copy)
    }

    pub(super) fn view(&self) -> SearchRows<'_> {
        self.corpus().rows()
    }

    /// A row, which is verified first if nobody has read it. The caller must then ask for damage.
    pub(super) fn checked_row(&self, row: usize) -> StoredRow<'_> {
        if let Some(checks) = self.checks() {
            checks.is_sound_row(row);
        }
        self.row(row)
    }

    pub(super) fn is_of_file(&self) -> bool {
        !matches!(**self.borrow_owner(), Storage::Memory(_))
    }

    /// `None` if all rows and codes have been verified.
    pub(super) fn checks(&self) -> Option<&LazyChecks> {
        match &**self.borrow_owner() {
            Storage::Unchecked(checks) if !checks.is_complete() => Some(checks),
            _ => None,
        }
    }

    /// The greatest magnitude of any component.
    pub(super) fn greatest_magnitude(&self) -> f32 {
        *self.borrow_dependent().greatest_magnitude.get_or_init(|| {
            // All rows are read here, so damage in any of them must be recorded.
            self.checks().map(Guard::are_all_rows_sound);
            self.view().greatest_magnitude()
        })
    }

    /// The groups of identical rows. `None` for rows that are only read as they are needed.
    pub(super) fn equal_rows(&self) -> Option<&EqualRows> {
        if self.checks().is_some() {
            return None;
        }
        let find = || EqualRows::of(self.view(), 1, Cancellation::NONE).ok();
        get_or_make(&self.borrow_dependent().equal_rows, find)
    }

    pub(super) fn corpus(&self) -> &Corpus<'_> {
        &self.borrow_dependent().corpus
    }

    pub(super) fn source<'a>(&'a self, preparation: Preparation<'a>) -> SearchSource<'a> {
        SearchSource {
            preparation: Some(preparation),
            guard: self.checks().map(|checks| checks as _),
            ..self.corpus().source()
        }
    }

    pub(super) fn prepared(&self, metric: Metric) -> Option<&Prepared> {
        self.corpus().cache.prepared(metric)
    }

    /// The rows that the graph of the index does not cover, which are found first if they are not known.
    pub(super) fn uncovered(&self, find: impl FnOnce() -> Vec<u32>) -> &[u32] {
        get_or_make(&self.borrow_dependent().uncovered, || Some(find())).map_or(&[], Vec::as_slice)
    }

    pub(super) fn knows_uncovered(&self) -> bool {
        self.borrow_dependent().uncovered.get().is_some()
    }

    pub(super) fn set_uncovered(&mut self, rows: Option<Vec<u32>>) {
        self.with_dependent_mut(|_, derived| {
            derived.uncovered = rows.map_or_else(OnceLock::new, OnceLock::from)
        });
    }

    pub(super) fn take_prepared(&mut self, metric: Metric) -> Option<Prepared> {
        self.with_dependent_mut(|_, derived| derived.corpus.cache.take_prepared(metric))
    }

    /// Replaces what was prepared for a metric.
    pub(super) fn set_prepared(&mut self, metric: Metric, prepared: Option<Prepared>) {
        self.with_dependent_mut(|_, derived| derived.corpus.cache.set_prepared(metric, prepared));
    }
}
