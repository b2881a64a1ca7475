//! Pruning by time, with wrong clocks and wrong dates.

use tensor_chain::{Clock, SystemClock};

use super::{failed_check, setup, usage, write};
use crate::clocks::Clocks;
use crate::http::send;
use crate::process::{Cluster, await_that, tensorchain};

#[test]
#[ignore = "slow tier"]
fn a_leader_whose_clock_is_ahead_prunes_nothing_and_the_stall_is_reported() {
    let (clocks, mut setup) = (Clocks::new(), setup());
    setup.env.extend(clocks.env().into_iter().chain([("TENSORCHAIN_KEEP_HISTORY", "80s")]));
    let cluster = Cluster::of(3, setup);
    let leader = cluster.leader();
    write(&cluster, 1..=4);
    clocks.shift(cluster.nodes[leader].pid(), 40 * 86_400);
    write(&cluster, 5..=5);
    let horizon = || usage(&cluster.endpoint(leader)).unwrap().horizon;
    let stall = || failed_check(&cluster.nodes[leader], "pruning_stalled");
    await_that("the leader has looked at the history's age", || horizon() > 0 || stall().is_some());
    assert_eq!(horizon(), 0);
    assert!(stall().unwrap().contains("in the future"));
}

#[test]
#[ignore = "slow tier"]
fn a_leader_whose_clock_is_behind_dates_its_blocks_by_the_majority() {
    let (clocks, mut setup) = (Clocks::new(), setup());
    setup.env.extend(clocks.env().into_iter().chain([("TENSORCHAIN_KEEP_HISTORY", "16s")]));
    let cluster = Cluster::of(3, setup);
    let leader = &cluster.nodes[cluster.leader()];
    clocks.shift(leader.pid(), -40 * 86_400);
    let (shifted_ms, mut height) = (SystemClock.now_ms(), 0);
    await_that("the blocks' time advances", || {
        height += 1;
        cluster.run(&["put", "key", "value"]);
        let (_, block) = send(&leader.http, "GET", &format!("/v1/blocks/{height}"), &[], "");
        block["timestamp_ms"].as_u64().unwrap() > shifted_ms + 2_000
    });
}

#[test]
fn a_date_in_the_future_prunes_to_the_tip_with_a_warning() {
    let cluster = Cluster::of(1, setup());
    write(&cluster, 1..=2);
    for (before, horizon, warns) in [("2020-01-31", 0, false), ("2962-01-31", 2, true)] {
        let output =
            tensorchain(&["prune", "--before", before, "--endpoint", &cluster.endpoint(0)]).output().unwrap();
        assert_eq!(String::from_utf8_lossy(&output.stderr).contains("in the future"), warns, "{output:?}");
        assert_eq!(usage(&cluster.endpoint(0)).unwrap().horizon, horizon);
    }
}
