//! One simulated run: advances the machines, network, clients, operator and faults in steps of a virtual millisecond,
//! and checks the outcome.

use std::collections::{BTreeMap, BTreeSet};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use tensor_chain::ConflictCause;
use tensor_cluster::api::{ReplicaStatus, Role};
use tokio::runtime::Runtime;

use crate::additions;
use crate::bug::Bug;
use crate::client::{Client, Outside};
use crate::faults::{Event, Faults};
use crate::gossip::{self, Writer};
use crate::history::{Action, History, Operation, Outcome};
use crate::invariants::{CALM, Invariants};
use crate::linearizable;
use crate::machine::{Machine, Running, Tuning, pass, runtime};
use crate::network::{Network, OUTSIDE};
use crate::operator::{Deeds, Operator};
use crate::outcomes::{acknowledged_stays, exactly_once, reads_are_of_their_height};
use crate::random::Random;
use crate::transactions;

/// Ticks with faults.
pub const TICKS: u64 = 10_000;
/// Ticks within which a write succeeds once the faults are over: ten of the longest election timeouts.
const LIVE_WITHIN: u64 = 10 * 500;
/// Ticks that nodes then have to catch up with each other, and clients to finish.
const SETTLED_WITHIN: u64 = 20_000;
/// A run with fewer acknowledged writes has shown nothing.
const FEWEST_WRITES: usize = 10;

/// The result of a run.
#[derive(Debug)]
pub struct Report {
    pub trace: String,
    pub acknowledged: usize,
    pub reads: usize,
    pub unknown: usize,
    /// How often each fault took effect and each deed was done.
    pub counts: BTreeMap<&'static str, u64>,
}

/// Runs a seed; the error says what does not hold, with the last events before.
pub fn run(seed: u64, bug: Option<Bug>) -> Result<Report, String> {
    run_as(seed, bug, World::live)
}

/// Runs a seed whose only fault is a slow disk, on the leader or on all nodes.
pub fn run_on_slow_disks(seed: u64, all: bool) -> Result<Report, String> {
    run_as(seed, None, |world| world.live_on_slow_disks(all))
}

fn run_as(
    seed: u64,
    bug: Option<Bug>,
    live: impl FnOnce(&mut World) -> Result<(), String>,
) -> Result<Report, String> {
    let root = directory();
    let mut world = World::new(seed, bug, root.path());
    explained(seed, &world.network.clone(), || live(&mut world))?;
    Ok(world.report())
}

/// Puts the last events before a run's violation. A panic is a violation too.
pub fn explained(
    seed: u64,
    network: &Network,
    run: impl FnOnce() -> Result<(), String>,
) -> Result<(), String> {
    let result = catch_unwind(AssertUnwindSafe(run)).unwrap_or_else(|panic| {
        let text = panic.downcast_ref::<String>().map(String::as_str);
        let text = text.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("?");
        Err(format!("panic: {text}"))
    });
    result.map_err(|violation| {
        let lines = network.trace(|trace| trace.lines());
        format!("{lines}seed {seed} after {} ticks: {violation}", network.now())
    })
}

/// Memory where there is a file system in it: what is lost in a crash is simulated, so nothing has to be synced.
pub fn directory() -> tempfile::TempDir {
    let memory = Path::new("/dev/shm");
    tempfile::tempdir_in(if memory.is_dir() { memory.to_owned() } else { std::env::temp_dir() }).unwrap()
}

struct World {
    now: u64,
    network: Network,
    history: History,
    machines: Vec<Machine>,
    faults: Faults,
    crdt: Writer,
    invariants: Invariants,
    counts: BTreeMap<&'static str, u64>,
    deeds: Deeds,
    over: Arc<AtomicBool>,
    removed: Arc<Mutex<BTreeSet<usize>>>,
    dismissed: Arc<Mutex<BTreeSet<usize>>>,
    tasks: Vec<tokio::task::JoinHandle<()>>,
    outside: Runtime,
}

