//! Transfers leadership to a healthy voter when the leader's disk is slow or full, or has damage that it cannot repair.
//!
//! The voting rules are unchanged: a vote is granted if and only if the candidate's own vote is not lower and
//! its log is not behind. Safety rests on these two tests. Health only decides which voter is asked to start
//! an election, and that voter may lose.
//!
//! A transfer costs an election, so it is rare. A leader first waits for a cooldown, and transfers only to a
//! clearly healthier voter, and only if the other healthy voters form a quorum. If all nodes are degraded,
//! nothing changes. A damaged leader waits less and needs only one healthy voter: it holds up no write as a follower,
//! but as the leader it can bring no new member up to date.
//! A leader with a storage fault waits as little, and takes any voter that can commit writes without it.
//!
//! A sound leader also hands over once it has found a reverted follower, which can catch up only in a later term.

use std::cmp::Reverse;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::{join, join_all};
use openraft::async_runtime::watch::WatchReceiver;
use openraft::{Raft, ServerState};
use tensor_chain::{Height, NodeId};
use tokio::time::{Instant, sleep};

use crate::link::{Channel, PeerLink};
use crate::raft::log::disk_guard::DiskHeadroom;
use crate::raft::proposer::ENTRIES_IN_FLIGHT;
use crate::raft::rpc::messages::{HealthReport, Request, Response, SyncLatency};
use crate::raft::rpc::network;
use crate::raft::rpc::reversion::RevertedFollowers;
use crate::raft::runtime::blocking::blocking;
use crate::raft::state_machine::StateMachine;
use crate::raft::tasks::block_repair::{FileState, file_state};
use crate::raft::tasks::health_monitor::HealthMonitor;
use crate::raft::types::{Addresses, Metrics, RaftNode, TypeConfig, peer};

/// Health-check intervals before a new leader may transfer, and between two attempts.
const COOL_DOWN: u32 = 30;
/// The same for a leader with a damaged block or a storage fault.
const DAMAGED_COOL_DOWN: u32 = 3;
/// Health-check intervals for which a reverted follower is reported before its leader hands over.
const REVERTED_COOL_DOWN: u32 = 5;
/// A log is slow if a sync takes at least 1/`SLOW` of the interval between two looks.
const SLOW: u32 = 2;
/// One node's log counts as clearly faster if the other's syncs take this many times as long.
const CLEARLY: u32 = 4;
/// Entries that a voter may lag by: as many as can be in flight while it is queried.
const MAX_LAG: u64 = ENTRIES_IN_FLIGHT as u64;
/// Half way between the same direction and the opposite one.
const UNKNOWN_NEARNESS: f64 = 0.5;

/// Samples this node's health and, on a degraded leader, polls the other voters.
pub(in crate::raft) struct LeaderTransfer {
    pub(in crate::raft) raft: Raft<TypeConfig, StateMachine>,
    pub(in crate::raft) link: Arc<dyn PeerLink>,
    pub(in crate::raft) monitor: Arc<HealthMonitor>,
    pub(in crate::raft) reverted: Arc<RevertedFollowers>,
}

/// Another voter, as the leader sees it.
#[derive(Debug, Clone)]
struct Voter {
    node: NodeId,
    /// The last entry that it is known to have.
    matched: Option<u64>,
    /// `None` where it did not answer, or its log has reverted.
    report: Option<HealthReport>,
    files: FileState,
}

/// The leader's view of the cluster, which decides on a transfer.
#[derive(Debug, Clone)]
struct ClusterView {
    /// From when on a log is slow.
    slow: Duration,
    own: HealthReport,
    /// The leader's own. Damage counts only once a repair has failed.
    files: FileState,
    /// Whether a reverted follower has waited long enough for the next term.
    has_reverted_follower: bool,
    /// The last entry of the leader's log, before it asked.
    last_log: Option<u64>,
    /// How long it has led, or since it asked somebody else to lead.
    calm: Duration,
    /// How long that has to be.
    cool_down: Duration,
    /// The voters without itself.
    others: Vec<Voter>,
}

