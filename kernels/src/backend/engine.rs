//! The one place that chooses among scalar, portable, SIMD and custom code.
//!
//! `operations.rs` has the methods that a custom [`Backend`] replaces. For the others, here and in `joins.rs`, it gets
//! the built-in code of its level.

use std::ops::Range;
use std::sync::Arc;

use super::Backend;
use crate::planner::corpus::Corpus;
use crate::planner::{Context, SearchJob};
use crate::platform::cpu_level::CpuLevel;
use crate::platform::isa::Level;
use crate::sparse::search::{SparseCorpus, SparseGoal};
use crate::types::deltas::delta_panels::DeltaPanels;
use crate::types::{
    Cancellation, DeltaVector, KernelError, Neighbor, SearchRows, SearchSpec, SearchStats, Segment,
    SparseBatch, Thresholds,
};
use crate::{conflict, sparse};

/// What computes on the CPU. Its methods take validated inputs.
#[derive(Clone)]
pub(crate) enum Engine {
    Scalar,
    /// 128-bit vectors where [`CpuLevel::vectorizes`] says so, and the scalar code for the rest.
    Portable,
    Simd(Level),
    Custom(Arc<dyn Backend>),
}

impl Engine {
    /// `None` where this machine lacks the level.
    pub(crate) fn open(level: CpuLevel) -> Option<Self> {
        match level {
            CpuLevel::Scalar => Some(Self::Scalar),
            CpuLevel::Portable => Some(Self::Portable),
            _ => Level::open(level).map(Self::Simd),
        }
    }

    /// The level of the built-in code, if it is above the portable one.
    pub(crate) fn simd(&self) -> Option<Level> {
        match self {
            Self::Scalar | Self::Portable => None,
            Self::Simd(level) => Some(*level),
            Self::Custom(backend) => Level::open(backend.level()),
        }
    }

    pub(crate) fn corpus<'a>(&self, rows: SearchRows<'a>, cancellation: &Cancellation) -> Corpus<'a> {
        match self {
            Self::Scalar | Self::Portable => Corpus::unpacked(rows),
            Self::Simd(level) => Corpus::pack(*level, rows, cancellation),
            Self::Custom(backend) => {
                let _loan = cancellation.lend();
                backend.corpus(rows)
            }
        }
    }

    /// For a dense search with the built-in code, by a caller that is in its pool.
    pub(crate) fn context<'a>(&self, cancellation: &'a Cancellation) -> Context<'a> {
        let level = self.level();
        let simd = self.simd();
        // A custom backend may name a level that this machine lacks.
        Context {
            level: if simd.is_some() { level } else { level.min(CpuLevel::Portable) },
            simd,
            pool: None,
            offload: None,
            cancellation,
        }
    }

    /// A search for any goal, with the row counts of each stage.
    pub(super) fn search_to_spec(
        &self,
        corpus: &Corpus<'_>,
        queries: SearchRows<'_>,
        spec: SearchSpec<'_>,
        cancellation: &Cancellation,
    ) -> (Vec<Vec<Neighbor>>, SearchStats) {
        let answers =
            SearchJob::new(self.context(cancellation), corpus.source(), queries, spec).run_unforced();
        (answers.nearest, answers.stats)
    }

    pub(crate) fn search_sparse(
        &self,
        corpus: &SparseCorpus<'_>,
        queries: &SparseBatch<'_>,
        range: Range<usize>,
        goal: SparseGoal<'_>,
        cancellation: &Cancellation,
    ) -> Result<Vec<Vec<Neighbor>>, KernelError> {
        sparse::search::search(self.simd(), corpus, queries, range, goal, cancellation)
    }

    /// For each new delta, the first dense row of a window that it conflicts with. With more than one thread, the
    /// caller is in its pool.
    pub(crate) fn first_conflicts(
        &self,
        threads: usize,
        segments: &[&Segment<DeltaPanels>],
        deltas: &[(&DeltaVector, u64)],
        thresholds: &Thresholds,
    ) -> Vec<Option<u64>> {
        match self.level() {
            CpuLevel::Scalar => conflict::reference::window::first_conflicts(segments, deltas, thresholds),
            _ => conflict::window::first_conflicts(self.simd(), threads, segments, deltas, thresholds),
        }
    }

    /// The same for all pairs of dense deltas.
    pub(crate) fn conflicts_within(
        &self,
        threads: usize,
        deltas: &[&DeltaVector],
        thresholds: &Thresholds,
    ) -> Vec<(u32, u32)> {
        match self.level() {
            CpuLevel::Scalar => conflict::reference::window::conflicts_within(deltas, thresholds),
            _ => conflict::window::conflicts_within(self.simd(), threads, deltas, thresholds),
        }
    }
}
