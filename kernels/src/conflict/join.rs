//! Conflicting pairs by prefix filters.
//!
//! A pair conflicts only if the magnitude of its cosine or its Jaccard index reaches a threshold, so one filter for
//! each finds all candidates.

use std::ops::ControlFlow;
use std::sync::mpsc;

use rayon::prelude::*;

use super::matrix::WANTS;
use super::reference::matrix::ExactClassifier;
use crate::exact::{Comparison, ExactRows};
use crate::platform::isa::Level;
use crate::sparse::join::choice::{estimate, expected_ns, may_pay, survey};
use crate::sparse::join::prefix::PrefixFilter;
use crate::sparse::join::probe::Probe;
use crate::sparse::scan::Tasks;
use crate::types::{Cancellation, ConflictClass, ConflictPair, Similarity, Thresholds};

/// Classifying a candidate merges its two rows twice: nanoseconds for each entry of an average row.
const CLASSIFY_NS: f64 = 8.0;
/// One for the cosine and one for the Jaccard index.
const FILTERS: usize = 2;

/// The conflicting pairs, ascending; `None` if a scan is expected to be faster.
pub(crate) fn conflicting<B: ExactRows>(
    level: Level,
    job: &Comparison<'_, B>,
    thresholds: &Thresholds,
    cancellation: &Cancellation,
) -> Option<Vec<ConflictPair>> {
    let scan_ns = expected_ns(&survey(level, job, WANTS));
    if !may_pay(scan_ns, FILTERS * entries(job)) {
        return None;
    }

    let filters = filters(job, thresholds, cancellation);
    let candidate_ns = CLASSIFY_NS * job.right.indices().len() as f64 / job.right.rows().max(1) as f64;
    let estimates = filters.iter().map(|filter| estimate(level, filter, cancellation));
    let filters_ns: f64 = estimates.map(|work| work.ns + work.candidates as f64 * candidate_ns).sum();
    if filters_ns < scan_ns { Some(classify(level, job, thresholds, &filters, cancellation)) } else { None }
}

/// The conflicting pairs, ascending, among those that `scan` passes to its sink from any thread.
pub(crate) fn conflicting_in_scan(
    scan: impl FnOnce(&(dyn Fn(&[ConflictPair]) -> ControlFlow<()> + Sync)) -> ControlFlow<()>,
) -> Vec<ConflictPair> {
    let (sender, receiver) = mpsc::channel();
    let sink = |pairs: &[ConflictPair]| {
        let conflicting = pairs.iter().filter(|pair| pair.class == ConflictClass::Conflicting);
        let sent = sender.send(conflicting.copied().collect::<Vec<_>>());
        if sent.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    };
    // It breaks only if the call is cancelled, which discards the result.
    let _ = scan(&sink);

    let mut found: Vec<_> = receiver.try_iter().flatten().collect();
    found.sort_unstable();
    found
}

fn entries<B: ExactRows>(job: &Comparison<'_, B>) -> usize {
    job.left.indices().len() + if job.triangle { 0 } else { job.right.indices().len() }
}

fn filters<'a, B: ExactRows>(
    job: &Comparison<'a, B>,
    thresholds: &Thresholds,
    cancellation: &Cancellation,
) -> [PrefixFilter<'a>; FILTERS] {
    [
        PrefixFilter::new(job, Similarity::Cosine, thresholds.conflict, cancellation),
        PrefixFilter::new(job, Similarity::Jaccard, thresholds.structural, cancellation),
    ]
}

/// The conflicting pairs among the candidates of the filters, ascending.
fn classify<B: ExactRows>(
    level: Level,
    job: &Comparison<'_, B>,
    thresholds: &Thresholds,
    filters: &[PrefixFilter<'_>],
    cancellation: &Cancellation,
) -> Vec<ConflictPair> {
    let classifier = ExactClassifier::new(job, thresholds);
    let tasks = Tasks::begin(job.left.rows(), entries(job), job.triangle, cancellation);

    let run = |probe: &mut Probe, task: usize| {
        let mut found = Vec::new();
        let mut candidates = Vec::new();
        for i in tasks.rows(task).take_while(|_| !cancellation.is_cancelled()) {
            for filter in filters {
                candidates.extend_from_slice(probe.candidates(level, filter, i));
            }
            candidates.sort_unstable();
            candidates.dedup();

            let verdicts = candidates.drain(..).filter_map(|j| classifier.verdict(i, j as usize));
            found.extend(verdicts.filter(|pair| pair.class == ConflictClass::Conflicting));
        }
        tasks.finish(task, cancellation);
        found
    };
    (0..tasks.count()).into_par_iter().map_init(Probe::default, run).collect::<Vec<_>>().concat()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::conflict::reference::matrix::conflict_matrix;
    use crate::exact::ConflictInput;
    use crate::sparse::join::tests::{every_backend, rows};

    #[test]
    fn conflicting_pairs_are_those_of_the_conflict_matrix() {
        let batch = rows(200, 6, 60, 1);
        let thresholds = Thresholds::default();
        let job = Comparison { left: &batch, right: &batch, triangle: true, keys: None };
        let mut expected = conflict_matrix(&job, &thresholds, Cancellation::NONE).pairs().to_vec();
        expected.retain(|pair| pair.class == ConflictClass::Conflicting);
        let rules: BTreeSet<_> = expected.iter().map(|pair| pair.rule.number()).collect();
        assert_eq!(Vec::from_iter(rules), [4, 5, 7]);

        let input = ConflictInput::all_pairs((&batch).into(), None).unwrap();
        let cancellation = Cancellation::default();
        for kernels in every_backend() {
            assert!(kernels.conflicting_pairs(&input, &thresholds).unwrap().value == expected, "{kernels:?}");
            if let Some(level) = Level::open(kernels.isa()) {
                let filters = filters(&job, &thresholds, &cancellation);
                let found = kernels.install(|| classify(level, &job, &thresholds, &filters, &cancellation));
                assert!(found == expected, "{kernels:?}");
            }
        }
    }
}
