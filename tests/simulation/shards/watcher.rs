//! What must hold of a sharded cluster's replicas after every tick.

use std::collections::BTreeMap;

use tensor_chain::replicated::two_phase::Pending;
use tensor_cluster::api::Role;
use tensor_shards::map::ShardId;

use super::node::replicas;
use crate::disk::SimulatedDisk;
use crate::machine::Machine;

/// Ticks between two looks at what does not go away again.
const RARELY: u64 = 64;

#[derive(Default)]
pub struct Watcher {
    /// By machine and shard, the last log index that was seen applied.
    applied: BTreeMap<(usize, ShardId), u64>,
    /// By shard and log index, as first seen on any machine.
    pending: BTreeMap<(ShardId, u64), Vec<Pending>>,
}

impl Watcher {
    pub fn check(&mut self, now: u64, machine: &Machine) -> Result<(), String> {
        let (place, looks_closely) = (machine.place, now.is_multiple_of(RARELY));
        if looks_closely && machine.disks().iter().any(SimulatedDisk::has_met_another_thread) {
            return Err(format!("Determinism: another thread has used a disk of machine {place}"));
        }
        for (shard, replica) in replicas(machine) {
            if looks_closely && replica.status().role == Role::Stopped {
                return Err(format!("shard {shard} stopped on machine {place}: {:?}", replica.failure()));
            }
            let chain = replica.replicated();
            let Some(applied) = chain.applied().map_err(|error| error.to_string())? else { continue };
            if self.applied.insert((place, shard), applied.index) == Some(applied.index) {
                continue;
            }
            let here = chain.shard_status().pending;
            let first = self.pending.entry((shard, applied.index)).or_insert_with(|| here.clone());
            if here != *first {
                return Err(format!(
                    "EqualLocks: after entry {} of shard {shard}, machine {place} has {here:?} and another {first:?}",
                    applied.index
                ));
            }
        }
        Ok(())
    }
}
