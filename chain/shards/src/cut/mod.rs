//! Consistent cuts: a height for each shard, such that each transaction is wholly included or wholly excluded.
//!
//! Each shard keeps a [checksum](ShardStatus::balance) of its commits, and the checksums of all shards cancel exactly
//! when every commit is in all of its shards. So one round of requests tells whether their heights are consistent.
//!
//! Under load they rarely are, and no earlier or later heights need be either, because shards finish transactions in
//! different orders. A cut then holds back new commit decisions until those already made are finished. Prepares and
//! single-shard writes go on meanwhile.
//!
//! A cluster that was restored from a stale snapshot can lack part of a commit, and then its checksums never cancel. It
//! gets its cuts when two rounds in a row show that no commit is left to finish.

mod gate;
mod service;
mod token;

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Once};
use std::time::Duration;

use futures_util::future::{join_all, try_join_all};
use tensor_chain::encoding::{Decode, Encode};
use tensor_chain::replicated::two_phase::{Pending, PendingState, ShardStatus, TxId};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout};

use self::gate::{Gate, HOLD_LEASE, Pass};
use self::service::Request;
pub(crate) use self::service::{apply_until, decode_ids, encode_ids};
pub use self::token::{Cut, InvalidToken};
use crate::groups::{ShardError, Shards, Topic};
use crate::map::{MAX_SHARDS, ShardId};

/// How long a cut may take, and any one of its requests. It covers the recovery of a transaction whose driver crashed.
const CUT_TIMEOUT: Duration = Duration::from_secs(4);

/// Why there is no cut. Each is worth a retry.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum CutError {
    /// A shard did not respond.
    #[error(transparent)]
    Unavailable(#[from] ShardError),
    /// A commit stayed unfinished in some shard.
    #[error(
        "no consistent view of the shards in time: a committed transaction is not finished in all of them"
    )]
    Timeout,
    /// A transaction committed while the shards were [`Frozen`].
    #[error(
        "a transaction committed while the shards were being read, as after a change of leader; try again"
    )]
    Interrupted,
    /// The shards could not all be locked for a strict cut.
    #[error(
        "could not lock all shards in time: one has no leader, or a transaction holds its locks; try again"
    )]
    NotLocked,
    /// A strict cut takes its locks through the shards' logs, and one has no room for that.
    #[error("cannot lock all shards: a disk is {used_percent}% full, and the limit is {limit_percent}%")]
    DiskFull {
        /// The usage of that disk.
        used_percent: u8,
        /// The usage from which writes are refused.
        limit_percent: u8,
    },
}

/// Takes cuts for one node, and serves those of the others.
#[derive(Debug, Clone)]
pub(crate) struct Cuts {
    shards: Shards,
    /// One for each possible shard.
    gates: Arc<[Gate]>,
    holds: Arc<AtomicU64>,
}

/// A consistent cut, after which no transaction commits across shards until this is released or dropped.
///
/// Reads of the shards' tips are therefore consistent with each other, if each begins with a read barrier and
/// [`release`](Self::release) succeeds.
#[derive(Debug)]
pub struct Frozen {
    cuts: Cuts,
    statuses: Vec<ShardStatus>,
    /// Dropping it ends the hold.
    _hold: oneshot::Sender<()>,
}

impl Frozen {
    /// The heights when the shards were frozen. Single-shard writes may have raised them since.
    #[must_use]
    pub fn cut(&self) -> Cut {
        heights(&self.statuses)
    }

    /// Checks that no transaction has committed across shards, and lets them commit again.
    ///
    /// # Errors
    /// [`Interrupted`](CutError::Interrupted) if one has, or a shard does not respond. What was read may then be
    /// inconsistent.
    pub async fn release(self) -> Result<(), CutError> {
        let now = self.cuts.statuses().await?;
        if have_same_commits(&self.statuses, &now) { Ok(()) } else { Err(CutError::Interrupted) }
    }
}

impl Cuts {
    pub(crate) fn new(shards: Shards) -> Self {
        let lease = shards.stretched(HOLD_LEASE);
        let gates: Arc<[Gate]> = (0..MAX_SHARDS).map(|_| Gate::new(lease)).collect();
        let served = Arc::clone(&gates);
        shards.register(Topic::Cut, move |call| service::serve(Arc::clone(&served), call));
        Self { shards, gates, holds: Arc::default() }
    }

    fn timeout(&self) -> Duration {
        self.shards.stretched(CUT_TIMEOUT)
    }