/// Why a leader is degraded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Degradation {
    StorageFault,
    DamagedBlock,
    DiskFull,
    /// The lowest sync latency among the recent samples.
    SlowLog(Duration),
    RevertedFollower,
}

impl fmt::Display for Degradation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::StorageFault => f.write_str("it has a storage fault"),
            Self::DamagedBlock => f.write_str("it has a damaged block"),
            Self::DiskFull => f.write_str("its disk is full"),
            Self::SlowLog(took) => write!(f, "its log syncs take {} ms", took.as_millis()),
            Self::RevertedFollower => f.write_str("a follower that has lost entries needs another leader"),
        }
    }
}

impl HealthReport {
    /// The reason for degradation, if all recent samples agree on one.
    fn degradation(&self, slow: Duration) -> Option<Degradation> {
        match (self.room, self.sync) {
            (DiskHeadroom::None, _) => Some(Degradation::DiskFull),
            (_, Some(SyncLatency { best, .. })) if best >= slow => Some(Degradation::SlowLog(best)),
            _ => None,
        }
    }

    /// Whether there is nothing wrong: no look said so.
    fn is_healthy(&self, slow: Duration) -> bool {
        self.room != DiskHeadroom::None && self.sync.is_none_or(|sync| sync.worst < slow)
    }

    /// Whether it is far from what is wrong with another.
    fn clearly_lacks(&self, degradation: Degradation) -> bool {
        match degradation {
            Degradation::StorageFault | Degradation::DamagedBlock | Degradation::RevertedFollower => true,
            Degradation::DiskFull => self.room == DiskHeadroom::Ample,
            Degradation::SlowLog(took) => {
                self.sync.is_some_and(|sync| sync.worst.saturating_mul(CLEARLY) <= took)
            }
        }
    }
}

impl ClusterView {
    /// Chooses the transfer target, and gives the reason. Among the clearly healthier voters it prefers the most
    /// similar state, then the most advanced, then the lowest id. `nearness` is the similarity of the state at a
    /// height.
    fn heir(&self, nearness: impl Fn(Height) -> f64) -> Option<(NodeId, Degradation)> {
        let degradation = match self.files {
            FileState::Faulty => Degradation::StorageFault,
            FileState::Damaged => Degradation::DamagedBlock,
            FileState::Sound if self.has_reverted_follower => Degradation::RevertedFollower,
            FileState::Sound => self.own.degradation(self.slow)?,
        };
        if self.calm < self.cool_down {
            return None;
        }

        let end = |index: Option<u64>| index.map_or(0, |index| index.saturating_add(1));
        let caught_up = |index| end(self.last_log).saturating_sub(end(index)) <= MAX_LAG;
        let report = |voter: &Voter| {
            let report = voter.report.filter(|report| self.accepts(voter.files, report))?;
            (caught_up(voter.matched) && caught_up(report.applied)).then_some(report)
        };
        let well: Vec<_> = self.others.iter().filter_map(|voter| Some((voter, report(voter)?))).collect();
        // Otherwise every write would wait for this node as before, or for another that is no better.
        let can_commit = match degradation {
            Degradation::DamagedBlock => true,
            Degradation::RevertedFollower => self.is_quorum(well.len() + 1),
            _ => self.is_quorum(well.len()),
        };
        if !can_commit {
            return None;
        }

        let better = well.into_iter().filter(|(_, report)| report.clearly_lacks(degradation));
        let near = better.map(|(voter, report)| (nearness(Height(report.height)), voter));
        let (_, heir) = near.max_by(|(near, voter), (other_near, other)| {
            let rank = |voter: &Voter| (voter.matched, Reverse(voter.node));
            near.total_cmp(other_near).then_with(|| rank(voter).cmp(&rank(other)))
        })?;
        Some((heir.node, degradation))
    }

