//! One node's view of the members, and the timers that change it.

use std::collections::BTreeMap;
use std::mem;
use std::sync::Arc;
use std::time::Duration;

use foca::Message;
use rand::SeedableRng;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use tensor_chain::encoding::Encode;
use tensor_chain::hash::Hash;
use tensor_chain::{Identity, NodeId};
use tensor_cluster::api::Peer;

use super::local_clock::LocalClock;
use super::packet::{Packet, Update, header};
use super::prober::{Output, Prober};
use super::record::{Id, Record, Status, hash_addresses};
use super::{Config, Event, Member, Partition, State, Statistics, View};

/// Another member. Times are on the local clock.
#[derive(Debug)]
pub(super) struct Other {
    pub(super) member: Member,
    /// The hash of its addresses in the roster.
    pub(super) addresses: Hash,
    pub(super) record: Option<Record>,
}

impl Other {
    pub(super) const fn id(&self) -> Id {
        Id { node: self.member.node, incarnation: self.member.incarnation }
    }
}

/// The failure detector of one node.
///
/// `now` is monotonic time since any fixed origin. After each call that takes it, send
/// [`take_packets`](Self::take_packets), handle [`take_events`](Self::take_events), and call [`tick`](Self::tick)
/// at [`next_tick`](Self::next_tick). Packets may be lost, duplicated or reordered.
#[derive(Debug)]
pub struct Membership {
    identity: Arc<Identity>,
    config: Config,
    rng: ChaCha8Rng,
    /// This node at the addresses that it listens on.
    pub(super) own: Peer,
    /// This node as the roster has it, and whether it votes.
    listed: Option<(Peer, bool)>,
    /// The roster has had this node at its own addresses. Any others after that are the operator's choice.
    registered: bool,
    pub(super) record: Option<Record>,
    root: Hash,
    pub(super) others: BTreeMap<NodeId, Other>,
    /// When each suspect becomes failed.
    suspects: BTreeMap<NodeId, Duration>,
    pub(super) prober: Prober,
    /// The direct probe in flight: its target, its number and the real time when it was sent.
    pub(super) probe: Option<(NodeId, u8, Duration)>,
    pub(super) clock: LocalClock,
    next_round: Duration,
    packets: Vec<(NodeId, Vec<u8>)>,
    pub(super) events: Vec<Event>,
    pub(super) statistics: Statistics,
}

impl Membership {
    /// Starts with an empty roster. `own` has the addresses at which others can reach this node now.
    pub fn new(identity: Arc<Identity>, own: Peer, config: Config, seed: u64, now: Duration) -> Self {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let node = identity.node_id();
        Self {
            prober: Prober::new(Id { node, incarnation: 0 }, config, &mut rng),
            identity,
            config,
            rng,
            own: Peer { node, ..own },
            listed: None,
            registered: false,
            record: None,
            root: Hash::default(),
            others: BTreeMap::new(),
            suspects: BTreeMap::new(),
            probe: None,
            clock: LocalClock::new(now),
            next_round: config.probe_interval(),
            packets: Vec::new(),
            events: Vec::new(),
            statistics: Statistics::default(),
        }
    }

    /// Sets Raft's members, each with whether it votes. New ones start as healthy, and removed ones are forgotten.
    /// If the roster has this node at other addresses than its own, it announces the move until the roster agrees.
    pub fn set_roster(&mut self, now: Duration, roster: impl IntoIterator<Item = (Peer, bool)>) {
        self.advance(now);
        let mut roster: BTreeMap<_, _> = roster.into_iter().map(|entry| (entry.0.node, entry)).collect();
        self.listed = roster.remove(&self.own.node);
        self.registered |= self.listed.as_ref().is_some_and(|(listed, _)| *listed == self.own);
        for other in self.others.values().filter(|other| !roster.contains_key(&other.member.node)) {
            self.prober.forget(other.id());
        }
        self.others.retain(|node, _| roster.contains_key(node));
        self.suspects.retain(|node, _| roster.contains_key(node));
        for (node, (peer, voter)) in roster {
            let addresses = hash_addresses(&peer);
            let other = self.others.entry(node).or_insert_with(|| {
                self.prober.apply(Id { node, incarnation: 0 }, foca::State::Alive, false);
                let member = Member::listed(node, voter);
                Other { member, addresses, record: None }
            });
            (other.member.voter, other.addresses) = (voter, addresses);
        }
        let status = self.status();
        let announced = self.record.as_ref().map_or(&Status::Alive, |record| &record.status);
        if status != *announced && !self.has_left() {
            self.renew(self.prober.id().incarnation, status);
        }
        self.flush(now);
    }

