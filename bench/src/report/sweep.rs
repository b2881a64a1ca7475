//! The findings and the curves of a sweep.

use std::collections::BTreeMap;

use super::chart::{Axis, Chart, Series, Style, row};
use super::{markup, text};
use crate::record::names::KERNELS;
use crate::record::ratios::{counts, time};
use crate::record::sweep::{Finding, PREFIX, VALUE, curves, findings, label};
use crate::record::{Case, Record};

/// The table of the findings, then one plot for each curve.
pub(super) fn section(record: &Record) -> Option<String> {
    let (curves, findings) = (curves(record), findings(record));
    let header = ["curve", "setting", "finding"].map(str::to_owned);
    let table = markup::table(&header, findings.iter().map(text::finding), header.len());
    let plots: String = curves.iter().filter_map(|curve| plot(record, curve, &findings)).collect();
    let listed = if findings.is_empty() { "<p>No setting is slow.</p>\n" } else { &table };
    (!curves.is_empty()).then(|| format!("{listed}{plots}"))
}

fn plot(record: &Record, curve: &[&Case], findings: &[Finding<'_>]) -> Option<String> {
    let name = curve.first()?.workload.strip_prefix(PREFIX)?;
    let is_numeric = curve.iter().all(|case| case.params.contains_key(VALUE));
    // Ours come first, so that they have the same colour in every plot.
    let mut lines: BTreeMap<(bool, &str), Vec<(f64, f64)>> = BTreeMap::new();
    let mut slow = Vec::new();
    for (at, &ours) in curve.iter().enumerate() {
        let point = |case: &Case| match ours.params.get(VALUE).filter(|_| is_numeric) {
            Some(&value) => (value, time(case) * 1e3),
            None => (time(case) * 1e3, row(at, curve.len())),
        };
        for case in record.cases.iter().filter(|case| case.same_work(ours) && counts(case)) {
            lines
                .entry((case.implementation != KERNELS, &case.implementation))
                .or_default()
                .push(point(case));
        }
        if findings.iter().any(|finding| std::ptr::eq(finding.case, ours)) {
            slow.push(point(ours));
        }
    }
    let style = if is_numeric { Style::Line } else { Style::Dots };
    let series = lines
        .into_iter()
        .map(|((_, name), points)| Series { name: name.to_owned(), points, style })
        .collect();
    let milliseconds = Axis::logarithmic("milliseconds");
    let chart = if is_numeric {
        let marks = slow.into_iter().map(|(value, _)| (value, String::new())).collect();
        Chart { x: Axis::logarithmic(name.split('/').nth(1)?), y: milliseconds, series, marks }
    } else {
        let y = Axis::rows(curve.iter().map(|case| label(case).to_owned()));
        Chart { x: milliseconds, y, series, marks: Vec::new() }
    };
    Some(format!("<h3>{}</h3>\n{}", markup::escape(name), chart.svg()?))
}
