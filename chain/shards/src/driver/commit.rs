//! One transaction, from its split to its outcome.

use std::collections::BTreeMap;

use futures_util::future::FutureExt;
use tensor_chain::Rejection;
use tensor_chain::replicated::two_phase::{AbortCause, Decision, Outcome, Part, StepOutcome, Tx, TxId};
use tensor_chain::verdict::Refusal;
use tensor_cluster::api::{Committed, SessionRequest, SubmitError, Write};
use tensor_cluster::forward::Caller;
use tokio::time::{Instant, sleep};

use super::locking::{Locking, Votes, aborted};
use super::service::Request;
use super::statistics::bump;
use super::steps::unexpected;
use super::transaction::Split;
use super::{Commit, CommitError, Driver, Transaction};
use crate::map::ShardId;

/// The attempts at one request differ in one byte of their ids.
const MAX_RESTARTS: u8 = u8::MAX;

impl Driver {
    /// Commits a transaction in all of its shards or in none. It is serializable over the keys that it names.
    ///
    /// It returns as soon as the decision is durable. The other shards keep their locks until they have it too, so
    /// every later read sees the commit. Dropping the future does not stop a transaction over several shards.
    ///
    /// # Errors
    /// See [`CommitError`]. A lock timeout is a [`Refusal::Aborted`].
    pub async fn commit(&self, caller: Caller, transaction: Transaction) -> Result<Commit, CommitError> {
        let Transaction { session, priority, all_receipts, .. } = transaction;
        let mut split = transaction.split(self.0.shards.count())?;
        if split.parts.len() == 1
            && let Some((shard, part)) = split.parts.pop_first()
        {
            // Boxed, or the callers' futures exceed the compiler's depth limit.
            return self.commit_in(shard, caller, part, session).boxed().await;
        }
        let started_ms = self.0.config.clock.now_ms();
        let id = match session {
            Some(request) => TxId::of_request(request, split.parts.values()),
            None => self.unique_id(started_ms),
        };
        let mut tx = Tx::new(id, split.parts.keys().copied(), started_ms);
        (tx.priority, tx.session) = (priority, session);

        let driver = self.clone();
        let task = tokio::spawn(async move {
            let began = Instant::now();
            let result = driver.commit_across(caller, tx, split, all_receipts).await;
            driver.0.counters.record(&result, began.elapsed());
            result
        });
        task.await.unwrap_or_else(|_| Err(SubmitError::Unknown.into()))
    }

    /// One shard needs no second phase: its part is a plain write, or a check that writes no log entry.
    async fn commit_in(
        &self,
        shard: ShardId,
        caller: Caller,
        part: Part,
        session: Option<SessionRequest>,
    ) -> Result<Commit, CommitError> {
        bump(&self.0.counters.single_shard);
        let mut commit =
            Commit { id: None, participants: [shard].into(), receipts: BTreeMap::new(), merges: Vec::new() };
        match part {
            Part::Write(changeset) => {
                let mut results =
                    self.0.shards.submit(shard, caller, vec![Write { changeset, session }]).await?;
                let committed = results.pop().ok_or(SubmitError::Unknown)??;
                commit.merges.clone_from(&committed.merges);
                commit.receipts.insert(shard, committed);
            }
            reads => match self.ask(shard, &Request::CheckReads(reads), self.step_timeout()).await {
                Ok(None) => {}
                Ok(Some(StepOutcome::Ended(Outcome::Aborted(refusal)))) => return Err(refused(refusal)),
                Ok(Some(other)) => return Err(unexpected(other)),
                Err(_) => return Err(SubmitError::NotLeader { leader: None }.into()),
            },
        }
        Ok(commit)
    }

    pub(super) async fn commit_across(
        &self,
        caller: Caller,
        mut tx: Tx,
        split: Split,
        all_receipts: bool,
    ) -> Result<Commit, CommitError> {
        let (outcome, votes) = self.reach_decision(caller, &mut tx, &split.parts).boxed().await?;
        let finishing = tokio::spawn(self.clone().finish(tx.clone(), outcome.decision(&tx)));
        let mut outcomes = BTreeMap::new();
        let compared_in = match &outcome {
            Outcome::Aborted(Refusal::Rejected(Rejection::LongValueDiffers { key })) => {
                Some(self.0.shards.shard_of(key))
            }
            _ => None,
        };
        if all_receipts && outcome.is_committed() || compared_in.is_some() {
            outcomes = finishing.await.unwrap_or_default();
        }
        if let Outcome::Aborted(refusal) = outcome {
            // Only the key's own shard has the values of a failed compare-and-swap.
            let refusal = match compared_in.and_then(|shard| outcomes.remove(&shard)) {
                Some(Outcome::Aborted(own @ Refusal::Rejected(Rejection::ValueDiffers { .. }))) => own,
                _ => refusal,
            };
            return Err(votes.err().filter(is_disk_full).unwrap_or_else(|| refused(refusal)));
        }
        outcomes.insert(tx.decider(), outcome);
        // Another driver of the same request has committed it. A retry gets the merges from the shards.
        let votes = votes.map_err(|_| SubmitError::Unknown)?;
        let mut merges: BTreeMap<_, _> =
            votes.into_iter().map(|(shard, of)| (shard, of.into_iter())).collect();
        Ok(Commit {
            id: Some(tx.id),
            participants: tx.participants,
            receipts: outcomes
                .iter()
                .filter_map(|(&shard, outcome)| Some((shard, receipt(outcome)?)))
                .collect(),
            merges: split.additions.iter().filter_map(|shard| merges.get_mut(shard)?.next()).collect(),
        })
    }

