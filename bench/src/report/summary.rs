//! The opening of the report: our time for each workload, and its ratio to the best peer or the scalar reference.

use std::fmt::Write;

use super::chart::{Axis, Chart, Series, Style, row};
use super::markup::table;
use super::text::{duration, rate, threads, with_recall};
use crate::record::names::WORKLOAD;
use crate::record::ratios::{best_peer, is_ours, ratio, time};
use crate::record::timing::median;
use crate::record::{Case, Record, sweep};

/// Workloads that have a plot of their own.
const SWEEPS: [&str; 3] = [WORKLOAD, "density", "scaling"];

/// A sentence, a plot and a table; `None` if the record has no case to summarise.
pub(super) fn summary(record: &Record) -> Option<String> {
    let cases = headline_cases(record);
    if cases.is_empty() {
        return None;
    }
    let mut out = String::new();
    for (against, has_peer) in [("the best peer", true), ("the scalar reference", false)] {
        let compared = cases.iter().filter(|case| best_peer(record, case).is_some() == has_peer);
        let ratios: Vec<f64> = compared.filter_map(|case| speedup(record, case)).collect();
        if let Some(least) = ratios.iter().copied().min_by(f64::total_cmp) {
            let _ = writeln!(
                out,
                "<p class=\"lead\">Faster than {against} in {} of {} cases. The ratio runs from {least:.2}x to \
                 {:.2}x; the median is {:.2}x.</p>",
                ratios.iter().filter(|&&ratio| ratio > 1.0).count(),
                ratios.len(),
                ratios.iter().copied().fold(least, f64::max),
                median(&ratios)
            );
        }
    }
    out.extend(plot(record, &cases));
    let header = ["workload", "input", "compared with", "threads", "median", "throughput", "ratio"];
    let rows = cases.iter().map(|case| {
        let ratio = speedup(record, case);
        let other = if ratio.is_some() { "scalar reference" } else { "-" };
        [
            case.workload.clone(),
            case.variant.clone(),
            best_peer(record, case).map_or_else(|| other.to_owned(), with_recall),
            case.threads.to_string(),
            duration(median(&case.wall_s)),
            rate(case.throughput, &case.unit),
            ratio.map_or_else(|| "-".to_owned(), |ratio| format!("{ratio:.2}x")),
        ]
    });
    out.push_str(&table(&header.map(str::to_owned), rows, 3));
    Some(out)
}

/// Our fastest case of each workload and input, at the lowest thread count that was measured.
fn headline_cases(record: &Record) -> Vec<&Case> {
    let mut chosen: Vec<&Case> = Vec::new();
    for case in record.cases.iter().filter(|case| {
        is_ours(case)
            && !SWEEPS.contains(&case.workload.as_str())
            && !case.workload.starts_with(sweep::PREFIX)
    }) {
        match chosen.iter_mut().find(|old| old.workload == case.workload && old.variant == case.variant) {
            Some(old) if (case.threads, time(case)) < (old.threads, time(old)) => *old = case,
            Some(_) => {}
            None => chosen.push(case),
        }
    }
    chosen
}

/// The ratio of a case, unless it would compare the oracle with itself.
fn speedup(record: &Record, case: &Case) -> Option<f64> {
    ratio(record, case).filter(|_| case.isa != "scalar" || best_peer(record, case).is_some())
}

/// One row for each workload, with one dot for each thread count.
fn plot(record: &Record, cases: &[&Case]) -> Option<String> {
    let cases: Vec<&Case> = cases.iter().copied().filter(|case| speedup(record, case).is_some()).collect();
    let mut series: Vec<Series> = Vec::new();
    for (index, first) in cases.iter().enumerate() {
        let same = record.cases.iter().filter(|case| {
            (&case.workload, &case.variant, &case.implementation, &case.isa)
                == (&first.workload, &first.variant, &first.implementation, &first.isa)
        });
        for case in same {
            let (name, point) = (threads(case.threads), speedup(record, case));
            let point = point.map(|ratio| (ratio, row(index, cases.len())));
            match series.iter_mut().find(|series| series.name == name) {
                Some(series) => series.points.extend(point),
                None => series.push(Series { name, points: point.into_iter().collect(), style: Style::Dots }),
            }
        }
    }
    let y = Axis::rows(cases.iter().map(|case| format!("{} {}", case.workload, case.variant)));
    let x = Axis::logarithmic("their time / our time; right of the dashed line we are faster");
    Chart { x, y, series, marks: vec![(1.0, String::new())] }.svg()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wins_and_losses_are_both_counted() {
        let case = |variant: &str, name: &str, threads: usize, seconds: f64| {
            let case = Case::new("knn", name, variant).on("avx2", threads);
            case.timed((vec![seconds], vec![seconds]), 1.0, "rows")
        };
        let cases = vec![
            case("a", "tensor-kernels", 2, 0.1),
            case("a", "tensor-kernels", 1, 1.0),
            case("a", "peer", 1, 3.0),
            case("b", "tensor-kernels", 1, 2.0),
            case("b", "peer", 1, 1.0),
            case("alone", "tensor-kernels", 1, 1.0),
        ];
        let text = summary(&Record { cases, ..Record::new() }).unwrap();
        assert!(text.contains("the best peer in 1 of 2 cases. The ratio runs from 0.50x to 3.00x"), "{text}");
        assert!(!text.contains("scalar reference") && text.contains("<td>alone</td>"), "{text}");
    }
}
