//! Brings the graph or the lists of an index up to date with its rows, and has their recall
//! [measured again](super::remeasure).
//!
//! A refresh reads only what a file stores, so it gives the same result after a save and an open.

use std::collections::HashSet;
use std::num::NonZeroU32;
use std::sync::Arc;

use super::remeasure::{HELD_OUT_STEP_SHARE, Measured};
use super::training::{DEFAULT_MAX_K, DEFAULT_SEED, LINKING_SHARE, MAX_RANKS, Structure};
use crate::api::Kernels;
use crate::graph::{self, BeamRecall, BuildOptions, Centring, Graph, Linking};
use crate::index::dense_rows::DenseSegmentRows;
use crate::index::segment::{Segment, SegmentRows};
use crate::index::{Index, IndexError, TrainOptions, Training};
use crate::types::{DenseView, KernelError, Metric, StoredRow};

/// The recall of a graph is measured again once more than one row in this many has changed.
const REMEASURED_ONE_IN: usize = 10;
/// A graph may have lost a topic if more than one row in this many has left it.
const DEPLETED_ONE_IN: usize = 100;

/// What an index remembers for its refreshes. With the default, its file needs no version that knows of them.
#[derive(Debug, Clone, Default, PartialEq)]
pub(in crate::index) struct Upkeep {
    pub(in crate::index) refresh_every: Option<NonZeroU32>,
    /// The user's calibration queries, end to end, if refreshes happen by themselves.
    pub(in crate::index) queries: Vec<f32>,
    /// The rows that changed between the last measurement of a graph and its last refresh.
    pub(in crate::index) unmeasured_rows: u32,
    /// The rows that have left the lists since training.
    pub(in crate::index) removed_rows: u32,
}

impl Index {
    /// Makes approximate search about as fast and as accurate as after training.
    ///
    /// A graph links the rows that were added or replaced, closes the gaps of those that were removed, and erases their
    /// codes. Its recall is measured again once a tenth of the rows has changed, and for the dot product always. Lists
    /// keep their centroids, and their recall is measured again.
    ///
    /// `queries` are as in [`TrainOptions::queries`], and cause a measurement in any case. Without them it uses rows,
    /// unless the index has kept the queries of its training for [`refresh_every`](TrainOptions::refresh_every).
    ///
    /// The same sequence of calls gives the same index on every machine and for any number of threads. To search and
    /// change the index meanwhile, refresh a [`snapshot`](Self::snapshot).
    ///
    /// ```
    /// use tensor_kernels::{DenseView, Index, Kernels, Metric, TrainMethod, TrainOptions};
    /// let kernels = Kernels::detect()?;
    /// let values: Vec<f32> = (0..32_000).map(|n| (n * n % 10_007) as f32).collect();
    /// let (old, new) = values.split_at(1_500 * 16);
    /// let mut index = Index::new(16)?;
    /// index.add(&Vec::from_iter(0..1_500), DenseView::new(old, 1_500, 16)?)?;
    /// index.train(&kernels, &TrainOptions::new(Metric::L2).by(TrainMethod::Graph))?;
    ///
    /// index.add(&Vec::from_iter(1_500..2_000), DenseView::new(new, 500, 16)?)?;
    /// index.refresh(&kernels, None)?;
    /// assert_eq!(index.training().map(|training| training.changed_rows()), Some(0));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// [`IndexError::NotTrained`]; [`IndexError::Untrainable`] for no queries or too many; queries of another dimension;
    /// [`KernelError::OutOfMemory`]; [`KernelError::Cancelled`]. The index is then as it was.
    pub fn refresh(&mut self, kernels: &Kernels, queries: Option<DenseView<'_>>) -> Result<(), IndexError> {
        let refreshed = self.snapshot().refresh(kernels, queries)?;
        self.adopt(refreshed)
    }

    /// Whether the rows that have changed since the last refresh number at least
    /// [`refresh_every`](TrainOptions::refresh_every).
    #[must_use]
    pub fn is_refresh_due(&self) -> bool {
        self.training().is_some_and(|training| {
            training.refresh_every().is_some_and(|every| training.changed_rows >= every.get() as usize)
        })
    }

