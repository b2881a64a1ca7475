//! A machine: a disk, a wall clock, a runtime of its own whose time is virtual, and the replica and gossip that run on
//! it.

use std::fs::{self, OpenOptions};
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures_util::FutureExt;
use tensor_chain::{ChainConfig, ChainId, Clock, Identity, NodeId};
use tensor_cluster::api::Peer;
use tensor_cluster::link::PeerService;
use tensor_cluster::simulation::{Planted, Simulated, seeded};
use tensor_cluster::{Replica, ReplicaConfig};
use tensor_gossip::service::Gossip;
use tensor_gossip::store::Store;
use tokio::runtime::{Builder, Runtime};

use crate::bug::Bug;
use crate::disk::SimulatedDisk;
use crate::gossip;
use crate::network::Network;
use crate::random::Random;
use crate::shards::node::{Disks, Node};

/// A tick of the world: what every machine's time goes on by.
const TICK: Duration = Duration::from_millis(1);
/// How often a machine looks whether another should lead, ticks. Syncs of a sound disk take a tenth of it.
pub const LOOK: u64 = 30;
/// 2026-01-01, when every simulation begins.
const START_MS: u64 = 1_767_225_600_000;

/// The parts of the configuration that differ from run to run.
#[derive(Debug, Clone, Copy)]
pub struct Tuning {
    pub snapshot_every: u64,
    pub keep_entries: u64,
    pub is_sharded: bool,
    pub bug: Option<Bug>,
}

pub struct Machine {
    pub place: usize,
    pub node: NodeId,
    pub disk: SimulatedDisk,
    /// Those of the shards other than 0.
    shard_disks: Disks,
    pub clock: Arc<WallClock>,
    pub running: Option<Running>,
    /// Ticks that have passed while it stood still; `None` while it does not.
    pub paused: Option<u64>,
    identity: Arc<Identity>,
    /// The CRDT store when the machine last went down. The store flushes each change before it shows it.
    store: Vec<u8>,
    dir: PathBuf,
    random: Random,
    tuning: Tuning,
}

/// What a crash ends.
pub struct Running {
    pub replica: Replica,
    pub gossip: Gossip,
    pub sharded: Option<Node>,
    pub service: Arc<dyn PeerService>,
    seeds: AtomicU64,
    /// Last, so that tasks end when nobody asks them any more.
    runtime: Runtime,
}

#[derive(Debug)]
pub struct WallClock {
    ms: AtomicU64,
    latest_ms: AtomicU64,
}

impl Clock for WallClock {
    fn now_ms(&self) -> u64 {
        self.ms.load(Ordering::Relaxed)
    }
}

impl WallClock {
    /// Steps to another time, which may lie before.
    pub fn step(&self, ms: i64) {
        let now = self.now_ms();
        self.set(now.saturating_add_signed(ms));
    }

    pub fn set(&self, ms: u64) {
        self.ms.store(ms, Ordering::Relaxed);
        self.latest_ms.fetch_max(ms, Ordering::Relaxed);
    }

    /// The latest time that it has ever shown.
    pub fn latest_ms(&self) -> u64 {
        self.latest_ms.load(Ordering::Relaxed)
    }
}

impl Machine {
    /// A machine with a key and nothing else on its disk.
    pub fn new(place: usize, root: &Path, mut random: Random, tuning: Tuning) -> Self {
        let dir = root.join(format!("machine-{place}"));
        let mut secret = [0; 32];
        secret.chunks_mut(8).for_each(|chunk| chunk.copy_from_slice(&random.number().to_le_bytes()));
        let identity = Arc::new(Identity::from_bytes(&secret));
        drop(tensor_chain::dir::DataDir::open(&dir).unwrap());
        let mut key = OpenOptions::new();
        let mut key = key.write(true).create_new(true).mode(0o600).open(dir.join("identity.key")).unwrap();
        key.write_all(&secret).unwrap();
        key.write_all(&identity.public_key_bytes()).unwrap();
        let bug = tuning.bug.and_then(|bug| bug.of_disk(place));
        let disk = SimulatedDisk::new(&dir, random.number(), bug);
        let ms = START_MS + random.of(0..2_000);
        let clock = Arc::new(WallClock { ms: ms.into(), latest_ms: ms.into() });
        let store = Store::in_memory(random.number()).export().unwrap();
        let (node, running, paused) = (identity.node_id(), None, None);
        let shard_disks = Disks::new(bug);
        Self { place, node, disk, shard_disks, clock, running, paused, identity, store, dir, random, tuning }
    }

    pub fn peer(&self) -> Peer {
        let (peer_address, http_address) =
            (format!("peer-{}:1", self.place), format!("http-{}:1", self.place));
        Peer { node: self.node, peer_address, http_address }
    }

