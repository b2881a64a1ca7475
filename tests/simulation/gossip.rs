//! Gossip on every machine: writes to the CRDT store during the faults, and what all members must hold afterwards.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use tensor_chain::{Clock, Identity};
use tensor_cluster::Replica;
use tensor_cluster::api::{Member, Peer};
use tensor_cluster::multiplexer::ServiceId;
use tensor_gossip::crdt::{Operation, Value, Vector};
use tensor_gossip::members::State;
use tensor_gossip::service::{Config, Gossip, Host, Links};
use tensor_gossip::store::Store;

use crate::machine::{Machine, Running, WallClock};
use crate::random::Random;

/// Ticks between two writes.
const WRITE_EVERY: u64 = 100;
/// Additions that share a counter. Each has its own digit in base 4, which shows how often it was counted.
const DIGITS: usize = 30;
const LOG: &str = "log";
const PATTERN: &str = "pattern";

struct ReplicaHost {
    replica: Replica,
    clock: Arc<WallClock>,
}

impl Host for ReplicaHost {
    fn members(&self) -> Vec<Member> {
        self.replica.watch_cluster().now().members
    }

    fn now_ms(&self) -> u64 {
        self.clock.now_ms()
    }
}

/// Starts gossip beside a replica, on the current runtime. Its timers are short, so that a run sees failures declared
/// and checkpoints made.
pub fn start(
    me: Peer,
    identity: Arc<Identity>,
    store: Store,
    replica: &Replica,
    clock: Arc<WallClock>,
    seed: u64,
) -> Gossip {
    let mut config = Config::new(me);
    config.probe_interval = Duration::from_millis(400);
    config.suspicion_timeout = Some(Duration::from_millis(800));
    config.repair_interval = Duration::from_millis(400);
    config.checkpoint_interval = Duration::from_millis(1_500);
    config.request_timeout = Duration::from_secs(1);
    (config.seed, config.inline_io) = (Some(seed), true);
    let links = Links { gossip: replica.link(ServiceId::Gossip), repair: replica.link(ServiceId::Repair) };
    let host = Arc::new(ReplicaHost { replica: replica.clone(), clock });
    let gossip = Gossip::start(config, identity, store, links, host).unwrap();
    replica.register(ServiceId::Gossip, gossip.gossip_service());
    replica.register(ServiceId::Repair, gossip.repair_service());
    gossip
}

/// A write. Its number makes it recognisable in the store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Change {
    Add,
    Append,
    Cite,
    /// Creates a register that no other write sets.
    Create,
    /// Deletes the register of the write with this number.
    Delete(usize),
}

impl Change {
    fn key(self, number: usize) -> String {
        match self {
            Self::Add => format!("counter-{}", number / DIGITS),
            Self::Append => LOG.to_owned(),
            Self::Cite => PATTERN.to_owned(),
            Self::Create => format!("register-{number}"),
            Self::Delete(created) => Self::Create.key(created),
        }
    }

    fn operation(self, number: usize) -> Operation {
        let mark = number.to_string();
        match self {
            Self::Add => Operation::Add(1 << (2 * (number % DIGITS))),
            Self::Append => Operation::Append(mark.into_bytes()),
            Self::Cite => {
                let vector = Vector::round(&[1.0, (number % 7) as f32 - 3.0], None, None).unwrap();
                Operation::Pattern { vector, confidence: 0.5, citations: vec![mark] }
            }
            Self::Create => Operation::Set(mark.into_bytes()),
            Self::Delete(_) => Operation::Delete,
        }
    }

    /// How often its effect is in a store.
    fn times_in(self, number: usize, gossip: &Gossip) -> usize {
        let mark = number.to_string();
        match (self, gossip.get(&self.key(number)).and_then(|entry| entry.value())) {
            (Self::Delete(_), value) => usize::from(value.is_none()),
            (_, Some(Value::Counter(sum))) => (sum >> (2 * (number % DIGITS))) as usize % 4,
            (_, Some(Value::Log(log))) => log.iter().filter(|item| item.value == mark.as_bytes()).count(),
            (_, Some(Value::Pattern(pattern))) => usize::from(pattern.citations.contains(&mark)),
            (_, Some(Value::Register(value))) => usize::from(value == mark.as_bytes()),
            (_, None) => 0,
        }
    }
}

/// Writes at any machine that runs, whether or not it reaches a quorum.
pub struct Writer {
    random: Random,
    /// By number.
    changes: Vec<Change>,
    /// The numbers of those that were acknowledged and changed something, and at which machine.
    acknowledged: Arc<Mutex<BTreeMap<usize, usize>>>,
}

impl Writer {
    pub fn new(random: Random) -> Self {
        Self { random, changes: Vec::new(), acknowledged: Arc::default() }
    }

    /// Starts the write of this tick, if there is one.
    pub fn at(&mut self, now: u64, machines: &[Machine]) {
        if !now.is_multiple_of(WRITE_EVERY) {
            return;
        }
        let place = self.random.index(machines.len());
        let Some(running) = &machines[place].running else { return };
        let number = self.changes.len();
        let created: Vec<_> = (0..number).filter(|&n| self.changes[n] == Change::Create).collect();
        let mut choices = vec![Change::Add, Change::Append, Change::Cite, Change::Create];
        choices.extend(self.random.pick(&created).map(Change::Delete));
        let change = self.random.pick(&choices).unwrap();
        self.changes.push(change);
        let (gossip, acknowledged) = (running.gossip.clone(), Arc::clone(&self.acknowledged));
        running.spawn(async move {
            let written = gossip.write(&change.key(number), change.operation(number), None).await;
            if written.is_ok_and(|written| written.delta.is_some()) {
                acknowledged.lock().unwrap().insert(number, place);
            }
        });
    }

    pub fn acknowledged(&self) -> MutexGuard<'_, BTreeMap<usize, usize>> {
        self.acknowledged.lock().unwrap()
    }

    /// No write counts twice, and one that a machine of `lasting` acknowledged counts once. So a deleted key stays
    /// deleted.
    pub fn check(&self, gossip: &Gossip, lasting: &BTreeSet<usize>) -> Result<(), String> {
        let acknowledged = self.acknowledged();
        for (number, &change) in self.changes.iter().enumerate() {
            let (place, times) = (acknowledged.get(&number), change.times_in(number, gossip));
            let is_owed = place.is_some_and(|place| lasting.contains(place))
                && !self.changes.contains(&Change::Delete(number));
            if times > 1 || (is_owed && times == 0) {
                return Err(format!(
                    "CrdtOnce: write {number}, {change:?}, acknowledged by machine {place:?}, counts {times} times"
                ));
            }
        }
        Ok(())
    }
}

/// Whether the members have one root and one checkpoint, and each finds all the others healthy.
pub fn converged(members: &[&Running]) -> bool {
    let states: BTreeSet<_> =
        members.iter().map(|Running { gossip, .. }| (gossip.status().root, epoch(gossip))).collect();
    let finds_healthy = |member: &&Running| {
        let view = member.within(|| member.gossip.members()).members;
        members
            .iter()
            .all(|other| view.iter().any(|m| m.node == other.gossip.node() && m.state == State::Healthy))
    };
    states.len() == 1 && members.iter().all(finds_healthy)
}

/// The number of checkpoints so far.
pub fn epoch(gossip: &Gossip) -> u64 {
    gossip.status().checkpoint.map_or(0, |checkpoint| checkpoint.epoch)
}
