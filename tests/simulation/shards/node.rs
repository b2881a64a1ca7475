//! What a machine of a sharded cluster runs beside shard 0: the other shards, their placement, and a driver.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tensor_cluster::forward::Forwarder;
use tensor_cluster::simulation::Simulated;
use tensor_cluster::{Replica, ReplicaConfig};
use tensor_shards::driver::{Driver, DriverConfig};
use tensor_shards::groups::{Shards, ShardsConfig};
use tensor_shards::map::ShardId;
use tensor_shards::placement::Placement;

use crate::disk::{DiskBug, SimulatedDisk};
use crate::machine::{Machine, Running};
use crate::random::Random;

#[derive(Clone)]
pub struct Node {
    pub shards: Shards,
    pub driver: Driver,
    pub placement: Placement,
}

impl Node {
    /// The timers are short, so that a run sees transactions recovered and their outcomes deleted.
    pub async fn start(
        root: Replica,
        replica: ReplicaConfig,
        disks: Disks,
        mut random: Random,
    ) -> Result<Self, String> {
        let mut driver = DriverConfig::default();
        (driver.clock, driver.seed) = (Arc::clone(&replica.chain.clock), Some(random.number()));
        driver.lock_timeout = Duration::from_millis(800);
        driver.recovery_interval = Duration::from_millis(60);
        driver.lease = Duration::from_millis(200);
        driver.retention = Duration::from_secs(3);

        let (mut config, seed) = (ShardsConfig::new(replica), random.number());
        (config.lock_wait, config.inline_io) = (driver.lock_timeout, true);
        config.adjust = Some(Arc::new(move |shard: ShardId, config: &mut ReplicaConfig| {
            let disk = Arc::new(disks.open(shard, &config.dir, seed ^ u64::from(shard)));
            config.simulated = Some(Simulated { disk, planted: None });
        }));
        let shards = Shards::start(Forwarder::new(root), config).await.map_err(|error| error.to_string())?;
        Ok(Self {
            driver: Driver::new(shards.clone(), driver),
            placement: Placement::new(shards.clone()),
            shards,
        })
    }

    pub async fn run(self) {
        tokio::join!(biased; self.driver.run(), self.placement.clone().run());
    }

    pub fn of(running: &Running) -> Self {
        running.sharded.clone().unwrap()
    }
}

/// The replicas on a machine, unless it is off or paused.
pub fn replicas(machine: &Machine) -> impl Iterator<Item = (ShardId, Replica)> {
    let node =
        machine.running.as_ref().filter(|_| machine.paused.is_none()).and_then(|on| on.sharded.as_ref());
    node.into_iter()
        .flat_map(|node| node.shards.hosted())
        .map(|(shard, local)| (shard, local.replica().clone()))
}

/// A machine's disks by shard. They outlast its crashes.
#[derive(Clone)]
pub struct Disks {
    disks: Arc<Mutex<BTreeMap<ShardId, SimulatedDisk>>>,
    bug: Option<DiskBug>,
}

impl Disks {
    pub fn new(bug: Option<DiskBug>) -> Self {
        Self { disks: Arc::default(), bug }
    }

    pub fn in_use(&self) -> Vec<SimulatedDisk> {
        self.disks.lock().unwrap().values().filter(|disk| disk.has_replica()).cloned().collect()
    }

    /// The index of a deleted replica goes with its directory.
    fn open(&self, shard: ShardId, dir: &Path, seed: u64) -> SimulatedDisk {
        let mut disks = self.disks.lock().unwrap();
        let kept = disks.remove(&shard).filter(SimulatedDisk::has_replica);
        disks.entry(shard).or_insert(kept.unwrap_or_else(|| SimulatedDisk::new(dir, seed, self.bug))).clone()
    }
}
