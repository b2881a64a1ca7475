//! Brings the graph or the lists of an index up to date with its rows, and measures their recall again.
//!
//! A refresh reads only what a file stores, so it gives the same result after a save and an open.

use std::collections::HashSet;
use std::num::NonZeroU32;
use std::sync::Arc;

use super::calibration::{Calibration, CalibrationQuery};
use super::training::{CALIBRATION_ROWS, DEFAULT_MAX_K, DEFAULT_SEED, MAX_RANKS, Structure};
use super::{Index, IndexError, TrainOptions, Training};
use crate::api::Kernels;
use crate::graph::{self, BeamRecall, Graph};
use crate::kmeans::require_memory;
use crate::types::seed::mix;
use crate::types::{DenseView, KernelError};

/// The recall of a graph is measured again once more than one row in this many has changed.
const REMEASURED_ONE_IN: usize = 10;
/// One row in this many counts as one of the newest. In a larger group, old rows would hide a poor recall.
const NEWEST_ONE_IN: usize = 20;
const NEWEST_QUERIES: usize = 500;
/// Two measurements on rows of one kind can differ by one part in this many of the effort.
const NOISE_ONE_IN: usize = 8;

/// What an index remembers for its refreshes. With the default, its file needs no version that knows of them.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct Upkeep {
    pub(super) refresh_every: Option<NonZeroU32>,
    /// The user's calibration queries, end to end, if refreshes happen by themselves.
    pub(super) queries: Vec<f32>,
    /// The rows that changed between the last measurement of a graph and its last refresh.
    pub(super) unmeasured_rows: u32,
    /// The rows that have left the lists since training.
    pub(super) removed_rows: u32,
}

impl Index {
    /// Makes approximate search about as fast and as accurate as after training.
    ///
    /// A graph links the rows that were added or replaced, closes the gaps of those that were removed, and erases their
    /// codes. Its recall is measured again once a tenth of the rows has changed. Lists keep their centroids, and their
    /// recall is measured again.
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

    /// Whether a change [refreshes](Self::refresh) the index if that [is due](Self::is_refresh_due), as it does at first.
    /// A server may rather refresh a [`snapshot`](Self::snapshot) on another thread.
    pub const fn set_refreshes_by_itself(&mut self, refreshes: bool) {
        self.refreshes_by_itself = refreshes;
    }

    /// The change has succeeded whatever happens here. After a failure the refresh stays due.
    pub(super) fn refresh_if_due(&mut self) {
        if self.refreshes_by_itself
            && self.is_refresh_due()
            && let Ok(kernels) = Kernels::detect()
        {
            let _ = self.refresh(&kernels, None);
        }
    }

    pub(super) fn refreshed_training(
        &self,
        kernels: &Kernels,
        queries: Option<DenseView<'_>>,
    ) -> Result<Training, IndexError> {
        let training = self.training().ok_or(IndexError::NotTrained)?;
        let mut upkeep = training.upkeep.clone();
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

        let changed = training.changed_rows + upkeep.unmeasured_rows as usize;
        let structure = match &training.structure {
            Structure::Graph(graph, recall) => {
                Structure::Graph(self.refreshed_graph(kernels, graph)?, recall.clone())
            }
            lists @ Structure::Lists(_) => lists.clone(),
        };
        let is_measured =
            queries.is_some() || training.as_lists().is_some() || changed > self.len() / REMEASURED_ONE_IN;
        let structure = if is_measured { self.measured(kernels, &structure, &options)? } else { structure };

        upkeep.unmeasured_rows = if is_measured { 0 } else { changed as u32 };
        Ok(Training { structure, changed_rows: 0, upkeep })
    }

