//! Raises the cluster's horizon.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join;
use tensor_chain::replicated::{BASES, ControlEntry, ControlOutcome};
use tensor_chain::{ChainError, Height, Pruning};

use crate::api::SubmitError;
use crate::raft::proposer::propose_entry;
use crate::raft::replica::Replica;
use crate::raft::runtime::blocking::blocking;

/// A period is kept to within this fraction, because each pruning rewrites the live data.
const SLACK_ONE_IN: u64 = 8;

/// Why a cluster was not pruned.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum PruneError {
    /// The change was not committed, or its outcome is unknown.
    #[error(transparent)]
    Submit(#[from] SubmitError),
    /// The height is above the tip, or this node cannot read it.
    #[error(transparent)]
    Chain(#[from] ChainError),
    /// Too few voters signed the state at that height.
    #[error("nothing was pruned: {0}")]
    NotSigned(String),
    /// Not every member has reported a version with pruning.
    #[error(
        "pruning needs cluster version {BASES}: upgrade and start every member, or remove those that are gone"
    )]
    ClusterTooOld,
}

impl Replica {
    /// Says what [`prune`](Self::prune) would give up, and free on this node.
    ///
    /// # Errors
    /// The height is above the tip, or this node cannot read it.
    pub async fn plan_pruning(&self, before: Height) -> Result<Pruning, PruneError> {
        let chain = self.chain();
        Ok(blocking(move || chain.plan_pruning(before)).await.map_err(|_| SubmitError::Stopped)??)
    }

    /// Gives up the history below a height, as [`TensorChain::prune`](tensor_chain::TensorChain::prune) does. Only the
    /// leader can, and a full disk does not refuse it. A quorum of the voters first signs the state at that height, which
    /// takes as long as reading it. On `Ok` the horizon is committed; each node then removes its files in the background.
    ///
    /// # Errors
    /// See [`PruneError`].
    pub async fn prune(&self, before: Height) -> Result<Pruning, PruneError> {
        let status = self.status();
        if !status.leads() {
            return Err(SubmitError::NotLeader { leader: status.leader }.into());
        }
        self.inner.versions.raise().await?;
        if self.cluster_version() < BASES {
            return Err(PruneError::ClusterTooOld);
        }
        let tip = self.chain().height();
        if before > tip {
            return Err(ChainError::BlockNotFound(before).into());
        }
        if before <= self.chain().horizon() {
            return self.plan_pruning(before).await;
        }
        let chain = Arc::clone(&self.inner.chain);
        let (own, others) = join(
            blocking(move || chain.plan_horizon(before)),
            self.inner.history.cosign(before, before, None),
        )
        .await;
        let (pruning, Some(mut horizon)) = own.map_err(|_| SubmitError::Stopped)?? else {
            return self.plan_pruning(before).await;
        };
        horizon.signed = others.add_to(horizon.signed).map_err(PruneError::NotSigned)?;
        match propose_entry(self.raft(), ControlEntry::Prune(horizon).into(), self.write_timeout())
            .await?
            .control
        {
            Some(ControlOutcome::Done) => Ok(pruning),
            _ => Err(SubmitError::Unknown.into()),
        }
    }

    /// Prunes what is older than `period`, once the oldest replaced value is an eighth older than that. Returns `None`
    /// until then, and on a node that does not lead.
    ///
    /// # Errors
    /// As [`prune`](Self::prune).
    pub async fn keep_history(&self, period: Duration) -> Result<Option<Pruning>, PruneError> {
        let (chain, period) = (self.chain(), u64::try_from(period.as_millis()).unwrap_or(u64::MAX));
        if !self.leads() || !self.inner.chain.has_begun() {
            return Ok(None);
        }
        let kept_from = self.inner.config.chain.clock.now_ms().saturating_sub(period);
        let due = move || {
            let oldest = chain.get_block(Height(chain.horizon().0 + 1))?;
            let is_due = oldest.is_some_and(|oldest| {
                oldest.header.timestamp_ms < kept_from.saturating_sub(period / SLACK_ONE_IN)
            });
            if is_due { chain.height_at_time(kept_from) } else { Ok(None) }
        };
        match blocking(due).await.map_err(|_| SubmitError::Stopped)?? {
            Some(before) => self.prune(before).await.map(Some),
            None => Ok(None),
        }
    }
}
