//! The rows of a segment of an [`Index`](super::Index): in memory or mapped, packed by the first search, and prepared
//! once that pays.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use rayon::prelude::*;

use super::checks::Checks;
use super::segment::Rows;
use crate::api::Kernels;
use crate::backend::prepared::{Centroids, Fitted, Prepared, complete};
use crate::corpus::Corpus;
use crate::platform::aligned::AlignedBuf;
use crate::run::Run;
use crate::simd::search::bands::scan::Guard;
use crate::types::{DenseView, KernelError, MappedRows, Metric, Neighbor, SearchRows, SearchSpec};

/// Smaller segments are searched unpacked: they fit in cache and are soon merged.
const MIN_PACKED_ROWS: usize = 1_024;
/// A lone query waits for memory, and takes as long as this many in a batch.
const QUERIES_OF_A_CALL: usize = 6;

pub(super) type Found = Run<Vec<Vec<Neighbor>>>;

enum Storage {
    Memory {
        values: AlignedBuf<f32>,
        dim: usize,
    },
    Mapped(MappedRows),
    /// Rows that are checked as they are read, and never packed.
    Unchecked(Box<Checks>),
}

impl Storage {
    fn view(&self) -> DenseView<'_> {
        match self {
            Self::Memory { values, dim } => DenseView::from_checked(values, values.len() / dim, *dim),
            Self::Mapped(rows) => rows.view(),
            Self::Unchecked(checks) => checks.rows.view(),
        }
    }
}

/// What searches compute from the rows.
#[derive(Default)]
struct Derived<'a> {
    corpus: Mutex<Option<Arc<Corpus<'a>>>>,
    greatest_magnitude: OnceLock<f32>,
    /// For the cosine and for the distance.
    slots: [Slot; 2],
}

#[derive(Default)]
struct Slot {
    /// `None` if a trial has shown that preparing does not pay.
    prepared: OnceLock<Option<Prepared>>,
    /// Queries that preparing would have made faster.
    queries: AtomicUsize,
}

self_cell::self_cell!(
    /// Rows together with the corpus that borrows them.
    pub(super) struct Dense {
        owner: Storage,
        #[not_covariant]
        dependent: Derived,
    }
);

/// What a segment needs to know of its index to prepare itself for a metric.
#[derive(Clone, Default)]
pub(super) struct Setting {
    /// The lists, if the index was trained for this metric.
    pub(super) centroids: Option<Arc<Centroids>>,
    /// What a larger segment uses.
    pub(super) like: Option<Fitted>,
    pub(super) prepares_by_itself: bool,
}

impl Rows for Dense {
    type Row<'a> = &'a [f32];

    fn copy<'a>(dim: usize, rows: impl ExactSizeIterator<Item = Self::Row<'a>>) -> Self {
        let mut values = AlignedBuf::<f32>::zeroed(rows.len() * dim);
        for (target, row) in values.chunks_exact_mut(dim).zip(rows) {
            target.copy_from_slice(row);
        }
        Self::new(Storage::Memory { values, dim }, |_| Derived::default())
    }

    fn row(&self, row: usize) -> &[f32] {
        self.view().row(row)
    }

    fn shorten<'short, 'long: 'short>(row: Self::Row<'long>) -> Self::Row<'short> {
        row
    }
}

impl Dense {
    /// Uses the rows of a file in place.
    pub(super) fn mapped(rows: MappedRows) -> Self {
        Self::new(Storage::Mapped(rows), |_| Derived::default())
    }

    /// The same for rows that nobody has read yet. After a search, the caller must ask `checks` for damage.
    pub(super) fn unchecked(checks: Checks) -> Self {
        Self::new(Storage::Unchecked(Box::new(checks)), |_| Derived::default())
    }

