//! Notices a query that is unlike those of the calibration, for which the measured recall would not hold.
//!
//! Such a query lies where there are few rows, so its k-th result is unusually far away. The further that is beyond the k-th
//! neighbours of the calibration queries, the more effort it gets. Ordinary queries sometimes get more too, so the limits are
//! a compromise with their speed.
//!
//! A mean of rows lies among them, but none of its results is much nearer than the others. A walk has little to follow
//! then, so a graph's first step goes by this [`flatness`].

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
/// Fewer results say too little about their flatness.
const MIN_FLAT_K: usize = 5;
/// The rows that stand in for the calibration queries of a file that has no limits.
const SAMPLE_ROWS: usize = 300;

/// For each k from 1 on, the [`Signs`] at which each step begins, and the remoteness at which an exact search does.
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
        let of_k = |k: usize| {
            let signs = calibration.queries.iter().map(|query| {
                Signs::of(
                    metric,
                    method,
                    &query.vector,
                    query.scores[..k].iter().copied(),
                    query.scores[k - 1],
                )
            });
            limits_of(&Vec::from_iter(signs), method)
        };
        Self::Calibrated((1..=calibration.max_k).map(of_k).collect())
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
        let scores = hits[..self.k].iter().map(|hit| hit.score);
        let signs = Signs::of(self.metric, self.method, query, scores, kth.score);
        let [first, second] = steps(self.method);
        let [first_limit, second_limit, exact_limit] = self.limits;
        match signs {
            Signs { remoteness, .. } if remoteness > exact_limit => usize::MAX,
            Signs { remoteness, .. } if remoteness > second_limit => second.factor,
            Signs { of_first_step, .. } if of_first_step > first_limit => first.factor,
            _ => 1,
        }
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

        // With a filter, the k-th row that passes is about as far as this one of all rows. The flatness stays.
        let rank = k.saturating_mul(self.len()) / passing.max(1);
        let method = training.method();
        let [Some(of_k), Some(of_rank)] =
            [k, rank].map(|k| limits.get(k.saturating_sub(1)).or(limits.last()))
        else {
            return Ok(None);
        };
        let first = match [k, rank].map(|k| goes_by_flatness(method, k.min(limits.len()))) {
            [true, _] => of_k[0],
            [false, false] if !goes_by_flatness(method, k) => of_rank[0],
            [false, _] => f32::MAX,
        };
        Ok(Some(RemotenessTest {
            metric: training.metric(),
            method,
            k,
            limits: [first, of_rank[1], of_rank[2]],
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

        let method = training.method();
        let of_k = |k: usize| {
            let signs = vectors.iter().zip(&nearest).filter_map(|(row, hits)| {
                let far = hits.get(position(k))?.score;
                let scores = hits[position(k) + 1 - k..].iter().take(k).map(|hit| hit.score);
                Some(Signs::of(metric, method, row, scores, far))
            });
            limits_of(&Vec::from_iter(signs), method)
        };
        Ok((1..=training.max_k()).map(of_k).collect())
    }
}

const fn steps(method: TrainMethod) -> [Step; 2] {
    match method {
        TrainMethod::Graph => GRAPH_STEPS,
        TrainMethod::Lists => LIST_STEPS,
    }
}

fn goes_by_flatness(method: TrainMethod, k: usize) -> bool {
    method == TrainMethod::Graph && k >= MIN_FLAT_K
}

/// What the results of one query show.
#[derive(Clone, Copy)]
struct Signs {
    remoteness: f32,
    /// Their flatness, or their remoteness again.
    of_first_step: f32,
}

impl Signs {
    fn of(
        metric: Metric,
        method: TrainMethod,
        query: &[f32],
        scores: impl ExactSizeIterator<Item = f64>,
        last: f64,
    ) -> Self {
        let remoteness = remoteness(metric, query, last);
        let is_flatness = goes_by_flatness(method, scores.len());
        Self {
            remoteness,
            of_first_step: if is_flatness { flatness(metric, scores, last) } else { remoteness },
        }
    }
}

/// From 0 to 1, where all results are as far as the last. It does not depend on the scale of the rows.
fn flatness(metric: Metric, scores: impl ExactSizeIterator<Item = f64>, last: f64) -> f32 {
    let count = scores.len() as f64;
    let distance = |score: f64| if metric == Metric::Cosine { (1.0 - score).max(0.0).sqrt() } else { score };
    let mean = scores.map(distance).sum::<f64>() / count;
    let (lesser, greater) = if metric == Metric::Dot { (last, mean) } else { (mean, distance(last)) };
    if lesser > 0.0 { (lesser / greater).min(1.0) as f32 } else { 0.0 }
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
fn limits_of(measured: &[Signs], method: TrainMethod) -> [f32; 3] {
    if measured.is_empty() {
        return [f32::MAX; 3];
    }
    let quantile = |sign: fn(&Signs) -> f32, share: f64| {
        let mut values = Vec::from_iter(measured.iter().map(sign));
        let at = ((share * values.len() as f64) as usize).min(values.len() - 1);
        *values.select_nth_unstable_by(at, f32::total_cmp).1
    };

    let [first_step, second_step] = steps(method);
    let first = quantile(|signs| signs.of_first_step, first_step.share);
    let [second, farthest] = [second_step.share, 1.0].map(|share| quantile(|signs| signs.remoteness, share));
    let exact = f64::from(farthest) + EXACT_MARGIN * (f64::from(farthest) - f64::from(second));
    [first, second, (exact as f32).min(f32::MAX)]
}
