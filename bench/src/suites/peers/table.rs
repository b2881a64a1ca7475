//! The lines that `peers` prints: one for each implementation, then whether each target is met.

use super::race::Outcome;
use super::targets::{INERTIA, Target};
use crate::record::Case;
use crate::record::environment::Environment;
use crate::record::names::KERNELS;
use crate::record::ratios::{counts, is_ours, time};
use crate::record::timing::median;
use crate::report::text;

/// The lines above the table. `python` says whether an interpreter was given.
#[must_use]
pub fn legend(environment: &Environment, python: bool) -> String {
    let mut out = text::machine(environment);
    out.push_str("ratio = peer's time / ours: median CPU time at 1 thread, median wall-clock time at more\n");
    if !python {
        out.push_str(
            "SKIPPED: Python peers; pass --python an interpreter with bench/peers/requirements.txt\n",
        );
    }
    if cfg!(not(feature = "peers")) {
        out.push_str("SKIPPED: linked peers of the named workloads; build with --features peers\n");
    }
    out
}

/// The line above the rows of one workload.
#[must_use]
pub fn heading(id: &str, variant: &str, threads: usize) -> String {
    format!("\n{id:<14} ({variant}), {}\n", text::threads(threads))
}

/// The times, ratio and accuracy of one implementation, or the reason why it has none.
#[must_use]
pub fn row(outcome: &Outcome) -> String {
    let Some(case) = &outcome.case else {
        return format!(
            "  {:<44} SKIPPED: {}\n",
            outcome.name,
            outcome.failure.as_deref().unwrap_or_default()
        );
    };
    format!(
        "  {:<44} {:>11.3} ms  CPU {:>11.3} ms  {:>8}  {}\n",
        outcome.name,
        median(&case.wall_s) * 1e3,
        median(&case.cpu_s) * 1e3,
        outcome.ratio.map_or_else(|| "-".to_owned(), |ratio| format!("{ratio:.2}x")),
        accuracy(case)
    )
}

fn accuracy(case: &Case) -> String {
    match (case.params.get("inertia"), case.recall) {
        (Some(inertia), _) => format!("inertia {inertia:.6e}"),
        _ if case.max_error == f64::MAX => "WRONG".to_owned(),
        _ if let Some(errors) = text::pair_errors(case) => errors,
        _ if case.exact => "exact".to_owned(),
        (_, Some(recall)) => format!("error {:.1e}, recall {recall:.4}", case.max_error),
        _ => format!("error {:.1e}", case.max_error),
    }
}

/// Whether a target is met; empty for more than one thread.
#[must_use]
pub fn target(target: &Target<'_>, threads: usize, outcomes: &[Outcome]) -> String {
    if threads != 1 {
        return String::new();
    }
    let asked = target.least;
    let who = if target.named.is_empty() { "the best peer" } else { target.named };
    let verdict = match best(target, threads, outcomes) {
        TargetResult::Ratio(name, ratio) if ratio >= asked => format!("met: {ratio:.2}x against {name}"),
        TargetResult::Ratio(name, ratio) => {
            format!("MISSED by {:.0} %: {ratio:.2}x against {name}", (1.0 - ratio / asked) * 100.0)
        }
        TargetResult::Worse(name) => format!("MISSED: our inertia is too high compared with {name}"),
        TargetResult::NoPeer => "not measured: no such peer gave an accurate result".to_owned(),
        TargetResult::NotOurs => "not measured: we have no such operation".to_owned(),
    };
    format!("  {} {asked:.2}x {who}: {verdict}\n", target.kind)
}

/// Whether a target is met at one thread; `None` if it was not measured.
#[must_use]
pub fn is_met(target: &Target<'_>, outcomes: &[Outcome]) -> Option<bool> {
    match best(target, 1, outcomes) {
        TargetResult::Ratio(_, ratio) => Some(ratio >= target.least),
        TargetResult::Worse(_) => Some(false),
        TargetResult::NoPeer | TargetResult::NotOurs => None,
    }
}

/// The last lines of a run: how many floors hold, and the workloads whose floors do not.
#[must_use]
pub fn floors(floors: &[(String, Option<bool>)]) -> String {
    let with = |met| floors.iter().filter(|floor| floor.1 == met).map(|floor| &*floor.0).collect::<Vec<_>>();
    let mut out = format!("\n{} of {} floors hold\n", with(Some(true)).len(), floors.len());
    for (title, ids) in [("MISSED", with(Some(false))), ("SKIPPED, for want of a peer", with(None))] {
        if !ids.is_empty() {
            out += &format!("{title}: {}\n", ids.join(", "));
        }
    }
    out
}