    pub(super) fn view(&self) -> DenseView<'_> {
        self.borrow_owner().view()
    }

    pub(super) fn checks(&self) -> Option<&Checks> {
        if let Storage::Unchecked(checks) = self.borrow_owner() { Some(checks) } else { None }
    }

    /// The greatest magnitude of any component.
    pub(super) fn greatest_magnitude(&self) -> f32 {
        self.with_dependent(|storage, derived| {
            *derived.greatest_magnitude.get_or_init(|| SearchRows::from(storage.view()).greatest_magnitude())
        })
    }

    /// Bytes of the packed and the prepared rows.
    pub(super) fn derived_bytes(&self) -> usize {
        let packed =
            self.with_dependent(|_, derived| lock(&derived.corpus).as_ref().map(|rows| rows.packed_bytes()));
        let prepared = [Metric::Cosine, Metric::L2].into_iter().filter_map(|metric| self.prepared(metric));
        packed.unwrap_or(0) + prepared.map(Prepared::bytes).sum::<usize>()
    }

    fn slot(&self, metric: Metric) -> &Slot {
        self.with_dependent(|_, derived| &derived.slots[usize::from(metric == Metric::L2)])
    }

    pub(super) fn prepared(&self, metric: Metric) -> Option<&Prepared> {
        self.slot(metric).prepared.get().filter(|_| metric != Metric::Dot)?.as_ref()
    }

    /// Replaces what was prepared for a metric.
    pub(super) fn set_prepared(&mut self, metric: Metric, prepared: Option<Prepared>) {
        let prepared = prepared.map_or_else(OnceLock::new, |prepared| Some(prepared).into());
        let slot = Slot { prepared, ..Slot::default() };
        self.with_dependent_mut(|_, derived| derived.slots[usize::from(metric == Metric::L2)] = slot);
    }

    /// Sorts the rows into the lists of a trained index, without coding them.
    pub(super) fn sort(&self, kernels: &Kernels, centroids: &Arc<Centroids>) -> Result<(), KernelError> {
        let slot = &self.slot(centroids.book.metric()).prepared;
        if slot.get().is_none() && self.is_sound() {
            let sort =
                |engine: &_, watch: &_| Prepared::new(engine, self.view().into(), centroids.clone(), watch);
            let prepared = kernels.run_watched(sort)?.value?;
            slot.get_or_init(|| Some(prepared));
        }
        Ok(())
    }

    /// Does what is missing of the preparation. Nothing is computed under a lock, since a pool thread that waits for its
    /// part of the work may run another search of this segment.
    pub(super) fn prepare(
        &self,
        kernels: &Kernels,
        metric: Metric,
        setting: &Setting,
    ) -> Result<(), KernelError> {
        let (rows, slot, like) = (self.view().into(), &self.slot(metric).prepared, setting.like.clone());
        if let Some(centroids) = &setting.centroids {
            self.sort(kernels, centroids)?;
            // Codes in memory would defeat the purpose of a file that is only mapped.
            let is_uncoded = |prepared: &&Prepared| prepared.codes.get().is_none() && self.checks().is_none();
            let Some(prepared) = self.prepared(metric).filter(is_uncoded) else { return Ok(()) };
            kernels.run_watched(|engine, watch| prepared.add_codes(engine, rows, like, watch))?.value?;
        } else if slot.get().is_none() && kernels.engine().simd().is_some() && Prepared::suits(rows, metric) {
            let prepare =
                |engine: &_, watch: &_| Prepared::for_exact_search(engine, rows, (metric, 1), like, watch);
            let prepared = kernels.run_watched(prepare)?.value?;
            slot.get_or_init(|| prepared);
        } else {
            return Ok(());
        }
        if self.prepared(metric).is_some_and(|prepared| prepared.pays(kernels.engine(), usize::MAX)) {
            // A search that still needs the packed rows packs them again.
            self.with_dependent(|_, derived| *lock(&derived.corpus) = None);
        }
        Ok(())
    }

    /// The exact search.
    pub(super) fn search(
        &self,
        kernels: &Kernels,
        queries: SearchRows<'_>,
        spec: SearchSpec<'_>,
        setting: &Setting,
    ) -> Result<Found, KernelError> {
        let rows = self.view().into();
        if !Prepared::suits(rows, spec.metric) || kernels.may_accelerate() || !Prepared::serves(spec) {
            return self.scan(kernels, queries, spec);
        }
        // Only one caller finds the count high enough, and a cancelled attempt is not repeated at once.
        let (count, added) = (&self.slot(spec.metric).queries, queries.rows().max(QUERIES_OF_A_CALL));
        let is_repaid = |queries: usize| Prepared::is_repaid_by(rows, queries.saturating_add(added));
        let before =
            count.fetch_update(Relaxed, Relaxed, |old| Some(if is_repaid(old) { 0 } else { old + added }));
        if setting.prepares_by_itself && before.is_ok_and(is_repaid) {
            self.prepare(kernels, spec.metric, setting)?;
        }
        let pays = |prepared: &&Prepared| prepared.pays(kernels.engine(), queries.rows());
        let Some(prepared) = self.prepared(spec.metric).filter(pays) else {
            return self.scan(kernels, queries, spec);
        };
        let source = (rows, self.guard());
        let run = kernels
            .run_watched(|engine, watch| prepared.search(engine, source, (queries, None), spec, watch))?;
        let rest = |open: SearchRows<'_>, spec: SearchSpec<'_>| Ok(self.scan(kernels, open, spec)?.value);
        let mut value = complete(run.value.0, queries, spec, rest)?;
        spec.metric.clamp_lists(&mut value);
        Ok(Run { value, info: run.info })
    }

    /// The search within the `lists` of each query. The rows have been [prepared](Self::prepare) with their centroids.
    pub(super) fn search_lists(
        &self,
        kernels: &Kernels,
        (queries, lists): (SearchRows<'_>, &[Vec<u32>]),
        spec: SearchSpec<'_>,
    ) -> Result<Found, KernelError> {
        let rows = self.view().into();
        let mut run = kernels.run_watched(|engine, watch| {
            // Only damaged rows are without lists.
            let Some(prepared) = self.prepared(spec.metric) else { return vec![Vec::new(); queries.rows()] };
            let (answered, _) =
                prepared.search(engine, (rows, self.guard()), (queries, Some(lists)), spec, watch);
            let answer = |(query, answer): (usize, Option<Vec<Neighbor>>)| match answer {
                None if !watch.is_cancelled() && self.is_sound() => {
                    let values = queries.gather(query..query + 1);
                    prepared.search_rows_of(
                        engine,
                        rows,
                        (queries.view_of(&values).into(), &lists[query]),
                        spec,
                    )
                }
                answer => answer.unwrap_or_default(),
            };
            answered.into_par_iter().enumerate().map(answer).collect()
        })?;
        spec.metric.clamp_lists(&mut run.value);
        Ok(run)
    }

    fn guard(&self) -> Option<&dyn Guard> {
        self.checks().map(|checks| checks as _)
    }

    /// Whether all rows may be read.
    fn is_sound(&self) -> bool {
        self.checks().is_none_or(Checks::are_all_rows_sound)
    }

    /// The search that reads all columns.
    fn scan(
        &self,
        kernels: &Kernels,
        queries: SearchRows<'_>,
        spec: SearchSpec<'_>,
    ) -> Result<Found, KernelError> {
        if !self.is_sound() {
            return kernels.run_watched(|_, _| vec![Vec::new(); queries.rows()]);
        }
        self.with_dependent(|storage, Derived { corpus: slot, .. }| {
            let kept = lock(slot).clone();
            let corpus = match kept {
                Some(corpus) => corpus,
                None if storage.view().rows() < MIN_PACKED_ROWS || self.checks().is_some() => {
                    Arc::new(Corpus::unpacked(storage.view()).never_prepared())
                }
                None => {
                    let packed = Arc::new(kernels.try_corpus(storage.view())?.value.never_prepared());
                    lock(slot).get_or_insert(packed).clone()
                }
            };
            kernels.search_to_spec(&corpus, queries, spec)
        })
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
