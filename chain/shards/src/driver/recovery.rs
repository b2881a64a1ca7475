//! The upkeep of the shards that this node leads: ends abandoned transactions, and deletes old outcomes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tensor_chain::Height;
use tensor_chain::replicated::two_phase::{MAX_FORGOTTEN, Step, StepOutcome, Tx, TxId};
use tensor_cluster::Replica;
use tensor_cluster::forward::Caller;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

use super::Driver;
use super::service::Request;
use super::statistics::bump;
use crate::map::ShardId;

/// A lease is dropped when it has been expired for this long. By then its transaction has ended.
const LEASE_MEMORY: Duration = Duration::from_secs(60);
const MAX_COLLECTION_INTERVAL: Duration = Duration::from_secs(60);

/// When this node, as a decider's leader, last heard from the driver of each slow transaction.
#[derive(Debug, Default)]
pub(super) struct Leases(Mutex<BTreeMap<TxId, Instant>>);

impl Leases {
    pub(super) fn renew(&self, id: TxId) {
        self.lock().insert(id, Instant::now());
    }

    /// The time since the last heartbeat. Without one it counts from the first question, since this leader may be new.
    pub(super) fn silence(&self, id: TxId) -> Duration {
        self.lock().entry(id).or_insert_with(Instant::now).elapsed()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<TxId, Instant>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Driver {
    /// Asks about every transaction that is pending in two rounds in a row, until it has ended.
    pub(super) async fn recover(&self) {
        // A task for each, so that an unavailable decider delays only its own transactions.
        let mut seen = BTreeMap::<(ShardId, TxId), Option<JoinHandle<()>>>::new();
        loop {
            sleep(self.0.config.recovery_interval).await;
            let mut before = std::mem::take(&mut seen);
            for (shard, replica) in self.led() {
                for pending in replica.replicated().shard_status().pending {
                    let key = (shard, pending.tx.id);
                    let task = before.remove(&key).map(|task| {
                        let running = task.filter(|task| !task.is_finished());
                        running.unwrap_or_else(|| {
                            tokio::spawn(self.clone().resolve(shard, replica.clone(), pending.tx))
                        })
                    });
                    seen.insert(key, task);
                }
            }
            self.0.leases.lock().retain(|_, heard| heard.elapsed() < self.0.config.lease + LEASE_MEMORY);
        }
    }

    /// A participant never decides. It carries out what the decider says, which may be a commit.
    async fn resolve(self, shard: ShardId, replica: Replica, tx: Tx) {
        // A deposed leader may still list a transaction that has long been finished and forgotten.
        if replica.read_barrier().await.is_err() || !replica.replicated().is_pending(tx.id) {
            return;
        }
        let response = self.ask(tx.decider(), &Request::Resolve(tx.clone()), self.step_timeout()).await;
        let Ok(Some(StepOutcome::Ended(outcome))) = response else { return };
        if shard == tx.decider() || self.finish_in(shard, &tx, outcome.decision(&tx)).await.is_some() {
            bump(&self.0.counters.recovered);
            tracing::info!(tx = %tx.id, shard, committed = outcome.is_committed(), "recovered a transaction");
        }
    }

    /// Deletes the outcomes that are older than the retention.
    pub(super) async fn collect(&self) {
        let config = &self.0.config;
        loop {
            sleep((config.retention / 4).min(MAX_COLLECTION_INTERVAL).max(config.recovery_interval)).await;
            for (shard, replica) in self.led() {
                while self.collect_page(shard, &replica).await == Some(MAX_FORGOTTEN) {}
            }
        }
    }

    /// Returns how many expired outcomes it found, if it deleted any.
    async fn collect_page(&self, shard: ShardId, replica: &Replica) -> Option<usize> {
        let (chain, now_ms) = (replica.replicated(), self.0.config.clock.now_ms());
        let is_expired =
            |ended_ms| Duration::from_millis(now_ms.saturating_sub(ended_ms)) > self.0.config.retention;
        let page = chain.ended_from(Height(0), None, MAX_FORGOTTEN).ok()?;
        let expired = page.into_iter().filter(|ended| is_expired(ended.ended_ms.max(ended.tx.started_ms)));
        let mut ids: Vec<TxId> = expired.map(|ended| ended.tx.id).collect();
        let found = Some(ids.len()).filter(|&found| found > 0)?;

        // A participant that is still prepared will ask for the decision, however late. So every shard must respond.
        let statuses = self.0.cuts.statuses().await.ok()?;
        // A retry finds its way to a pending attempt through the outcomes of the earlier ones.
        let pending: BTreeSet<_> =
            statuses.iter().flat_map(|status| &status.pending).map(|of| of.tx.id.request()).collect();
        ids.retain(|id| !pending.contains(&id.request()));
        if ids.is_empty() {
            return None;
        }
        let outcome = self.propose(shard, Caller::Trusted, &Step::Forget { ids }).await;
        matches!(outcome, Ok(StepOutcome::Forgotten)).then_some(found)
    }

    /// The shards that this node leads. None in an unsharded cluster.
    fn led(&self) -> Vec<(ShardId, Replica)> {
        let hosted = self.0.shards.map().map(|_| self.0.shards.hosted()).unwrap_or_default();
        let replicas = hosted.into_iter().map(|(shard, local)| (shard, local.replica().clone()));
        replicas.filter(|(_, replica)| replica.leads()).collect()
    }
}
