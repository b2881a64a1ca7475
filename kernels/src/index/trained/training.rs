//! Trains an index for approximate search (IVF or a graph), and maps a target recall to a search effort.

use std::collections::BinaryHeap;
use std::fmt;
use std::num::NonZeroU32;
use std::sync::Arc;

use super::calibration::Calibration;
use super::lists::{IvfLists, SAMPLE_PER_LIST};
use super::refresh::Upkeep;
use super::remoteness::Remoteness;
use super::snapshot::ChangeCounts;
use crate::api::Kernels;
use crate::dense::kd_tree;
use crate::graph::{self, BeamRecall, Graph, Linking};
use crate::index::{Index, IndexError};
use crate::types::helpers::seed::mix;
use crate::types::{DenseView, Metric, Probing};

/// Twice the default for the most rows that an index holds.
const MAX_LISTS: usize = 1 << 18;
/// Rows that calibrate an index whose user has no queries.
pub(super) const CALIBRATION_ROWS: usize = 1_000;
pub(super) const TYPICAL_K: usize = 10;
pub(super) const TYPICAL_RECALL: f64 = 0.95;
/// In fewer rows, exact search is about as fast as a graph.
const MIN_WARNED_ROWS: usize = 4096;
/// The usual share of the exact search for the calibration queries in training lists.
const CALIBRATION_SHARE_OF_LISTS: f64 = 0.3;
/// The usual share of that search in training a graph.
const CALIBRATION_SHARE_OF_GRAPH: f64 = 0.05;
/// The usual share of linking a graph, in linking it and measuring its recall.
pub(super) const LINKING_SHARE: f64 = 0.75;
pub(super) const DEFAULT_SEED: u64 = 42;
pub(super) const DEFAULT_MAX_K: usize = 100;
/// The most neighbours of all calibration queries together.
pub(in crate::index) const MAX_RANKS: usize = 1 << 24;
/// The count of changed rows stops here, where its place in a file ends.
pub(in crate::index) const MAX_CHANGED_ROWS: usize = (1 << 31) - 1;

/// What a trained index has for its approximate search.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
#[non_exhaustive]
pub enum TrainMethod {
    /// IVF lists. They are quick to train, take in new rows, and work on files larger than memory.
    #[default]
    Lists,
    /// A proximity graph. It searches many times faster, but takes longer to build, and in memory.
    Graph,
}

impl fmt::Display for TrainMethod {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Lists => "lists",
            Self::Graph => "graph",
        })
    }
}

/// Options of [`Index::train`]. Start from [`new`](Self::new) and set fields.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct TrainOptions<'a> {
    /// `Cosine` or `L2`; for a graph also `Dot`.
    pub metric: Metric,
    /// Lists by default.
    pub method: TrainMethod,
    /// The number of lists; by default 2√rows. There are fewer where fewer rows are distinct. A graph has none.
    pub lists: Option<usize>,
    /// Chooses the sample, the first centroids or the order of the graph's rows, and the default queries; 42 by
    /// default.
    pub seed: u64,
    /// Queries like those to come, on which recall is measured; by default 1,000 rows. One that is a row of the index
    /// is left out of its own result, with its copies and near copies.
    pub queries: Option<DenseView<'a>>,
    /// The greatest `k` for which recall is measured; 100 by default. A search for more neighbours is exact.
    pub max_k: usize,
    /// Makes the change that reaches this many changed rows [refresh](Index::refresh) the index, on all cores. The index
    /// then keeps a copy of the `queries`. If that refresh fails, the change stays, and the next one tries again.
    pub refresh_every: Option<NonZeroU32>,
    /// Links a graph within small groups of rows where that is faster; true by default. Otherwise the rows are inserted one
    /// after the other, which takes two to four times as long, and less memory.
    pub fast_build: bool,
}

impl TrainOptions<'_> {
    /// The defaults, for a metric.
    #[must_use]
    pub const fn new(metric: Metric) -> Self {
        Self {
            metric,
            method: TrainMethod::Lists,
            lists: None,
            seed: DEFAULT_SEED,
            queries: None,
            max_k: DEFAULT_MAX_K,
            refresh_every: None,
            fast_build: true,
        }
    }

    /// Sets [`method`](Self::method).
    #[must_use]
    pub const fn by(self, method: TrainMethod) -> Self {
        Self { method, ..self }
    }

    /// The bytes of memory that building a graph of this many rows needs beside them; 0 for lists, which need only a
    /// sample.
    #[must_use]
    pub const fn graph_bytes(&self, rows: usize, dim: usize) -> usize {
        match self.method {
            TrainMethod::Lists => 0,
            TrainMethod::Graph => graph::building_bytes(rows, dim, self.linking(rows, dim)),
        }
    }

    /// Whether a graph of this shape would need less memory without [`fast_build`](Self::fast_build).
    #[doc(hidden)]
    #[must_use]
    pub const fn is_built_fast(&self, rows: usize, dim: usize) -> bool {
        matches!(self.method, TrainMethod::Graph)
            && self.fast_build
            && graph::suits_leaves(self.metric, rows, dim)
    }

    pub(super) const fn linking(&self, rows: usize, dim: usize) -> Linking {
        if self.is_built_fast(rows, dim) { Linking::Leaves } else { Linking::Insertion }
    }

    fn calibration_queries(&self) -> usize {
        self.queries.map_or(CALIBRATION_ROWS, |queries| queries.rows())
    }
}