    /// Sets the root of this node's CRDT store, which every packet carries.
    pub const fn set_root(&mut self, root: Hash) {
        self.root = root;
    }

    /// When [`tick`](Self::tick) is next due. A much later call makes the node consider itself slow.
    pub fn next_tick(&self) -> Duration {
        self.clock.real_time_of(self.next_timer())
    }

    /// Runs the timers that are due.
    pub fn tick(&mut self, now: Duration) {
        self.advance(now);
        self.prober.run_timers();
        let local = self.clock.now();
        let expired = self.suspects.iter().filter(|(_, deadline)| **deadline <= local);
        for node in expired.map(|(node, _)| *node).collect::<Vec<_>>() {
            self.set_state(node, State::Failed);
        }
        if self.next_round <= local {
            self.next_round = local + self.config.probe_interval();
            self.clock.recover();
            if !self.has_left() {
                self.contact_doubtful_members();
            }
        }
        self.flush(now);
    }

    /// Notes the wall time that a member gave at some moment within `during`, on this node's wall clock.
    pub(crate) fn told_time(&mut self, node: NodeId, theirs_ms: u64, during: [u64; 2]) {
        let nearest = theirs_ms.max(during[0]).min(during[1]);
        if let Some(other) = self.others.get_mut(&node) {
            other.member.clock_offset_ms = theirs_ms.checked_signed_diff(nearest);
        }
    }

    /// Tells every member that this node is shutting down. Afterwards it sends and receives nothing.
    pub fn leave(&mut self, now: Duration) {
        self.advance(now);
        if !self.has_left() {
            self.renew(self.prober.id().incarnation, Status::Left);
            for node in self.others.keys().copied().collect::<Vec<_>>() {
                self.send(node, Message::Gossip, Vec::new());
            }
        }
    }

    /// The packets to send, each with its receiver.
    pub fn take_packets(&mut self) -> Vec<(NodeId, Vec<u8>)> {
        mem::take(&mut self.packets)
    }

    /// The news since the last call, oldest first.
    pub fn take_events(&mut self) -> Vec<Event> {
        mem::take(&mut self.events)
    }

    /// The members as this node sees them.
    pub fn view(&self) -> View {
        let own = self.listed.as_ref().map(|&(_, voter)| Member {
            state: if self.has_left() { State::Left } else { State::Healthy },
            incarnation: self.prober.id().incarnation,
            root: Some(self.root),
            heard: true,
            ..Member::listed(self.own.node, voter)
        });
        let mut members: Vec<_> = self.others.values().map(|other| other.member.clone()).chain(own).collect();
        members.sort_by_key(|member| member.node);
        View { partition: Partition::of(&members), members }
    }

    /// Counts since the start.
    pub const fn statistics(&self) -> Statistics {
        Statistics { slowness: self.clock.slowness(), ..self.statistics }
    }

    fn next_timer(&self) -> Duration {
        self.suspects.values().copied().chain(self.prober.next_timer()).fold(self.next_round, Duration::min)
    }

    pub(super) fn advance(&mut self, now: Duration) {
        self.clock.advance(now, self.next_timer(), self.config.probe_timeout() / 2);
        self.prober.set_time(self.clock.now());
    }

