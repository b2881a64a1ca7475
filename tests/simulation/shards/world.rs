//! One run of a sharded cluster, from its founding to the checks at its end.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use tensor_chain::replicated::two_phase::AbortCause;
use tensor_chain::verdict::Refusal;
use tensor_cluster::Replica;
use tensor_cluster::api::{Peer, ReplicaStatus};
use tensor_shards::map::{ROOT, ShardId};
use tensor_shards::placement::REPLICAS;
use tokio::runtime::Runtime;
use tokio::task::JoinHandle;
use tokio::time::sleep;

use super::client::{Client, History, Outcome};
use super::node::{Node, replicas};
use super::planted::Planted;
use super::watcher::Watcher;
use super::workload::{Kind, Work};
use super::{MACHINES, SHARDS, checks};
use crate::bug::Bug;
use crate::faults::{Event, Faults};
use crate::machine::{Machine, Tuning, pass, runtime};
use crate::network::{Network, OUTSIDE};
use crate::random::Random;
use crate::world::{directory, explained};

/// Ticks with faults.
const TICKS: u64 = 6_000;
/// The same in a brief run.
const BRIEF_TICKS: u64 = 2_000;
/// Ticks between two requests for a rebalance. It is refused while a machine is down.
const REBALANCE_EVERY: u64 = 1_500;
/// Ticks that a cluster without faults has for whatever it is waited for.
const SETTLED_WITHIN: u64 = 20_000;

/// The result of a run.
pub struct Report {
    pub trace: String,
    /// How often each fault took effect, and how transactions ended.
    pub counts: BTreeMap<&'static str, u64>,
}

/// Runs a seed with random faults; the error says what does not hold, with the last events before.
pub fn run(seed: u64, bug: Option<Bug>) -> Result<Report, String> {
    run_as(seed, bug, |world| world.live(TICKS))
}

pub fn run_briefly(seed: u64, bug: Option<Bug>) -> Result<Report, String> {
    run_as(seed, bug, |world| world.live(BRIEF_TICKS))
}

pub fn run_as(
    seed: u64,
    bug: Option<Bug>,
    live: impl FnOnce(&mut World) -> Result<(), String>,
) -> Result<Report, String> {
    let root = directory();
    let mut world = World::new(seed, bug, root.path());
    explained(seed, &world.network.clone(), || world.found().and_then(|()| live(&mut world)))?;
    Ok(world.report())
}

pub struct World {
    pub network: Network,
    pub history: History,
    pub random: Random,
    now: u64,
    machines: Vec<Machine>,
    watcher: Watcher,
    planted: Option<Planted>,
    counts: BTreeMap<&'static str, u64>,
    clients: Vec<JoinHandle<()>>,
    outside: Runtime,
}

impl World {
    fn new(seed: u64, bug: Option<Bug>, root: &Path) -> Self {
        let mut random = Random::new(seed);
        let (snapshot_every, keep_entries) = (random.of(15..80), random.of(0..10));
        let tuning = Tuning { snapshot_every, keep_entries, is_sharded: true, bug };
        Self {
            network: Network::new(random.fork()),
            history: History::default(),
            machines: (0..MACHINES).map(|place| Machine::new(place, root, random.fork(), tuning)).collect(),
            random,
            now: 0,
            watcher: Watcher::default(),
            planted: bug.map(Planted::new),
            counts: BTreeMap::new(),
            clients: Vec::new(),
            outside: runtime(),
        }
    }

    /// Creates the shards on one machine, and lets the others join as an operator would.
    fn found(&mut self) -> Result<(), String> {
        (0..MACHINES).try_for_each(|place| self.happen(&Event::Start(place)))?;
        let first = self.machines[0].running.as_ref().ok_or("the first machine does not run")?;
        first.spawn(found(Node::of(first), self.machines.iter().map(Machine::peer).collect()));
        self.settle()
    }