    /// Waits until this node, as a shard's leader, may propose a commit decision.
    pub(crate) async fn pass(&self, shard: ShardId) -> Option<Pass<'_>> {
        Some(self.gates.get(usize::from(shard))?.pass().await)
    }

    /// How often this node has held back decisions.
    pub(crate) fn holds(&self) -> u64 {
        self.holds.load(Ordering::Relaxed)
    }

    pub(crate) async fn begin(&self) -> Result<Cut, CutError> {
        Ok(heights(&self.settle(self.statuses().await?).await?))
    }

    pub(crate) async fn cut(&self) -> Result<Cut, CutError> {
        let statuses = self.settle(self.statuses().await?).await?;
        if is_consistent(&statuses) { Ok(heights(&statuses)) } else { Ok(self.freeze().await?.cut()) }
    }

    pub(crate) async fn freeze(&self) -> Result<Frozen, CutError> {
        let (began, number) = (Instant::now(), self.holds.fetch_add(1, Ordering::Relaxed));
        let (hold, released) = oneshot::channel();
        let (report, held) = oneshot::channel();
        tokio::spawn(self.clone().keep_hold(number, report, released));
        held.await.map_err(|_| CutError::Timeout)??;
        let mut earlier = None;
        loop {
            // `settle` could wait here for a transaction that this very hold keeps from committing.
            let statuses = self.statuses().await?;
            if is_consistent(&statuses)
                || earlier.as_deref().is_some_and(|then| lacks_a_part(then, &statuses))
            {
                return Ok(Frozen { cuts: self.clone(), statuses, _hold: hold });
            }
            earlier = Some(statuses);
            if began.elapsed() >= self.timeout() {
                return Err(CutError::Timeout);
            }
            // A Finish in flight takes one round, and one that is left to recovery much longer.
            sleep(Duration::from_millis(1) + began.elapsed() / 8).await;
        }
    }

    /// A shard's linearizable status, after a short wait for the transactions in `ending`.
    pub(crate) async fn status(
        &self,
        shard: ShardId,
        ending: Vec<TxId>,
        within: Duration,
    ) -> Result<ShardStatus, ShardError> {
        let response =
            self.shards.call(shard, Topic::Cut, Request::Status(ending).to_bytes().into(), within).await?;
        ShardStatus::from_bytes(&response).map_err(|_| ShardError::Unavailable { shard })
    }

    /// The status of every shard.
    pub(crate) async fn statuses(&self) -> Result<Vec<ShardStatus>, ShardError> {
        try_join_all((0..self.shards.count()).map(|shard| self.status(shard, Vec::new(), self.timeout())))
            .await
    }

    /// Asks again where a transaction is prepared that its decider may have committed, and waits for it there.
    async fn settle(&self, statuses: Vec<ShardStatus>) -> Result<Vec<ShardStatus>, ShardError> {
        if is_consistent(&statuses) {
            return Ok(statuses);
        }
        let unfinished = maybe_committed(&statuses);
        let again = (0..).zip(statuses).zip(unfinished).map(|((shard, status), ending)| async move {
            if ending.is_empty() { Ok(status) } else { self.status(shard, ending, self.timeout()).await }
        });
        try_join_all(again).await
    }

    /// Takes a hold, reports that, and renews it until `released` ends.
    async fn keep_hold(
        self,
        number: u64,
        report: oneshot::Sender<Result<(), ShardError>>,
        mut released: oneshot::Receiver<()>,
    ) {
        let _ = report.send(self.hold(number).await);
        while timeout(HOLD_LEASE / 4, &mut released).await.is_err() {
            // A hold that is lost shows in the checksums.
            let _ = self.hold(number).await;
        }
        join_all(self.deciders().map(|shard| self.tell_leader(shard, Request::Release(number), HOLD_LEASE)))
            .await;
    }

    /// In ascending order, because two holds could otherwise wait for each other through the decisions between them.
    async fn hold(&self, number: u64) -> Result<(), ShardError> {
        for shard in self.deciders() {
            self.tell_leader(shard, Request::Hold(number), self.timeout()).await?;
        }
        Ok(())
    }

    /// The last shard is never the lowest of several participants.
    fn deciders(&self) -> impl Iterator<Item = ShardId> + use<> {
        0..self.shards.count() - 1
    }

    async fn tell_leader(
        &self,
        shard: ShardId,
        request: Request,
        within: Duration,
    ) -> Result<(), ShardError> {
        self.shards.call_leader(shard, Topic::Cut, request.to_bytes().into(), within).await.map(drop)
    }
}

fn is_consistent(statuses: &[ShardStatus]) -> bool {
    statuses.iter().fold(0, |sum, status| sum ^ status.balance) == 0
}

fn have_same_commits(then: &[ShardStatus], now: &[ShardStatus]) -> bool {
    then.iter().zip(now).all(|(then, now)| then.balance == now.balance)
}

/// For each shard, the transactions that are prepared there and not pending in their decider.
fn maybe_committed(statuses: &[ShardStatus]) -> Vec<Vec<TxId>> {
    let mut undecided = BTreeSet::new();
    for (shard, status) in (0..).zip(statuses) {
        let own = status.pending.iter().filter(|pending| pending.tx.decider() == shard);
        undecided.extend(own.map(|pending| pending.tx.id));
    }
    let is_open = |pending: &&Pending| {
        matches!(pending.state, PendingState::Prepared { .. }) && !undecided.contains(&pending.tx.id)
    };
    let open = |status: &ShardStatus| status.pending.iter().filter(is_open).map(|of| of.tx.id).collect();
    statuses.iter().map(open).collect()
}

/// Whether checksums that do not cancel never will, and then warns of it. Equal rounds show the commits of one instant
/// between them, and a commit that was unfinished at that instant would still be prepared in the second.
fn lacks_a_part(then: &[ShardStatus], now: &[ShardStatus]) -> bool {
    static WARNING: Once = Once::new();
    let lacks = have_same_commits(then, now) && maybe_committed(now).iter().all(Vec::is_empty);
    if lacks {
        WARNING.call_once(|| {
            tracing::warn!(
                "a committed transaction is missing from a shard, as after restoring a stale snapshot"
            )
        });
    }
    lacks
}

fn heights(statuses: &[ShardStatus]) -> Cut {
    Cut::new(statuses.iter().map(|status| status.height).collect())
}
