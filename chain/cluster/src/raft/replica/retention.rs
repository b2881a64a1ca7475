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
/// Blocks that are dated no further ahead than this are not reported.
const TOLERATED_SKEW_MS: u64 = 60_000;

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
    /// A voter has too little free space to finish. The text names a horizon that would fit, if one was found.
    #[error("nothing was pruned: {0}")]
    NoRoom(String),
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
    /// leader can, even on a disk that is over its limit, if each voter that responds has the room to finish.
    /// A quorum of the voters first signs the state at that height, which
    /// takes as long as reading it. On `Ok` the horizon is committed; each node then removes its files in the
    /// background.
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
        self.check_pruning_room(&pruning).await.map_err(PruneError::NoRoom)?;
        match propose_entry(self.raft(), ControlEntry::Prune(horizon).into(), self.write_timeout())
            .await?
            .control
        {
            Some(ControlOutcome::Done) => Ok(pruning),
            _ => Err(SubmitError::Unknown.into()),
        }
    }

    /// Checks that each voter that responds has the room to finish a [planned](Self::plan_pruning) pruning.
    ///
    /// # Errors
    /// What those without room say.
    #[doc(hidden)]
    pub async fn check_pruning_room(&self, plan: &Pruning) -> Result<(), String> {
        if plan.blocks == 0 {
            return Ok(());
        }
        // The entries before a pruning take their space first.
        self.inner.quorum_room.drain().await?;
        self.inner.history.check_room(plan.horizon, plan.base_bytes, self.peer_timeout()).await
    }

    /// Prunes what is older than `period` by the clocks of a quorum, once the oldest replaced value is an eighth older
    /// than that. Returns `None` until then, and on a node that does not lead. [`diagnosis`](Self::diagnosis) says what
    /// holds it up. If this node's clock is behind the quorum's, it dates no block before their time from then on.
    ///
    /// # Errors
    /// As [`prune`](Self::prune).
    pub async fn keep_history(&self, period: Duration) -> Result<Option<Pruning>, PruneError> {
        let (stall, period) =
            (&self.counters().period_stall, u64::try_from(period.as_millis()).unwrap_or(u64::MAX));
        let agreed = self.inner.history.quorum_time(self.peer_timeout()).await;
        let own_ms = self.inner.config.chain.clock.now_ms();
        // Blocks that are dated too early would be pruned too early. A follower may lead before the next call.
        if let Some(agreed) = agreed {
            self.queue().stamps().lock().await.quorum_ms = (agreed > own_ms).then_some(agreed);
        }
        if !self.leads() || !self.inner.chain.has_begun() {
            stall.set(None);
            return Ok(None);
        }
        let now_ms = agreed.unwrap_or(own_ms);
        let pruned = match self.due_horizon(now_ms, period).await {
            Ok(Some(before)) if agreed.is_some() => self.prune(before).await.map(Some),
            Ok(Some(_)) => Err(PruneError::NotSigned(
                "too few voters have confirmed the history's age; start or upgrade the others".to_owned(),
            )),
            not_due => not_due.map(|_| None),
        };
        let ahead_ms = self.chain().tip().timestamp_ms.saturating_sub(now_ms);
        match &pruned {
            // A change of leader or a lost quorum, which other checks report.
            Err(PruneError::Submit(_)) => {}
            Err(error) => drop(stall.set(Some(error.to_string()))),
            // A pruning takes its time, so the tip may well be later than `now_ms`.
            Ok(None) if ahead_ms > (period / SLACK_ONE_IN).max(TOLERATED_SKEW_MS) => {
                let reason = format!(
                    "a wrong clock has dated the latest blocks {} s in the future, so `keep_history` keeps them \
                     that much longer; set the clock, and prune by height until then",
                    ahead_ms / 1_000
                );
                if stall.set(Some(reason.clone())).is_none() {
                    tracing::warn!("{reason}");
                }
            }
            Ok(_) => drop(stall.set(None)),
        }
        pruned
    }

    /// The horizon that keeps a period before `now_ms`, if it is time to prune.
    async fn due_horizon(&self, now_ms: u64, period_ms: u64) -> Result<Option<Height>, PruneError> {
        let (chain, kept_from) = (self.chain(), now_ms.saturating_sub(period_ms));
        let due = move || {
            let oldest = chain.get_block(Height(chain.horizon().0 + 1))?;
            let is_due = oldest.is_some_and(|oldest| {
                oldest.header.timestamp_ms < kept_from.saturating_sub(period_ms / SLACK_ONE_IN)
            });
            if is_due { chain.height_at_time(kept_from) } else { Ok(None) }
        };
        Ok(blocking(due).await.map_err(|_| SubmitError::Stopped)??)
    }
}
