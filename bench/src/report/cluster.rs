//! Renders cluster results as a text or Markdown table.

use std::fmt::Write;

use super::cluster_targets::{TargetResult, target_results};
use super::text::duration;
use crate::record::names::{CLUSTER, CRDT_WRITES, DELTAS, HOT_VECTOR, SHARD_COMMITS, SHARD_WRITES, WINDOWS};
use crate::record::timing::{median, quantile};
use crate::record::{Case, Record};

/// For people. `held` adds the comparison with the targets.
#[must_use]
pub fn table(record: &Record, held: bool) -> String {
    let mut out = String::new();
    let _ = writeln!(
        out,
        "{:<16} {:<32} {:<14} {:>12} {:>11} {:>11}  {:>6} {:>7}",
        "workload", "input", "by", "per second", "p50", "p99", "nodes", "clients"
    );
    for case in &record.cases {
        let cores = |name: &str| case.params.get(name).map_or("-".to_owned(), |cores| format!("{cores:.2}"));
        let _ = writeln!(
            out,
            "{:<16} {:<32} {:<14} {:>12.0} {:>11} {:>11}  {:>6} {:>7}",
            case.workload.strip_prefix("cluster ").unwrap_or(&case.workload),
            case.variant,
            case.implementation,
            case.throughput,
            duration(median(&case.wall_s)),
            duration(quantile(&case.wall_s, 0.99)),
            cores("nodes_cpu_s"),
            cores("clients_cpu_s"),
        );
        if let Some(note) = &case.note {
            let _ = writeln!(out, "{:<16} {note}", "");
        }
        for (name, value) in case.params.iter().filter(|(name, _)| name.starts_with("mib_after")) {
            let _ = writeln!(out, "{:<16} {name} {value:.0}", "");
        }
    }
    if !held {
        return out;
    }
    for TargetResult { what, got, asked, met } in target_results(record) {
        if let Some(got) = got {
            let _ = writeln!(out, "target {what}: {asked}: {}, {got}", if met { "met" } else { "MISSED" });
        }
    }
    out
}

/// The loads as Markdown: ours, those of the peer by its name and version where one was measured, and the ratio.
#[must_use]
pub fn markdown(record: &Record) -> String {
    let ours = |case: &&Case| case.implementation == CLUSTER && case.params.contains_key("clients");
    let peer = |case: &&Case| case.implementation != CLUSTER && case.params.contains_key("clients");
    let peer = record.cases.iter().find(peer).map_or("no peer", |case| &case.implementation);
    let mut out = format!(
        "| | clients | a request | a second | p50, p99 | {peer}: a second | p50, p99 | ratio |\n|---|---:|---:|---:|---:|---:|---:|---:|\n",
    );
    for case in record.cases.iter().filter(ours) {
        let peer = record.cases.iter().find(|other| other.same_work(case) && other.implementation != CLUSTER);
        let workload = case.workload.strip_prefix("cluster ").unwrap_or(&case.workload);
        let number = |name: &str| case.params.get(name).copied().unwrap_or_default();
        let _ = writeln!(
            out,
            "| {} | {} | {} | {} | {} | {} | {} | {} |",
            if [DELTAS, WINDOWS, HOT_VECTOR, CRDT_WRITES, SHARD_COMMITS, SHARD_WRITES]
                .contains(&case.workload.as_str())
            {
                case.variant.as_str()
            } else {
                workload
            },
            number("clients"),
            number("per_request"),
            rounded(case.throughput),
            times(case),
            peer.map_or_else(String::new, |peer| rounded(peer.throughput)),
            peer.map_or_else(String::new, times),
            peer.map_or_else(String::new, |peer| format!("{:.1}×", case.throughput / peer.throughput)),
        );
    }
    out
}

fn times(case: &Case) -> String {
    format!("{:.2}, {:.1} ms", median(&case.wall_s) * 1e3, quantile(&case.wall_s, 0.99) * 1e3)
}

/// Three digits are all that such measurements have.
fn rounded(rate: f64) -> String {
    let step = 10f64.powf((rate.max(1.0).log10().floor() - 2.0).max(0.0));
    let digits = format!("{:.0}", (rate / step).round() * step);
    let groups: Vec<&str> =
        digits.as_bytes().rchunks(3).rev().filter_map(|group| std::str::from_utf8(group).ok()).collect();
    groups.join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rates_are_rounded_to_three_digits() {
        assert_eq!((rounded(64_321.0), rounded(7.0)), ("64,300".to_owned(), "7".to_owned()));
    }
}
