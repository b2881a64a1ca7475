//! The counters of the fast path, and checking rules against the history.

use std::assert_matches;

use tensor_chain::{ChainError, Height};

use super::*;

#[test]
fn recently_matched_entries_are_hits_and_refusals_need_the_full_search() {
    let chain = chain();
    install_codebook(&chain, Metric::Cosine, &[[1.0, 0.0, 0.0, 0.0], [0.0, 1.0, 0.0, 0.0]]);
    add_rule(&chain, rule("typical", Subject::Vector, Shape::Reconstruction { max_error: decimal("0.2") }));
    let (right, up, between) = ([5.0, 0.5, 0.0, 0.0], [0.1, 2.0, 0.0, 0.0], [1.0, 1.0, 0.0, 0.0]);
    let accepted = [up, up, right, up, between, right].map(|x| cause(&chain, embed("v/a", &x)).is_none());
    assert_eq!(accepted, [true, true, true, true, false, true]);
    let stats = chain.contract_stats().unwrap();
    assert_eq!((stats.checks, stats.refusals, stats.fast_path_hits, stats.fast_path_misses), (6, 1, 3, 3));
}

#[test]
fn a_check_reports_what_each_rule_would_have_refused() {
    let chain = chain();
    let write = |x: f32| auto_commit([embed("v/a", &[x])], None);
    chain.commit_changeset(write(1.0)).unwrap();
    chain.put("other", "").unwrap();
    chain.commit_changesets(&[write(4.0), write(4.5), write(9.0)]).unwrap();
    chain.put("v/text", "").unwrap();
    let rules = [
        rule("slow", Subject::Step, Shape::MaxStep { limit: 1.0 }),
        rule("short", Subject::Vector, Shape::MaxNorm { limit: 8.0 }),
    ];

    let report = chain.check_history(&rules, Height(0), Height(4), 100).unwrap();
    assert_eq!((report.blocks, report.changesets, report.refused), (5, 6, 3));
    let tallies: Vec<_> =
        report.rules.iter().map(|rule| (rule.covered, rule.refused, rule.max_margin)).collect();
    assert_eq!(tallies, [(5, 3, Some(3.5)), (5, 2, Some(1.0))]);
    let places: Vec<_> = report
        .findings
        .iter()
        .map(|found| (found.height.0, found.position, found.violation.rule.as_str()))
        .collect();
    assert_eq!(places, [(3, 0, "slow"), (3, 2, "slow"), (3, 2, "short"), (4, 0, "slow"), (4, 0, "short")]);

    let later = chain.check_history(&rules, Height(3), Height(4), 1).unwrap();
    assert_eq!(later.findings, report.findings[..1], "the first step starts before the range");
    assert_eq!(later.refused, 3);
    let above = chain.check_history(&rules, Height(0), Height(5), 1);
    assert_matches!(above, Err(ChainError::BlockNotFound(Height(5))));
    assert_eq!((chain.height(), chain.contract_stats().unwrap().checks), (Height(4), 0));
}