    /// Asks every suspect for an answer, and one of the failed or left members,
    /// which is how the sides of a partition find each other again.
    fn contact_doubtful_members(&mut self) {
        let (mut asked, mut gone) = (Vec::new(), Vec::new());
        for (&node, other) in &self.others {
            match other.member.state {
                State::Healthy => {}
                State::Suspect => asked.push(node),
                State::Failed | State::Left => gone.push(node),
            }
        }
        asked.extend(gone.choose(&mut self.rng));
        for node in asked {
            self.send(node, Message::Announce, Vec::new());
        }
    }

    /// Suspects a healthy member, unless it has refuted since that incarnation.
    pub(super) fn suspect(&mut self, id: Id) {
        let applies = |other: &Other| other.id() == id && other.member.state == State::Healthy;
        if self.others.get(&id.node).is_some_and(applies) {
            self.prober.apply(id, foca::State::Suspect, true);
            self.set_state(id.node, State::Suspect);
        }
    }

    pub(super) fn set_state(&mut self, node: NodeId, state: State) {
        let Some(other) = self.others.get_mut(&node).filter(|other| other.member.state != state) else {
            return;
        };
        other.member.state = state;
        self.suspects.remove(&node);
        match state {
            State::Suspect => {
                self.statistics.suspicions += 1;
                self.suspects.insert(node, self.clock.now() + self.config.suspicion_timeout());
            }
            State::Failed => {
                self.statistics.failures += 1;
                self.prober.apply(other.id(), foca::State::Down, false);
            }
            State::Healthy | State::Left => {}
        }
        self.events.push(Event::Changed { node, state });
    }

    pub(super) fn has_left(&self) -> bool {
        self.record.as_ref().is_some_and(|record| record.status == Status::Left)
    }

    /// What a new record of this running node has to say.
    pub(super) fn status(&self) -> Status {
        match &self.listed {
            Some((listed, _)) if !self.registered && self.own.has_sound_addresses() => {
                Status::Moved { replaces: hash_addresses(listed), to: self.own.clone() }
            }
            _ => Status::Alive,
        }
    }

    /// Signs the incarnation that follows `previous`.
    pub(super) fn renew(&mut self, previous: u64, status: Status) {
        let record = Record::sign(&self.identity, previous + 1, status);
        self.prober.renew(record.id);
        self.record = Some(record);
    }

    /// Acts on what foca has produced.
    pub(super) fn flush(&mut self, now: Duration) {
        for output in self.prober.take_outputs() {
            match output {
                _ if self.has_left() => {}
                Output::Unanswered(id) => self.suspect(id),
                Output::Send(header, updates) if self.others.contains_key(&header.dst.node) => {
                    if let Message::Ping(number) = header.message {
                        self.probe = Some((header.dst.node, number, now));
                    }
                    self.send(header.dst.node, header.message, updates);
                }
                Output::Send(..) => {}
            }
        }
    }

    pub(super) fn send(&mut self, to: NodeId, message: Message<Id>, mut updates: Vec<Update>) {
        // foca may still be spreading news of a member that has been removed, or of this node's past.
        updates.retain(|update| {
            self.others.get(&update.id().node).is_some_and(|other| other.id() == *update.id())
        });
        let subjects = updates.iter().map(|update| update.id().node).filter(|node| *node != to).chain([to]);
        let records = subjects.filter_map(|node| self.others.get(&node)?.record.as_ref());
        let receiver = self.others.get(&to);
        let packet = Packet {
            header: header(
                self.prober.id(),
                receiver.map_or(Id { node: to, incarnation: 0 }, Other::id),
                message,
            ),
            doubts_receiver: receiver.is_some_and(|other| other.member.state != State::Healthy),
            root: self.root,
            records: records.chain(&self.record).cloned().collect(),
            updates,
        };
        self.statistics.packets_sent += 1;
        self.packets.push((to, packet.to_bytes()));
    }
}
