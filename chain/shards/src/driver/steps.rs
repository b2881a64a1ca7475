//! Takes the steps of the protocol to their shards. Every step is idempotent, so an unknown outcome is retried.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::{FutureExt, join_all};
use tensor_chain::Rejection;
use tensor_chain::encoding::{Decode, Encode};
use tensor_chain::replicated::two_phase::{Decision, Outcome, Step, StepOutcome, Tx};
use tensor_chain::verdict::Refusal;
use tensor_cluster::api::{Role, SubmitError};
use tensor_cluster::forward::Caller;
use tokio::time::{Instant, sleep};

use super::service::Request;
use super::{CommitError, Driver};
use crate::groups::{ShardError, Topic};
use crate::map::ShardId;

/// How long a step is retried. It covers an election with the default timing.
const STEP_TIMEOUT: Duration = Duration::from_secs(4);
const RETRY_PAUSE: Duration = Duration::from_millis(20);

impl Driver {
    pub(super) fn step_timeout(&self) -> Duration {
        self.0.shards.stretched(STEP_TIMEOUT)
    }

    /// Proposes a step until it has an outcome, or [`STEP_TIMEOUT`] has passed.
    pub(super) async fn propose(
        &self,
        shard: ShardId,
        caller: Caller,
        step: &Step,
    ) -> Result<StepOutcome, CommitError> {
        use SubmitError::{Busy, NotLeader, Retry, Stopped, Unknown};
        let began = Instant::now();
        loop {
            let error = match self.0.shards.propose_for(shard, caller, step.clone()).boxed().await? {
                Ok(outcome) => return Ok(outcome),
                Err(error) => error,
            };
            // The replica that has stopped may be one that moved to another node.
            let is_transient = matches!(error, Busy | NotLeader { .. } | Retry | Unknown | Stopped);
            if !is_transient || self.has_stopped() || began.elapsed() >= self.step_timeout() {
                return Err(error.into());
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    /// Proposes a decision, and returns the outcome of the one that won.
    pub(super) async fn decide(&self, tx: &Tx, decision: Decision) -> Result<Outcome, CommitError> {
        let outcome = match decision {
            // The leader proposes a commit itself, so that a cut can hold it back there.
            Decision::Commit { .. } => {
                let request = Request::Commit(Step::Decide { tx: tx.clone(), decision });
                self.ask(tx.decider(), &request, self.step_timeout()).await.ok().flatten()
            }
            Decision::Abort(_) => {
                let step = Step::Decide { tx: tx.clone(), decision: without_values(decision) };
                self.propose(tx.decider(), Caller::Trusted, &step).await.ok()
            }
        };
        // Even a failed abort leaves the outcome open: a retry of the request may be committing it elsewhere.
        match outcome.ok_or(SubmitError::Unknown)? {
            StepOutcome::Ended(outcome) => Ok(outcome),
            other => Err(unexpected(other)),
        }
    }

    /// Takes the decider's decision to the other participants. One that it does not reach asks for it later.
    pub(super) async fn finish(self, tx: Tx, decision: Decision) -> BTreeMap<ShardId, Outcome> {
        let others = tx.participants.iter().skip(1);
        let finishes =
            others.map(async |&shard| Some((shard, self.finish_in(shard, &tx, decision.clone()).await?)));
        join_all(finishes).await.into_iter().flatten().collect()
    }

    pub(super) async fn finish_in(&self, shard: ShardId, tx: &Tx, decision: Decision) -> Option<Outcome> {
        match self
            .propose(
                shard,
                Caller::Trusted,
                &Step::Finish { tx: tx.clone(), decision: without_values(decision) },
            )
            .await
        {
            Ok(StepOutcome::Ended(outcome)) => return Some(outcome),
            Ok(other) => {
                tracing::error!(tx = %tx.id, shard, error = %unexpected(other), "cannot finish a transaction")
            }
            Err(error) => tracing::debug!(tx = %tx.id, shard, %error, "left a transaction to recovery"),
        }
        None
    }

    /// Sends a request to the driver on a shard's leader.
    pub(super) async fn ask(
        &self,
        shard: ShardId,
        request: &Request,
        within: Duration,
    ) -> Result<Option<StepOutcome>, ShardError> {
        let response =
            self.0.shards.call_leader(shard, Topic::Driver, request.to_bytes().into(), within).await?;
        let outcome = (!response.is_empty()).then(|| StepOutcome::from_bytes(&response));
        outcome.transpose().map_err(|_| ShardError::Unavailable { shard })
    }

    fn has_stopped(&self) -> bool {
        self.0.shards.root().replica().status().role == Role::Stopped
    }
}

/// A value must stay in its own shard, or pruning that shard would not erase it.
fn without_values(decision: Decision) -> Decision {
    match decision {
        Decision::Abort(Refusal::Rejected(Rejection::ValueDiffers { key, .. })) => {
            Decision::Abort(Rejection::LongValueDiffers { key }.into())
        }
        other => other,
    }
}

pub(super) fn unexpected(outcome: StepOutcome) -> CommitError {
    match outcome {
        StepOutcome::Invalid(reason) => CommitError::Protocol(reason),
        other => CommitError::Protocol(format!("unexpected response {other:?}")),
    }
}
