//! The one place that chooses among scalar, portable, SIMD and custom code.
//!
//! `operations.rs` has the methods that a custom [`Backend`] replaces. For the others, here and in `joins.rs`, it gets
//! the built-in code of its level.

use std::ops::Range;
use std::sync::Arc;

use super::Backend;
use crate::corpus::Corpus;
use crate::kmeans::{DensePoints, FloatPoints};
use crate::platform::cpu_level::CpuLevel;
use crate::platform::isa::Level;
use crate::shared::kd_tree::TreeSearch;
use crate::shared::sparse_search::{self, Goal, SparseCorpus};
use crate::types::{
    Codebook, DenseView, FloatSlice, KernelError, Metric, Neighbor, SearchRows, SearchSpec, SearchStats,
    SparseBatch, Watch,
};
use crate::{scalar, simd};

/// For more queries, checking the values first is a small part of a search.
const FEW_QUERIES: usize = 32;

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

    pub(crate) fn corpus<'a>(&self, rows: SearchRows<'a>, watch: &Watch) -> Corpus<'a> {
        match self {
            Self::Scalar | Self::Portable => Corpus::unpacked(rows),
            Self::Simd(level) => Corpus::pack(*level, rows, watch),
            Self::Custom(backend) => {
                let _loan = watch.lend();
                backend.corpus(rows)
            }
        }
    }

    /// A search for any goal, with the row counts of each stage. Enough queries repay preparing the rows for one call.
    pub(crate) fn search_to_spec(
        &self,
        corpus: &Corpus<'_>,
        queries: SearchRows<'_>,
        spec: SearchSpec<'_>,
        watch: &Watch,
    ) -> (Vec<Vec<Neighbor>>, SearchStats) {
        self.prepare_and_search(corpus, queries, spec, watch)
            .unwrap_or_else(|| self.scan(corpus, queries, spec, watch))
    }

    /// The same by reading all columns.
    pub(crate) fn scan(
        &self,
        corpus: &Corpus<'_>,
        queries: SearchRows<'_>,
        spec: SearchSpec<'_>,
        watch: &Watch,
    ) -> (Vec<Vec<Neighbor>>, SearchStats) {
        match self.simd() {
            Some(level) => simd::search::search(level, corpus.view(), queries, spec, watch),
            None if self.level() == CpuLevel::Portable => {
                simd::search::portable::search(corpus.rows(), queries, spec, watch)
            }
            None => scalar::search::search(corpus.rows(), queries, spec, watch),
        }
    }

    /// A search that checks the values as it reads them, where there is one and it pays. It gives `None` if a value is
    /// not finite.
    pub(crate) fn one_pass_search(
        &self,
        values: FloatSlice<'_>,
        (rows, dim): (usize, usize),
        queries: SearchRows<'_>,
        spec: SearchSpec<'_>,
    ) -> Option<impl FnOnce(&Watch) -> Option<Vec<Vec<Neighbor>>>> {
        let (level, rows) = (self.simd()?, values.shaped(rows, dim)?);
        let pays = (1..=FEW_QUERIES).contains(&queries.rows())
            && queries.dim() == dim
            && spec.goal.k != Some(0)
            && (spec.metric == Metric::L2 || !has_zero_row(queries));
        pays.then_some(move |watch: &Watch| simd::search::search_unchecked(level, rows, queries, spec, watch))
    }

    pub(crate) fn search_tree(
        &self,
        search: &TreeSearch<'_>,
        watch: &Watch,
    ) -> (Vec<Vec<Neighbor>>, SearchStats) {
        search.run(self.simd(), watch)
    }

    pub(crate) fn search_sparse(
        &self,
        corpus: &SparseCorpus<'_>,
        queries: &SparseBatch<'_>,
        range: Range<usize>,
        goal: Goal<'_>,
        watch: &Watch,
    ) -> Result<Vec<Vec<Neighbor>>, KernelError> {
        sparse_search::search(self.simd(), corpus, queries, range, goal, watch)
    }

    /// Dense rows, prepared for k-means.
    pub(crate) fn kmeans_points<'a>(&self, points: DensePoints<'a>, watch: &Watch) -> Box<FloatPoints<'a>> {
        let watch = watch.clone();
        match self.simd() {
            Some(level) if points.dim() <= simd::coding::MAX_DIM => {
                Box::new(simd::kmeans::Rows::new(level, points, watch))
            }
            None if self.level() != CpuLevel::Portable => Box::new(scalar::kmeans::Rows::new(points, watch)),
            _ => Box::new(simd::kmeans::portable::Rows::new(points, watch)),
        }
    }

    /// The entries of [`quantize`](Self::quantize) without their scores, for a codebook that is not empty. It leaves
    /// the progress to its caller.
    pub(crate) fn nearest_entries(&self, book: &Codebook, rows: DenseView<'_>, watch: &Watch) -> Vec<u32> {
        match self {
            Self::Simd(level) => simd::nearest::labels(*level, book.metric(), book.view(), rows, watch),
            _ => self
                .quantize(book, rows, Watch::NONE)
                .iter()
                .map(|near| near.map_or(0, |near| near.row))
                .collect(),
        }
    }
}

/// By dot product and cosine, all rows tie for such a query, and no scan could drop any.
fn has_zero_row(queries: SearchRows<'_>) -> bool {
    let mut room = queries.room();
    (0..queries.rows()).any(|query| queries.row(query, &mut room).iter().all(|&x| x == 0.0))
}