/// The lists or the graph of a trained index, and their recall.
#[derive(Debug, Clone)]
pub struct Training {
    pub(in crate::index) structure: Structure,
    pub(in crate::index) changed_rows: usize,
    pub(in crate::index) upkeep: Upkeep,
    pub(in crate::index) remoteness: Remoteness,
}

#[derive(Debug, Clone)]
pub(in crate::index) enum Structure {
    Lists(IvfLists),
    Graph(Arc<Graph>, BeamRecall),
}

impl Structure {
    pub(in crate::index) fn queries(&self) -> usize {
        match self {
            Self::Lists(lists) => lists.queries(),
            Self::Graph(_, recall) => recall.queries,
        }
    }

    pub(in crate::index) const fn max_k(&self) -> usize {
        match self {
            Self::Lists(lists) => lists.max_k,
            Self::Graph(_, recall) => recall.max_k,
        }
    }

    /// [`Training::probing`] for a valid recall.
    pub(in crate::index) fn probing(&self, k: usize, recall: f64) -> Probing {
        let exact = self.exact();
        if recall == 1.0 {
            return exact;
        }

        let trials_per_query = match self {
            Self::Lists(lists) => lists.trials_per_query(k),
            // A walk that goes astray misses all neighbours.
            Self::Graph(..) => 1.0,
        };
        let standard_error = (recall * (1.0 - recall) / (self.queries() as f64 * trials_per_query)).sqrt();
        match (self.least_effort(k, recall + standard_error), self) {
            (None, _) => exact,
            (Some((lists, recall)), Self::Lists(_)) => Probing { lists, recall, is_exact: false, ..exact },
            (Some((beam, recall)), Self::Graph(..)) => Probing { beam, recall, is_exact: false, ..exact },
        }
    }

    /// The fewest lists or the narrowest beam that have found this share of `k` neighbours, and the share that they
    /// found. `None` where only an exact search will do.
    pub(super) fn least_effort(&self, k: usize, share: f64) -> Option<(usize, f64)> {
        match self {
            _ if !(1..=self.max_k()).contains(&k) => None,
            Self::Lists(lists) => lists.probed_for(k, share),
            Self::Graph(_, beams) => beams.beam_for(k, share),
        }
    }

    /// The search by which structures are judged.
    fn typical_probing(&self) -> Probing {
        self.probing(TYPICAL_K.min(self.max_k()), TYPICAL_RECALL)
    }

    pub(in crate::index) fn exact(&self) -> Probing {
        let lists = if let Self::Lists(lists) = self { lists.len() } else { 0 };
        Probing { lists, beam: 0, recall: 1.0, is_exact: true, is_stale: false }
    }
}

impl Training {
    /// Without the parts that only later versions of a file have.
    pub(in crate::index) fn new(structure: Structure, changed_rows: usize) -> Self {
        Self { structure, changed_rows, upkeep: Upkeep::default(), remoteness: Remoteness::default() }
    }

    /// Whether it has lists or a graph.
    #[must_use]
    pub const fn method(&self) -> TrainMethod {
        match self.structure {
            Structure::Lists(_) => TrainMethod::Lists,
            Structure::Graph(..) => TrainMethod::Graph,
        }
    }

    /// The metric that it was trained for.
    #[must_use]
    pub fn metric(&self) -> Metric {
        match &self.structure {
            Structure::Lists(lists) => lists.centroids.book.metric(),
            Structure::Graph(graph, _) => graph.metric(),
        }
    }

    /// The number of lists; 0 for a graph.
    #[must_use]
    pub fn lists(&self) -> usize {
        self.centroids().rows()
    }

