//! Finds the slow settings among the cases of `tensor-bench sweep`.
//!
//! The cases of one curve share a workload. A variant begins with the label of its setting and a colon.

use super::names::KERNELS;
use super::ratios::{best_peer, is_ours, time};
use super::timing::least;
use super::{Case, Record};

/// How the workloads of a sweep begin.
pub const PREFIX: &str = "sweep/";
/// The key in `params` for the number that a curve varies.
pub const VALUE: &str = "value";
/// The key in `params` for the position of a setting that is no number; the first is the base case.
pub const CHOICE: &str = "choice";
/// A setting is listed if it costs more than this many times the prediction.
pub const TOLERANCE: f64 = 1.5;
/// It is also listed if the search method that the planner chose takes more than this many times as long as another.
pub const METHOD_TOLERANCE: f64 = 1.25;

/// A setting in which we are slow.
#[derive(Debug)]
pub struct Finding<'a> {
    pub case: &'a Case,
    /// The best peer or forced search method, and our time over its time, if it is faster.
    pub loss: Option<(&'a Case, f64)>,
    /// Our cost over the prediction, if that exceeds the tolerance.
    pub excess: Option<f64>,
}

impl Finding<'_> {
    fn factor(&self) -> f64 {
        self.loss.map_or(0.0, |loss| loss.1).max(self.excess.unwrap_or(0.0))
    }
}

/// Our cases of each curve, in the order in which they ran.
pub fn curves(record: &Record) -> Vec<Vec<&Case>> {
    let is_swept = |case: &&Case| case.workload.starts_with(PREFIX) && case.implementation == KERNELS;
    let cases: Vec<&Case> = record.cases.iter().filter(is_swept).collect();
    cases.chunk_by(|a, b| a.workload == b.workload).map(<[_]>::to_vec).collect()
}

/// The label of a case's setting.
pub fn label(case: &Case) -> &str {
    case.variant.split_once(": ").map_or(&case.variant, |(label, _)| label)
}

/// Every setting that loses to the best peer or costs too much for its curve, worst first.
pub fn findings(record: &Record) -> Vec<Finding<'_>> {
    let mut findings = Vec::new();
    for curve in curves(record) {
        // The least processor time, which other load disturbs least: neighbours do not run in turns.
        let costs: Vec<f64> = curve.iter().map(|case| least(&case.cpu_s)).collect();
        let values: Option<Vec<f64>> = curve.iter().map(|case| case.params.get(VALUE).copied()).collect();
        for (at, &case) in curve.iter().enumerate() {
            let predicted = values.as_ref().map_or(costs[0], |values| predicted(values, &costs, at));
            let excess =
                Some(costs[at] / predicted).filter(|excess| excess.is_finite() && *excess > TOLERANCE);
            let loss = best_peer(record, case)
                .map(|peer| (peer, time(case) / time(peer)))
                .filter(|loss| loss.1 > 1.0);
            let methods = record.cases.iter().filter(|other| other.same_work(case) && is_ours(other));
            let fastest = methods
                .map(|other| (other, costs[at] / least(&other.cpu_s)))
                .max_by(|a, b| a.1.total_cmp(&b.1));
            let loss = fastest.filter(|fastest| fastest.1 > METHOD_TOLERANCE).or(loss);
            if loss.is_some() || excess.is_some() {
                findings.push(Finding { case, loss, excess });
            }
        }
    }
    findings.sort_by(|a, b| b.factor().total_cmp(&a.factor()));
    findings
}

/// The cost that its neighbours predict for a point of a curve whose values ascend.
///
/// Between two points it lies on their power law. A sum of powers, such as a fixed cost plus a cost for each row, stays
/// below that, so only a bump or a step is found. The first point should cost no more than the second. The last may
/// continue the power law of the two before it, or grow in proportion to its value.
fn predicted(values: &[f64], costs: &[f64], at: usize) -> f64 {
    let power = |a: usize, b: usize| (costs[b] / costs[a]).ln() / (values[b] / values[a]).ln();
    let from_previous = |power: f64| costs[at - 1] * (values[at] / values[at - 1]).powf(power);
    match (at, at + 1 == values.len()) {
        (0, true) => costs[0],
        (0, false) => costs[1],
        (_, false) => from_previous(power(at - 1, at + 1)),
        (1, true) => from_previous(1.0),
        (_, true) => from_previous(power(at - 2, at - 1).max(1.0)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Costs at the values 1, 2, 4, …
    fn curve(key: &str, implementation: &str, costs: &[f64]) -> Vec<Case> {
        let case = |(at, &cost): (u8, &f64)| {
            let mut case = Case::new("sweep/search/k/data", implementation, &format!("{at}: rows"));
            case.params.insert(key.to_owned(), f64::from(1 << at));
            case.timed((vec![cost], vec![cost]), 1.0, "queries")
        };
        (0..).zip(costs).map(case).collect()
    }

    /// The label and the factor of each finding.
    fn found(cases: Vec<Case>) -> Vec<String> {
        let record = Record { cases, ..Record::new() };
        findings(&record).iter().map(|found| format!("{} {:.2}", label(found.case), found.factor())).collect()
    }

    #[test]
    fn smooth_curves_have_no_findings() {
        let curves: [&[f64]; 6] =
            [&[], &[3.0], &[3.0; 4], &[1.0, 2.0], &[1.0, 4.0, 16.0, 64.0], &[11.0, 12.0, 14.0, 18.0, 26.0]];
        for costs in curves {
            assert_eq!(found(curve(VALUE, KERNELS, costs)), [""; 0], "{costs:?}");
        }
    }

    #[test]
    fn a_cost_above_the_tolerance_is_found_anywhere_on_a_curve() {
        let found = |costs: &[f64]| found(curve(VALUE, KERNELS, costs));
        assert_eq!(found(&[1.0, 2.0, 5.9, 8.0, 16.0]), [""; 0]);
        assert_eq!(found(&[1.0, 2.0, 6.2, 8.0, 16.0]), ["2 1.55"]);
        assert_eq!(found(&[4.0, 2.0, 4.0, 8.0]), ["0 2.00"]);
        assert_eq!(found(&[1.0, 2.0, 4.0, 24.0]), ["3 3.00"]);
    }

    #[test]
    fn choices_are_compared_with_the_first_and_the_worst_comes_first() {
        assert_eq!(found(curve(CHOICE, KERNELS, &[2.0, 0.5, 4.0, 2.9, 8.0])), ["4 4.00", "2 2.00"]);
    }

    #[test]
    fn a_forced_method_is_found_if_it_is_a_quarter_faster() {
        let forced = curve(VALUE, &format!("{KERNELS} by int8 scan"), &[2.5, 1.7, 1.0]);
        assert_eq!(found([curve(VALUE, KERNELS, &[2.0; 3]), forced].concat()), ["2 2.00"]);
    }

    #[test]
    fn only_an_accurate_peer_can_win() {
        let mut cases = [curve(VALUE, KERNELS, &[2.0; 3]), curve(VALUE, "peer", &[2.1, 1.6, 0.1])].concat();
        cases[5].recall = Some(0.5);
        assert_eq!(found(cases), ["1 1.25"]);
    }
}
