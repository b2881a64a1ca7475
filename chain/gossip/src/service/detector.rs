//! Runs the failure detector: its timers, its packets, and what the replicator and the host learn from it.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use futures_util::future::join_all;
use tensor_chain::{Identity, NodeId};
use tensor_cluster::api::{Member, Peer};
use tensor_cluster::link::Channel;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout, timeout_at};

use super::tasks::every;
use super::{Config, Gossip, GossipError, Shared, lock};
use crate::members::{self, Event, Membership, View};

/// The failure detector, and Raft's members as last read from the host.
pub(super) struct Detector {
    membership: Mutex<Membership>,
    /// Locked before `membership`, where both are.
    roster: Mutex<Vec<Member>>,
    /// Members that have moved: their addresses in the roster, and the announced ones.
    moves: Mutex<BTreeMap<NodeId, (Peer, Peer)>>,
    origin: Instant,
    /// There may be packets to send, events to handle, or an earlier timer.
    changed: Notify,
}

impl Detector {
    pub(super) fn new(config: &Config, identity: Arc<Identity>, seed: u64) -> Result<Self, GossipError> {
        let (origin, me) = (Instant::now(), config.me.clone());
        Ok(Self {
            membership: Mutex::new(Membership::new(identity, me, config.detector()?, seed, origin.elapsed())),
            roster: Mutex::default(),
            moves: Mutex::default(),
            origin,
            changed: Notify::new(),
        })
    }

    pub(super) fn statistics(&self) -> members::Statistics {
        lock(&self.membership).statistics()
    }

    fn view(&self) -> View {
        lock(&self.membership).view()
    }
}

/// Runs the detector's timers, sends its packets and handles its events.
pub(super) async fn run(shared: Arc<Shared>) {
    let detector = &shared.detector;
    loop {
        // Probes must not wait for the store. The previous root will do until the next turn.
        let root = shared.store.try_root();
        let (packets, events, next_tick) = {
            let mut membership = lock(&detector.membership);
            if let Some(root) = root {
                membership.set_root(root);
            }
            membership.tick(detector.origin.elapsed());
            (membership.take_packets(), membership.take_events(), membership.next_tick())
        };
        for (to, packet) in packets {
            shared.tasks.spawn(Arc::clone(&shared).send(to, packet));
        }
        events.into_iter().for_each(|event| shared.handle(event));
        let _ = timeout_at(detector.origin + next_tick, detector.changed.notified()).await;
    }
}

/// Follows Raft's membership, and reminds the host of moves that it has not registered yet.
pub(super) async fn follow_members(shared: Arc<Shared>) {
    let mut timer = every(shared.config.probe_interval);
    loop {
        timer.tick().await;
        shared.refresh_members();
        if shared.others().is_empty() && shared.peer(shared.me()).is_some() {
            shared.end_abandoned_drain();
        }
        let mut moves = lock(&shared.detector.moves).clone();
        moves.retain(|&node, (listed, _)| shared.peer(node).as_ref() == Some(listed));
        moves.values().for_each(|(_, announced)| shared.host.moved(announced));
    }
}

impl Shared {
    /// Reads Raft's members from the host.
    pub(super) fn refresh_members(&self) {
        let detector = &self.detector;
        let mut roster = lock(&detector.roster);
        let members = self.host.members();
        let mut membership = lock(&detector.membership);
        if *roster != members {
            let listed = members.iter().map(|member| (member.peer.clone(), member.voter));
            membership.set_roster(detector.origin.elapsed(), listed);
            lock(&detector.moves)
                .retain(|_, (listed, _)| members.iter().any(|member| member.peer == *listed));
            *roster = members;
            detector.changed.notify_one();
        }
        let peers = membership.view().members.into_iter().filter(|member| member.node != self.me());
        self.replicator.set_peers(&peers.map(|member| member.node).collect::<Vec<_>>());
    }

    /// A member's addresses in the roster.
    pub(super) fn peer(&self, node: NodeId) -> Option<Peer> {
        lock(&self.detector.roster).iter().map(|member| &member.peer).find(|peer| peer.node == node).cloned()
    }

    /// Every member but this node.
    pub(super) fn others(&self) -> Vec<NodeId> {
        let roster = lock(&self.detector.roster);
        roster.iter().map(|member| member.peer.node).filter(|&node| node != self.me()).collect()
    }

    pub(super) fn check_membership(&self) -> Result<(), GossipError> {
        if self.peer(self.me()).is_none() {
            // It may have joined since the roster was last read.
            self.refresh_members();
        }
        self.peer(self.me()).filter(|_| !self.host.is_turned_away()).map(drop).ok_or(GossipError::NotMember)
    }

    /// Handles a packet from another node. The detector's task sends the answer.
    pub(super) fn receive(&self, from: NodeId, packet: &[u8]) {
        let detector = &self.detector;
        lock(&detector.membership).receive(detector.origin.elapsed(), from, packet);
        detector.changed.notify_one();
    }

    /// Tells every member that this node is shutting down.
    pub(super) async fn leave(self: &Arc<Self>) {
        let packets = {
            let mut membership = lock(&self.detector.membership);
            membership.leave(self.detector.origin.elapsed());
            membership.take_packets()
        };
        join_all(packets.into_iter().map(|(to, packet)| Arc::clone(self).send(to, packet))).await;
    }

    /// Sends a packet as a datagram: an answer comes as a packet of its own, and a loss is for the probes to find.
    async fn send(self: Arc<Self>, to: NodeId, packet: Vec<u8>) {
        let Some(peer) = self.peer(to) else { return };
        let (sent_ms, sent) =
            (self.host.now_ms(), self.links.gossip.call(&peer, Channel::Urgent, packet.into()));
        if let Ok(Ok(time)) = timeout(self.config.request_timeout, sent).await
            && let Ok(theirs_ms) = time[..].try_into().map(u64::from_le_bytes)
        {
            let during = [sent_ms, self.host.now_ms()];
            lock(&self.detector.membership).told_time(to, theirs_ms, during);
        }
    }

    fn handle(self: &Arc<Self>, event: Event) {
        match event {
            Event::Changed { node, state } => {
                tracing::info!(member = %node, state = state.name(), "a member's state changed");
                self.replicator.set_reachable(node, state.is_live(), self.host.now_ms());
            }
            Event::Root { node, root } => {
                let member = self.detector.view().members.into_iter().find(|member| member.node == node);
                let rtt_ms = member.and_then(|member| member.rtt).map(|rtt| rtt.as_secs_f64() * 1e3);
                self.replicator.observe(node, root, rtt_ms);
                self.end_abandoned_drain();
            }
            Event::Moved(announced) => {
                if let Some(listed) = self.peer(announced.node).filter(|listed| *listed != announced) {
                    self.host.moved(&announced);
                    lock(&self.detector.moves).insert(announced.node, (listed, announced));
                }
            }
        }
    }
}

impl Gossip {
    /// The members as this node sees them. Needs no quorum.
    #[must_use]
    pub fn members(&self) -> View {
        self.shared.refresh_members();
        self.shared.detector.view()
    }
}
