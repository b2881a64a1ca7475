//! Renders a record as a Markdown table of our times and the best peer's.

use std::fmt::Write;

use super::text::with_recall;
use super::{cluster, scoreboard};
use crate::record::names::{CLUSTER, KERNELS, full_name};
use crate::record::ratios::{best_peer, time};
use crate::record::{Case, Record};

/// Kernels: one line for each workload that we ran at one thread beside a peer, with the ratio at two threads. A
/// cluster: one line for each load. The scoreboard begins with its summary.
#[must_use]
pub fn markdown(record: &Record) -> String {
    if record.cases.iter().any(|case| case.implementation == CLUSTER) {
        return cluster::markdown(record);
    }
    let summary = scoreboard::markdown(record);
    // The scoreboard's ratios span three orders of magnitude.
    let times = if summary.is_some() { scoreboard::times } else { |ratio| format!("{ratio:.1}×") };
    let beside =
        if summary.is_some() { scoreboard::beside } else { |_: &_, case: &Case, _: &_| case.clone() };
    let ratio = |case: &Case, peer: &Case| times(time(peer) / time(&beside(record, case, peer)));
    let mut out = summary.unwrap_or_default();
    out.push_str("| | work | ours | best peer | ratio | at 2 threads |\n|---|---|---:|---:|---:|---:|\n");
    let ours = |case: &&Case| case.implementation == KERNELS;
    for case in record.cases.iter().filter(ours).filter(|case| case.threads == 1) {
        let Some(peer) = best_peer(record, case) else { continue };
        let two = record.cases.iter().filter(ours).find(|other| {
            other.threads == 2 && other.workload == case.workload && other.variant == case.variant
        });
        let two = two.and_then(|case| Some(ratio(case, best_peer(record, case)?)));
        let _ = writeln!(
            out,
            "| {} | {} | {} | {} {} | {} | {} |",
            full_name(&case.workload),
            case.variant.replace('|', "\\|"),
            milliseconds(&beside(record, case, peer)),
            milliseconds(peer),
            with_recall(peer),
            ratio(case, peer),
            two.unwrap_or_default(),
        );
    }
    out
}

/// Three digits are all that such measurements have.
fn milliseconds(case: &Case) -> String {
    let ms = time(case) * 1e3;
    match ms {
        100.0.. => format!("{ms:.0} ms"),
        10.0.. => format!("{ms:.1} ms"),
        _ => format!("{ms:.2} ms"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_for_each_workload_with_a_peer() {
        let case = |workload: &str, name: &str, threads: usize, seconds: f64, error: f64| {
            let mut case = Case::new(workload, name, "rows").on("-", threads);
            case = case.timed((vec![seconds], vec![seconds]), 1.0, "rows");
            case.max_error = error;
            case
        };
        let cases = vec![
            case("w1", KERNELS, 1, 0.01, 0.0),
            case("w1", "slow", 1, 0.3, 0.0),
            case("w1", "good", 1, 0.025, 1e-7),
            case("w1", "wrong", 1, 0.001, 0.1),
            case("w1", KERNELS, 2, 0.005, 0.0),
            case("w1", "good", 2, 0.02, 1e-7),
            case("w9", KERNELS, 1, 0.01, 0.0),
        ];
        let text = markdown(&Record { cases, ..Record::new() });
        let lines: Vec<_> = text.lines().skip(2).collect();
        assert_eq!(lines, ["| search-one | rows | 10.0 ms | 25.0 ms good | 2.5× | 4.0× |"]);
    }
}