    /// Makes attempts until one ends for good, and leaves its id in `tx`. Returns the decider's outcome, and the votes
    /// or why they are incomplete.
    async fn reach_decision(
        &self,
        caller: Caller,
        tx: &mut Tx,
        parts: &BTreeMap<ShardId, Part>,
    ) -> Result<(Outcome, Result<Votes, CommitError>), CommitError> {
        // Before any step, because an abort would also make the decider adopt the id.
        self.0.shards.check_session(tx.session).await?;
        let mut locking = Locking::new(self, caller, parts);
        let (mut restarts, mut give_up) = (0, None);
        loop {
            let attempt = async {
                let votes = match give_up {
                    Some(cause) => Err(aborted(cause)),
                    None => locking.votes(tx).await,
                };
                Ok::<_, CommitError>((self.decide(tx, decision(tx, &votes)?).await?, votes))
            };
            let (outcome, votes) = tokio::select! {
                biased;
                decided = attempt => decided?,
                never = self.send_heartbeats(tx) => match never {},
            };
            if !outcome.is_restart() || restarts == MAX_RESTARTS {
                return Ok((outcome, votes));
            }
            bump(&self.0.counters.restarts);
            restarts += 1;
            // Where this attempt is still open, a late Prepare could be refused and leave that in the session.
            let finished = self.clone().finish(tx.clone(), outcome.decision(tx)).await;
            give_up = (finished.len() + 1 < tx.participants.len())
                .then_some(AbortCause::Abandoned)
                .or((restarts == MAX_RESTARTS).then_some(AbortCause::Deadlock));
            tx.id = tx.id.next_attempt();
        }
    }

    /// Keeps recovery from aborting a transaction that is only slow.
    async fn send_heartbeats(&self, tx: &Tx) -> ! {
        let lease = self.0.config.lease;
        loop {
            sleep(lease / 4).await;
            let _ = self.ask(tx.decider(), &Request::Heartbeat(tx.id), lease / 2).await;
        }
    }
}

/// What to propose to the decider.
fn decision(tx: &Tx, votes: &Result<Votes, CommitError>) -> Result<Decision, CommitError> {
    match votes {
        Ok(votes) => Ok(Decision::Commit { votes: votes.keys().copied().collect() }),
        Err(CommitError::Write(SubmitError::Refused(refusal))) => Ok(Decision::Abort(refusal.clone())),
        // An abort would be recorded in a session that is not the caller's. Recovery frees what was prepared.
        Err(error @ (CommitError::Denied(_) | CommitError::Write(SubmitError::SessionExpired))) => {
            Err(error.clone())
        }
        Err(error) => {
            tracing::debug!(tx = %tx.id, %error, "a shard did not vote");
            Ok(Decision::Abort(Refusal::Aborted(AbortCause::Abandoned)))
        }
    }
}

/// Reports a session's problems as a write to one shard would.
fn refused(refusal: Refusal) -> CommitError {
    match refusal {
        Refusal::Aborted(AbortCause::SessionExpired) => SubmitError::SessionExpired.into(),
        Refusal::Aborted(AbortCause::SequenceTooOld { oldest }) => {
            SubmitError::SequenceTooOld { oldest }.into()
        }
        Refusal::Aborted(AbortCause::SequenceReused) => SubmitError::SequenceReused.into(),
        refusal => SubmitError::Refused(refusal).into(),
    }
}

/// A full disk needs an operator, so it is reported in place of the abort that it causes.
const fn is_disk_full(error: &CommitError) -> bool {
    matches!(error, CommitError::Write(SubmitError::DiskFull { .. }))
}

fn receipt(outcome: &Outcome) -> Option<Committed> {
    let Outcome::Committed { receipt, log_index, merges, .. } = outcome else { return None };
    Some(Committed {
        height: receipt.height,
        block_hash: receipt.hash,
        log_index: *log_index,
        merges: merges.clone(),
    })
}
