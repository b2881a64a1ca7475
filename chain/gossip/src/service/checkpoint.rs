//! Checkpoints: a state that every member has acknowledged, below which tombstones are collected.
//!
//! The member with the lowest id coordinates all of them, one at a time, so an epoch never gets two. That costs no
//! availability, because a checkpoint needs every member anyway. The coordinator adopts it first; a member that misses
//! the last message learns of it in its next walk.
//!
//! Members acknowledge only a root that is their own, and under load the roots are never all equal. So local writes are
//! held for the last steps. Safety does not depend on that hold: if it expires early, the checkpoint fails.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures_util::future::join_all;
use tensor_chain::NodeId;
use tensor_chain::hash::{Domain, Hash};
use tokio::time::sleep;

use super::messages::Request;
use super::{Gossip, GossipError, Shared};
use crate::store::{Adopted, Checkpoint};

/// Rounds of walks while writes are held. One gathers the last writes, and the next hands them out.
const MAX_ROUNDS: usize = 4;

/// Makes a checkpoint once per interval, if this node is the coordinator and there are tombstones.
pub(super) async fn run(shared: Arc<Shared>) {
    loop {
        sleep(shared.config.checkpoint_interval).await;
        if shared.store.statistics().tombstones > 0
            && shared.check_coordinator(shared.me()).is_ok()
            && let Err(error) = shared.coordinate().await
        {
            tracing::info!(%error, "tombstones are kept until a checkpoint succeeds");
        }
    }
}

/// Waits for every step, so that none is in flight afterwards, and returns the first error.
async fn all(
    steps: impl Iterator<Item = impl Future<Output = Result<(), GossipError>>>,
) -> Result<(), GossipError> {
    join_all(steps).await.into_iter().collect()
}

fn digest_of(mut members: Vec<NodeId>) -> Hash {
    members.sort_unstable();
    let ids: Vec<_> = members.iter().flat_map(|node| node.0).collect();
    Domain::new("crdt-checkpoint-members").hash(&[&ids])
}

impl Shared {
    fn coordinator(&self) -> Result<NodeId, GossipError> {
        self.refresh_members();
        self.check_membership()?;
        Ok(self.others().into_iter().fold(self.me(), NodeId::min))
    }

    /// Fails while members disagree on who coordinates, as they do briefly when the membership changes.
    pub(super) fn check_coordinator(&self, node: NodeId) -> Result<(), GossipError> {
        if self.coordinator()? == node { Ok(()) } else { Err(GossipError::Diverged { node: self.me() }) }
    }

    pub(super) fn confirm_members(&self, digest: Hash) -> Result<(), GossipError> {
        self.refresh_members();
        self.check_membership()?;
        let ours = digest_of([self.others(), vec![self.me()]].concat());
        if ours == digest { Ok(()) } else { Err(GossipError::Diverged { node: self.me() }) }
    }

    /// Makes a checkpoint. It continues if the caller stops waiting, so that the members are always released.
    pub(super) async fn coordinate(self: &Arc<Self>) -> Result<Checkpoint, GossipError> {
        let shared = Arc::clone(self);
        let work = async move {
            let _alone = shared.coordinating.lock().await;
            let outcome = shared.make_checkpoint().await;
            let counters = &shared.counters;
            let counter =
                if outcome.is_ok() { &counters.checkpoints_completed } else { &counters.checkpoints_failed };
            counter.fetch_add(1, Ordering::Relaxed);
            outcome
        };
        self.tasks.complete(work).await
    }

    async fn make_checkpoint(self: &Arc<Self>) -> Result<Checkpoint, GossipError> {
        self.check_coordinator(self.me())?;
        let others = self.others();
        self.ask_all(&others, Request::Ping).await?;
        // Most differences are repaired before any write has to wait.
        all(others.iter().map(|&node| self.synchronise(node))).await?;

        let outcome = self.agree(&others).await;
        let last = outcome.clone().map_or(Request::Release, Request::Adopt);
        self.writes.release();
        if let Err(error) = self.ask_all(&others, last).await {
            tracing::debug!(%error, "a member missed the end of a checkpoint");
        }
        outcome
    }

    /// Holds writes everywhere, gets every member's acknowledgement, and adopts the checkpoint here.
    async fn agree(self: &Arc<Self>, others: &[NodeId]) -> Result<Checkpoint, GossipError> {
        let everyone = [others, &[self.me()]].concat();
        self.ask_all(&everyone, Request::Hold).await?;
        let mut round = 1;
        let checkpoint = loop {
            all(others.iter().map(|&node| self.synchronise(node))).await?;
            let proposed = self.blocking(|shared| shared.store.propose()).await?;
            match self.ask_all(&everyone, Request::Acknowledge(proposed.clone())).await {
                Ok(()) => break proposed,
                Err(GossipError::Diverged { .. }) if round < MAX_ROUNDS => round += 1,
                Err(error) => return Err(error),
            }
        };
        // A member that was left out would drop its unsent writes below the frontier. This node may not know yet of one
        // that has joined, but the leader that added it does.
        self.ask_all(&everyone, Request::ConfirmMembers(digest_of(everyone.clone()))).await?;
        self.adopt(checkpoint.clone()).await?;
        Ok(checkpoint)
    }

    async fn ask_all(self: &Arc<Self>, nodes: &[NodeId], step: Request) -> Result<(), GossipError> {
        all(nodes.iter().map(|&node| self.ask(node, step.clone()))).await
    }

    pub(super) async fn acknowledge(self: &Arc<Self>, checkpoint: Checkpoint) -> Result<(), GossipError> {
        let is_ours = self.blocking(move |shared| shared.store.acknowledge(&checkpoint)).await??;
        if is_ours { Ok(()) } else { Err(GossipError::Diverged { node: self.me() }) }
    }

    pub(super) async fn adopt(self: &Arc<Self>, checkpoint: Checkpoint) -> Result<(), GossipError> {
        let epoch = checkpoint.epoch;
        let adopted = self.blocking(move |shared| shared.store.adopt(&checkpoint)).await;
        self.writes.release();
        if let Adopted::Collected { tombstones } = adopted?? {
            tracing::debug!(epoch, tombstones, "adopted a checkpoint of the CRDT store");
        }
        Ok(())
    }
}

impl Gossip {
    /// Brings every member to the same state and returns its root. That state includes every write that any member had
    /// acknowledged before this call. Writes on all members wait meanwhile, for at most two seconds.
    ///
    /// # Errors
    /// A member does not respond, has no store, or does not reach that state in time.
    pub async fn checkpoint(&self) -> Result<Checkpoint, GossipError> {
        let shared = &self.shared;
        let node = shared.coordinator()?;
        if node == shared.me() {
            return shared.coordinate().await;
        }
        shared.request(node, Request::Ping).await?;
        let checkpoint = shared.request(node, Request::Coordinate).await?;
        checkpoint.ok_or_else(|| GossipError::Remote { node, reason: "it sent no checkpoint".to_owned() })
    }
}
