//! Has a leader refuse writes while no quorum has room for them.
//!
//! A full follower drops entries with writes, and every later entry waits behind them: a pruning, a change of members,
//! and the entry without which a new leader serves no reads. So the leader stops appending writes, and has the followers
//! that it needs take the rest of its log from their reserves. The others keep theirs for the base of the next pruning.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::future::join_all;
use futures_util::stream::{FuturesUnordered, StreamExt};
use openraft::Raft;
use openraft::async_runtime::watch::WatchReceiver;
use tensor_chain::NodeId;
use tokio::time::sleep;

use crate::api::{Peer, SubmitError};
use crate::raft::config::ReplicaConfig;
use crate::raft::log::disk_guard::FullDisk;
use crate::raft::rpc::retention::{History, Space, is_quorum, votes};
use crate::raft::state_machine::StateMachine;
use crate::raft::types::{Metrics, TypeConfig};

/// How often the voters are asked between two health checks. What is written meanwhile must fit into their reserves.
const POLLS_PER_CHECK: u32 = 4;
/// Peer timeouts that a poll, the end of a stream whose entries were dropped, and sending them again can take.
const TIMEOUTS_TO_DRAIN: u32 = 4;

/// The leader's knowledge of its voters' disks.
pub(super) struct QuorumRoom {
    raft: Raft<TypeConfig, StateMachine>,
    history: Arc<History>,
    interval: Duration,
    peer_timeout: Duration,
    drain_timeout: Duration,
    /// Empty while a quorum has room.
    full: Mutex<BTreeMap<NodeId, FullDisk>>,
}

/// The result of a poll that found no quorum with room.
struct Shortage {
    /// Two sets while they change.
    voters: Vec<BTreeSet<NodeId>>,
    /// The leader is among them, since it already has its entries.
    with_room: BTreeSet<NodeId>,
    full: Vec<(Peer, FullDisk)>,
}

impl QuorumRoom {
    pub(super) fn new(
        raft: &Raft<TypeConfig, StateMachine>,
        history: &Arc<History>,
        config: &ReplicaConfig,
    ) -> Self {
        let peer_timeout = config.timing.peer_timeout();
        Self {
            raft: raft.clone(),
            history: Arc::clone(history),
            interval: config.look_every / POLLS_PER_CHECK,
            peer_timeout,
            drain_timeout: config.write_timeout.max(peer_timeout * TIMEOUTS_TO_DRAIN),
            full: Mutex::default(),
        }
    }

    /// # Errors
    /// [`SubmitError::DiskFull`], with the usage of a full voter.
    pub(super) fn check(&self) -> Result<(), SubmitError> {
        match self.lock().values().next() {
            Some(&FullDisk { used_percent, limit_percent }) => {
                Err(SubmitError::DiskFull { used_percent, limit_percent })
            }
            None => Ok(()),
        }
    }

    pub(super) fn full_voters(&self) -> Vec<NodeId> {
        self.lock().keys().copied().collect()
    }

    /// Waits until the entries that are in the log now have been committed.
    ///
    /// # Errors
    /// They do not fit into the reserves of a quorum.
    pub(super) async fn drain(&self) -> Result<(), String> {
        let last = self.raft.metrics().borrow_watched().last_log_index;
        let is_over =
            |seen: &Metrics| !seen.state.is_leader() || seen.local_committed.map(|id| id.index()) >= last;
        let drained = self.raft.wait(Some(self.drain_timeout)).metrics(is_over, "the log is committed").await;

        let full: Vec<_> = self.lock().keys().map(|node| format!("node {:.12}", node.to_string())).collect();
        if drained.is_ok() || full.is_empty() {
            return Ok(());
        }
        Err(format!(
            "earlier writes must commit first, and there is no room for them on {}; grow the volume or remove other files",
            full.join(" or ")
        ))
    }

    /// Polls the voters whenever this node leads, until the task is aborted.
    pub(super) async fn run(self: Arc<Self>) {
        loop {
            sleep(self.interval).await;
            let shortage = self.poll().await;
            let full = shortage.iter().flat_map(|shortage| &shortage.full);
            self.publish(full.map(|(voter, disk)| (voter.node, *disk)).collect());

            if let Some(shortage) = shortage {
                self.open_reserves(shortage).await;
            }
        }
    }

    /// `None` as soon as a quorum has room, and on a follower.
    async fn poll(&self) -> Option<Shortage> {
        let seen = self.raft.server_metrics().borrow_watched().clone();
        if !seen.state.is_leader() {
            return None;
        }

        let me = NodeId::from(seen.id);
        let (members, voters) = self.history.members();
        let ask =
            |voter: Peer| async move { (self.history.space_of(&voter, self.peer_timeout).await, voter) };
        let others = members.into_iter().filter(|member| member.node != me && votes(&voters, member));
        let mut answers: FuturesUnordered<_> = others.map(ask).collect();

        let mut with_room = BTreeSet::from([me]);
        let mut full = Vec::new();
        while !is_quorum(&voters, &with_room) {
            match answers.next().await {
                Some((Space::Enough, voter)) => with_room.extend([voter.node]),
                Some((Space::Full(disk), voter)) => full.push((voter, disk)),
                Some((Space::Unreachable, _)) => {}
                None => return Some(Shortage { voters, with_room, full }),
            }
        }
        None
    }

    fn publish(&self, full: BTreeMap<NodeId, FullDisk>) {
        let mut published = self.lock();
        if published.is_empty() && !full.is_empty() {
            let voters: Vec<_> = full.keys().map(NodeId::to_string).collect();
            tracing::error!(
                ?voters,
                "DISK FULL: no quorum has room, so writes are refused; prune or free some space"
            );
        }
        *published = full;
    }

    /// Opens the reserves of the full voters that are least behind, as far as a quorum needs them.
    async fn open_reserves(&self, shortage: Shortage) {
        let Shortage { voters, mut with_room, mut full } = shortage;
        let seen = self.raft.metrics().borrow_watched().clone();
        let end = seen.last_log_index.map_or(0, |last| last + 1);
        let matched = |voter: &Peer| *seen.replication.as_ref()?.get(&voter.node.into())?;

        full.sort_by_key(|(voter, _)| Reverse(matched(voter)));
        let mut needed = Vec::new();
        for equals in full.chunk_by(|(one, _), (other, _)| matched(one) == matched(other)) {
            if is_quorum(&voters, &with_room) {
                break;
            }
            with_room.extend(equals.iter().map(|(voter, _)| voter.node));
            needed.extend(
                equals.iter().map(|(voter, _)| self.history.open_reserve(voter, end, self.peer_timeout)),
            );
        }
        join_all(needed).await;
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<NodeId, FullDisk>> {
        self.full.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