    pub fn start(&mut self, network: &Network) -> Result<(), String> {
        let config = ReplicaConfig {
            snapshot_every: self.tuning.snapshot_every,
            keep_entries: self.tuning.keep_entries,
            write_timeout: Duration::from_secs(2),
            read_timeout: Duration::from_secs(1),
            look_every: Duration::from_millis(LOOK),
            disk_limit_percent: u8::MAX, // how full this machine really is must not matter
            simulated: Some(Simulated {
                disk: Arc::new(self.disk.clone()),
                planted: self.tuning.bug.and_then(Bug::of_replica),
            }),
            ..ReplicaConfig::new(
                &self.dir,
                ChainConfig {
                    clock: Arc::<WallClock>::clone(&self.clock),
                    chain_id: Some(ChainId([7; 32])),
                    ..ChainConfig::default()
                },
            )
        };
        let runtime = runtime();
        let link = Arc::new(network.link(self.place, self.node));
        let replica = runtime.block_on(seeded(self.random.number(), Replica::start(config.clone(), link)));
        let replica = replica.map_err(|error| error.to_string())?;
        // A simulated disk keeps what was synced, so any such evidence is a false alarm.
        let diagnosis = replica.diagnosis();
        if let Some(evidence) = diagnosis.lost_entries.or(diagnosis.diverged) {
            return Err(evidence);
        }
        let store =
            Store::reopen_in_memory(&self.store, self.random.number()).map_err(|error| error.to_string())?;
        let (identity, clock, seed) =
            (Arc::clone(&self.identity), Arc::clone(&self.clock), self.random.number());
        let gossip =
            runtime.block_on(async { gossip::start(self.peer(), identity, store, &replica, clock, seed) });
        let (service, seeds) = (replica.service(), AtomicU64::new(self.random.number()));
        let sharded = self.tuning.is_sharded.then(|| {
            let node = Node::start(replica.clone(), config, self.shard_disks.clone(), self.random.fork());
            runtime.block_on(seeded(self.random.number(), node))
        });
        let running = Running { replica, gossip, sharded: sharded.transpose()?, service, seeds, runtime };
        if let Some(node) = &running.sharded {
            running.spawn(node.clone().run());
        }
        self.running = Some(running);
        Ok(())
    }

    /// Lets one tick pass.
    pub fn tick(&mut self) {
        self.clock.step(1);
        match (&mut self.paused, &self.running) {
            (Some(ticks), _) => *ticks += 1,
            (None, Some(running)) => pass(&running.runtime),
            (None, None) => {}
        }
    }

    /// Goes on after a pause: for whoever was stopped no time has passed, but the clocks say otherwise.
    pub fn resume(&mut self) {
        let (Some(ticks), Some(running)) = (self.paused.take(), &self.running) else { return };
        running.runtime.block_on(tokio::time::advance(TICK * u32::try_from(ticks).unwrap()));
    }

    /// Loses power, and what it had not synced. Returns what that was.
    pub fn crash(&mut self) -> String {
        self.paused = None;
        let disks = self.disks();
        disks.iter().for_each(SimulatedDisk::power_off);
        if let Some(running) = self.running.take() {
            self.store = running.export();
        }
        disks.iter().map(|disk| disk.lose(&mut self.random)).collect::<Vec<_>>().join("; ")
    }

    /// Is shut down as an operator would.
    pub fn stop(&mut self) -> Result<(), String> {
        self.resume();
        let Some(running) = self.running.take() else { return Ok(()) };
        if let Some(node) = &running.sharded {
            let stopped = running.runtime.block_on(seeded(self.random.number(), node.shards.shutdown()));
            stopped.map_err(|error| error.to_string())?;
        }
        let stopped = running.runtime.block_on(seeded(self.random.number(), running.replica.shutdown()));
        // Last, because it waits for responses while the world stands still, and Raft must not run on meanwhile.
        running.runtime.block_on(running.gossip.shutdown());
        self.store = running.export();
        // Whoever has the log open writes and syncs all of it before letting go.
        drop(running);
        self.disks().iter().for_each(SimulatedDisk::power_off);
        stopped.map_err(|error| error.to_string())
    }

    /// One for each replica that it has.
    pub fn disks(&self) -> Vec<SimulatedDisk> {
        std::iter::once(self.disk.clone()).chain(self.shard_disks.in_use()).collect()
    }

    pub fn replica(&self) -> Option<&Replica> {
        self.running.as_ref().map(|running| &running.replica)
    }

    pub fn gossip(&self) -> Option<&Gossip> {
        self.running.as_ref().map(|running| &running.gossip)
    }
}

/// A runtime with virtual time.
pub fn runtime() -> Runtime {
    Builder::new_current_thread().enable_time().start_paused(true).build().unwrap()
}

/// Lets a tick pass on a runtime.
pub fn pass(runtime: &Runtime) {
    runtime.block_on(async { tokio::time::sleep(TICK).await });
}

impl Running {
    /// Starts a task on the machine.
    pub fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        let seed = self.seeds.fetch_add(1, Ordering::Relaxed);
        drop(self.runtime.spawn(seeded(seed, task)));
    }

    /// Calls the machine's code directly. Outside its runtime, that code would read the real clock.
    pub fn within<T>(&self, call: impl FnOnce() -> T) -> T {
        let _entered = self.runtime.enter();
        call()
    }

    /// The CRDT store, without letting any task run.
    fn export(&self) -> Vec<u8> {
        self.gossip.export().now_or_never().unwrap().unwrap()
    }
}

impl Drop for Machine {
    /// Many runs leave many machines behind.
    fn drop(&mut self) {
        self.running = None;
        drop(fs::remove_dir_all(&self.dir));
    }
}

impl Bug {
    fn of_replica(self) -> Option<Planted> {
        match self {
            Self::ReadWithoutQuorum => Some(Planted::ReadWithoutQuorum),
            _ => None,
        }
    }
}
