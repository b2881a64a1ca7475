//! Breaks deadlocks across shards.
//!
//! A node searches only while one of its own transactions is waiting, so an idle cluster sends nothing. Nodes that find
//! the same cycle choose the same victim. The shards report at different moments, so a cycle may already be broken;
//! that costs a needless restart at worst, because a victim that has committed stays committed.

use futures_util::future::join_all;
use tensor_chain::replicated::two_phase::{AbortCause, Decision, Tx, TxId};
use tensor_chain::verdict::Refusal;
use tokio::time::sleep;

use super::{Driver, InFlight};
use crate::deadlock::{WaitForGraph, Weight};

/// The longest pause between a waiter's searches, in [`deadlock_interval`](super::DriverConfig::deadlock_interval)s.
const MAX_INTERVALS: u32 = 16;

impl Driver {
    /// Asks for searches while a transaction waits, less and less often: a search costs a read in every shard, and
    /// a new cycle is found for the waiter that closes it.
    pub(super) async fn suspect_deadlock(&self) -> ! {
        let mut intervals = 1;
        loop {
            sleep(self.0.config.deadlock_interval.saturating_mul(intervals)).await;
            self.0.suspicion.notify_one();
            intervals = (2 * intervals).min(MAX_INTERVALS);
        }
    }

    pub(super) async fn break_deadlocks(&self) {
        loop {
            self.0.suspicion.notified().await;
            // Cycles among the shards that respond are broken even while others are unavailable.
            let transactions = self.pending_within(self.0.config.lease).await.transactions;
            let deadlocks = graph_of(&transactions).deadlocks(self.0.config.victim);
            let mut aborts = Vec::new();
            for deadlock in deadlocks {
                tracing::debug!(victim = %deadlock.victim, cycle = ?deadlock.cycle, "found a deadlock");
                let victim = transactions.iter().find(|in_flight| in_flight.tx.id == deadlock.victim);
                aborts.extend(victim.map(|victim| self.abort_victim(&victim.tx)));
            }
            join_all(aborts).await;
            sleep(self.0.config.deadlock_interval).await;
        }
    }

    /// If this fails, the next search finds the cycle again.
    async fn abort_victim(&self, tx: &Tx) {
        let cause = if self.may_restart() { AbortCause::Restarted } else { AbortCause::Deadlock };
        if let Ok(outcome) = self.decide(tx, Decision::Abort(Refusal::Aborted(cause))).await {
            tokio::spawn(self.clone().finish(tx.clone(), outcome.decision(tx)));
        }
    }
}

fn graph_of(transactions: &[InFlight]) -> WaitForGraph<TxId> {
    let mut graph = WaitForGraph::default();
    for InFlight { tx, locks, waits, .. } in transactions {
        graph.describe(tx.id, Weight { started_ms: tx.started_ms, priority: tx.priority, locks: *locks });
        waits.iter().flat_map(|wait| &wait.holders).for_each(|&holder| graph.add_wait(tx.id, holder));
    }
    graph
}