    /// Whether a change [refreshes](Self::refresh) the index if that [is due](Self::is_refresh_due), as it does at
    /// first. A server may rather refresh a [`snapshot`](Self::snapshot) on another thread.
    pub const fn set_refreshes_by_itself(&mut self, refreshes: bool) {
        self.refreshes_by_itself = refreshes;
    }

    /// The change has succeeded whatever happens here. After a failure the refresh stays due.
    pub(in crate::index) fn refresh_if_due(&mut self) {
        if self.refreshes_by_itself
            && self.is_refresh_due()
            && let Ok(kernels) = Kernels::detect()
        {
            let _ = self.refresh(&kernels, None);
        }
    }

    /// Whether the graph has a member whose row has been removed or replaced.
    pub(in crate::index) fn has_codes_of_removed_rows(&self) -> bool {
        self.training().filter(|training| training.changed_rows > 0).and_then(Training::as_graph).is_some_and(
            |graph| {
                let unlinked = self.segments.list.iter().map(|segment| unlinked_in(segment, graph).count());
                self.len() - unlinked.sum::<usize>() < graph.ids().len()
            },
        )
    }

    /// An index that shares the rows of this one, as a refresh would leave it.
    pub(in crate::index) fn refreshed_copy(&self, kernels: &Kernels) -> Result<Self, IndexError> {
        let refreshed = self.snapshot().refresh(kernels, None)?;
        let mut copy = self.without(&[]);
        copy.attach(self.attachment());
        copy.adopt(refreshed)?;
        Ok(copy)
    }

    pub(super) fn refreshed_training(
        &self,
        kernels: &Kernels,
        queries: Option<DenseView<'_>>,
    ) -> Result<Training, IndexError> {
        let training = self.training().ok_or(IndexError::NotTrained)?;
        let mut upkeep = Upkeep { unmeasured_rows: 0, ..training.upkeep.clone() };
        if let Some(queries) = queries {
            self.segments.check_dim(queries.dim())?;
            if !(1..=MAX_RANKS).contains(&queries.rows()) {
                return Err(IndexError::Untrainable {
                    reason: "it needs from 1 to 16,777,216 calibration queries",
                });
            }
            if upkeep.refresh_every.is_some() {
                upkeep.queries = queries.iter().flatten().copied().collect();
            }
        } else if training.changed_rows == 0 {
            return Ok(training.clone());
        }

        let kept = &training.upkeep.queries;
        let kept = DenseView::from_checked(kept, kept.len() / self.dim(), self.dim());
        let mut options = TrainOptions::new(training.metric());
        options.queries =
            Some(queries.unwrap_or(kept)).filter(|queries| queries.rows() > 0 && !self.is_empty());
        let most_k = MAX_RANKS / options.queries.map_or(1, |queries| queries.rows());
        options.max_k = training.max_k().max(DEFAULT_MAX_K).min(most_k).max(1);

        let changed = training.changed_rows + training.upkeep.unmeasured_rows as usize;
        // By dot product a few long rows are most of the answers, so a small change can alter the recall.
        let is_measured =
            queries.is_some() || changed > self.len() / REMEASURED_ONE_IN || training.metric() == Metric::Dot;
        let Measured { structure, remoteness } = match &training.structure {
            Structure::Lists(_) => self.measured(kernels, &training.structure, &options)?,
            Structure::Graph(graph, _) if is_measured => {
                let mut measured = self.measured_graph(kernels, graph, &options)?;
                if self.may_overstate(graph, &options)
                    && let Structure::Graph(_, recall) = &mut measured.structure
                {
                    *recall = std::mem::take(recall).with_margin();
                }
                measured
            }
            Structure::Graph(graph, recall) => {
                upkeep.unmeasured_rows = changed as u32;
                let structure = Structure::Graph(self.refreshed_graph(kernels, graph)?, recall.clone());
                Measured { structure, remoteness: training.remoteness.clone() }
            }
        };
        Ok(Training { structure, changed_rows: 0, upkeep, remoteness })
    }