    /// The centroid of each list.
    #[must_use]
    pub fn centroids(&self) -> DenseView<'_> {
        match &self.structure {
            Structure::Lists(lists) => lists.centroids.book.view(),
            Structure::Graph(graph, _) => DenseView::from_checked(&[], 0, graph.dim()),
        }
    }

    /// The number of queries on which recall was measured.
    #[must_use]
    pub fn queries(&self) -> usize {
        self.structure.queries()
    }

    /// The greatest `k` for which recall was measured.
    #[must_use]
    pub const fn max_k(&self) -> usize {
        self.structure.max_k()
    }

    /// [`TrainOptions::refresh_every`].
    #[must_use]
    pub const fn refresh_every(&self) -> Option<NonZeroU32> {
        self.upkeep.refresh_every
    }

    /// How many rows have been added, given other values or removed since training or the last refresh.
    #[must_use]
    pub const fn changed_rows(&self) -> usize {
        self.changed_rows
    }

    /// The fewest lists or the narrowest beam that reach `recall` for `k` neighbours, with a margin for other queries
    /// than those measured.
    ///
    /// # Errors
    /// [`IndexError::InvalidRecall`] unless 0 < `recall` ≤ 1.
    pub fn probing(&self, k: usize, recall: f64) -> Result<Probing, IndexError> {
        if !(recall > 0.0 && recall <= 1.0) {
            return Err(IndexError::InvalidRecall { got: recall });
        }
        Ok(self.structure.probing(k, recall))
    }

    pub(in crate::index) const fn as_lists(&self) -> Option<&IvfLists> {
        if let Structure::Lists(lists) = &self.structure { Some(lists) } else { None }
    }

    pub(in crate::index) const fn as_lists_mut(&mut self) -> Option<&mut IvfLists> {
        if let Structure::Lists(lists) = &mut self.structure { Some(lists) } else { None }
    }

    pub(in crate::index) fn as_graph(&self) -> Option<&Graph> {
        if let Structure::Graph(graph, _) = &self.structure { Some(graph) } else { None }
    }

    pub(in crate::index) fn count(&mut self, changes: ChangeCounts) {
        self.changed_rows = MAX_CHANGED_ROWS.min(self.changed_rows + changes.changed);
        if self.as_lists().is_some() {
            let removed = self.upkeep.removed_rows as usize + changes.removed;
            self.upkeep.removed_rows = MAX_CHANGED_ROWS.min(removed) as u32;
        }
    }
}

impl Index {
    /// Builds lists or a graph for [`search_approximate`](Self::search_approximate), and measures their recall against
    /// exact search.
    ///
    /// The result depends only on the ids, the rows and the options. Later rows join the nearest list, or are
    /// searched exactly beside the graph until a [`refresh`](Self::refresh). To search and change the index meanwhile,
    /// train a [`snapshot`](Self::snapshot).
    ///
    /// ```
    /// use tensor_kernels::{DenseView, Index, Kernels, Metric, Query, TrainMethod, TrainOptions};
    /// let kernels = Kernels::detect()?;
    /// let values: Vec<f32> = (0..32_000).map(|n| (n * n % 10_007) as f32).collect();
    /// let mut index = Index::new(16)?;
    /// index.add(&Vec::from_iter(0..2_000), DenseView::new(&values, 2_000, 16)?)?;
    /// index.train(&kernels, &TrainOptions::new(Metric::L2).by(TrainMethod::Graph))?;
    ///
    /// let query = Query::new(Metric::L2).top(1).with_recall(0.9);
    /// let answers = index.query(&kernels, DenseView::new(&values[157 * 16..][..16], 1, 16)?, &query)?.value;
    /// assert_eq!(answers.nearest[0][0].id, 157);
    /// assert!(answers.probing.is_some_and(|probing| probing.recall >= 0.9 && !probing.is_exact));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// [`IndexError::Untrainable`] for an empty index, lists by dot product, or options out of range; queries of another
    /// dimension; [`OutOfMemory`](crate::KernelError::OutOfMemory); [`Cancelled`](crate::KernelError::Cancelled). The index is then as it was.
    pub fn train(&mut self, kernels: &Kernels, options: &TrainOptions<'_>) -> Result<(), IndexError> {
        let trained = self.snapshot().train(kernels, options)?;
        self.adopt(trained)
    }