    /// Whether a voter is healthy enough to take over from this leader.
    fn accepts(&self, files: FileState, report: &HealthReport) -> bool {
        match (self.files, files) {
            // Even a slow or damaged leader is better than one that takes no writes.
            (FileState::Faulty, files) => files != FileState::Faulty,
            (FileState::Damaged, FileState::Damaged) | (FileState::Sound, FileState::Faulty) => false,
            // If writes wait for the end of its fault anyway, it will then be the better leader.
            (FileState::Damaged, FileState::Faulty) if self.commits_without_faulty_voters() => false,
            _ => report.is_healthy(self.slow),
        }
    }

    fn commits_without_faulty_voters(&self) -> bool {
        let acknowledges = |voter: &&Voter| voter.report.is_some() && voter.files != FileState::Faulty;
        self.is_quorum(1 + self.others.iter().filter(acknowledges).count())
    }

    const fn is_quorum(&self, voters: usize) -> bool {
        2 * voters > self.others.len() + 1
    }
}

impl LeaderTransfer {
    /// Looks until the replica stops.
    pub(in crate::raft) async fn run(self) {
        let every = self.monitor.every;
        let mut reign = None;
        let mut since = Instant::now();
        let mut reverted_looks = 0_u32;
        loop {
            sleep(every).await;
            self.monitor.sample(&self.raft);
            let metrics = self.raft.metrics().borrow_watched().clone();
            if metrics.running_state.is_err() {
                return;
            }
            let leads = reign_of(&metrics);
            if reign != leads {
                reign = leads;
                since = Instant::now();
            }

            let reverted = self.reverted.current(&metrics);
            reverted_looks = if reverted.is_empty() { 0 } else { reverted_looks.saturating_add(1) };
            let has_reverted_follower = reverted_looks > REVERTED_COOL_DOWN;

            let counters = &self.monitor.counters;
            let files = FileState::of(counters, counters.stays_damaged.load(Ordering::Relaxed));
            let is_sound = files == FileState::Sound && !has_reverted_follower;
            let cool_down = every.saturating_mul(if is_sound { COOL_DOWN } else { DAMAGED_COOL_DOWN });
            let own = self.monitor.report(&self.raft);
            let slow = every / SLOW;
            // Avoid querying the voters needlessly.
            if leads.is_none() || since.elapsed() < cool_down || is_sound && own.degradation(slow).is_none() {
                continue;
            }

            let Some(mut others) = self.ask_others(&metrics).await else { continue };
            for voter in others.iter_mut().filter(|voter| reverted.contains(&voter.node)) {
                voter.report = None;
            }
            let last_log = metrics.last_log_index;
            let view = ClusterView {
                slow,
                own,
                files,
                has_reverted_follower,
                last_log,
                calm: since.elapsed(),
                cool_down,
                others,
            };
            let chain = Arc::clone(self.monitor.chain.chain());
            let nearness = move |height| chain.state_similarity(height).unwrap_or(UNKNOWN_NEARNESS);
            let Ok(heir) = blocking(move || view.heir(nearness)).await else { return };
            let leads_on = reign == reign_of(&self.raft.metrics().borrow_watched());
            if let Some((heir, why)) = heir.filter(|_| leads_on) {
                tracing::info!(%heir, %why, term = metrics.current_term, "this leader is degraded; transferring leadership");
                self.monitor.counters.handovers.fetch_add(1, Ordering::Relaxed);
                since = Instant::now();
                // An error says that the replica has stopped, and so does the next look.
                let _ = self.raft.trigger().transfer_leader(heir.into()).await;
            }
        }
    }

    /// The other voters; `None` while who votes is being changed, or does not include this node.
    async fn ask_others(&self, metrics: &Metrics) -> Option<Vec<Voter>> {
        let members = metrics.membership_config.membership();
        let [voters] = members.get_joint_config().as_slice() else { return None };
        let matched = metrics.replication.as_ref().filter(|_| voters.contains(&metrics.id))?;
        let others = members.nodes().filter(|(node, _)| voters.contains(node) && **node != metrics.id);
        let ask = |(node, at): (&RaftNode, &Addresses)| {
            let node = *node;
            let peer = peer(node, at);
            let matched = matched.get(&node).and_then(Option::as_ref).map(|id| id.index());
            async move {
                let deadline = self.monitor.every;
                let asked =
                    network::ask(&*self.link, &peer, Channel::Urgent, &Request::HealthReport, deadline);
                let (response, files) = join(asked, file_state(&self.link, &peer, deadline)).await;
                let report = match response {
                    Ok(Response::HealthReport(report)) => Some(report),
                    _ => None,
                };
                Voter { node: node.into(), matched, report, files }
            }
        };
        Some(join_all(others.map(ask)).await)
    }
}

