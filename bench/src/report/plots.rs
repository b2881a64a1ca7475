//! Selects the cases that each plot of the report shows.

use std::collections::{BTreeMap, BTreeSet};

use super::chart::{Axis, Chart, Series, Style, row};
use super::text;
use crate::record::names::{KNN, WORKLOAD};
use crate::record::timing::median;
use crate::record::{Case, Record};

/// Throughput against `dim`: one plot per unit, and one line per set of cases that differ only in dimension.
pub(super) fn over_dimension(record: &Record) -> Option<String> {
    let mut units: Vec<&str> = record.cases.iter().map(|case| case.unit.as_str()).collect();
    units.sort_unstable();
    units.dedup();
    let plots = units.into_iter().filter_map(|unit| {
        // A line through `knn` cases would join different kinds of data.
        let cases = record.cases.iter().filter(|case| case.unit == unit && case.workload != KNN);
        let mut series = lines(cases, "dim", |case| Some(case.throughput));
        series.retain(|line| line.points.iter().any(|point| point.0 != line.points[0].0));
        let (x, y) = (Axis::logarithmic("dimension"), Axis::logarithmic(&format!("{unit} per second")));
        Chart { x, y, series, ..Chart::default() }.svg()
    });
    some(plots.collect())
}

/// Operations a second over operations a byte, one plot for each number of threads.
pub(super) fn roofline(record: &Record) -> Option<String> {
    let mut threads: Vec<usize> = record.cases.iter().map(|case| case.threads).collect();
    threads.sort_unstable();
    threads.dedup();
    let plots = threads.into_iter().filter_map(|threads| {
        let here = || record.cases.iter().filter(move |case| case.threads == threads);
        let mut series: Vec<Series> = here()
            .filter_map(|case| {
                let (ops, seconds) = (case.ops?, median(&case.wall_s));
                let points = vec![(ops / case.bytes?, ops / seconds)];
                Some(Series { name: format!("{} {}", case.workload, who(case)), points, style: Style::Dots })
            })
            .collect();
        if series.is_empty() || !here().any(|case| case.workload == WORKLOAD) {
            return None;
        }
        let most = series.iter().flat_map(|s| &s.points).map(|p| p.0).fold(1.0, f64::max);
        let ceilings = here().filter(|case| case.workload == WORKLOAD);
        series.extend(ceilings.map(|case| {
            // A memory limit grows with the operations per byte, whereas a compute limit is constant.
            let at = |x: f64| (x, if case.unit == "B" { x * case.throughput } else { case.throughput });
            Series { name: case.variant.clone(), points: vec![at(0.1), at(most * 2.0)], style: Style::Limit }
        }));
        let x = Axis::logarithmic(&format!("operations per byte, {}", text::threads(threads)));
        Chart { x, y: Axis::logarithmic("operations per second"), series, ..Chart::default() }.svg()
    });
    some(plots.collect())
}

/// Pairs per second over density: one plot for each instruction set and thread count. Only lines that share both
/// can have a crossover; two thread counts of the same code swap places by noise alone.
pub(super) fn over_density(record: &Record) -> Option<String> {
    let cases = || record.cases.iter().filter(|case| case.workload == "density");
    let groups: BTreeSet<(usize, &str)> = cases().map(|case| (case.threads, case.isa.as_str())).collect();
    let plots = groups.into_iter().filter_map(|(threads, isa)| {
        let cases = cases().filter(|case| case.threads == threads && case.isa == isa);
        let series = lines(cases, "density", |case| Some(case.throughput));
        let marks = crossover(&series).map(|at| (at, format!("crossover at {:.1} %", at * 100.0)));
        let x =
            Axis::logarithmic(&format!("share of non-zero components, {isa}, {}", text::threads(threads)));
        Chart { x, y: Axis::logarithmic("pairs per second"), marks: marks.into_iter().collect(), series }
            .svg()
    });
    some(plots.collect())
}

/// Seconds over the number of rows.
pub(super) fn scaling(record: &Record) -> Option<String> {
    let cases = record.cases.iter().filter(|case| case.workload == "scaling");
    let series = lines(cases, "n", |case| Some(median(&case.wall_s)));
    let (x, y) = (Axis::logarithmic("rows"), Axis::logarithmic("seconds"));
    Chart { x, y, series, ..Chart::default() }.svg()
}

/// Queries per second over recall, one colour for each implementation.
pub(super) fn recall(record: &Record) -> Option<String> {
    let mut searches: BTreeMap<String, Vec<(f64, f64)>> = BTreeMap::new();
    for case in &record.cases {
        if let (Some(recall), Some(queries)) = (case.recall, case.params.get("queries")) {
            let name = format!("{} {}", case.workload, who(case));
            searches.entry(name).or_default().push((recall, queries / median(&case.wall_s)));
        }
    }
    let series = searches.into_iter().map(|(name, points)| Series { name, points, style: Style::Dots });
    let (x, y) = (Axis::linear("recall"), Axis::logarithmic("queries per second"));
    Chart { x, y, series: series.collect(), ..Chart::default() }.svg()
}

