//! Summarises the scoreboard: for each kernel the geometric mean of its ratios, the worst case, and the number lost.

use std::collections::BTreeSet;
use std::fmt::Write;

use super::text::threads;
use crate::record::names::{EARLIER, KERNELS};
use crate::record::ratios::{best_peer, time};
use crate::record::{Case, Record};

/// How the names of each kernel's cases begin, and its title.
const TITLES: [(&str, &str); 5] = [
    ("search/", "dense search"),
    ("sparse/", "sparse cosine and Jaccard"),
    ("conflicts/", "conflict matrices"),
    ("kmeans/", "k-means and codebooks"),
    ("int8/", "int8 quantisation"),
];
pub(super) const HEAD: [&str; 5] = ["kernel", "geometric mean", "cases lost", "worst case", "best case"];

type Row = [String; 5];

/// Our cases that belong to the scoreboard.
fn ours(record: &Record) -> impl Iterator<Item = &Case> {
    let belongs = |case: &&Case| TITLES.iter().any(|(prefix, _)| case.workload.starts_with(prefix));
    record.cases.iter().filter(|case| case.implementation == KERNELS).filter(belongs)
}

/// Our case with only the runs that alternated with those of `other`, so that both met the same load. A race records
/// our runs in the order of its peers, one for each of theirs.
pub(super) fn beside(record: &Record, case: &Case, other: &Case) -> Case {
    let peers = record.cases.iter().filter(|peer| peer.same_work(case) && peer.implementation != KERNELS);
    let start: usize = peers.take_while(|peer| *peer != other).map(|peer| peer.cpu_s.len()).sum();
    let turns = |runs: &[f64]| runs.get(start..start + other.cpu_s.len()).unwrap_or(runs).to_vec();
    Case { wall_s: turns(&case.wall_s), cpu_s: turns(&case.cpu_s), ..case.clone() }
}

fn earlier_build<'a>(record: &'a Record, case: &Case) -> Option<&'a Case> {
    record.cases.iter().find(|other| other.implementation == EARLIER && other.same_work(case))
}

/// A ratio with at least two significant digits.
pub(super) fn times(ratio: f64) -> String {
    let decimals = [10.0, 2.0, 0.1].into_iter().filter(|&limit| ratio < limit).count();
    format!("{ratio:.decimals$}×")
}

fn rows(
    record: &Record,
    threads: usize,
    rival: for<'a> fn(&'a Record, &Case) -> Option<&'a Case>,
) -> Vec<Row> {
    let ratio = |case| rival(record, case).map(|other| time(other) / time(&beside(record, case, other)));
    let row = |(prefix, title): (&str, &str)| {
        let cases = ours(record).filter(|case| case.threads == threads);
        let mut ratios: Vec<_> =
            cases.filter_map(|case| Some((ratio(case)?, case.workload.strip_prefix(prefix)?))).collect();
        ratios.sort_by(|a, b| a.0.total_cmp(&b.0));
        let [worst, best] =
            [ratios.first()?, ratios.last()?].map(|(ratio, name)| format!("{} {name}", times(*ratio)));
        let mean = (ratios.iter().map(|(ratio, _)| ratio.ln()).sum::<f64>() / ratios.len() as f64).exp();
        let lost = ratios.iter().filter(|(ratio, _)| *ratio < 1.0).count();
        Some([title.to_owned(), times(mean), format!("{lost} of {}", ratios.len()), worst, best])
    };
    TITLES.into_iter().filter_map(row).collect()
}

/// The rows against the best peers, at the lowest thread count; `None` for the record of another command.
pub(super) fn summary(record: &Record) -> Option<Vec<Row>> {
    Some(rows(record, ours(record).map(|case| case.threads).min()?, best_peer))
}

pub(super) fn markdown(record: &Record) -> Option<String> {
    let lines: String =
        summary(record)?.iter().map(|row| ["| ", &row.join(" | "), " |\n"].concat()).collect();
    Some(format!("| {} |\n|---|---:|---:|---|---|\n{lines}\n", HEAD.join(" | ")))
}

/// The last lines of a run.
pub(crate) fn text(record: &Record) -> String {
    let (mut out, level) = (String::new(), ours(record).next().map_or("", |case| &case.isa));
    for count in ours(record).map(|case| case.threads).collect::<BTreeSet<_>>() {
        let tables = [
            ("the best peer", rows(record, count, best_peer)),
            ("the earlier build", rows(record, count, earlier_build)),
        ];
        for (whom, rows) in tables.into_iter().filter(|(_, rows)| !rows.is_empty()) {
            let _ = writeln!(out, "\nOur speed at {level} over that of {whom}, {}", threads(count));
            for [kernel, mean, lost, worst, best] in [HEAD.map(str::to_owned)].into_iter().chain(rows) {
                let _ = writeln!(out, "  {kernel:<25} {mean:>14} {lost:>11}  {worst:<34} {best}");
            }
        }
    }
    let alone: BTreeSet<_> =
        ours(record).filter(|case| best_peer(record, case).is_none()).map(|case| &*case.workload).collect();
    if !alone.is_empty() {
        let _ = writeln!(
            out,
            "\nSKIPPED against peers, as none ran or was accurate enough: {}",
            Vec::from_iter(alone).join(", ")
        );
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kernel_is_compared_with_its_fastest_accurate_peers() {
        let case =
            |id, name, seconds| Case::new(id, name, "").timed((vec![seconds], vec![seconds]), 1.0, "rows");
        let mut cases =
            Vec::from(["search/a", "search/b", "search/alone", "int8/c"].map(|id| case(id, KERNELS, 1.0)));
        cases.extend([
            case("search/a", "slow", 50.0),
            case("search/a", "fast", 18.0),
            Case { max_error: 0.5, ..case("search/a", "wrong", 0.1) },
            case("search/a", EARLIER, 0.2),
            case("search/b", "fast", 0.5),
            case("int8/c", "fast", 0.012),
        ]);
        // The machine was slow during the turns of the other peers.
        cases[0].cpu_s = vec![3.0, 1.0, 3.0, 3.0];
        let record = Record { cases, ..Record::new() };
        let expected = [
            ["dense search", "3.0×", "1 of 2", "0.50× b", "18× a"],
            ["int8 quantisation", "0.012×", "1 of 1", "0.012× c", "0.012× c"],
        ];
        assert_eq!(summary(&record).unwrap(), expected);
        assert!(text(&record).ends_with("or was accurate enough: search/alone\n"));
    }
}