impl World {
    fn new(seed: u64, bug: Option<Bug>, root: &Path) -> Self {
        let mut random = Random::new(seed);
        let network = Network::new(random.fork());
        let voters = if random.percent(70) { 3 } else { 5 };
        let count = voters + random.index(3);
        let tuning = Tuning {
            snapshot_every: random.of(30..300),
            keep_entries: random.of(0..40),
            is_sharded: false,
            bug,
        };
        let machines: Vec<_> =
            (0..count).map(|place| Machine::new(place, root, random.fork(), tuning)).collect();
        let outside = runtime();
        let mut world = Self {
            now: 0,
            network,
            history: History::default(),
            faults: Faults::new(random.fork(), count),
            crdt: Writer::new(random.fork()),
            machines,
            invariants: Invariants::default(),
            counts: BTreeMap::new(),
            deeds: Deeds::default(),
            over: Arc::default(),
            removed: Arc::default(),
            dismissed: Arc::default(),
            tasks: Vec::new(),
            outside,
        };
        world.found(voters, &mut random);
        world
    }

    /// Starts all machines, makes some of them a cluster, and lets clients and operator begin.
    fn found(&mut self, voters: usize, random: &mut Random) {
        for machine in &mut self.machines {
            machine.start(&self.network).unwrap();
        }
        let peers: Vec<_> = self.machines.iter().map(Machine::peer).collect();
        let members = peers[..voters].to_vec();
        if let Some(running) = &self.machines[0].running {
            let replica = running.replica.clone();
            running.spawn(async move { replica.initialize(members).await.unwrap() });
        }
        let (network, history) = (self.network.clone(), self.history.clone());
        let outside =
            Outside { network, history, machines: self.machines.len(), over: Arc::clone(&self.over) };
        for number in 0..random.of(3..7) {
            let client = Client::new(number, outside.clone(), random.fork());
            self.tasks.push(self.outside.spawn(client.run()));
        }
        let (deeds, removed) = (self.deeds.clone(), Arc::clone(&self.removed));
        let dismissed = Arc::clone(&self.dismissed);
        let operator = Operator { outside, random: random.fork(), peers, deeds, removed, dismissed };
        self.tasks.push(self.outside.spawn(operator.run()));
    }

    fn live(&mut self) -> Result<(), String> {
        for _ in 0..TICKS {
            let leader = self.leader();
            for event in self.faults.at(self.now, leader) {
                self.happen(event)?;
            }
            self.crdt.at(self.now, &self.machines);
            self.tick()?;
        }
        self.end()
    }

    /// Ends the faults, lets the clients finish, and checks the outcome.
    fn end(&mut self) -> Result<(), String> {
        self.calm()?;
        let calm = self.now;
        self.until(LIVE_WITHIN, "Liveness: no write was acknowledged", |world| {
            world.history.acknowledged_since(calm) > 0
        })?;
        self.over.store(true, Ordering::Relaxed);
        self.until(SETTLED_WITHIN, "Liveness: clients wait for ever", |world| {
            world.tasks.iter().all(tokio::task::JoinHandle::is_finished)
        })?;
        self.until(SETTLED_WITHIN, "Liveness: nodes do not catch up", Self::settled)?;
        self.judge()?;
        self.converge()
    }

    /// The members' CRDT stores become equal, and hold what was acknowledged.
    fn converge(&mut self) -> Result<(), String> {
        // A store refuses stamps from the future, so the clocks must first reach the latest one.
        let latest = self.machines.iter().map(|machine| machine.clock.latest_ms()).max().unwrap();
        self.machines.iter().for_each(|machine| machine.clock.set(latest));
        let leader = self.leader().and_then(|place| self.machines[place].replica()).ok_or("no leader")?;
        let members = leader.status().members;
        let places: BTreeSet<_> =
            members.iter().filter_map(|member| self.network.place_of(member.peer.node)).collect();
        self.until(SETTLED_WITHIN, "Convergence: the members' stores or views differ", |world| {
            gossip::converged(&world.running_at(&places))
        })?;
        let lasting = &places - &self.dismissed.lock().unwrap_or_else(PoisonError::into_inner);
        self.running_at(&places).into_iter().try_for_each(|member| self.crdt.check(&member.gossip, &lasting))
    }

