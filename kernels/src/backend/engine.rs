//! The one place that chooses among scalar, portable and SIMD code.

use std::ops::Range;

use crate::planner::Context;
use crate::planner::corpus::Corpus;
use crate::platform::cpu_level::CpuLevel;
use crate::platform::isa::{Isa, Level};
use crate::run::BackendKind;
use crate::sparse::search::{SparseCorpus, SparseGoal};
use crate::types::deltas::delta_panels::DeltaPanels;
use crate::types::{
    Cancellation, DeltaVector, KernelError, Neighbor, SearchRows, Segment, SparseBatch, Thresholds,
};
use crate::{conflict, sparse};

/// What computes on the CPU. Its methods take validated inputs.
#[derive(Clone)]
pub(crate) enum Engine {
    Scalar,
    /// 128-bit vectors where [`CpuLevel::vectorizes`] says so, and the scalar code for the rest.
    Portable,
    Simd(Level),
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

    pub(crate) const fn kind(&self) -> BackendKind {
        match *self {
            Self::Scalar => BackendKind::Scalar,
            Self::Portable | Self::Simd(_) => BackendKind::Simd,
        }
    }

    pub(crate) fn isa(&self) -> Isa {
        match *self {
            Self::Scalar | Self::Portable => Isa::Scalar,
            Self::Simd(level) => level.isa(),
        }
    }

    pub(crate) fn level(&self) -> CpuLevel {
        match *self {
            Self::Scalar => CpuLevel::Scalar,
            Self::Portable => CpuLevel::Portable,
            Self::Simd(level) => level.cpu_level(),
        }
    }

    /// The level, if it is above the portable one.
    pub(crate) const fn simd(&self) -> Option<Level> {
        match self {
            Self::Scalar | Self::Portable => None,
            Self::Simd(level) => Some(*level),
        }
    }

    pub(crate) fn corpus<'a>(&self, rows: SearchRows<'a>, cancellation: &Cancellation) -> Corpus<'a> {
        match self {
            Self::Scalar | Self::Portable => Corpus::unpacked(rows),
            Self::Simd(level) => Corpus::pack(*level, rows, cancellation),
        }
    }

    /// For a dense search by a caller that is in its pool.
    pub(crate) fn context<'a>(&self, cancellation: &'a Cancellation) -> Context<'a> {
        Context { level: self.level(), simd: self.simd(), pool: None, offload: None, cancellation }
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