/// One row of dots for each case: up to 100 of its samples, divided by their median.
pub(super) fn spread(record: &Record) -> Option<String> {
    let points = record.cases.iter().enumerate().flat_map(|(index, case)| {
        let (middle, y) = (median(&case.wall_s), row(index, record.cases.len()));
        let samples = case.wall_s.iter().step_by(case.wall_s.len().div_ceil(100).max(1));
        samples.map(move |sample| ((sample / middle).clamp(0.5, 2.0), y))
    });
    let series = vec![Series { name: String::new(), points: points.collect(), style: Style::Samples }];
    let names = record.cases.iter().map(|case| format!("{} {}; {}", case.workload, who(case), case.variant));
    Chart { x: Axis::linear("time / median"), y: Axis::rows(names), series, ..Chart::default() }.svg()
}

/// The label of a case's implementation.
fn who(case: &Case) -> String {
    let isa = if case.isa == "-" { String::new() } else { format!(" {}", case.isa) };
    format!("{}{isa}, {}", case.implementation, text::threads(case.threads))
}

/// Cases that differ only in the number `over`, as lines.
fn lines<'a>(
    cases: impl Iterator<Item = &'a Case>,
    over: &str,
    value: impl Fn(&Case) -> Option<f64>,
) -> Vec<Series> {
    let mut lines: BTreeMap<String, Vec<(f64, f64)>> = BTreeMap::new();
    for case in cases {
        if let (Some(&x), Some(y)) = (case.params.get(over), value(case)) {
            let others = case.params.iter().filter(|(name, _)| *name != over);
            let others: String = others.map(|(name, value)| format!(", {name} {value:.4}")).collect();
            let others = others.replace(".0000", "");
            lines.entry(format!("{} {}{others}", case.workload, who(case))).or_default().push((x, y));
        }
    }
    let sorted = |(name, mut points): (String, Vec<(f64, f64)>)| {
        points.sort_by(|a, b| a.0.total_cmp(&b.0));
        Series { name, points, style: Style::Line }
    };
    lines.into_iter().map(sorted).collect()
}

/// Where the line that is highest at the left loses the lead for good, interpolated on logarithmic axes. A dip
/// from which it recovers is noise.
fn crossover(series: &[Series]) -> Option<f64> {
    let least = series.iter().filter_map(|s| s.points.first()).map(|p| p.0).min_by(f64::total_cmp)?;
    let value = |series: &Series, x: f64| series.points.iter().find(|p| p.0 == x).map(|p| p.1);
    let highest = |x: f64| {
        let at = series.iter().filter_map(|s| Some((s, value(s, x)?)));
        at.max_by(|a, b| a.1.total_cmp(&b.1)).map(|(series, _)| series)
    };
    let first = highest(least)?;
    let last = first.points.iter().rposition(|p| highest(p.0).is_some_and(|s| std::ptr::eq(s, first)))?;
    let (a, b) = (first.points[last], *first.points.get(last + 1)?);
    let other = highest(b.0)?;
    let (before, after) = ((a.1 / value(other, a.0)?).ln(), (b.1 / value(other, b.0)?).ln());
    Some((a.0.ln() + (b.0 / a.0).ln() * before / (before - after)).exp())
}

fn some(text: String) -> Option<String> {
    (!text.is_empty()).then_some(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(points: &[(f64, f64)]) -> Series {
        Series { name: String::new(), points: points.to_vec(), style: Style::Line }
    }

    #[test]
    fn lines_cross_where_they_meet_on_the_plot() {
        // y = 1/x against y = 1: they meet at 1.
        let lists = line(&[(0.1, 10.0), (0.5, 2.0), (10.0, 0.1)]);
        let tile = line(&[(0.1, 1.0), (0.5, 1.0), (10.0, 1.0)]);
        assert!((crossover(&[tile, lists]).unwrap() - 1.0).abs() < 1e-9);
    }

    #[test]
    fn a_dip_is_no_crossover() {
        let flat = || line(&[(1.0, 2.0), (2.0, 2.0), (4.0, 2.0), (16.0, 2.0)]);
        let dips = |last: f64| line(&[(1.0, 8.0), (2.0, 1.0), (4.0, 4.0), (16.0, last)]);
        assert_eq!(crossover(&[flat(), dips(3.0)]), None);
        assert!((crossover(&[flat(), dips(1.0)]).unwrap() - 8.0).abs() < 1e-9);
    }

    #[test]
    fn thread_counts_that_swap_places_are_no_crossover() {
        let mut cases = Vec::new();
        for (name, threads, rates) in [
            ("sparse", 1, [100.0, 20.0, 5.0]),
            ("sparse", 2, [101.0, 19.0, 5.1]),
            ("dense", 1, [10.0, 10.0, 10.0]),
            ("dense", 2, [4.0, 4.0, 4.0]),
        ] {
            for (density, rate) in [0.01, 0.04, 0.16].into_iter().zip(rates) {
                let mut case = Case::new("density", name, "rows").on("avx2", threads);
                case.params.insert("density".to_owned(), density);
                cases.push(case.timed((vec![1.0], vec![1.0]), rate, "pairs"));
            }
        }
        let svg = over_density(&Record { cases, ..Record::new() }).unwrap();
        assert_eq!((svg.matches("<svg").count(), svg.matches("crossover").count()), (2, 1), "{svg}");
        assert!(svg.contains("crossover at 8.0 %"), "{svg}");
    }

    #[test]
    fn lines_that_do_not_cross_have_no_crossover() {
        let (low, high) = (line(&[(1.0, 1.0), (2.0, 1.0)]), line(&[(1.0, 2.0), (2.0, 3.0)]));
        assert_eq!(crossover(&[low, high]), None);
        assert_eq!(crossover(&[]), None);
        assert_eq!(crossover(&[line(&[(1.0, 1.0)])]), None);
    }
}
