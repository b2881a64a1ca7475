//! Aligns a node's files with the cluster's horizon: fetches missing history above it, and removes history below it.

use std::error::Error;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use openraft::Raft;
use openraft::async_runtime::watch::WatchReceiver;
use tensor_chain::ChainError;
use tensor_chain::replicated::{Backfill, IncomingBase, ReplicatedChain};
use tokio::time::sleep;

use crate::raft::counters::Counters;
use crate::raft::log::damage;
use crate::raft::log::disk_guard::{DiskGuard, Purpose};
use crate::raft::log::store::Hold;
use crate::raft::rpc::outgoing_base::OutgoingBase;
use crate::raft::rpc::retention::History;
use crate::raft::runtime::blocking::blocking;
use crate::raft::runtime::marker::Marker;
use crate::raft::snapshot::Snapshots;
use crate::raft::state_machine::StateMachine;
use crate::raft::types::{LogId, Metrics, TypeConfig};

/// Bytes of older blocks that become one segment.
pub(in crate::raft) const FETCHED_AT_ONCE: usize = 16 << 20;
/// Steps that are left out after a failure, at most. Their number doubles up to here.
const LONGEST_REST: u32 = 64;
const REST_WHILE_DAMAGED: u32 = 2;
/// How often a snapshot or a purge is asked for, and how long each may take: none begins while another is in progress.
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
    pub(in crate::raft) disk: Arc<DiskGuard>,
    pub(in crate::raft) counters: Arc<Counters>,
    pub(in crate::raft) dir: PathBuf,
    /// The entry of the last horizon for which the Raft log was purged.
    pub(in crate::raft) purged_for: Option<u64>,
    /// Time between two steps.
    pub(in crate::raft) every: Duration,
}

impl Retention {
    /// Runs until the replica stops.
    pub(in crate::raft) async fn run(mut self) {
        let (mut rest, mut failures, mut logged) = (1, 0, None);
        loop {
            self.rest(rest).await;
            if self.raft.metrics().borrow_watched().running_state.is_err() {
                return;
            }
            self.base.release(true);
            let was_damaged = self.has_damaged_base();
            // After a failure another member is asked first.
            let reason = self.step(failures).await.err().map(|error| error.to_string());
            if was_damaged && !self.has_damaged_base() {
                self.counters.note_repaired_base();
            }
            // Fetching has a health check of its own, and the first failure may only have come too early.
            let is_stalled = rest > 1 && self.chain.missing_heights().is_empty();
            self.counters.files_stall.set(reason.clone().filter(|_| is_stalled));
            if let Some(error) = reason.as_ref().filter(|_| reason != logged || rest == LONGEST_REST) {
                tracing::warn!(error, "cannot bring the files to the horizon yet; retrying");
            }
            (rest, failures) =
                if reason.is_some() { ((2 * rest).min(LONGEST_REST), failures + 1) } else { (1, failures) };
            logged = reason;
        }
    }

    fn has_damaged_base(&self) -> bool {
        self.chain.base().is_some_and(|base| base.is_damaged())
    }

    /// Waits for a number of steps, or until the horizon rises. A write may be waiting for the repair of
    /// a base, so there is no long rest while there is damage.
    async fn rest(&self, steps: u32) {
        let horizon = self.chain.chain().horizon();
        for step in 1..=steps {
            sleep(self.every).await;
            if self.chain.chain().horizon() != horizon
                || step >= REST_WHILE_DAMAGED && !self.chain.damage().is_empty()
            {
                return;
            }
        }
    }

    async fn step(&mut self, first_member: usize) -> Result<(), Failure> {
        if self.chain.base().is_none() && self.chain.horizon().is_none() {
            return Ok(());
        }
        self.with_chain(ReplicatedChain::take_spare_base).await?;
        while let Some(wanted) = self.with_chain(ReplicatedChain::next_backfill).await? {
            let bytes = self
                .fetch(wanted, first_member)
                .await?
                .ok_or("no other member has sent the older history")?;
            self.with_chain(move |chain| chain.add_backfill(wanted, &bytes)).await?;
        }
        let Some((index, horizon)) = self.chain.horizon() else { return Ok(()) };
        if !self.with_chain(ReplicatedChain::needs_pruning).await? {
            return Ok(());
        }
        if self.purged_for != Some(index) {
            self.remove_damaged_logs().await?;
            self.purge_log(index).await?;
            self.purged_for = Some(index);
        }
        self.base.release(false);
        if let Some(incoming) = self.chain.base_to_fetch(&horizon) {
            // If nobody sends it, this node tries to make it: the damage may be in values that are not live.
            self.fetch_base(incoming, first_member).await?;
        }
        let (height, snapshots) = (horizon.height, Arc::clone(&self.snapshots));
        let prune = move |chain: &ReplicatedChain| {
            snapshots.receiving.drop_unfinished();
            chain.try_prune_files(&horizon)
        };
        match self.with_chain(prune).await? {
            true => tracing::info!(horizon = height.0, "removed the history below the horizon"),
            false => tracing::info!(
                horizon = height.0,
                "keeping the history below the horizon until a backup has read it"
            ),
        }
        Ok(())
    }

    /// Fetches as much of a base as the other members send.
    async fn fetch_base(&self, incoming: IncomingBase, first_member: usize) -> Result<(), Failure> {
        loop {
            let (reading, writing) = (incoming.clone(), incoming.clone());
            let Some(wanted) = blocking(move || reading.missing()).await?? else { return Ok(()) };
            let Some(bytes) = self.fetch(wanted, first_member).await? else { return Ok(()) };
            blocking(move || writing.append(&bytes)).await??;
        }
    }

    /// The next bytes of what is wanted; `None` if no member sends any.
    async fn fetch(&self, wanted: Backfill, first_member: usize) -> Result<Option<Vec<u8>>, Failure> {
        let purpose =
            if matches!(wanted, Backfill::Base { .. }) { Purpose::Pruning } else { Purpose::Growth };
        match self.history.fetch(wanted, FETCHED_AT_ONCE, first_member).await {
            Some(bytes) if !self.disk.admits(bytes.len() as u64, purpose) => {
                Err("the disk has no room for the older history".into())
            }
            fetched => Ok(fetched),
        }
    }

    /// Until the replica has recovered, such a log may have the only copy of an entry.
    async fn remove_damaged_logs(&self) -> Result<(), Failure> {
        let dir = self.dir.clone();
        blocking(move || match Marker::lost_entries(&dir).read()? {
            Some(_) => Err("this replica has not recovered its lost entries yet".into()),
            None => Ok(damage::remove_set_aside(&dir)?),
        })
        .await?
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