    pub(super) fn new_training(
        &self,
        kernels: &Kernels,
        options: &TrainOptions<'_>,
    ) -> Result<Training, IndexError> {
        self.check_training(options)?;
        let lists = match options.method {
            TrainMethod::Lists => options.lists.unwrap_or(2 * self.len().isqrt()).min(self.len()),
            TrainMethod::Graph => 0,
        };
        let sampled = lists.saturating_mul(SAMPLE_PER_LIST).min(self.len());

        // The steps follow each other, and allocate too many small parts to check each.
        let graph_bytes = options.graph_bytes(self.len(), self.dim());
        let sample_bytes = sampled.saturating_mul(self.dim() * size_of::<f32>());
        let calibration_bytes = Calibration::working_bytes(self, options, options.calibration_queries());
        let budget = kernels.budget();
        budget.require("the graph", graph_bytes)?;
        budget.require("the sample of the lists", sample_bytes)?;
        budget.require_address_space("training", graph_bytes.max(sample_bytes).max(calibration_bytes))?;

        // The first rows of the draw are the sample of the lists. They are nearer to the centroids than others.
        let drawn = self.draw(options.seed, sampled + CALIBRATION_ROWS);
        let query_ids = &drawn[drawn.len().saturating_sub(CALIBRATION_ROWS)..];
        let share = if lists > 0 { CALIBRATION_SHARE_OF_LISTS } else { CALIBRATION_SHARE_OF_GRAPH };
        let calibration = Calibration::new(&kernels.part(share), self, options, query_ids)?;

        let remoteness = Remoteness::of(&calibration, options.metric, options.method);
        let structure = match options.method {
            TrainMethod::Lists => Structure::Lists(IvfLists::train(
                kernels,
                self,
                options,
                lists,
                &drawn[..sampled],
                calibration,
            )?),
            TrainMethod::Graph => self.train_graph(kernels, options, &calibration)?,
        };
        let kept_queries = options.refresh_every.and(options.queries);
        let queries = kept_queries.iter().flat_map(DenseView::iter).flatten().copied().collect();
        let upkeep = Upkeep { refresh_every: options.refresh_every, queries, ..Upkeep::default() };
        Ok(Training { structure, changed_rows: 0, upkeep, remoteness })
    }

    /// A message for the user if a typical search will not use the graph. It names the better method.
    #[must_use]
    pub fn training_warning(&self) -> Option<&'static str> {
        let graph = self.training().filter(|training| training.as_graph().is_some())?;
        if self.len() < MIN_WARNED_ROWS || !graph.structure.typical_probing().is_exact {
            None
        } else if graph.metric() == Metric::Dot {
            Some(
                "the graph cannot reach a recall of 0.95 on these rows, so such searches will be exact; by dot \
                 product it needs thousands of rows, and positive scores among the nearest ones",
            )
        } else if self.dim() <= kd_tree::MAX_DIM {
            Some(
                "the graph cannot reach a recall of 0.95 on these rows, so such searches will be exact; in so few \
                 dimensions, exact search needs no training",
            )
        } else {
            Some(
                "the graph cannot reach a recall of 0.95 on these rows, so such searches will be exact; try the \
                 method `lists`, which also speeds up exact search",
            )
        }
    }

    /// The lists or the graph, if the index has been trained.
    #[must_use]
    pub const fn training(&self) -> Option<&Training> {
        self.training.as_ref()
    }

    fn check_training(&self, options: &TrainOptions<'_>) -> Result<(), IndexError> {
        if let Some(reason) = self.why_untrainable(options) {
            return Err(IndexError::Untrainable { reason });
        }
        if let Some(queries) = options.queries {
            self.segments.check_dim(queries.dim())?;
        }
        Ok(())
    }

    fn why_untrainable(&self, options: &TrainOptions<'_>) -> Option<&'static str> {
        let queries = options.calibration_queries();
        let is_graph = options.method == TrainMethod::Graph;
        let reason = match options {
            _ if self.is_empty() => "it has no rows",
            TrainOptions { metric: Metric::Dot, .. } if !is_graph => {
                "lists need the metric cosine or l2; for the dot product, choose the method `graph`"
            }
            TrainOptions { lists: Some(_), .. } if is_graph => {
                "a graph has no lists, so give no number of them"
            }
            _ if is_graph && self.dim() > graph::MAX_DIM => "a graph needs rows of at most 65,536 components",
            _ if is_graph && self.len() > graph::MAX_ROWS => "a graph holds at most 2,147,483,647 rows",
            TrainOptions { lists: Some(0), .. } => "it needs at least one list",
            TrainOptions { lists: Some(lists), .. } if self.len().min(*lists) > MAX_LISTS => {
                "it can have at most 262,144 lists"
            }
            TrainOptions { max_k: 0, .. } => "max_k must be at least 1",
            _ if queries == 0 => "there are no calibration queries",
            _ if queries.saturating_mul(options.max_k.min(self.len())) > MAX_RANKS => {
                "the calibration queries times max_k exceed 16,777,216; a thousand queries are enough"
            }
            _ => return None,
        };
        Some(reason)
    }

    /// Up to `count` ids, in an order that depends only on them and the seed.
    pub(super) fn draw(&self, seed: u64, count: usize) -> Vec<u64> {
        let mut least = BinaryHeap::new();
        for id in self.ids() {
            let entry = (mix(id ^ mix(seed)), id);
            if least.len() < count {
                least.push(entry);
            } else if let Some(mut greatest) = least.peek_mut().filter(|greatest| entry < **greatest) {
                *greatest = entry;
            }
        }
        least.into_sorted_vec().into_iter().map(|(_, id)| id).collect()
    }
}
