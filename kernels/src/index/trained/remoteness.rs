//! Notices a query that is unlike those of the calibration, for which the measured recall would not hold.
//!
//! Such a query lies where there are few rows, so its k-th result is unusually far away. The further that is beyond the k-th
//! neighbours of the calibration queries, the more effort it gets. Ordinary queries sometimes get more too, so the limits are
//! a compromise with their speed.

use std::sync::{Arc, OnceLock};

use super::calibration::Calibration;
use super::training::{DEFAULT_SEED, TYPICAL_K, TYPICAL_RECALL, TrainMethod, Training};
use crate::api::Kernels;
use crate::coding::canonical::sum_of_squares;
use crate::index::{Hit, Index};
use crate::types::{DenseView, KernelError, Metric, Query};

/// A query beyond this share of the calibration queries gets `factor` times the effort.
struct Step {
    share: f64,
    factor: usize,
}

/// A walk goes on from where it has ended, whereas lists are read again.
const GRAPH_STEPS: [Step; 2] = [Step { share: 0.96, factor: 3 }, Step { share: 0.99, factor: 10 }];
const LIST_STEPS: [Step; 2] = [Step { share: 0.95, factor: 2 }, Step { share: 0.99, factor: 4 }];
/// An exact search begins beyond all calibration queries, by this share of the way from the last step to the farthest.
const EXACT_MARGIN: f64 = 0.25;
/// The rows that stand in for the calibration queries of a file that has no limits.
const SAMPLE_ROWS: usize = 300;

/// For each k from 1 on, the remoteness at which each step begins, and the one at which an exact search does.
pub(in crate::index) type Limits = Arc<[[f32; 3]]>;

/// The limits of a training.
#[derive(Debug, Clone)]
pub(in crate::index) enum Remoteness {
    Calibrated(Limits),
    /// The file was of an earlier version. The first search that needs them measures them on rows.
    Estimated(Arc<OnceLock<Limits>>),
}

impl Default for Remoteness {
    fn default() -> Self {
        Self::Estimated(Arc::default())
    }
}

impl Remoteness {
    pub(super) fn of(calibration: &Calibration<'_>, metric: Metric, method: TrainMethod) -> Self {
        let of_rank = |rank: usize| {
            calibration
                .queries
                .iter()
                .map(|query| remoteness(metric, &query.vector, query.scores[rank]))
                .collect()
        };
        Self::Calibrated((0..calibration.max_k).map(|rank| limits_of(of_rank(rank), method)).collect())
    }

    /// The limits within which the queries of either calibration are ordinary.
    pub(super) fn or(self, other: &Self) -> Self {
        let Self::Calibrated(own) = &self else { return self };
        let Self::Calibrated(others) = other else { return self };
        let widened = |(rank, own): (usize, &[f32; 3])| {
            others.get(rank).map_or(*own, |other| std::array::from_fn(|at| own[at].max(other[at])))
        };
        Self::Calibrated(own.iter().enumerate().map(widened).collect())
    }
}

/// Judges the results of one call.
#[derive(Clone, Copy)]
pub(super) struct RemotenessTest {
    metric: Metric,
    method: TrainMethod,
    k: usize,
    limits: [f32; 3],
}

impl RemotenessTest {
    /// The factor by which the effort for this query must grow; `usize::MAX` for an exact search.
    pub(super) fn effort_factor(&self, query: &[f32], hits: &[Hit]) -> usize {
        let Some(kth) = hits.get(self.k - 1) else { return 1 };
        let remoteness = remoteness(self.metric, query, kth.score);
        let [first, second] = steps(self.method);
        let factors = [first.factor, second.factor, usize::MAX];
        self.limits
            .iter()
            .zip(factors)
            .rfind(|&(&limit, _)| remoteness > limit)
            .map_or(1, |(_, factor)| factor)
    }
}

impl Index {
    /// The test for a search of `k` neighbours among so many `passing` rows. `None` if there are no limits.
    pub(super) fn remoteness_test(
        &self,
        kernels: &Kernels,
        training: &Training,
        k: usize,
        passing: usize,
    ) -> Result<Option<RemotenessTest>, KernelError> {
        let limits = match &training.remoteness {
            Remoteness::Calibrated(limits) => limits,
            Remoteness::Estimated(known) if let Some(limits) = known.get() => limits,
            // Concurrent calls each measure, since a fork could inherit a held lock.
            Remoteness::Estimated(known) => {
                let limits = self.estimate_limits(&kernels.part(0.0), training)?;
                known.get_or_init(|| limits)
            }
        };

        // With a filter, the k-th row that passes is about as far as this one of all rows.
        let rank = k.saturating_mul(self.len()) / passing.max(1);
        let limits = limits.get(rank.saturating_sub(1)).or(limits.last());
        Ok(limits.map(|&limits| RemotenessTest {
            metric: training.metric(),
            method: training.method(),
            k,
            limits,
        }))
    }

    /// The search is approximate, so that it reads only a part of a mapped file.
    fn estimate_limits(&self, kernels: &Kernels, training: &Training) -> Result<Limits, KernelError> {
        let metric = training.metric();
        let sample = self.sampled_rows(&self.draw(DEFAULT_SEED, SAMPLE_ROWS));
        let vectors = DenseView::from_checked(&sample, sample.len() / self.dim(), self.dim());

        // Each row finds itself first. Its copies may come next, which a new query would not have.
        let position = |k: usize| k.max(TYPICAL_K);
        let k = position(training.max_k()) + 1;
        let mut effort = training.structure.probing(TYPICAL_K.min(training.max_k()), TYPICAL_RECALL);
        effort.beam = effort.beam.max(k);
        let query = Query::new(metric).top(k);
        let nearest = self
            .search_with_effort(kernels, vectors.into(), &query, training, effort, false)?
            .0
            .value
            .nearest;

        let of_k = |k: usize| {
            let found = vectors.iter().zip(&nearest);
            found
                .filter_map(|(row, hits)| Some(remoteness(metric, row, hits.get(position(k))?.score)))
                .collect()
        };
        Ok((1..=training.max_k()).map(|k| limits_of(of_k(k), training.method())).collect())
    }
}

const fn steps(method: TrainMethod) -> [Step; 2] {
    match method {
        TrainMethod::Graph => GRAPH_STEPS,
        TrainMethod::Lists => LIST_STEPS,
    }
}

/// It grows with the distance of a result from its query. The length of a query changes no ranking by dot product.
fn remoteness(metric: Metric, query: &[f32], score: f64) -> f32 {
    let remoteness = match metric {
        Metric::L2 => score,
        Metric::Cosine => -score,
        _ => -score / sum_of_squares(query, query, |x, _| f64::from(x)).sqrt().max(f64::MIN_POSITIVE),
    };
    (remoteness as f32).clamp(f32::MIN, f32::MAX)
}

/// Without any measurement, no query counts as unusual.
fn limits_of(mut measured: Vec<f32>, method: TrainMethod) -> [f32; 3] {
    measured.sort_unstable_by(f32::total_cmp);
    let Some(&farthest) = measured.last() else { return [f32::MAX; 3] };
    let [first, second] = steps(method).map(|step| measured[(step.share * measured.len() as f64) as usize]);
    let exact = f64::from(farthest) + EXACT_MARGIN * (f64::from(farthest) - f64::from(second));
    [first, second, (exact as f32).min(f32::MAX)]
}
