//! Computes the speed of a case relative to the best peer and to the machine's limit.

use super::timing::median;
use super::work::CODES;
use crate::record::names::{BASELINE, CHAIN, CLUSTER, KERNELS, WORKLOAD};
use crate::record::{Case, Record};

/// The recall below which a search is too inaccurate to be compared with an exact one.
pub(crate) const LEAST_RECALL: f64 = 0.99;

/// The time of a case that comparisons use: at one thread the median processor time, which other work on the
/// machine disturbs less; at several the median wall-clock time, because waiting for each other counts. Medians,
/// because the luckiest run says little of the next. Of a cluster under load the time in which it does as much as one
/// request asks.
#[must_use]
pub fn time(case: &Case) -> f64 {
    if case.params.contains_key("clients") {
        return case.units / case.throughput;
    }
    median(if case.threads == 1 { &case.cpu_s } else { &case.wall_s })
}

/// Whether an answer is good enough to be compared: within what rounding f32 costs. A code may be one off where a
/// peer multiplies by the reciprocal of the scale. A baseline counts with any error, provided that its result is
/// well-formed.
#[must_use]
pub fn counts(case: &Case) -> bool {
    if case.params.contains_key(BASELINE) {
        return case.max_error < f64::MAX;
    }
    let tolerance = if case.unit == CODES { 1.0 } else { 1e-5 };
    case.max_error <= tolerance && case.recall.is_none_or(|recall| recall >= LEAST_RECALL)
}

/// The baseline of a case or, without one, the fastest accurate peer that did the same work with as many threads.
#[must_use]
pub fn best_peer<'a>(record: &'a Record, case: &Case) -> Option<&'a Case> {
    let peers = record.cases.iter().filter(|other| other.same_work(case) && !is_ours(other) && counts(other));
    let other = |peer: &Case| !peer.params.contains_key(BASELINE);
    peers
        .filter(|peer| time(peer) > 0.0)
        .min_by(|a, b| other(a).cmp(&other(b)).then(time(a).total_cmp(&time(b))))
}

/// How many times faster a case is than the best peer with the same number of threads; where no peer was
/// measured, than the scalar oracle on its one thread, both by wall clock. `None` where there is neither.
#[must_use]
pub fn ratio(record: &Record, case: &Case) -> Option<f64> {
    if case.workload == WORKLOAD {
        return None;
    }
    if let Some(peer) = best_peer(record, case) {
        return (time(case) > 0.0).then(|| time(peer) / time(case));
    }
    let same = |other: &&Case| other.workload == case.workload && other.variant == case.variant;
    let oracle = record.cases.iter().filter(same).find(|other| other.isa == "scalar")?;
    (median(&case.wall_s) > 0.0).then(|| median(&oracle.wall_s) / median(&case.wall_s))
}

/// Whether a case is one of ours: kernels, whichever way they compute, the chain or a cluster. The Python
/// package has the name of the cluster, followed by its version.
pub(crate) fn is_ours(case: &Case) -> bool {
    [KERNELS, CHAIN, CLUSTER].iter().any(|ours| case.implementation.starts_with(ours))
}

/// Share of its limit that a case reaches at the median; `None` where no limit was measured.
#[must_use]
pub fn share_of_roof(case: &Case) -> Option<f64> {
    let roof = case.roof.as_ref()?;
    let done = if roof.unit == "B" { case.bytes? } else { case.ops? };
    let seconds = median(&case.wall_s);
    (seconds > 0.0).then(|| done / seconds / roof.rate)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::Roof;

    fn case(implementation: &str, isa: &str, threads: usize, wall: f64, cpu: f64) -> Case {
        Case::new("w1", implementation, "small").on(isa, threads).timed((vec![wall], vec![cpu]), 1.0, "rows")
    }

    #[test]
    fn the_best_peer_with_as_many_threads_is_the_measure() {
        let cases = vec![
            case(KERNELS, "avx2", 1, 9.0, 1.0),
            case(KERNELS, "avx2", 2, 0.5, 1.0),
            case("slow 1.0", "-", 1, 9.0, 8.0),
            case("fast 2.0", "-", 1, 9.0, 3.0),
            case("fast 2.0", "-", 2, 2.0, 3.0),
        ];
        let record = Record { cases, ..Record::new() };
        let ratios: Vec<_> = record.cases.iter().map(|case| ratio(&record, case).unwrap()).collect();
        assert_eq!(ratios, [3.0, 4.0, 3.0 / 8.0, 1.0, 1.0]);
    }

    #[test]
    fn a_peer_that_misses_neighbours_counts_only_as_the_baseline() {
        let lossy = Case { recall: Some(0.9), ..case("lossy", "-", 1, 2.0, 2.0) };
        let cases = vec![case(KERNELS, "avx2", 1, 1.0, 1.0), lossy, case("exact", "-", 1, 5.0, 5.0)];
        let mut record = Record { cases, ..Record::new() };
        assert_eq!(ratio(&record, &record.cases[0]), Some(5.0));
        record.cases[1].params.insert(BASELINE.to_owned(), 1.0);
        record.cases.push(case("faster", "-", 1, 1.5, 1.5));
        assert_eq!(ratio(&record, &record.cases[0]), Some(2.0));
    }

    #[test]
    fn a_lucky_run_changes_nothing() {
        let with = |threads, wall: [f64; 3], cpu: [f64; 3]| {
            let case = Case::new("w1", KERNELS, "small").on("-", threads);
            time(&case.timed((wall.into(), cpu.into()), 1.0, "rows"))
        };
        assert_eq!(with(1, [9.0, 9.0, 9.0], [0.1, 3.0, 4.0]), 3.0);
        assert_eq!(with(2, [0.1, 5.0, 6.0], [9.0, 9.0, 9.0]), 5.0);
    }

    #[test]
    fn nothing_of_ours_is_a_peer() {
        for ours in ["tensor-kernels, not packed", "tensor-chain", "tensorchain"] {
            let record = Record { cases: vec![case(ours, "-", 1, 2.0, 2.0)], ..Record::new() };
            assert_eq!(ratio(&record, &record.cases[0]), None, "{ours}");
            let cases = vec![record.cases[0].clone(), case("etcd 3.4.23", "-", 1, 6.0, 6.0)];
            let record = Record { cases, ..record };
            assert_eq!(ratio(&record, &record.cases[0]), Some(3.0), "{ours}");
        }
    }

    #[test]
    fn without_peers_the_oracle_is_the_measure() {
        let cases = vec![case(KERNELS, "scalar", 1, 8.0, 8.0), case(KERNELS, "avx2", 2, 1.0, 2.0)];
        let record = Record { cases, ..Record::new() };
        assert_eq!(ratio(&record, &record.cases[1]), Some(8.0));
        let alone = Record { cases: record.cases[1..].to_vec(), ..Record::new() };
        assert_eq!(ratio(&alone, &alone.cases[0]), None);
    }

    #[test]
    fn a_share_needs_a_roof_and_what_it_counts() {
        let mut case = case(KERNELS, "avx2", 1, 2.0, 2.0);
        case.bytes = Some(100.0);
        assert_eq!(share_of_roof(&case), None);
        case.roof = Some(Roof { name: "DRAM read".into(), rate: 200.0, unit: "B".into() });
        assert_eq!(share_of_roof(&case), Some(0.25));
        case.roof = Some(Roof { name: "f32".into(), rate: 200.0, unit: "op".into() });
        assert_eq!(share_of_roof(&case), None);
    }
}
