//! The planted bugs that break the protocol. They propose steps beside the real driver, which needs no hook for them.

use std::collections::BTreeMap;

use tensor_chain::replicated::two_phase::{AbortCause, Decision, PendingState, Step, TxId};
use tensor_chain::verdict::Refusal;
use tensor_shards::map::ShardId;

use super::node::{Node, replicas};
use crate::bug::Bug;
use crate::machine::Machine;

/// Ticks after which a participant with [`Bug::TimesOutAlone`] gives up: a little more than a commit without faults
/// takes.
const TIMEOUT: u64 = 25;

pub struct Planted {
    bug: Bug,
    /// For how many ticks a leader has had each part prepared.
    ages: BTreeMap<(ShardId, TxId), u64>,
}

impl Planted {
    pub const fn new(bug: Bug) -> Self {
        Self { bug, ages: BTreeMap::new() }
    }

    pub fn tick(&mut self, machine: &Machine) {
        let Some(running) = &machine.running else { return };
        for (shard, replica) in replicas(machine).filter(|(_, replica)| replica.leads()) {
            let pending = replica.replicated().shard_status().pending.into_iter();
            for tx in pending.filter(|of| matches!(of.state, PendingState::Prepared { .. })).map(|of| of.tx) {
                let age = self.ages.entry((shard, tx.id)).or_default();
                *age += 1;
                let step = match (self.bug, shard == tx.decider(), *age) {
                    (Bug::TimesOutAlone, false, TIMEOUT) => Step::Finish {
                        tx,
                        decision: Decision::Abort(Refusal::Aborted(AbortCause::LockTimeout)),
                    },
                    // A shard refuses a list that is short, so this one names votes that have not been given.
                    (Bug::IncompleteVotes, true, 1) => {
                        Step::Decide { decision: Decision::Commit { votes: tx.participants.clone() }, tx }
                    }
                    _ => continue,
                };
                let shards = Node::of(running).shards;
                running.spawn(async move { drop(shards.propose(shard, step).await) });
            }
        }
    }
}
