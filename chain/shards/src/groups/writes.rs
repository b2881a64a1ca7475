//! Writes and two-phase steps for any shard: through this node's replica if it serves the shard, else straight to the
//! shard's leader. As in a [`Forwarder`](tensor_cluster::forward::Forwarder), a request is sent again only if it was
//! certainly not applied.

use std::collections::BTreeSet;

use bytes::Bytes;
use tensor_chain::Changeset;
use tensor_chain::encoding::{Decode, Encode};
use tensor_chain::replicated::two_phase::{Step, StepOutcome};
use tensor_chain::verdict::Refusal;
use tensor_cluster::api::{SessionRequest, SubmitError, Write, WriteResult, undecided};
use tensor_cluster::forward::{Caller, Denied, LEADER_WAIT};
use tokio::time::{Instant, sleep};

use super::leaders::RETRY_PAUSE;
use super::reads::until_ended;
use super::turns::keys_of;
use super::{Call, Shards, Topic};
use crate::map::{ROOT, ShardId};

const NO_LEADER: SubmitError = SubmitError::NotLeader { leader: None };
/// A turn costs a call to every node, and most writes that meet a lock succeed at their second attempt.
const LOSSES_BEFORE_TURN: u32 = 2;

impl Shards {
    /// Like [`Forwarder::submit_for`](tensor_cluster::forward::Forwarder::submit_for), for any shard.
    /// All keys must belong to that shard.
    ///
    /// A write that meets a lock waits and is tried again. After [`lock_wait`](super::ShardsConfig::lock_wait) it
    /// fails as [`Busy`](SubmitError::Busy). Later writes to other keys may have been applied by then.
    ///
    /// # Errors
    /// The cluster does not accept the caller.
    pub async fn submit(
        &self,
        shard: ShardId,
        caller: Caller,
        writes: Vec<Write>,
    ) -> Result<Vec<WriteResult>, Denied> {
        let caller = match self.admit(shard, caller).await? {
            Ok(caller) => caller,
            Err(error) => return Ok(vec![Err(error); writes.len()]),
        };
        let mut results = Vec::with_capacity(writes.len());
        while results.len() < writes.len() {
            let rest = &writes[results.len()..];
            match self.submit_run(shard, caller, &rest[..independent_prefix(rest)]).await {
                Ok(mut run) => {
                    let failure = run.iter().find_map(undecided).cloned();
                    results.append(&mut run);
                    if let Some(error) = failure {
                        results.resize(writes.len(), Err(error));
                    }
                }
                Err(Denied) if results.is_empty() => return Err(Denied),
                Err(Denied) => results.resize(writes.len(), Err(SubmitError::Retry)),
            }
        }
        Ok(results)
    }

    /// Has a shard apply a step of two-phase commit. A step is idempotent, so repeat it after
    /// [`Unknown`](SubmitError::Unknown). The outcome is never [`BadStamp`](StepOutcome::BadStamp).
    ///
    /// # Errors
    /// As [`submit`](Self::submit).
    pub async fn propose(&self, shard: ShardId, step: Step) -> Result<StepOutcome, SubmitError> {
        self.propose_for(shard, Caller::Trusted, step).await.unwrap_or(Err(SubmitError::Retry))
    }

    /// Like [`propose`](Self::propose), if the cluster accepts the caller.
    ///
    /// # Errors
    /// It does not.
    pub async fn propose_for(
        &self,
        shard: ShardId,
        caller: Caller,
        step: Step,
    ) -> Result<Result<StepOutcome, SubmitError>, Denied> {
        if let Step::Prepare { tx, .. } = &step
            && let Err(error) = self.check_session(tx.session).await
        {
            return Ok(Err(error));
        }
        let caller = match self.admit(shard, caller).await? {
            Ok(caller) => caller,
            Err(error) => return Ok(Err(error)),
        };
        let began = Instant::now();
        loop {
            if let Some(local) = self.serving(shard) {
                return Box::pin(local.propose_for(caller, step)).await;
            }
            if let Some(host) = self.locate(shard).await.filter(|host| host.leads) {
                let result = host.remote.propose(step.clone()).await;
                if result.as_ref().is_err_and(suspects_leader) {
                    self.forget(shard, &host);
                }
                if result != Err(SubmitError::Retry) {
                    return Ok(result);
                }
            }
            if !pause_for_retry(began).await {
                return Ok(Err(NO_LEADER));
            }
        }
    }

    /// Returns the caller to name to the shard's leader. Only shard 0 has the tokens, so this node checks them for the
    /// other shards, after a read barrier: a revoked token must not work on a node that lags.
    async fn admit(&self, shard: ShardId, caller: Caller) -> Result<Result<Caller, SubmitError>, Denied> {
        if shard == ROOT || caller == Caller::Trusted {
            return Ok(Ok(caller));
        }
        let root = self.root().replica();
        if root.tokens().required()
            && let Err(error) = self.catch_up_with_root().await
        {
            return Ok(Err(error));
        }
        if caller.is_accepted(&root.tokens()) { Ok(Ok(Caller::Trusted)) } else { Err(Denied) }
    }

    /// A shard adopts any session id that it has not seen, so one that shard 0 has not issued must not reach it.
    pub(crate) async fn check_session(&self, session: Option<SessionRequest>) -> Result<(), SubmitError> {
        let root = self.root().replica().replicated();
        let is_issued = || session.is_none_or(|session| root.has_issued(session.client));
        if !is_issued() {
            self.catch_up_with_root().await?;
        }
        if is_issued() { Ok(()) } else { Err(SubmitError::SessionExpired) }
    }

