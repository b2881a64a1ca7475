//! Collects a transaction's votes, and with them its locks.
//!
//! Transactions that take their locks in ascending order of shards cannot deadlock, but each shard then costs a round.
//! So the first attempt asks all shards at once. If one is blocked while a higher one is prepared, the transaction
//! restarts instead of waiting, and from then on keeps to the order. So do the next ones that want the same keys.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::future::try_join_all;
use tensor_chain::Changeset;
use tensor_chain::addition::Merge;
use tensor_chain::replicated::RESTARTS;
use tensor_chain::replicated::two_phase::{AbortCause, Outcome, Part, Step, StepOutcome, Tx, TxId};
use tensor_chain::verdict::Refusal;
use tensor_cluster::api::SubmitError;
use tensor_cluster::forward::Caller;
use tokio::time::{Instant, sleep_until};

use super::service::Request;
use super::statistics::bump;
use super::steps::unexpected;
use super::{CommitError, Driver};
use crate::map::ShardId;

/// Keeps a deadline from overflowing.
const MAX_LOCK_TIMEOUT: Duration = Duration::from_secs(365 * 86_400);

/// A key counts as contended until this many transactions in a row have met no lock. A time would run out during long
/// waits, when a restart does the most harm.
const CALM_AFTER: u8 = 16;
const CONTENDED_SLOTS: u64 = 4_096;

/// How many more transactions keep to the order, by the hashes of their keys. A restart delays every waiter, so this
/// avoids most. It is only a hint: a wrong one costs time.
#[derive(Debug, Default)]
pub(super) struct Contention(Mutex<BTreeMap<u64, u8>>);

impl Contention {
    fn note(&self, parts: &BTreeMap<ShardId, Part>) {
        self.lock().extend(slots(parts).map(|slot| (slot, CALM_AFTER)));
    }

    /// Whether a new transaction is likely to meet a lock. It counts as calm until that is noted.
    fn begin(&self, parts: &BTreeMap<ShardId, Part>) -> bool {
        let (mut noted, mut is_likely) = (self.lock(), false);
        for slot in slots(parts) {
            if let Some(left @ 1..) = noted.get_mut(&slot) {
                *left -= 1;
                is_likely = true;
            }
        }
        is_likely
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, u8>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Of the written keys. The hash has no random seed, so that a simulation repeats.
fn slots(parts: &BTreeMap<ShardId, Part>) -> impl Iterator<Item = u64> {
    let changesets = parts.values().filter_map(|part| match part {
        Part::Write(changeset) => Some(changeset),
        Part::Read { .. } | Part::Exclusive => None,
    });
    let hasher = BuildHasherDefault::<DefaultHasher>::default();
    changesets
        .flat_map(Changeset::transactions)
        .map(move |write| hasher.hash_one(write.key()) % CONTENDED_SLOTS)
}

/// The merges of each shard that has voted yes.
pub(super) type Votes = BTreeMap<ShardId, Vec<Merge>>;

enum Vote {
    Yes(Vec<Merge>),
    BlockedBy(Vec<TxId>),
}

/// What the attempts of one transaction share.
pub(super) struct Locking<'d> {
    driver: &'d Driver,
    caller: Caller,
    parts: &'d BTreeMap<ShardId, Part>,
    in_order: bool,
    /// Set by the first wait.
    deadline: Option<Instant>,
}

impl<'d> Locking<'d> {
    pub(super) fn new(driver: &'d Driver, caller: Caller, parts: &'d BTreeMap<ShardId, Part>) -> Self {
        let in_order = !driver.may_restart()
            || driver.0.contention.begin(parts)
            || parts.iter().any(|(&shard, part)| driver.0.shards.turns().hold_back(shard, part));
        Self { driver, caller, parts, in_order, deadline: None }
    }

    /// Gets every shard's yes vote for one attempt, waiting for locks if need be.
    pub(super) async fn votes(&mut self, tx: &Tx) -> Result<Votes, CommitError> {
        let (parts, mut early) = (self.parts, BTreeMap::new());
        if !std::mem::replace(&mut self.in_order, true) {
            let all = try_join_all(parts.iter().map(|(&shard, part)| self.prepare(shard, tx, part))).await?;
            let is_yes = |vote: &&Vote| matches!(vote, Vote::Yes(_));
            if all.iter().skip_while(is_yes).any(|vote| is_yes(&vote)) {
                return Err(aborted(AbortCause::Restarted));
            }
            early.extend(parts.keys().copied().zip(all));
        }
        let mut votes = Votes::new();
        for (&shard, part) in parts {
            let mut vote = match early.remove(&shard) {
                Some(vote) => vote,
                None => self.prepare_in_turn(shard, tx, part).await?,
            };
            if matches!(vote, Vote::BlockedBy(_)) {
                bump(&self.driver.0.counters.lock_waits);
            }
            let merges = loop {
                match vote {
                    Vote::Yes(merges) => break merges,
                    Vote::BlockedBy(holders) => self.wait(shard, tx.id, holders).await?,
                }
                // Whatever ended the wait, this tells where the transaction stands.
                vote = self.prepare_in_turn(shard, tx, part).await?;
            };
            votes.insert(shard, merges);
        }
        Ok(votes)
    }

    /// Only for a transaction that has no lock in a higher shard: no search for deadlocks sees this wait.
    async fn prepare_in_turn(&self, shard: ShardId, tx: &Tx, part: &Part) -> Result<Vote, CommitError> {
        self.driver.0.shards.turns().wait(shard, part).await;
        self.prepare(shard, tx, part).await
    }

    async fn prepare(&self, shard: ShardId, tx: &Tx, part: &Part) -> Result<Vote, CommitError> {
        let step = Step::Prepare { tx: tx.clone(), part: part.clone() };
        match self.driver.propose(shard, self.caller, &step).await? {
            StepOutcome::Prepared { merges } | StepOutcome::Ended(Outcome::Committed { merges, .. }) => {
                Ok(Vote::Yes(merges))
            }
            StepOutcome::Ended(Outcome::Aborted(refusal)) => Err(SubmitError::Refused(refusal).into()),
            StepOutcome::Blocked { holders } => {
                self.driver.0.contention.note(self.parts);
                Ok(Vote::BlockedBy(holders))
            }
            other => Err(unexpected(other)),
        }
    }

    async fn wait(&mut self, shard: ShardId, waiter: TxId, holders: Vec<TxId>) -> Result<(), CommitError> {
        let driver = self.driver;
        let timeout = driver.0.config.lock_timeout.min(MAX_LOCK_TIMEOUT);
        let deadline = *self.deadline.get_or_insert_with(|| Instant::now() + timeout);
        let request = Request::AwaitLocks { waiter, holders };
        tokio::select! {
            biased;
            () = sleep_until(deadline) => Err(aborted(AbortCause::LockTimeout)),
            _ = driver.ask(shard, &request, driver.step_timeout()) => Ok(()),
            never = driver.suspect_deadlock() => match never {},
        }
    }
}

impl Driver {
    /// Whether every node knows restarts. All nodes are members of shard 0, so its version speaks for them.
    pub(super) fn may_restart(&self) -> bool {
        self.0.shards.root().replica().cluster_version() >= RESTARTS
    }
}

pub(super) fn aborted(cause: AbortCause) -> CommitError {
    SubmitError::Refused(Refusal::Aborted(cause)).into()
}
