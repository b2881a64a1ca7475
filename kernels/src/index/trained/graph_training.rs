//! Builds the graph of an index, and measures its recall.

use std::sync::Arc;

use super::calibration::{Calibration, CalibrationQuery};
use super::training::{LINKING_SHARE, Structure, TYPICAL_K, TYPICAL_RECALL};
use crate::api::Kernels;
use crate::graph::{BeamRecall, BuildOptions, Centring, Graph};
use crate::index::{Index, TrainOptions};
use crate::types::{KernelError, Metric};

/// Rows that show whether all share a direction.
const DIRECTION_SAMPLE: usize = 1_024;
/// A graph serves queries without that direction if they fall no further short of a typical recall.
const MAX_SHORTFALL: f64 = 0.02;
/// The share of the progress for a graph that may have to be built again, and for measuring it on such queries.
const FIRST_GRAPH_SHARE: f64 = 0.45;
const CHECKING_SHARE: f64 = 0.15;

impl Index {
    /// A graph for the dot product is centred only if the plain one fails on rows that share a direction.
    pub(super) fn train_graph(
        &self,
        kernels: &Kernels,
        options: &TrainOptions<'_>,
        calibration: &Calibration<'_>,
    ) -> Result<Structure, KernelError> {
        let structure = |(graph, recall)| Structure::Graph(Arc::new(graph), recall);
        let Some(centre) = self.common_direction(options) else {
            return self.build_graph(kernels, options, Centring::None, calibration).map(structure);
        };

        let (graph, recall) =
            self.build_graph(&kernels.part(FIRST_GRAPH_SHARE), options, Centring::None, calibration)?;
        let mut holds = typical_beam(&recall, TYPICAL_RECALL).is_some();
        if holds && calibration.are_rows {
            let of_centred =
                self.centred_recall(&kernels.part(CHECKING_SHARE), &graph, calibration, &centre)?;
            let needed = typical_beam(&of_centred, TYPICAL_RECALL - MAX_SHORTFALL);
            holds = needed.is_some() && needed <= typical_beam(&recall, TYPICAL_RECALL);
        }
        // Without any beam to measure, every search is exact.
        if holds || recall.beams.is_empty() {
            kernels.complete_progress();
            return Ok(structure((graph, recall)));
        }

        drop(graph);
        self.build_graph(kernels, options, Centring::Rows, calibration).map(structure)
    }

    fn common_direction(&self, options: &TrainOptions<'_>) -> Option<Vec<f32>> {
        if options.metric != Metric::Dot {
            return None;
        }
        let ids = self.draw(options.seed, DIRECTION_SAMPLE);
        let sample = Vec::from_iter(ids.iter().filter_map(|&id| self.segments.get(id)));
        Centring::common_direction(self.dim(), &sample)
    }

    fn build_graph(
        &self,
        kernels: &Kernels,
        options: &TrainOptions<'_>,
        centring: Centring,
        calibration: &Calibration<'_>,
    ) -> Result<(Graph, BeamRecall), KernelError> {
        let rows = Vec::from_iter(self.segments.ascending());
        let copies = calibration.queries.iter().flat_map(|query| &query.copies).copied().collect();
        let linking = options.linking(self.len(), self.dim());
        let building = BuildOptions { metric: options.metric, centring, linking, seed: options.seed };
        let built = kernels.part(LINKING_SHARE).run_watched(|engine, cancellation| {
            Graph::build(engine.context(cancellation), building, self.dim(), &rows, &copies)
        });

        let graph = built?.value?;
        let recall = self.beam_recall(kernels, &graph, calibration)?;
        Ok((graph, recall))
    }

    /// If the graph is centred, queries may have the rows' common direction or not, so the lower recall counts.
    ///
    /// A linked row that serves as a query is hidden from its walk. Removing it would overstate the recall, since the
    /// repair links its neighbours with each other.
    pub(super) fn beam_recall(
        &self,
        kernels: &Kernels,
        graph: &Graph,
        calibration: &Calibration<'_>,
    ) -> Result<BeamRecall, KernelError> {
        let Some(centre) = graph.centre_of_rows().filter(|_| calibration.are_rows) else {
            return measure(kernels, graph, calibration);
        };
        let of_rows = measure(&kernels.part(0.4), graph, calibration)?;
        Ok(of_rows.lower(&self.centred_recall(kernels, graph, calibration, centre)?))
    }

    fn centred_recall(
        &self,
        kernels: &Kernels,
        graph: &Graph,
        calibration: &Calibration<'_>,
        centre: &[f32],
    ) -> Result<BeamRecall, KernelError> {
        measure(kernels, graph, &calibration.centred(&kernels.part(0.3), self, centre)?)
    }
}

fn measure(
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

fn typical_beam(recall: &BeamRecall, share: f64) -> Option<usize> {
    recall.beam_for(TYPICAL_K.min(recall.max_k), share).map(|(beam, _)| beam)
}