    fn running_at(&self, places: &BTreeSet<usize>) -> Vec<&Running> {
        places.iter().filter_map(|&place| self.machines[place].running.as_ref()).collect()
    }

    fn live_on_slow_disks(&mut self, all: bool) -> Result<(), String> {
        // The last to be let in was the operator: who leads is not for him to say.
        self.tasks.pop().ok_or("no operator")?.abort();
        let leads = |world: &Self| world.leader().is_some();
        self.until(LIVE_WITHIN, "Liveness: nobody leads", leads)?;
        self.pass(2 * CALM)?;
        let leader = self.leader().ok_or("nobody leads")?;
        let sick: Vec<usize> = if all { (0..self.machines.len()).collect() } else { vec![leader] };
        for place in sick {
            self.happen(Event::SlowDisk(place, 200))?;
        }
        if !all {
            let moved = |world: &Self| world.leader().is_some_and(|place| place != leader);
            self.until(CALM, "the leader with the slow disk leads on", moved)?;
        }
        let leader = self.leader();
        self.pass(4 * CALM)?;
        if self.leader() != leader {
            return Err(format!("the leadership went on from {leader:?} to {:?}", self.leader()));
        }
        self.end()
    }

    fn pass(&mut self, ticks: u64) -> Result<(), String> {
        (0..ticks).try_for_each(|_| self.tick())
    }

    fn tick(&mut self) -> Result<(), String> {
        self.now += 1;
        for (place, arrival) in self.network.arrivals(self.now) {
            arrival(if place == OUTSIDE { None } else { self.machines[place].running.as_ref() });
        }
        for machine in &mut self.machines {
            machine.tick();
        }
        pass(&self.outside);
        self.retire();
        self.invariants.check(&self.machines, &self.network)?;
        self.history.first_wrong().map_or(Ok(()), Err)
    }

    /// Nodes that were removed are switched off some time or other.
    fn retire(&mut self) {
        let removed = self.removed.lock().unwrap_or_else(PoisonError::into_inner).clone();
        for place in removed.into_iter().filter(|_| self.now.is_multiple_of(512)) {
            if self.machines[place].running.is_some() {
                self.network.line(format_args!("machine {place} is retired"));
                self.machines[place].crash();
                self.invariants.crashed(place);
            }
        }
    }

    fn happen(&mut self, event: Event) -> Result<(), String> {
        let retired = self.removed.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let name = event.name();
        self.network.line(format_args!("{event:?}"));
        let took_effect = match event {
            Event::Start(place) | Event::LoseIndex(place) if retired.contains(&place) => false,
            _ => event.apply(&mut self.machines, &self.network)?,
        };
        if let (Event::Crash(place), true) | (Event::Stop(place), _) = (&event, took_effect) {
            self.invariants.crashed(*place);
        }
        if let (Some(name), true) = (name, took_effect) {
            *self.counts.entry(name).or_default() += 1;
        }
        Ok(())
    }

    /// The faults are over.
    fn calm(&mut self) -> Result<(), String> {
        self.network.line(format_args!("the faults are over"));
        Event::recovery(self.machines.len()).try_for_each(|event| self.happen(event))
    }

    fn until(&mut self, ticks: u64, otherwise: &str, is: impl Fn(&Self) -> bool) -> Result<(), String> {
        for _ in 0..ticks {
            if is(self) {
                return Ok(());
            }
            self.tick()?;
        }
        let status = |machine: &Machine| machine.replica().map(|replica| format!("\n{:?}", replica.status()));
        let nodes: String = self.machines.iter().filter_map(status).collect();
        Err(format!("{otherwise} within {ticks} ticks{nodes}"))
    }

