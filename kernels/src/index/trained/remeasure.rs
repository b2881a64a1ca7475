//! Chooses the queries on which a refresh measures the recall, and which measurement counts.

use std::sync::Arc;

use super::calibration::Calibration;
use super::remoteness::Remoteness;
use super::training::{CALIBRATION_ROWS, DEFAULT_SEED, MAX_RANKS, Structure, TYPICAL_K, TYPICAL_RECALL};
use crate::api::Kernels;
use crate::graph::{BeamRecall, Graph};
use crate::index::{Index, TrainMethod, TrainOptions};
use crate::types::KernelError;
use crate::types::helpers::seed::mix;

/// One row in this many counts as one of the newest. In a larger group, old rows would hide a poor recall.
const NEWEST_ONE_IN: usize = 20;
const NEWEST_QUERIES: usize = 500;
/// About the standard error of the difference between two measurements of the recall.
const NOISE: f64 = 0.007;
/// At most these shares of the new rows and of all rows are held out, so that the graph without them is like the whole.
const HELD_OUT_OF_NEW_ONE_IN: usize = 4;
const HELD_OUT_OF_ALL_ONE_IN: usize = 16;
/// With fewer queries, chance would outweigh the correction.
const MIN_HELD_OUT: usize = 400;
/// Each step on the held-out rows takes this share of the progress that is left.
pub(super) const HELD_OUT_STEP_SHARE: f64 = 0.25;
/// Each measurement takes this share of the progress that is left, since it is not known whether another follows.
const MEASUREMENT_SHARE: f64 = 0.6;
/// The usual share of the exact search in a measurement.
const CALIBRATION_SHARE: f64 = 0.5;

/// What a calibration gives.
pub(super) struct Measured {
    pub(super) structure: Structure,
    pub(super) remoteness: Remoteness,
}

impl Index {
    /// The structure with its recall on the user's queries, or else on rows.
    ///
    /// New rows may be of another kind, on which the structure does worse. So the rows with the highest ids, which are
    /// usually the newest, are also measured by themselves, and count if they need clearly more effort.
    pub(super) fn measured(
        &self,
        kernels: &Kernels,
        structure: &Structure,
        options: &TrainOptions<'_>,
    ) -> Result<Measured, KernelError> {
        if options.queries.is_some() {
            return self.measured_on(kernels, structure, options, &[]);
        }

        let ids = Vec::from_iter(self.segments.ascending().map(|(id, _)| id));
        let most = most_queries(options);
        let of_all =
            self.measured_on(&kernels.part(MEASUREMENT_SHARE), structure, options, &draw(&ids, most))?;

        let newest = NEWEST_QUERIES.max(ids.len() / NEWEST_ONE_IN);
        if 2 * newest > ids.len() {
            return Ok(of_all);
        }
        let newest = draw(&ids[ids.len() - newest..], NEWEST_QUERIES.min(most));
        // Few neighbours are measured quickly, and suffice to compare.
        let typical = TrainOptions { max_k: TYPICAL_K.min(options.max_k), ..*options };
        let of_newest = self.measured_on(&kernels.part(MEASUREMENT_SHARE), structure, &typical, &newest)?;

        // Queries that are copies of each other have been dropped, and too few would measure mostly noise.
        let has_enough_queries = 4 * of_newest.structure.queries() >= newest.len();
        if has_enough_queries && is_harder(&of_newest.structure, &of_all.structure) {
            let Measured { structure, remoteness } =
                self.measured_on(kernels, structure, options, &newest)?;
            return Ok(Measured { structure, remoteness: remoteness.or(&of_all.remoteness) });
        }
        Ok(of_all)
    }

    /// Those of the unlinked rows that are to serve as queries, in ascending order. There are none if they would be too
    /// few, or if the user has given queries.
    pub(super) fn draw_held_out(&self, unlinked: &[u64], options: &TrainOptions<'_>) -> Vec<u64> {
        let count = most_queries(options)
            .min(unlinked.len() / HELD_OUT_OF_NEW_ONE_IN)
            .min(self.len() / HELD_OUT_OF_ALL_ONE_IN);
        if options.queries.is_some() || count < MIN_HELD_OUT {
            return Vec::new();
        }
        let mut ids = draw(unlinked, count);
        ids.sort_unstable();
        ids
    }

    /// The recall of a graph that lacks the rows with these ids, on them.
    pub(super) fn held_out_recall(
        &self,
        kernels: &Kernels,
        graph: &Graph,
        options: &TrainOptions<'_>,
        ids: &[u64],
    ) -> Result<BeamRecall, KernelError> {
        kernels
            .budget()
            .require_address_space("the refresh", Calibration::working_bytes(self, options, ids.len()))?;
        let calibration = Calibration::held_out(&kernels.part(CALIBRATION_SHARE), self, options, ids)?;
        self.beam_recall(kernels, graph, &calibration)
    }

    /// The graph with its recall on all rows, corrected by that of the rows with these ids before they were linked.
    ///
    /// Their recall cannot simply stand for all: new rows may be easier than the others.
    pub(super) fn measured_with_held_out(
        &self,
        kernels: &Kernels,
        graph: Arc<Graph>,
        options: &TrainOptions<'_>,
        ids: &[u64],
        held_out: &BeamRecall,
    ) -> Result<Measured, KernelError> {
        let step = kernels.part(HELD_OUT_STEP_SHARE);
        let calibration = Calibration::new(&step.part(CALIBRATION_SHARE), self, options, ids)?;
        let linked = self.beam_recall(&step, &graph, &calibration)?;
        drop(calibration);

        // Queries that are copies of each other have been dropped.
        let has_enough_queries = 2 * held_out.queries >= ids.len();
        let mut measured =
            self.measured(kernels, &Structure::Graph(graph, BeamRecall::default()), options)?;
        if has_enough_queries && let Structure::Graph(_, recall) = &mut measured.structure {
            *recall = std::mem::take(recall).corrected(held_out, &linked);
        }
        Ok(measured)
    }

    /// The structure with its recall on the user's queries, or else on the rows with these ids.
    fn measured_on(
        &self,
        kernels: &Kernels,
        structure: &Structure,
        options: &TrainOptions<'_>,
        ids: &[u64],
    ) -> Result<Measured, KernelError> {
        let queries = options.queries.map_or(ids.len(), |queries| queries.rows());
        kernels
            .budget()
            .require_address_space("the refresh", Calibration::working_bytes(self, options, queries))?;
        let calibration = Calibration::new(&kernels.part(CALIBRATION_SHARE), self, options, ids)?;

        let (structure, method) = match structure {
            Structure::Lists(lists) => {
                (Structure::Lists(lists.measured(kernels, self, &calibration)?), TrainMethod::Lists)
            }
            Structure::Graph(graph, _) => {
                let recall = self.beam_recall(kernels, graph, &calibration)?;
                (Structure::Graph(Arc::clone(graph), recall), TrainMethod::Graph)
            }
        };
        Ok(Measured { structure, remoteness: Remoteness::of(&calibration, options.metric, method) })
    }
}

fn most_queries(options: &TrainOptions<'_>) -> usize {
    CALIBRATION_ROWS.min(MAX_RANKS / options.max_k)
}

/// Whether the effort that gives some queries a typical recall leaves others short of it, beyond chance.
fn is_harder(others: &Structure, some: &Structure) -> bool {
    let effort = |structure: &Structure, share| {
        structure
            .least_effort(TYPICAL_K.min(structure.max_k()), share)
            .map_or(usize::MAX, |(effort, _)| effort)
    };
    effort(others, TYPICAL_RECALL - NOISE) > effort(some, TYPICAL_RECALL)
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