    fn refreshed_graph(&self, kernels: &Kernels, graph: &Graph) -> Result<Arc<Graph>, KernelError> {
        if self.len() > graph::MAX_ROWS {
            return Err(KernelError::TooLarge {
                what: "rows of a graph",
                got: self.len(),
                limit: graph::MAX_ROWS,
            });
        }
        require_memory("the refresh", graph::building_bytes(self.len(), self.dim()))?;

        let mut added = Vec::new();
        for segment in &self.segments.list {
            let rows =
                segment.uncovered(graph).iter().map(|&row| row as usize).filter(|&row| segment.is_live(row));
            added.extend(rows.map(|row| (segment.id(row), segment.rows.view().row(row))));
        }
        added.sort_by_key(|&(id, _)| id);
        let is_added = |id: u64| added.binary_search_by_key(&id, |&(id, _)| id).is_ok();
        let stays = Vec::from_iter(graph.ids().iter().map(|&id| self.contains(id) && !is_added(id)));

        // Once most rows are new or gone, a new graph takes about as long, and its codes are fitted to today's rows.
        let staying = self.len() - added.len();
        let is_mostly_changed = added.len() > staying || 2 * staying < stays.len();
        let run = kernels.run_watched(|engine, cancellation| {
            let context = engine.context(cancellation);
            if is_mostly_changed {
                let rows = Vec::from_iter(self.segments.ascending());
                Graph::build(context, graph.metric(), self.dim(), &rows, &HashSet::new(), DEFAULT_SEED)
            } else {
                graph.changed(context, &stays, &added)
            }
        });
        Ok(Arc::new(run?.value?))
    }

    /// The structure with its recall on the user's queries, or else on rows.
    ///
    /// New rows may be of another kind, on which the structure does worse. So the rows with the highest ids, which are
    /// usually the newest, are also measured by themselves, and the result that needs more effort counts.
    fn measured(
        &self,
        kernels: &Kernels,
        structure: &Structure,
        options: &TrainOptions<'_>,
    ) -> Result<Structure, KernelError> {
        if options.queries.is_some() {
            return self.measured_on(kernels, structure, options, &[]);
        }

        let ids = Vec::from_iter(self.segments.ascending().map(|(id, _)| id));
        let most = CALIBRATION_ROWS.min(MAX_RANKS / options.max_k);
        let of_all = self.measured_on(kernels, structure, options, &draw(&ids, most))?;

        let newest = NEWEST_QUERIES.max(ids.len() / NEWEST_ONE_IN);
        if 2 * newest > ids.len() {
            return Ok(of_all);
        }
        let newest = draw(&ids[ids.len() - newest..], NEWEST_QUERIES.min(most));
        let of_newest = self.measured_on(kernels, structure, options, &newest)?;

        // Queries that are copies of each other have been dropped, and too few would measure mostly noise.
        let has_enough_queries = 4 * of_newest.queries() >= newest.len();
        let effort = typical_effort(&of_all);
        let is_harder = typical_effort(&of_newest) > effort.saturating_add(effort / NOISE_ONE_IN);
        Ok(if has_enough_queries && is_harder { of_newest } else { of_all })
    }

    /// The same on the user's queries, or else on the rows with these ids.
    fn measured_on(
        &self,
        kernels: &Kernels,
        structure: &Structure,
        options: &TrainOptions<'_>,
        ids: &[u64],
    ) -> Result<Structure, KernelError> {
        let queries = options.queries.map_or(ids.len(), |queries| queries.rows());
        require_memory("the refresh", Calibration::working_bytes(self, options, queries))?;
        let calibration = Calibration::new(kernels, self, options, ids)?;

        Ok(match structure {
            Structure::Lists(lists) => Structure::Lists(lists.measured(kernels, self, &calibration)?),
            Structure::Graph(graph, _) => {
                Structure::Graph(Arc::clone(graph), beam_recall(kernels, graph, &calibration)?)
            }
        })
    }
}

/// A row that serves as a query is hidden from its walk, which understates the recall a little. Removing it would
/// overstate it, since the repair links its neighbours with each other.
fn beam_recall(
    kernels: &Kernels,
    graph: &Graph,
    calibration: &Calibration<'_>,
) -> Result<BeamRecall, KernelError> {
    let answers = Vec::from_iter(calibration.queries.iter().map(CalibrationQuery::answer));
    let run = kernels.run_watched(|engine, cancellation| {
        BeamRecall::measure(engine.context(cancellation), graph, &answers, calibration.max_k)
    });
    run?.value
}

/// The lists or the beam of a typical search.
fn typical_effort(structure: &Structure) -> usize {
    let probing = structure.typical_probing();
    if probing.is_exact { usize::MAX } else { probing.lists + probing.beam }
}

/// The ids with the greatest hashes. By default, lists were trained on those with the least, and suit them better.
fn draw(ids: &[u64], count: usize) -> Vec<u64> {
    let mut hashed = Vec::from_iter(ids.iter().map(|&id| (!mix(id ^ mix(DEFAULT_SEED)), id)));
    if count < hashed.len() {
        hashed.select_nth_unstable(count);
    }
    hashed.truncate(count);
    hashed.sort_unstable();
    hashed.into_iter().map(|(_, id)| id).collect()
}
