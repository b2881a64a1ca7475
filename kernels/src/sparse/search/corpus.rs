//! A sparse corpus, with the indexes that its searches build lazily.

use std::fmt;
use std::ops::Range;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

use super::accumulator::Accumulator;
use super::lists::InvertedLists;
use super::sweep::{SweepIndex, SweepSums};
use crate::exact::SparseRefiner;
use crate::platform::pool::{map_tasks, threads_for};
use crate::sparse::buffer_pool::BufferPool;
use crate::sparse::columns::Vocabulary;
use crate::sparse::max_row_len;
use crate::sparse::sets::Planes;
use crate::types::sparse::sparse_score::{Row, magnitude};
use crate::types::{Cancellation, KernelError, SparseBatch, SparseMetric};

/// Rows that a thread reads at a time.
const TASK_ROWS: usize = 1 << 12;

/// Sparse rows prepared for search by [`Kernels::sparse_corpus`](crate::Kernels::sparse_corpus).
///
/// Searches build indexes as they begin to pay, and the corpus keeps them. For each stored value, inverted lists take
/// 8 bytes. A sweep by cosine, and one by dot product or distance, each take 4, or up to 20 in a common column, and bit planes take at most
/// about 48. Rows take up to 31 bytes each and 8 more for each searching thread, and columns about 40.
pub struct SparseCorpus<'a> {
    rows: &'a SparseBatch<'a>,
    pub(super) vocabulary: Vocabulary,
    /// Most values in one row.
    pub(super) max_len: usize,
    pub(super) has_compact_planes: bool,
    /// The time that searches would have saved if all indexes had been there.
    pub(super) lost_ns: AtomicU64,
    /// Whether a search has used a prefix filter. That depends on the queries, and is not kept.
    pub(super) was_joined: AtomicBool,
    is_signed: OnceLock<bool>,
    norms: OnceLock<Norms>,
    by_norm: OnceLock<Vec<u32>>,
    lists: OnceLock<InvertedLists>,
    /// For dot products and distances, and for cosines.
    sweeps: [OnceLock<SweepIndex>; 2],
    planes: OnceLock<Planes>,
    pub(super) accumulators: BufferPool<Accumulator>,
    pub(super) sums: BufferPool<Box<SweepSums>>,
}

pub(super) struct Norms {
    pub(super) of_rows: Vec<f64>,
    pub(super) greatest: f64,
}

impl<'a> SparseCorpus<'a> {
    pub(crate) fn new(rows: &'a SparseBatch<'a>) -> Self {
        let vocabulary = Vocabulary::of(rows);
        Self {
            rows,
            max_len: max_row_len(rows),
            has_compact_planes: Planes::are_compact(rows, &vocabulary),
            vocabulary,
            lost_ns: AtomicU64::new(0),
            was_joined: AtomicBool::new(false),
            is_signed: OnceLock::new(),
            norms: OnceLock::new(),
            by_norm: OnceLock::new(),
            lists: OnceLock::new(),
            sweeps: Default::default(),
            planes: OnceLock::new(),
            accumulators: BufferPool::default(),
            sums: BufferPool::default(),
        }
    }

    /// The rows.
    #[must_use]
    pub const fn rows(&self) -> &'a SparseBatch<'a> {
        self.rows
    }

    /// Whether any value is negative.
    pub(super) fn is_signed(&self) -> bool {
        if let Some(&is_signed) = self.is_signed.get() {
            return is_signed;
        }
        let starts = self.rows.indptr();
        let of_tasks = self.map_rows(|rows| {
            let values = &self.rows.values()[starts[rows.start]..starts[rows.end]];
            values.iter().fold(false, |any, &value| any | (value < 0.0))
        });
        *self.is_signed.get_or_init(|| of_tasks.contains(&true))
    }

    /// The result for each run of rows. As with [`get_or_build`], the caller must hold no lock.
    fn map_rows<R: Send>(&self, work: impl Fn(Range<usize>) -> R + Sync) -> Vec<R> {
        let rows = self.rows.rows();
        let tasks = (0..rows).step_by(TASK_ROWS).map(|first| first..rows.min(first + TASK_ROWS));
        map_tasks(threads_for(self.rows.nnz()), tasks, work)
    }

