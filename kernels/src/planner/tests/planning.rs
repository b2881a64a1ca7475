//! What the planner chooses, for levels that this machine need not have.

use crate::dense::bands::Profile;
use crate::dense::kd_tree::Effort;
use crate::planner::plan::Availability::{ForCall, Never, Ready, ToKeep};
use crate::planner::plan::{Plan, Shape, plan};
use crate::platform::cpu_level::CpuLevel;
use crate::types::SearchMethod::{Bands, Direct, Float, Int8, Tree};
use crate::types::{Goal, Metric};

const BATCH: Shape = Shape {
    level: CpuLevel::Avx2,
    metric: Metric::L2,
    goal: Goal { k: Some(10), threshold: None },
    queries: 200,
    dim: 384,
    rows: 50_000,
    allowed: 50_000,
    probed: None,
    int8: Ready,
    tree: ForCall,
    tree_effort: None,
    bands: Ready,
    profile: Profile::TYPICAL,
    forgone: 0.0,
    is_unread: false,
    is_symmetric: false,
};

#[test]
fn each_method_has_its_searches() {
    for (shape, method) in [
        (BATCH, Bands),
        (Shape { queries: 50_000, is_symmetric: true, ..BATCH }, Int8),
        (Shape { level: CpuLevel::Amx, ..BATCH }, Int8),
        (Shape { level: CpuLevel::Amx, queries: 1, ..BATCH }, Bands),
        (Shape { level: CpuLevel::Amx, probed: Some(0.3), ..BATCH }, Int8),
        (Shape { level: CpuLevel::Portable, ..BATCH }, Float),
        (Shape { level: CpuLevel::Avx512, queries: 8, ..BATCH }, Bands),
        (Shape { dim: 3, queries: 8, int8: ForCall, bands: Never, ..BATCH }, Float),
        (Shape { allowed: 500, ..BATCH }, Int8),
        (Shape { allowed: 30, ..BATCH }, Direct),
        (Shape { queries: 1, int8: ForCall, bands: ForCall, ..BATCH }, Float),
        (Shape { dim: 3, queries: 255, int8: ForCall, bands: Never, ..BATCH }, Tree),
    ] {
        assert_eq!(plan(&shape).method, method, "{shape:?}");
    }
    let refusal = Plan::forced(&BATCH, Tree).unwrap_err().to_string();
    assert_eq!(
        refusal,
        r#"the search method "k-d tree" needs the metric l2 and at most 16 columns, or cosine and 2 to 16"#
    );
}

#[test]
fn a_trial_decides_between_the_tree_and_a_scan() {
    let untried = Shape { dim: 16, queries: 20_000, bands: Never, ..BATCH };
    assert_eq!(plan(&untried).method, Tree);
    assert_eq!(plan(&Shape { queries: 50_000, is_symmetric: true, ..untried }).method, Tree);
    assert_eq!(plan(&Shape { queries: 500, ..untried }).method, Int8);

    for (compared, ranked, method) in
        [(15_000.0, 10.0, Tree), (50_000.0, 10.0, Int8), (2_000.0, 1_000.0, Int8)]
    {
        let tried = Shape { tree: Ready, tree_effort: Some(Effort { compared, ranked }), ..untried };
        assert_eq!(plan(&tried).method, method, "{tried:?}");
    }
}

#[test]
fn only_searches_that_would_gain_count_toward_preparing() {
    let unprepared = Shape { bands: ToKeep, ..BATCH };
    assert!(plan(&unprepared).forgone > 0.0 && plan(&Shape { forgone: 1e10, ..unprepared }).method == Bands);
    for shape in [Shape { level: CpuLevel::Amx, ..unprepared }, Shape { allowed: 500, ..unprepared }] {
        assert!(plan(&shape).forgone == 0.0 && plan(&Shape { forgone: 1e10, ..shape }).method == Int8);
    }
}