    fn live(&mut self, ticks: u64) -> Result<(), String> {
        for _ in 0..self.random.of(3..7) {
            let place = self.random.index(MACHINES);
            let client = self.client(place);
            self.clients.push(self.outside.spawn(client.run()));
        }
        let mut faults = Faults::new(self.random.fork(), MACHINES);
        for tick in 1..=ticks {
            let shard = self.random.of(0..SHARDS.into()) as ShardId;
            for event in faults.at(tick, self.leader(shard).map(|(place, _)| place)) {
                self.happen(&event)?;
            }
            if tick.is_multiple_of(REBALANCE_EVERY) {
                self.rebalance();
            }
            self.tick()?;
        }
        Event::recovery(MACHINES).try_for_each(|event| self.happen(&event))?;
        // A shard refuses a transaction that seems older than one that it has forgotten.
        let latest = self.machines.iter().map(|machine| machine.clock.latest_ms()).max().unwrap();
        self.machines.iter().for_each(|machine| machine.clock.set(latest));
        let calm = self.now;
        self.until("no transaction commits", |world| {
            let sent = &world.history.lock().sent;
            sent.iter().any(|sent| sent.began > calm && matches!(sent.outcome, Outcome::Committed(_)))
        })?;
        self.end()
    }

    fn rebalance(&self) {
        let leader = self.leader(ROOT).and_then(|(place, _)| self.machines[place].running.as_ref());
        if let Some(leader) = leader {
            let placement = Node::of(leader).placement;
            leader.spawn(async move { drop(placement.rebalance().await) });
        }
    }

    /// Starts one transaction, by a new client.
    pub fn transact(&mut self, place: usize, work: Work) {
        let mut client = self.client(place);
        self.clients.push(self.outside.spawn(async move { client.transact(work).await }));
    }

    fn client(&mut self, place: usize) -> Client {
        Client::new(self.clients.len(), place, self.network.clone(), self.history.clone(), self.random.fork())
    }

    pub fn happen(&mut self, event: &Event) -> Result<(), String> {
        self.network.line(format_args!("{event:?}"));
        if let (true, Some(name)) = (event.apply(&mut self.machines, &self.network)?, event.name()) {
            self.count(name);
        }
        Ok(())
    }

    pub fn count(&mut self, name: &'static str) {
        *self.counts.entry(name).or_default() += 1;
    }

    pub fn tick(&mut self) -> Result<(), String> {
        self.now += 1;
        for (place, arrival) in self.network.arrivals(self.now) {
            arrival(if place == OUTSIDE { None } else { self.machines[place].running.as_ref() });
        }
        for machine in &mut self.machines {
            machine.tick();
            if let Some(planted) = &mut self.planted {
                planted.tick(machine);
            }
            self.watcher.check(self.now, machine)?;
        }
        pass(&self.outside);
        Ok(())
    }

    /// Runs until the condition holds, which it must within [`SETTLED_WITHIN`].
    pub fn until(&mut self, otherwise: &str, is: impl Fn(&Self) -> bool) -> Result<(), String> {
        for _ in 0..SETTLED_WITHIN {
            if is(self) {
                return Ok(());
            }
            self.tick()?;
        }
        let describe = |(shard, replica): (ShardId, Replica)| {
            format!(
                "\nshard {shard}: {:?}, {:?}",
                replica.status(),
                replica.replicated().shard_status().pending
            )
        };
        let all: String = self.machines.iter().flat_map(replicas).map(describe).collect();
        Err(format!("Liveness: {otherwise} after {SETTLED_WITHIN} ticks{all}"))
    }

    /// A machine that believes it leads the shard, and its replica.
    pub fn leader(&self, shard: ShardId) -> Option<(usize, Replica)> {
        self.machines.iter().find_map(|machine| {
            let led = replicas(machine).find(|(of, replica)| *of == shard && replica.leads());
            led.map(|(_, replica)| (machine.place, replica))
        })
    }

    pub fn is_idle(&self) -> bool {
        self.clients.iter().all(JoinHandle::is_finished)
    }