    async fn catch_up_with_root(&self) -> Result<(), SubmitError> {
        let began = Instant::now();
        while Box::pin(self.root().replica().read_barrier()).await.is_err() {
            if !self.root().wait_for_leader(began).await {
                return Err(NO_LEADER);
            }
        }
        Ok(())
    }

    /// Submits writes whose order does not matter, and repeats those that meet a lock.
    async fn submit_run(
        &self,
        shard: ShardId,
        caller: Caller,
        writes: &[Write],
    ) -> Result<Vec<WriteResult>, Denied> {
        let deadline = Instant::now() + self.0.config.lock_wait;
        let mut results = vec![Err(SubmitError::Busy); writes.len()];
        let mut open = Vec::with_capacity(writes.len());
        for (place, write) in writes.iter().enumerate() {
            match self.check_session(write.session.filter(|_| shard != ROOT)).await {
                Ok(()) => open.push(place),
                Err(error @ SubmitError::SessionExpired) => results[place] = Err(error),
                Err(error) => return Ok(vec![Err(error); writes.len()]),
            }
        }
        let (mut losses, mut _turn) = (0, None);
        while !open.is_empty() {
            let attempt = open.iter().map(|&place| writes[place].clone()).collect();
            let outcomes = match self.send_writes(shard, caller, attempt).await {
                Ok(outcomes) => outcomes,
                Err(Denied) if open.len() == writes.len() => return Err(Denied),
                Err(Denied) => vec![Err(SubmitError::Retry); open.len()],
            };
            for (place, outcome) in std::mem::take(&mut open).into_iter().zip(outcomes) {
                match outcome {
                    Err(SubmitError::Refused(Refusal::Locked { .. })) => open.push(place),
                    outcome => results[place] = outcome,
                }
            }
            let Some(&first) = open.first() else { break };
            losses += 1;
            if losses == LOSSES_BEFORE_TURN {
                _turn = Some(self.take_turn(shard, open.iter().map(|&place| &writes[place].changeset)));
            }
            let changeset = writes[first].changeset.to_bytes().into();
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() || self.call(shard, Topic::Unlocked, changeset, left).await.is_err() {
                break;
            }
        }
        Ok(results)
    }

    async fn send_writes(
        &self,
        shard: ShardId,
        caller: Caller,
        mut writes: Vec<Write>,
    ) -> Result<Vec<WriteResult>, Denied> {
        let (began, count) = (Instant::now(), writes.len());
        let mut results = Vec::with_capacity(count);
        while !writes.is_empty() {
            if let Some(local) = self.serving(shard) {
                // Only shard 0 denies, and it is served from the first write on.
                results.append(&mut Box::pin(local.submit_for(caller, writes)).await?);
                break;
            }
            let mut error = SubmitError::Retry;
            if let Some(host) = self.locate(shard).await.filter(|host| host.leads) {
                let sent = host.remote.submit(&writes).await;
                // No write is applied after one that has no verdict, so the rest can be retried in order.
                let decided = sent.iter().take_while(|result| undecided(result).is_none()).count();
                let failure = sent.get(decided).and_then(undecided).cloned();
                writes.drain(..decided);
                results.extend(sent.into_iter().take(decided));
                let Some(failure) = failure else { continue };
                if suspects_leader(&failure) {
                    self.forget(shard, &host);
                }
                error = failure;
            }
            if error != SubmitError::Retry || !pause_for_retry(began).await {
                results.resize(count, Err(if error == SubmitError::Retry { NO_LEADER } else { error }));
                break;
            }
        }
        Ok(results)
    }
}

/// Serves [`Topic::Unlocked`]: responds when the transactions that block a changeset have ended.
pub(super) async fn serve_unlocked(Call { shards, shard, body, .. }: Call) -> Option<Bytes> {
    let (changeset, local) = (Changeset::from_bytes(&body).ok()?, shards.serving(shard)?);
    let replica = local.replica();
    replica.read_barrier().await.ok()?;
    let holders = replica.replicated().blockers(&changeset).ok()?;
    until_ended(replica, &holders).await.map(|()| Bytes::new())
}

/// Returns how many of the first writes share no key, and at least one. A locked write is overtaken by the others of
/// its attempt, which must not change the result.
fn independent_prefix<'w>(writes: &'w [Write]) -> usize {
    if writes.len() <= 1 {
        return writes.len();
    }
    let mut seen = BTreeSet::new();
    let mut is_independent =
        |changeset: &'w Changeset| keys_of(changeset).into_iter().all(|key| seen.insert(key));
    writes
        .iter()
        .map(|write| &write.changeset)
        .position(|changeset| !is_independent(changeset))
        .unwrap_or(writes.len())
}

const fn suspects_leader(error: &SubmitError) -> bool {
    matches!(error, SubmitError::Retry | SubmitError::Unknown)
}

/// Returns false at once if the request has looked for a leader long enough.
async fn pause_for_retry(began: Instant) -> bool {
    let is_worth_it = began.elapsed() < LEADER_WAIT;
    if is_worth_it {
        sleep(RETRY_PAUSE).await;
    }
    is_worth_it
}
