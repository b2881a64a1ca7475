//! Failure detectors on a simulated network.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use tensor_chain::{Identity, NodeId};
use tensor_cluster::api::Peer;
use tensor_gossip::members::{Config, Event, Member, Membership, State};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    Running,
    /// Runs no timers and loses its packets.
    Stopped,
}

pub struct Node {
    identity: Arc<Identity>,
    pub peer: Peer,
    pub membership: Membership,
    pub mode: Mode,
    /// Packets pass only between nodes on the same side.
    pub side: u8,
    /// The time of its tick in the queue.
    tick: Option<Duration>,
}

enum Action {
    Tick,
    Deliver { from: usize, packet: Vec<u8> },
}

pub struct Swarm {
    pub nodes: Vec<Node>,
    pub roster: Vec<(Peer, bool)>,
    pub now: Duration,
    /// The share of packets that are lost.
    pub loss: f64,
    /// A pair of nodes with no direct connection.
    pub broken_link: Option<[usize; 2]>,
    /// Every event so far, with the time and the node that reported it.
    pub events: Vec<(Duration, usize, Event)>,
    pub rng: ChaCha8Rng,
    indexes: BTreeMap<NodeId, usize>,
    queue: BTreeMap<(Duration, u64), (usize, Action)>,
    queued: u64,
}

impl Swarm {
    /// Starts `count` voters with the default timing, spread over one probe interval.
    pub fn new(count: usize, seed: u64) -> Self {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let nodes: Vec<_> = (0..count).map(|index| Node::new(index, &mut rng)).collect();
        let mut swarm = Self {
            roster: nodes.iter().map(|node| (node.peer.clone(), true)).collect(),
            indexes: nodes.iter().enumerate().map(|(index, node)| (node.peer.node, index)).collect(),
            nodes,
            now: Duration::ZERO,
            loss: 0.0,
            broken_link: None,
            events: Vec::new(),
            rng,
            queue: BTreeMap::new(),
            queued: 0,
        };
        for index in 0..count {
            swarm.restart(index);
            swarm.run(1.0 / count as f64);
        }
        swarm
    }

    pub fn id(&self, index: usize) -> NodeId {
        self.nodes[index].peer.node
    }

    pub fn index(&self, node: NodeId) -> usize {
        self.indexes[&node]
    }

    /// Starts a node as a new process, which remembers only its key.
    pub fn restart(&mut self, index: usize) {
        let node = &mut self.nodes[index];
        let (identity, peer) = (node.identity.clone(), node.peer.clone());
        node.membership = Membership::new(identity, peer, Config::default(), self.rng.random(), self.now);
        node.membership.set_roster(self.now, self.roster.clone());
        self.resume(index);
    }

    pub fn resume(&mut self, index: usize) {
        self.nodes[index].mode = Mode::Running;
        self.with(index, Membership::tick);
    }

    /// Gives every node the current roster.
    pub fn publish_roster(&mut self) {
        for index in 0..self.nodes.len() {
            let roster = self.roster.clone();
            self.with(index, |membership, now| membership.set_roster(now, roster));
        }
    }

    /// Calls a node, then sends its packets and schedules its next tick.
    pub fn with(&mut self, index: usize, call: impl FnOnce(&mut Membership, Duration)) {
        let node = &mut self.nodes[index];
        call(&mut node.membership, self.now);
        self.events.extend(node.membership.take_events().into_iter().map(|event| (self.now, index, event)));
        let (packets, due) = (node.membership.take_packets(), node.membership.next_tick().max(self.now));
        if node.tick.replace(due) != Some(due) {
            self.schedule(due, index, Action::Tick);
        }
        for (to, packet) in packets {
            self.transmit(index, self.index(to), Action::Deliver { from: index, packet });
        }
    }

    pub fn run(&mut self, seconds: f64) {
        let end = self.now + Duration::from_secs_f64(seconds);
        while let Some(next) = self.queue.first_entry().filter(|next| next.key().0 <= end) {
            let ((now, _), (index, action)) = next.remove_entry();
            self.now = now;
            match (self.nodes[index].mode, action) {
                (Mode::Running, Action::Tick) if self.nodes[index].tick == Some(now) => {
                    self.nodes[index].tick = None;
                    self.with(index, Membership::tick);
                }
                (Mode::Running, Action::Deliver { from, packet }) => {
                    let from = self.id(from);
                    self.with(index, |membership, now| membership.receive(now, from, &packet));
                }
                _ => {}
            }
        }
        self.now = end;
    }

    /// `subject` as `observer` sees it.
    pub fn member(&self, observer: usize, subject: usize) -> Member {
        let members = self.nodes[observer].membership.view().members;
        members.into_iter().find(|member| member.node == self.id(subject)).unwrap()
    }

    /// The states that `observer` has reported for `subject`, in order.
    pub fn history(&self, observer: usize, subject: usize) -> Vec<State> {
        let changes =
            self.changes().filter(|change| (change.observer, change.subject) == (observer, subject));
        changes.map(|change| change.state).collect()
    }

    pub fn changes(&self) -> impl Iterator<Item = Change> {
        self.events.iter().filter_map(|(time, observer, event)| match *event {
            Event::Changed { node, state } => {
                Some(Change { time: *time, observer: *observer, subject: self.index(node), state })
            }
            _ => None,
        })
    }

    /// A packet takes 1 to 5 ms.
    fn transmit(&mut self, from: usize, to: usize, action: Action) {
        let broken = self.broken_link.is_some_and(|link| link.contains(&from) && link.contains(&to));
        if !broken && self.nodes[from].side == self.nodes[to].side && !self.rng.random_bool(self.loss) {
            let delay = Duration::from_micros(self.rng.random_range(1000..=5000));
            self.schedule(self.now + delay, to, action);
        }
    }

    fn schedule(&mut self, time: Duration, index: usize, action: Action) {
        self.queued += 1;
        self.queue.insert((time, self.queued), (index, action));
    }
}

#[derive(Debug)]
pub struct Change {
    pub time: Duration,
    pub observer: usize,
    pub subject: usize,
    pub state: State,
}

impl Node {
    fn new(index: usize, rng: &mut ChaCha8Rng) -> Self {
        let identity = Arc::new(Identity::from_bytes(&rng.random()));
        let (peer_address, http_address) = (format!("node-{index}:1"), format!("node-{index}:2"));
        let peer = Peer { node: identity.node_id(), peer_address, http_address };
        let membership =
            Membership::new(identity.clone(), peer.clone(), Config::default(), 0, Duration::ZERO);
        Self { identity, peer, membership, mode: Mode::Stopped, side: 0, tick: None }
    }
}
