//! A replica as one shard among several: its number, the map, and the steps of two-phase commit.

use std::sync::Arc;

use openraft::impls::ProgressResponder;
use tensor_chain::encoding::Encode;
use tensor_chain::replicated::two_phase::{ShardId, Step, StepOutcome};
use tensor_chain::replicated::{ControlEntry, ControlOutcome, ReplicatedChain};
use tokio::time::timeout;

use crate::api::SubmitError;
use crate::raft::command::Command;
use crate::raft::proposer::{propose_entry, submit_error};
use crate::raft::replica::Replica;

/// Why a group's shard number or the map was not set.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
#[non_exhaustive]
pub enum ShardingError {
    /// The change was not committed, or its outcome is unknown.
    #[error(transparent)]
    Submit(#[from] SubmitError),
    /// Not every member has reported a version with shards.
    #[error("shards need cluster version 4: upgrade and start every member, or remove those that are gone")]
    ClusterTooOld,
}

impl Replica {
    /// Returns the replicated state, for reading: locks, transactions and the map. Like [`chain`](Self::chain), it may
    /// be stale. Applying an entry to it would make this node diverge.
    #[must_use]
    pub fn replicated(&self) -> &Arc<ReplicatedChain> {
        &self.inner.chain
    }

    /// Makes this group shard `number` of `count`, for good. Only the leader can. Returns false if the group is
    /// another shard already.
    ///
    /// # Errors
    /// See [`ShardingError`].
    pub async fn set_shard(&self, number: ShardId, count: ShardId) -> Result<bool, ShardingError> {
        if self.inner.chain.shard().is_none() {
            self.propose_control(ControlEntry::Shard { number, count }).await?;
        }
        Ok(self.inner.chain.shard().is_some_and(|shard| (shard.number, shard.count) == (number, count)))
    }

    /// Replaces the map, whose bytes this crate does not interpret. Only the leader can. Returns false unless `epoch`
    /// is one above the current one.
    ///
    /// # Errors
    /// See [`ShardingError`].
    pub async fn set_shard_map(&self, epoch: u64, map: Vec<u8>) -> Result<bool, ShardingError> {
        Ok(self.propose_control(ControlEntry::ShardMap { epoch, map }).await? == ControlOutcome::Done)
    }

    async fn propose_control(&self, entry: ControlEntry) -> Result<ControlOutcome, ShardingError> {
        self.check_is_leader()?;
        self.inner.versions.raise().await?;
        if self.cluster_version() < entry.since() {
            return Err(ShardingError::ClusterTooOld);
        }
        let answer = propose_entry(self.raft(), entry.into(), self.write_timeout()).await?;
        Ok(answer.control.ok_or(SubmitError::Unknown)?)
    }

    /// Signs, replicates and applies a step of two-phase commit. Only the leader of a [shard](Self::set_shard) can. A
    /// full disk or queue refuses only a Prepare: the other steps release locks.
    ///
    /// # Errors
    /// As [`submit`](Self::submit). [`BadStamp`](StepOutcome::BadStamp) is reported as
    /// [`Retry`](SubmitError::Retry).
    pub async fn propose(&self, step: Step) -> Result<StepOutcome, SubmitError> {
        self.check_is_leader()?;
        // Only then can every member decode a step.
        self.inner.chain.shard().ok_or(SubmitError::Retry)?;
        let _room = match step {
            Step::Prepare { .. } => {
                Some(self.check_room().and_then(|()| self.queue().reserve(step.to_bytes().len()))?)
            }
            _ => None,
        };
        let applied = async {
            let (responder, result) = ProgressResponder::complete_only();
            let mut stamps = self.queue().stamps().lock().await;
            let entry = self.inner.chain.propose_step(step, stamps.earliest_ms()).map_err(|error| {
                tracing::debug!(%error, "a step was not signed");
                SubmitError::Retry
            })?;
            stamps.last_ms = entry.timestamp_ms();
            let proposed = self.raft().client_write_ff(Command::new(entry), Some(responder)).await;
            drop(stamps);
            proposed.map_err(|_| SubmitError::Stopped)?;
            match result.await.map_err(|_| SubmitError::Unknown)?.map_err(submit_error)?.data.step {
                Some(StepOutcome::BadStamp) => Err(SubmitError::Retry),
                outcome => outcome.ok_or(SubmitError::Unknown),
            }
        };
        timeout(self.write_timeout(), applied).await.unwrap_or(Err(SubmitError::Unknown))
    }

    fn check_is_leader(&self) -> Result<(), SubmitError> {
        if self.leads() { Ok(()) } else { Err(SubmitError::NotLeader { leader: self.status().leader }) }
    }
}