/// The term in which this node leads, if it does.
fn reign_of(metrics: &Metrics) -> Option<u64> {
    (metrics.state == ServerState::Leader).then_some(metrics.current_term)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const SLOW: Duration = Duration::from_millis(500);
    const COOL_DOWN: Duration = Duration::from_secs(60);

    const fn syncs(best: u64, worst: u64) -> Option<SyncLatency> {
        Some(SyncLatency { best: Duration::from_millis(best), worst: Duration::from_millis(worst) })
    }

    /// A voter that has all there is on a fast disk.
    const WELL: HealthReport =
        HealthReport { applied: Some(100), height: 100, room: DiskHeadroom::Ample, sync: syncs(1, 2) };
    const SLOW_LOG: HealthReport = HealthReport { sync: syncs(800, 1_600), ..WELL };
    const DISK_FULL: HealthReport = HealthReport { room: DiskHeadroom::None, ..WELL };

    fn node(number: u8) -> NodeId {
        NodeId([number; 32])
    }

    /// A leader in this condition that has led for long, and others in theirs, numbered from 1.
    fn view<const N: usize>(own: HealthReport, others: [Option<HealthReport>; N]) -> ClusterView {
        let voter = |(number, report)| Voter {
            node: node(number),
            matched: Some(100),
            report,
            files: FileState::Sound,
        };
        ClusterView {
            slow: SLOW,
            own,
            files: FileState::Sound,
            has_reverted_follower: false,
            last_log: Some(100),
            calm: COOL_DOWN,
            cool_down: COOL_DOWN,
            others: (1..).zip(others).map(voter).collect(),
        }
    }

    /// Heights above 90 are the nearer the higher they are.
    fn near(height: Height) -> f64 {
        (height.0.saturating_sub(90) as f64) / 10.0
    }

    fn heir(view: &ClusterView) -> Option<u8> {
        view.heir(near).map(|(NodeId(bytes), _)| bytes[0])
    }

    #[test]
    fn a_leader_with_a_reverted_follower_hands_over_if_the_sound_voters_are_a_quorum() {
        let reverted = |view| heir(&ClusterView { has_reverted_follower: true, ..view });
        assert_eq!(reverted(view(WELL, [None, Some(WELL)])), Some(2));
        assert_eq!(reverted(view(WELL, [None])), None);
        assert_eq!(reverted(view(WELL, [None, None, None, Some(WELL)])), None);
    }

    #[test]
    fn a_leader_that_is_not_well_lets_one_lead_that_is() {
        for own in [SLOW_LOG, DISK_FULL] {
            let mut two = view(own, [Some(WELL), Some(WELL)]);
            assert_eq!(heir(&two), Some(1), "of equals the one with the lowest id");
            two.others[0].matched = Some(99);
            assert_eq!(heir(&two), Some(2), "the one that has more");
            two.calm -= Duration::from_millis(1);
            assert_eq!(heir(&two), None, "not yet");
        }
        assert_eq!(heir(&view(WELL, [Some(WELL), Some(WELL)])), None);
        assert_eq!(
            view(SLOW_LOG, [Some(WELL); 2]).heir(near).unwrap().1,
            Degradation::SlowLog(Duration::from_millis(800))
        );
        assert_eq!(view(DISK_FULL, [Some(WELL); 2]).heir(near).unwrap().1, Degradation::DiskFull);
    }

    #[test]
    fn a_damaged_leader_needs_one_voter_without_damage() {
        let mut two = ClusterView { files: FileState::Damaged, ..view(WELL, [Some(WELL); 2]) };
        two.others[0].files = FileState::Damaged;
        assert_eq!(two.heir(near), Some((node(2), Degradation::DamagedBlock)));
        two.others[1].files = FileState::Damaged;
        assert_eq!(heir(&two), None);
    }

    #[test]
    fn a_storage_fault_moves_leadership_only_towards_a_quorum_that_commits() {
        use FileState::{Damaged, Faulty, Sound};
        for (files, others, expected) in [
            (Faulty, [Damaged, Damaged], Some(1)),
            (Faulty, [Faulty, Sound], None),
            (Damaged, [Faulty, Sound], Some(2)),
            (Damaged, [Faulty, Damaged], None),
            (Sound, [Faulty, Sound], None),
        ] {
            let mut two = ClusterView { files, ..view(SLOW_LOG, [Some(WELL); 2]) };
            two.others.iter_mut().zip(others).for_each(|(voter, files)| voter.files = files);
            assert_eq!(heir(&two), expected, "{files:?} with {others:?}");
        }
    }

    #[test]
    fn of_those_that_are_better_the_nearest_is_asked() {
        let [far, near] = [99, 100].map(|height| Some(HealthReport { height, ..WELL }));
        let mut four = view(SLOW_LOG, [far, near, near, Some(HealthReport { sync: None, ..WELL })]);
        assert_eq!(heir(&four), Some(2));
        (four.others[1].matched, four.others[2].matched) = (Some(98), Some(99));
        assert_eq!(heir(&four), Some(3), "nearness comes before what it has, and that before its id");
    }

    #[test]
    fn one_slow_look_is_none_and_one_slow_look_of_a_voter_is_one() {
        let sometimes = HealthReport { sync: syncs(400, 1_600), ..WELL };
        assert_eq!(heir(&view(sometimes, [Some(WELL), Some(WELL)])), None);
        assert_eq!(heir(&view(SLOW_LOG, [Some(WELL), Some(sometimes)])), None, "who would be the quorum?");
        assert_eq!(heir(&view(SLOW_LOG, [Some(sometimes), Some(WELL), Some(WELL), Some(WELL)])), Some(2));
    }

    #[test]
    fn where_the_others_are_no_quorum_nothing_is_gained() {
        assert_eq!(heir(&view(SLOW_LOG, [])), None);
        assert_eq!(heir(&view(SLOW_LOG, [Some(WELL)])), None, "two cannot do without one of them");
        assert_eq!(heir(&view(SLOW_LOG, [Some(WELL), None])), None, "nor three without two");
        assert_eq!(heir(&view(SLOW_LOG, [Some(WELL), Some(WELL), None])), None, "nor four");
        assert_eq!(heir(&view(SLOW_LOG, [Some(WELL), None, Some(WELL), Some(WELL)])), Some(1));
        for sick in [SLOW_LOG, DISK_FULL] {
            assert_eq!(heir(&view(sick, [Some(sick); 4])), None, "all are sick");
        }
    }

    #[test]
    fn a_heir_is_clearly_better_in_what_is_wrong() {
        let hardly = HealthReport { sync: syncs(201, 201), ..WELL };
        assert_eq!(heir(&view(SLOW_LOG, [Some(hardly), Some(hardly)])), None);
        let clearly = HealthReport { sync: syncs(200, 200), ..WELL };
        assert_eq!(heir(&view(SLOW_LOG, [Some(hardly), Some(clearly)])), Some(2));
        let unknown = HealthReport { sync: None, ..WELL };
        assert_eq!(heir(&view(SLOW_LOG, [Some(unknown), Some(unknown)])), None, "nobody has seen it write");
        // Where nothing can be written nothing is known of logs.
        assert_eq!(heir(&view(DISK_FULL, [Some(unknown), Some(unknown)])), Some(1));
        let soon = HealthReport { room: DiskHeadroom::Scarce, ..WELL };
        assert_eq!(heir(&view(DISK_FULL, [Some(soon), Some(soon)])), None, "its turn would come next");
        assert_eq!(heir(&view(DISK_FULL, [Some(soon), Some(WELL)])), Some(2));
    }

    #[test]
    fn a_voter_that_lags_is_not_asked() {
        let mut two = view(SLOW_LOG, [Some(WELL), Some(WELL)]);
        two.last_log = Some(100 + MAX_LAG);
        assert_eq!(heir(&two), Some(1));
        two.last_log = Some(101 + MAX_LAG);
        assert_eq!(heir(&two), None);
        let behind = HealthReport { applied: Some(99 - MAX_LAG), ..WELL };
        assert_eq!(heir(&view(SLOW_LOG, [Some(behind), Some(WELL), Some(WELL), Some(WELL)])), Some(2));
        assert_eq!(heir(&view(SLOW_LOG, [Some(behind), Some(WELL)])), None);
    }

    fn any_condition() -> impl Strategy<Value = HealthReport> {
        let sync = proptest::option::of((1_u64..2_000, 1_u64..2_000));
        let room = prop_oneof![4 => Just(DiskHeadroom::Ample), 1 => Just(DiskHeadroom::Scarce), 1 => Just(DiskHeadroom::None)];
        (90_u64..=100, 80_u64..=100, room, sync).prop_map(|(applied, height, room, sync)| HealthReport {
            applied: Some(applied),
            height,
            room,
            sync: sync.and_then(|(a, b)| syncs(a.min(b), a.max(b))),
        })
    }

    prop_compose! {
        /// Most of it sound, so that there is an heir often enough.
        fn any_outlook()(
            own in prop_oneof![Just(SLOW_LOG), Just(DISK_FULL), any_condition()],
            others in proptest::collection::vec(
                (95_u64..=100, 80_u64..=100, proptest::option::weighted(0.9, prop_oneof![3 => Just(WELL), 1 => any_condition()])),
                0..7,
            ),
            last_log in 100_u64..104,
            calm in 50_u64..200,
        ) -> ClusterView {
            let voter = |(number, (matched, height, report)): (u8, (u64, u64, Option<HealthReport>))| {
                let report = report.map(|report| HealthReport { height, ..report });
                Voter { node: node(number), matched: Some(matched), report, files: FileState::Sound }
            };
            ClusterView {
                last_log: Some(last_log),
                calm: Duration::from_secs(calm),
                others: (1..).zip(others).map(voter).collect(),
                ..view(own, [])
            }
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(4_096))]

        /// Said in other words than the code does.
        #[test]
        fn an_heir_is_reachable_and_caught_up_and_better(view in any_outlook()) {
            let Some((heir, _)) = view.heir(near) else { return Ok(()) };
            prop_assert!(view.calm >= view.cool_down);
            let full = |report: &HealthReport| report.room == DiskHeadroom::None;
            let ms = |sync: Option<SyncLatency>, of: fn(SyncLatency) -> Duration| sync.map(|sync| of(sync).as_millis());
            let own = view.own;
            let own_best = ms(own.sync, |sync| sync.best);
            prop_assert!(full(&own) || own_best.is_some_and(|ms| ms >= 500));
            let voter = view.others.iter().find(|voter| voter.node == heir).unwrap();
            let report = voter.report.unwrap();
            let last = view.last_log.unwrap();
            prop_assert!(last - voter.matched.unwrap() <= 3 && last - report.applied.unwrap() <= 3);
            let worst = ms(report.sync, |sync| sync.worst);
            prop_assert!(!full(&report) && worst.is_none_or(|ms| ms < 500));
            let faster = worst.zip(own_best).is_some_and(|(worst, best)| 4 * worst <= best);
            prop_assert!(if full(&own) { report.room == DiskHeadroom::Ample } else { faster }, "{:?}", report);
            let well = view.others.iter().filter_map(|voter| voter.report).filter(|report| {
                !full(report) && ms(report.sync, |sync| sync.worst).is_none_or(|ms| ms < 500)
            });
            prop_assert!(2 * well.count() > view.others.len() + 1);
        }

        #[test]
        fn nobody_stands_in_for_a_leader_that_is_well(view in any_outlook()) {
            prop_assert_eq!(ClusterView { own: WELL, ..view }.heir(near), None);
        }
    }
}