    /// Whether every shared column lowers a score, as for a query that was negated to find the least similar rows.
    pub(super) fn is_opposed_by(&self, (_, values): Row<'_>, metric: SparseMetric) -> bool {
        matches!(metric, SparseMetric::Cosine | SparseMetric::Dot)
            && values.iter().all(|&value| value < 0.0)
            && !self.is_signed()
    }

    pub(super) fn norms(&self) -> &Norms {
        if let Some(norms) = self.norms.get() {
            return norms;
        }
        let of_rows =
            self.map_rows(|rows| Vec::from_iter(rows.map(|row| magnitude(self.rows.row(row).1)))).concat();
        self.norms.get_or_init(|| Norms { greatest: of_rows.iter().copied().fold(0.0, f64::max), of_rows })
    }

    /// All rows in exact order of norm, ties by the lower row.
    pub(super) fn by_norm(&self) -> &[u32] {
        self.by_norm.get_or_init(|| {
            let all: Vec<u32> = (0..self.rows.rows() as u32).collect();
            let origin = SparseRefiner::new(SparseMetric::L2, self.rows, (&[], &[]));
            origin.nearest(&all, usize::MAX, None).iter().map(|near| near.row).collect()
        })
    }

    pub(super) fn lists(&self, cancellation: &Cancellation) -> Result<&InvertedLists, KernelError> {
        get_or_build(&self.lists, || InvertedLists::new(self, cancellation))
    }

    pub(super) fn sweep_index(
        &self,
        metric: SparseMetric,
        cancellation: &Cancellation,
    ) -> Result<&SweepIndex, KernelError> {
        let is_cosine = metric == SparseMetric::Cosine;
        get_or_build(&self.sweeps[usize::from(is_cosine)], || SweepIndex::new(self, is_cosine, cancellation))
    }

    pub(super) fn planes(&self, cancellation: &Cancellation) -> Result<&Planes, KernelError> {
        get_or_build(&self.planes, || {
            let planes = Planes::of_sparse(self.rows, &self.vocabulary, false, cancellation);
            cancellation.check()?;
            Ok(planes)
        })
    }

    pub(super) fn has_lists(&self) -> bool {
        self.lists.get().is_some()
    }

    pub(super) fn has_exhaustive_index(&self, metric: SparseMetric) -> bool {
        match metric {
            SparseMetric::Jaccard => self.planes.get().is_some(),
            _ => self.sweeps[usize::from(metric == SparseMetric::Cosine)].get().is_some(),
        }
    }

    /// The methods that searches have used so far, for reports: "prefix filter", "bit planes", "16-bit sweep" or
    /// "inverted index".
    #[must_use]
    pub fn methods_used(&self) -> Vec<&'static str> {
        let mut methods = Vec::new();
        if self.was_joined.load(Relaxed) {
            methods.push("prefix filter");
        }
        if self.planes.get().is_some() {
            methods.push("bit planes");
        }
        if self.sweeps.iter().any(|index| index.get().is_some()) {
            methods.push("16-bit sweep");
        }
        if self.has_lists() {
            methods.push("inverted index");
        }
        methods
    }
}

/// Builds outside the lock: a pool thread that waits for others may run another search of this corpus.
fn get_or_build<T>(
    slot: &OnceLock<T>,
    build: impl FnOnce() -> Result<T, KernelError>,
) -> Result<&T, KernelError> {
    if let Some(index) = slot.get() {
        return Ok(index);
    }
    let built = build()?;
    Ok(slot.get_or_init(|| built))
}

impl fmt::Debug for SparseCorpus<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let columns = self.vocabulary.counts.iter().filter(|&&count| count > 0).count();
        write!(
            f,
            "SparseCorpus({} rows, {columns} columns in use, {} postings)",
            self.rows.rows(),
            self.rows.nnz()
        )
    }
}