    /// Whether today's rows are easier queries than the removed ones. By dot product, the answers to a removed topic
    /// are other long rows, and the edges that led towards it are gone.
    fn may_overstate(&self, old: &Graph, options: &TrainOptions<'_>) -> bool {
        let removed = || old.ids().iter().filter(|&&id| !self.contains(id)).count();
        old.metric() == Metric::Dot && options.queries.is_none() && removed() > self.len() / DEPLETED_ONE_IN
    }

    /// The rows that the graph does not cover, in ascending order of id.
    fn unlinked_rows(&self, graph: &Graph) -> Vec<(u64, StoredRow<'_>)> {
        let mut unlinked = Vec::new();
        for segment in &self.segments.list {
            unlinked.extend(unlinked_in(segment, graph).map(|row| (segment.id(row), segment.rows.row(row))));
        }
        unlinked.sort_by_key(|&(id, _)| id);
        unlinked
    }

    /// The refreshed graph with its recall.
    ///
    /// A row that is linked understates the recall when it serves as a query: it is hidden from its walk, but has taken
    /// the place of edges between its neighbours. So some new rows are held out, and serve before they are linked.
    fn measured_graph(
        &self,
        kernels: &Kernels,
        graph: &Graph,
        options: &TrainOptions<'_>,
    ) -> Result<Measured, KernelError> {
        let mut held_out = self.unlinked_rows(graph);
        let ids = self.draw_held_out(&Vec::from_iter(held_out.iter().map(|&(id, _)| id)), options);
        if ids.is_empty() {
            let linked = self.refreshed_graph(&kernels.part(LINKING_SHARE), graph)?;
            let unmeasured = Structure::Graph(linked, BeamRecall::default());
            return self.measured(kernels, &unmeasured, options);
        }
        held_out.retain(|(id, _)| ids.binary_search(id).is_ok());

        let partial = self.without(&ids).refreshed_graph(&kernels.part(LINKING_SHARE), graph)?;
        let recall = self.held_out_recall(&kernels.part(HELD_OUT_STEP_SHARE), &partial, options, &ids)?;
        let stays = vec![true; partial.ids().len()];
        let whole = kernels.part(HELD_OUT_STEP_SHARE).run_watched(|engine, cancellation| {
            partial.changed(engine.context(cancellation), &stays, &held_out)
        });
        drop(partial);

        self.measured_with_held_out(kernels, Arc::new(whole?.value?), options, &ids, &recall)
    }

    fn refreshed_graph(&self, kernels: &Kernels, graph: &Graph) -> Result<Arc<Graph>, KernelError> {
        if self.len() > graph::MAX_ROWS {
            return Err(KernelError::TooLarge {
                what: "rows of a graph",
                got: self.len(),
                limit: graph::MAX_ROWS,
            });
        }
        let linking = Linking::Insertion;
        let bytes = graph::building_bytes(self.len(), self.dim(), linking);
        kernels.budget().require_address_space("the refresh", bytes)?;

        let added = self.unlinked_rows(graph);
        let is_added = |id: u64| added.binary_search_by_key(&id, |&(id, _)| id).is_ok();
        let stays = Vec::from_iter(graph.ids().iter().map(|&id| self.contains(id) && !is_added(id)));

        // Once most rows are new or gone, a new graph takes about as long, and its codes are fitted to today's rows.
        let staying = self.len() - added.len();
        let is_mostly_changed = added.len() > staying || 2 * staying < stays.len();
        let run = kernels.run_watched(|engine, cancellation| {
            let context = engine.context(cancellation);
            if is_mostly_changed {
                let rows = Vec::from_iter(self.segments.ascending());
                let centring = if graph.centre_of_rows().is_some() { Centring::Rows } else { Centring::None };
                let options = BuildOptions { metric: graph.metric(), centring, linking, seed: DEFAULT_SEED };
                Graph::build(context, options, self.dim(), &rows, &HashSet::new())
            } else {
                graph.changed(context, &stays, &added)
            }
        });
        Ok(Arc::new(run?.value?))
    }
}

/// The live rows of a segment that the graph does not cover.
pub(in crate::index) fn unlinked_in(
    segment: &Segment<DenseSegmentRows>,
    graph: &Graph,
) -> impl Iterator<Item = usize> {
    segment.uncovered(graph).iter().map(|&row| row as usize).filter(|&row| segment.is_live(row))
}
