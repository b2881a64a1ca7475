//! Brings a node's files to the cluster's horizon: fetches the history that it lacks above, and removes what it has below.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use openraft::Raft;
use openraft::async_runtime::watch::WatchReceiver;
use tensor_chain::ChainError;
use tensor_chain::replicated::ReplicatedChain;
use tokio::time::sleep;

use crate::raft::log::store::Hold;
use crate::raft::rpc::outgoing_base::OutgoingBase;
use crate::raft::rpc::retention::History;
use crate::raft::runtime::blocking::blocking;
use crate::raft::snapshot::Snapshots;
use crate::raft::state_machine::StateMachine;
use crate::raft::types::{LogId, Metrics, TypeConfig};

/// Bytes of older blocks that become one segment.
const FETCHED_AT_ONCE: usize = 16 << 20;
/// Steps that are left out after a failure, at most. Their number doubles up to here.
const LONGEST_REST: u32 = 64;
/// How often a snapshot or a purge is asked for, and how long each may take: none begins while another is under way.
const ATTEMPTS: usize = 60;
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(1);

type Failure = Box<dyn Error + Send + Sync>;

pub(in crate::raft) struct Retention {
    pub(in crate::raft) raft: Raft<TypeConfig, StateMachine>,
    pub(in crate::raft) chain: Arc<ReplicatedChain>,
    pub(in crate::raft) history: Arc<History>,
    pub(in crate::raft) base: Arc<OutgoingBase>,
    pub(in crate::raft) snapshots: Arc<Snapshots>,
    pub(in crate::raft) log: Hold,
    /// Time between two steps.
    pub(in crate::raft) every: Duration,
}

impl Retention {
    /// Runs until the replica stops.
    pub(in crate::raft) async fn run(self) {
        let (mut rest, mut failures) = (1, 0);
        loop {
            sleep(self.every * rest).await;
            if self.raft.metrics().borrow_watched().running_state.is_err() {
                return;
            }
            self.base.release(true);
            // After a failure another member is asked first.
            match self.step(failures).await {
                Ok(()) => rest = 1,
                Err(error) => {
                    tracing::warn!(%error, "cannot bring the files to the horizon yet; retrying");
                    (rest, failures) = ((2 * rest).min(LONGEST_REST), failures + 1);
                }
            }
        }
    }

    async fn step(&self, first_member: usize) -> Result<(), Failure> {
        if self.chain.base().is_none() && self.chain.horizon().is_none() {
            return Ok(());
        }
        while let Some(wanted) = self.with_chain(ReplicatedChain::next_backfill).await? {
            let fetched = self.history.fetch(wanted, FETCHED_AT_ONCE, first_member).await;
            let bytes = fetched.ok_or("no other member has sent the older history")?;
            self.with_chain(move |chain| chain.add_backfill(wanted, &bytes)).await?;
        }
        let Some((index, horizon)) = self.chain.horizon() else { return Ok(()) };
        if !self.with_chain(ReplicatedChain::needs_pruning).await? {
            return Ok(());
        }
        self.purge_log(index).await?;
        self.base.release(false);
        let (height, snapshots) = (horizon.height, Arc::clone(&self.snapshots));
        self.with_chain(move |chain| {
            snapshots.receiving.drop_unfinished();
            chain.prune_files(&horizon)
        })
        .await?;
        tracing::info!(horizon = height.0, "removed the history below the horizon");
        Ok(())
    }

    /// Takes a snapshot that covers an entry, and removes the Raft log's copies of the blocks up to it.
    async fn purge_log(&self, index: u64) -> Result<(), Failure> {
        let log = self.log.clone();
        let last = blocking(move || log.end_file()).await??.map_or(index, |last| last.max(index));
        let covers = |id: &Option<LogId>| id.as_ref().is_some_and(|id| id.index() >= last);
        for _ in 0..ATTEMPTS {
            let has_snapshot = covers(&self.raft.metrics().borrow_watched().snapshot);
            match has_snapshot {
                true => self.raft.trigger().purge_log(last).await?,
                false => self.raft.trigger().snapshot().await?,
            }
            let is_done =
                |metrics: &Metrics| covers(if has_snapshot { &metrics.purged } else { &metrics.snapshot });
            if self.raft.wait(Some(ATTEMPT_TIMEOUT)).metrics(is_done, "a step of pruning").await.is_ok()
                && has_snapshot
            {
                let log = self.log.clone();
                return Ok(blocking(move || log.remove_purged_files()).await??);
            }
        }
        Err("the Raft log has not been purged in time".into())
    }

    async fn with_chain<T: Send + 'static>(
        &self,
        work: impl FnOnce(&ReplicatedChain) -> Result<T, ChainError> + Send + 'static,
    ) -> Result<T, Failure> {
        let chain = Arc::clone(&self.chain);
        Ok(blocking(move || work(&chain)).await??)
    }
}