    /// Waits until the clients have finished, no lock is left, and the replicas are where the map wants them.
    pub fn settle(&mut self) -> Result<(), String> {
        self.until("clients wait for ever", Self::is_idle)?;
        self.until("locks remain, or replicas do not catch up", |world| {
            world.now.is_multiple_of(8) && (0..SHARDS).all(|shard| world.settled(shard).is_some())
        })
    }

    /// The replicas of a shard, if they are the wanted ones, have applied the whole log, and hold no lock.
    fn settled(&self, shard: ShardId) -> Option<Vec<Replica>> {
        let (place, leader) = self.leader(shard)?;
        let map = Node::of(self.machines[place].running.as_ref()?).shards.map()?;
        let all = self.machines.iter().flat_map(replicas);
        let group: Vec<_> = all.filter(|(of, _)| *of == shard).map(|(_, replica)| replica).collect();
        let goal = leader.status();
        let voters = goal.members.iter().filter(|member| member.voter).map(|member| member.peer.node);
        let is_placed = group.len() == if shard == ROOT { MACHINES } else { REPLICAS }
            && map.voters(shard).len() == REPLICAS
            && *map.voters(shard) == voters.collect();
        let is_current = |replica: &Replica| {
            let status = replica.status();
            (status.applied, &status.leader) == (goal.last_log, &goal.leader)
        };
        let is_free = leader.replicated().shard_status().pending.is_empty();
        (is_placed && is_free && group.iter().all(is_current)).then_some(group)
    }

    /// Lets everything come to rest, and judges the result.
    pub fn end(&mut self) -> Result<(), String> {
        self.history.lock().is_over = true;
        self.settle()?;
        let mut chains = Vec::new();
        for shard in 0..SHARDS {
            let group = self.settled(shard).ok_or("a shard is no longer settled")?;
            let end = |status: ReplicaStatus| (status.height, status.tip_hash, status.state_hash);
            let ends: Vec<_> = group.iter().map(Replica::status).map(end).collect();
            if ends.iter().any(|end| *end != ends[0]) {
                return Err(format!("EqualState: after the same entries, shard {shard} is at {ends:?}"));
            }
            let chain = group[0].chain();
            chain
                .verify_full()
                .map_err(|error| format!("the chain of shard {shard} is not sound: {error}"))?;
            chains.push(chain);
        }
        checks::check(&chains, &self.history.lock())
    }

    fn report(&self) -> Report {
        let (records, mut counts) = (self.history.lock(), self.counts.clone());
        for sent in &records.sent {
            let name = match (&sent.outcome, sent.work.kind) {
                (Outcome::Committed(_), Kind::Transfer(_)) => "transfer",
                (Outcome::Committed(_), Kind::Shift) => "shift",
                (Outcome::Committed(_), Kind::Audit) => "audit",
                (Outcome::Refused(Refusal::Rejected(_)), _) => "conflict",
                (Outcome::Refused(Refusal::Aborted(AbortCause::Deadlock)), _) => "deadlock",
                (Outcome::Refused(_), _) => "other abort",
                (Outcome::Unknown | Outcome::Unexpected(_), _) => "unknown",
            };
            *counts.entry(name).or_default() += 1;
        }
        counts.insert("cut", records.cuts.len() as u64);
        counts.insert("moved replica", replicas(&self.machines[MACHINES - 1]).skip(1).count() as u64);
        counts.insert("tick", self.now);
        Report { trace: self.network.trace(|trace| trace.hash()), counts }
    }
}

async fn found(node: Node, peers: Vec<Peer>) {
    let (root, pause) = (node.shards.root().replica(), Duration::from_millis(10));
    root.initialize(peers[..1].to_vec()).await.unwrap();
    while !root.replicated().has_begun() {
        sleep(pause).await;
    }
    node.placement.create(SHARDS).await.unwrap();
    for peer in &peers[1..] {
        root.add_learner(peer.clone()).await.unwrap();
    }
    for peer in &peers[1..REPLICAS] {
        // Refused until the leader has heard from it.
        while root.promote_by_force(peer.node).await.is_err() {
            sleep(pause).await;
        }
    }
}
