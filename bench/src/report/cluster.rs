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

/// The loads as Markdown: a row of ours for each, followed by the peer's if one was measured.
#[must_use]
pub fn markdown(record: &Record) -> String {
    let mut out = String::from(
        "| load | clients | operations per request | system | operations per second | median latency \
         | p99 latency | ratio |\n|---|---:|---:|---|---:|---:|---:|---:|\n",
    );

    let is_ours = |case: &&Case| case.implementation == CLUSTER && case.params.contains_key("clients");
    for case in record.cases.iter().filter(is_ours) {
        let number = |name: &str| case.params.get(name).copied().unwrap_or_default();
        let load = format!("{} | {} | {}", load_name(case), number("clients"), number("per_request"));
        let _ = writeln!(out, "| {load} | Tensor Chain | {} | |", figures(case));

        let is_peer = |other: &&Case| other.same_work(case) && other.implementation != CLUSTER;
        if let Some(peer) = record.cases.iter().find(is_peer) {
            let ratio = case.throughput / peer.throughput;
            let _ = writeln!(out, "| | | | {} | {} | {ratio:.1}× |", peer.implementation, figures(peer));
        }
    }
    out
}

/// Some workloads have several loads, which only their variants tell apart.
fn load_name(case: &Case) -> &str {
    let with_variants = [DELTAS, WINDOWS, HOT_VECTOR, CRDT_WRITES, SHARD_COMMITS, SHARD_WRITES];
    if with_variants.contains(&case.workload.as_str()) {
        return &case.variant;
    }
    case.workload.strip_prefix("cluster ").unwrap_or(&case.workload)
}

/// Three cells: the rate and two latencies.
fn figures(case: &Case) -> String {
    let median_ms = median(&case.wall_s) * 1e3;
    let p99_ms = quantile(&case.wall_s, 0.99) * 1e3;
    format!("{} | {median_ms:.1} ms | {p99_ms:.1} ms", rounded(case.throughput))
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