    fn leader(&self) -> Option<usize> {
        let leads = |machine: &&Machine| {
            machine.paused.is_none()
                && machine.replica().is_some_and(|replica| replica.status().role == Role::Leader)
        };
        self.machines.iter().find(leads).map(|machine| machine.place)
    }

    /// Whether every member has applied all that is committed.
    fn settled(&self) -> bool {
        let Some(leader) = self.leader().and_then(|place| self.machines[place].replica()) else {
            return false;
        };
        let goal = leader.status();
        goal.applied == goal.last_log
            && goal.members.iter().all(|member| {
                let machine = self.machines.iter().find(|machine| machine.node == member.peer.node);
                let status = machine.and_then(Machine::replica).map(tensor_cluster::Replica::status);
                status.is_some_and(|status| status.applied == goal.applied)
            })
    }

    /// What must have come of it all.
    fn judge(&self) -> Result<(), String> {
        let leader = self.leader().and_then(|place| self.machines[place].replica()).ok_or("no leader")?;
        let (chain, goal) = (leader.chain(), leader.status());
        chain.verify_full().map_err(|error| format!("the chain is not sound: {error}"))?;
        let operations = self.history.operations();
        exactly_once(&chain, &operations)?;
        for member in &goal.members {
            let machine = self.machines.iter().find(|machine| machine.node == member.peer.node);
            let machine = machine.ok_or("a member is no machine")?;
            let replica = machine.replica().ok_or("a member does not run")?;
            let status = replica.status();
            let end = |status: &ReplicaStatus| (status.height, status.tip_hash, status.state_hash);
            if end(&status) != end(&goal) {
                let (place, here, there) = (machine.place, end(&status), end(&goal));
                return Err(format!(
                    "EqualState: after the same entries machine {place} is at {here:?}, the leader at {there:?}"
                ));
            }
            acknowledged_stays(&replica.chain(), &operations)?;
        }
        transactions::check(&chain, &self.history.transactions())?;
        additions::check(&chain, &self.history.additions())?;
        reads_are_of_their_height(&chain, &operations)?;
        linearizable::check(&operations).map_err(|why| format!("Linearizable: {why}"))?;
        let acknowledged = self.report().acknowledged;
        match acknowledged < FEWEST_WRITES {
            true => {
                Err(format!("inconclusive: {acknowledged} writes were acknowledged, {FEWEST_WRITES} wanted"))
            }
            false => Ok(()),
        }
    }

    fn report(&self) -> Report {
        let operations = self.history.operations();
        let count =
            |is: &dyn Fn(&Operation) -> bool| operations.iter().filter(|operation| is(operation)).count();
        let mut counts = self.counts.clone();
        for deed in self.deeds.list() {
            *counts.entry(deed).or_default() += 1;
        }
        for sent in self.history.transactions() {
            let name = match sent.conflict {
                None => "transaction",
                Some((ConflictCause::Key { .. }, _)) => "key conflict",
                Some((ConflictCause::Delta { .. }, _)) => "delta conflict",
            };
            *counts.entry(name).or_default() += 1;
        }
        for added in self.history.additions() {
            *counts.entry(if added.violates { "contract violation" } else { "addition" }).or_default() += 1;
        }
        counts.insert("CRDT write", self.crdt.acknowledged().len() as u64);
        let epochs = self.machines.iter().filter_map(Machine::gossip).map(gossip::epoch);
        counts.insert("CRDT checkpoint", epochs.max().unwrap_or(0));
        counts.insert("snapshot installed", self.invariants.installed);
        counts.insert("hand-over", self.invariants.handovers);
        let is_write = |operation: &Operation| !matches!(operation.action, Action::Read | Action::StaleRead);
        Report {
            trace: self.network.trace(|trace| trace.hash()),
            acknowledged: count(&|operation| matches!(operation.outcome, Outcome::Committed(_))),
            reads: count(&|operation| matches!(operation.outcome, Outcome::Read { .. })),
            unknown: count(&|operation| operation.outcome == Outcome::Unknown && is_write(operation)),
            counts,
        }
    }
}
