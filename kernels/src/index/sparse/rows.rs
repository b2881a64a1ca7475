//! The rows of a segment of a sparse index, with the inverted lists that the first search builds.

use std::sync::OnceLock;

use crate::api::Kernels;
use crate::index::segment::SegmentRows;
use crate::run::Run;
use crate::sparse::search::{SparseCorpus, SparseGoal};
use crate::types::sparse::sparse_score::Row;
use crate::types::{KernelError, Neighbor, SparseBatch};

/// The share of the progress of a first search that building the lists takes.
const PREPARING_SHARE: f64 = 0.02;

type LazyCorpus<'a> = OnceLock<SparseCorpus<'a>>;

self_cell::self_cell!(
    /// Rows together with the corpus that borrows them.
    pub(super) struct SparseSegmentRows {
        owner: SparseBatch<'static>,
        #[not_covariant]
        dependent: LazyCorpus,
    }
);

impl SegmentRows for SparseSegmentRows {
    type Row<'a> = Row<'a>;

    fn copy<'a>(dim: usize, rows: impl ExactSizeIterator<Item = Self::Row<'a>>) -> Self {
        Self::of(SparseBatch::from_checked_rows(dim as u32, rows))
    }

    fn row(&self, row: usize) -> Row<'_> {
        self.borrow_owner().row(row)
    }

    fn shorten<'short, 'long: 'short>(row: Self::Row<'long>) -> Self::Row<'short> {
        row
    }
}

impl SparseSegmentRows {
    pub(super) fn of(rows: SparseBatch<'static>) -> Self {
        Self::new(rows, |_| OnceLock::new())
    }

    pub(super) fn nnz(&self) -> usize {
        self.borrow_owner().nnz()
    }

    pub(super) fn search(
        &self,
        kernels: &Kernels,
        queries: &SparseBatch<'_>,
        goal: SparseGoal<'_>,
    ) -> Result<Run<Vec<Vec<Neighbor>>>, KernelError> {
        self.with_dependent(|rows, slot| {
            let corpus = match slot.get() {
                Some(corpus) => corpus,
                None => {
                    // Built outside the lock: a pool thread that waits for it may run another search of this segment.
                    let built = kernels.part(PREPARING_SHARE).sparse_corpus(rows)?.value;
                    slot.get_or_init(|| built)
                }
            };
            kernels
                .run_watched(|engine, cancellation| {
                    engine.search_sparse(corpus, queries, 0..queries.rows(), goal, cancellation)
                })?
                .transpose()
        })
    }
}