/// Where we stand against the best peer that a target counts.
#[derive(Debug, PartialEq)]
enum TargetResult<'a> {
    Ratio(&'a str, f64),
    /// Our answer is not as good as this peer's.
    Worse(&'a str),
    NoPeer,
    NotOurs,
}

fn best<'a>(target: &Target<'_>, threads: usize, outcomes: &'a [Outcome]) -> TargetResult<'a> {
    let cases = |id: &str| {
        let of = outcomes.iter().filter(|outcome| outcome.id == id && outcome.threads == threads);
        let cases = of.filter_map(|outcome| Some((outcome.name.as_str(), outcome.case.as_ref()?)));
        cases.collect::<Vec<(&'a str, &'a Case)>>().into_iter()
    };
    let Some((_, ours)) = cases(target.workload).find(|(name, _)| *name == KERNELS) else {
        return TargetResult::NotOurs;
    };
    let counting = || {
        let peers = cases(target.workload).filter(|(name, _)| name.contains(target.named));
        peers.filter(|(_, case)| !is_ours(case) && counts(case))
    };
    let inertia = |case: &Case| case.params.get("inertia").copied().unwrap_or(0.0);
    let worse = |case: &Case| inertia(ours) > INERTIA * inertia(case);
    if let Some((name, _)) = counting().find(|(_, case)| worse(case)) {
        return TargetResult::Worse(name);
    }
    counting()
        .map(|(name, case)| (name, time(case) / time(ours)))
        .min_by(|a, b| a.1.total_cmp(&b.1))
        .map_or(TargetResult::NoPeer, |(name, ratio)| TargetResult::Ratio(name, ratio))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The rows and targets of some outcomes at one thread.
    fn table(outcomes: &[Outcome]) -> String {
        let targets = outcomes.iter().flat_map(|outcome| Target::of(&outcome.id, true));
        outcomes.iter().map(row).chain(targets.map(|of| target(&of, 1, outcomes))).collect()
    }

    fn outcome(id: &'static str, name: &str, threads: usize, cpu_s: f64, max_error: f64) -> Outcome {
        let mut case = Case::new("w", name, "input").on("-", threads);
        case = case.timed((vec![3.0 * cpu_s], vec![cpu_s]), 1.0, "rows");
        (case.exact, case.max_error) = (max_error == 0.0, max_error);
        Outcome {
            id: id.to_owned(),
            name: name.to_owned(),
            threads,
            case: Some(case),
            failure: None,
            ratio: None,
        }
    }

    #[test]
    fn targets_are_compared_with_the_best_answer_that_counts() {
        let mut outcomes = vec![
            outcome("search-one", KERNELS, 1, 0.01, 0.0),
            outcome("search-one", "slow", 1, 0.06, 0.0),
            outcome("search-one", "quick", 1, 0.04, 1e-7),
            outcome("search-one", "quick but wrong", 1, 0.01, 0.1),
            outcome("search-one", "tensorchain 0.1.0 Index", 1, 0.011, 0.0),
        ];
        let text = table(&outcomes);
        assert!(text.contains("target 2.50x the best peer: met: 4.00x against quick\n"), "{text}");
        outcomes.push(outcome("search-one", "quicker", 1, 0.02, 0.0));
        let text = table(&outcomes);
        assert!(text.contains("MISSED by 20 %: 2.00x against quicker"), "{text}");
        assert!(text.contains("floor 0.90x the best peer: met: 2.00x against quicker"), "{text}");
        assert!(text.contains("error 1.0e-1") && text.contains("exact"), "{text}");
    }

    #[test]
    fn a_floor_that_was_not_measured_does_not_hold() {
        let outcomes = [
            ("a", KERNELS, 1.0),
            ("a", "peer", 2.0),
            ("b", KERNELS, 1.0),
            ("b", "peer", 1.9),
            ("c", KERNELS, 1.0),
        ];
        let outcomes = outcomes.map(|(id, name, seconds)| outcome(id, name, 1, seconds, 0.0));
        let met = ["a", "b", "c"].map(|id| (id.to_owned(), is_met(&Target::against(id, "", 2.0), &outcomes)));
        assert_eq!(floors(&met), "\n1 of 3 floors hold\nMISSED: b\nSKIPPED, for want of a peer: c\n");
    }

    #[test]
    fn what_is_missing_is_said() {
        let failed = Outcome {
            id: "classes/128".to_owned(),
            ratio: None,
            name: "peer".to_owned(),
            threads: 1,
            case: None,
            failure: Some("not installed".to_owned()),
        };
        let outcomes = [failed, outcome("classes-int8/128", KERNELS, 1, 1.0, 0.0)];
        let text = table(&outcomes) + &legend(&Environment::here(), false);
        assert!(text.contains("not installed") && text.contains("--python"), "{text}");
        assert!(text.contains("the best peer: not measured: no such peer"), "{text}");
        assert!(text.contains("we have no such operation"), "{text}");
    }

    #[test]
    fn a_faster_answer_has_to_be_as_good() {
        let target = &Target::of("kmeans-train", false)[1];
        let with = |name: &str, seconds: f64, inertia: f64| {
            let mut outcome = outcome("kmeans-train", name, 1, seconds, 0.0);
            outcome.case.as_mut().unwrap().params.insert("inertia".to_owned(), inertia);
            outcome
        };
        let outcomes = [with(KERNELS, 1.0, 10.0), with("faiss a", 1.6, 11.0), with("faiss b", 1.8, 10.0)];
        assert_eq!(best(target, 1, &outcomes), TargetResult::Ratio("faiss a", 1.6));
        let outcomes = [with(KERNELS, 1.0, 10.2), with("faiss a", 1.6, 11.0), with("faiss b", 1.8, 10.0)];
        assert_eq!(best(target, 1, &outcomes), TargetResult::Worse("faiss b"));
    }
}
