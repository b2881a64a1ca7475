//! The only way from a request to a commit. It reserves the chain's own keys for the admin role, keeps a limited
//! token within its scope, and has the leader check the token again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering::Relaxed;

use futures_util::future::join_all;
use tensor_chain::contract::CONTRACT_KEY;
use tensor_chain::replicated::AccessRole;
use tensor_chain::{CODEBOOK_KEY, Changeset, Operation, Parameters};
use tensor_client::wire::{self, CRDT_CHECKPOINT_KEY, Kind, Problem};
use tensor_cluster::api::{Committed, SessionRequest, SubmitError, Write, WriteResult};
use tensor_shards::cut::Cut;
use tensor_shards::driver::{CommitError, Transaction};
use tensor_shards::map::{ROOT, ShardId};
use tokio::time::Instant;

use super::access::{caller, forbidden, is_admin};
use super::refusal::{Refusal, invalid, of_write};
use super::{Service, scope};
use crate::upstream::Sharding;

/// The keys whose values change how the chain itself works, or that speak for the whole cluster.
const RESERVED: [&str; 3] = [CODEBOOK_KEY, CONTRACT_KEY, CRDT_CHECKPOINT_KEY];

/// A committed write.
#[derive(Debug, Clone)]
pub(crate) struct Written {
    /// Its block in `shard`, and what became of all its additions.
    pub(crate) committed: Committed,
    /// The lowest shard that it wrote to. `None` on a cluster without shards.
    pub(crate) shard: Option<ShardId>,
    /// Its id and its shards, if it took two-phase commit.
    pub(crate) across: Option<(String, Vec<ShardId>)>,
}

impl Written {
    const fn in_one(committed: Committed, shard: Option<ShardId>) -> Self {
        Self { committed, shard, across: None }
    }

    /// The receipt of its block alone, for a response that names no shard.
    pub(crate) fn block(&self) -> wire::Receipt {
        wire::Receipt::new(self.committed.height, self.committed.block_hash, &[])
    }

    pub(crate) fn into_receipt(self) -> wire::Receipt {
        let Committed { height, block_hash, merges, .. } = self.committed;
        let mut receipt = wire::Receipt::new(height, block_hash, &merges);
        receipt.shard = self.shard;
        if let Some((id, participants)) = self.across {
            (receipt.id, receipt.participants) = (Some(id), participants);
        }
        receipt
    }
}

/// The ledger's verdict on a write that the request was allowed to make.
pub(crate) type Verdict = Result<Written, SubmitError>;

impl Service {
    /// Submits a write, if the current request may make it. On a sharded cluster, one with a begin height must stay
    /// in the shard whose height that is.
    pub(crate) async fn commit(&self, write: Write) -> Result<Verdict, Refusal> {
        self.commit_transaction(write, None, 0).await
    }

    /// The same for a caller that makes no difference between a verdict and any other refusal.
    pub(crate) async fn commit_changeset(
        &self,
        changeset: Changeset,
        session: Option<SessionRequest>,
    ) -> Result<Written, Refusal> {
        self.commit(Write { changeset, session }).await?.map_err(|error| of_write(error, session))
    }

    /// Commits a write to any keys atomically. With shards, `begin` takes the place of the changeset's begin height,
    /// and a deadlock may abort the transaction with the lowest `priority`.
    pub(crate) async fn commit_transaction(
        &self,
        write: Write,
        begin: Option<Cut>,
        priority: u8,
    ) -> Result<Verdict, Refusal> {
        authorise(&write)?;
        self.warn_of_delta(&write.changeset);
        // Boxed, to keep the futures of the handlers small.
        if let Some(sharding) = self.sharded() {
            return Box::pin(self.drive(sharding, write, begin, priority)).await;
        }
        let began = Instant::now();
        let outcome = match self.upstream.forwarder() {
            Some(forwarder) => Box::pin(forwarder.submit_for(caller(), vec![write]))
                .await?
                .pop()
                .unwrap_or(Err(SubmitError::Unknown)),
            None => self.upstream.submit(write).await,
        };
        self.metrics.committed(&outcome, began);
        Ok(outcome.map(|committed| Written::in_one(committed, None)))
    }

    /// Submits several writes, if the current request may make all of them.
    pub(crate) async fn commit_many(
        &self,
        writes: Vec<Write>,
    ) -> Result<Vec<Result<Written, Refusal>>, Refusal> {
        writes.iter().try_for_each(authorise)?;
        writes.first().inspect(|write| self.warn_of_delta(&write.changeset));
        if let Some(sharding) = self.sharded() {
            return Ok(Box::pin(self.commit_in_order(sharding, writes)).await);
        }
        let (began, sessions) =
            (Instant::now(), writes.iter().map(|write| write.session).collect::<Vec<_>>());
        let outcomes = match self.upstream.forwarder() {
            Some(forwarder) => Box::pin(forwarder.submit_for(caller(), writes)).await?,
            None => self.upstream.submit_many(writes).await,
        };
        let result = |(outcome, session): (WriteResult, _)| {
            self.metrics.committed(&outcome, began);
            outcome
                .map(|committed| Written::in_one(committed, None))
                .map_err(|error| of_write(error, session))
        };
        Ok(outcomes.into_iter().zip(sessions).map(result).collect())
    }

    /// Logs once that the cluster's thresholds do not suit the deltas of its clients.
    fn warn_of_delta(&self, changeset: &Changeset) {
        let Some(delta) = changeset.supplied_delta().filter(|_| !self.has_warned_of_deltas.load(Relaxed))
        else {
            return;
        };
        let parameters = self.upstream.chain().params().ok().map(Parameters::from);
        let parameters = parameters.filter(|parameters| parameters.dim.get() == delta.dim());
        if let Some(warning) = parameters.and_then(|parameters| parameters.warning_for_delta(delta.nnz()))
            && !self.has_warned_of_deltas.swap(true, Relaxed)
        {
            tracing::warn!("{warning}");
        }
    }

    /// Opens a session for the current request.
    pub(crate) async fn open_session(&self) -> Result<u64, Refusal> {
        Ok(match self.upstream.forwarder() {
            Some(forwarder) => forwarder.open_session_for(caller()).await??,
            None => self.upstream.open_session().await?,
        })
    }

    async fn drive(
        &self,
        sharding: &Sharding,
        Write { changeset, session }: Write,
        begin: Option<Cut>,
        priority: u8,
    ) -> Result<Verdict, Refusal> {
        let shards = &sharding.shards;
        let mut transaction = Transaction::from(&changeset);
        transaction.begin = match (begin, changeset.begin_height()) {
            (None, Some(height)) if only_shard(sharding, &changeset).is_some() => {
                Some(Cut::new(vec![height; shards.count().into()]))
            }
            (None, Some(_)) => {
                return Err(invalid(
                    "shard",
                    "a height holds in one shard, but the write needs several: use /v1/tx",
                ));
            }
            (begin, _) => begin,
        };
        let is_everywhere = writes_everywhere(&changeset);
        let written = changeset.writes().into_iter().map(|key| shards.shard_of(key)).min();
        let shard = written.filter(|_| !is_everywhere).unwrap_or(ROOT);
        // The decision comes with the lowest shard's block, which is no receipt if the transaction only read there.
        transaction.all_receipts =
            is_everywhere || changeset.reads().iter().any(|key| shards.shard_of(key) < shard);
        (transaction.session, transaction.priority) = (session, u32::from(u8::MAX - priority));
        let began = Instant::now();
        let (outcome, across) = match sharding.driver.commit(caller(), transaction).await {
            Ok(commit) => {
                let across = commit.id.map(|id| (id.to_string(), commit.participants.into_iter().collect()));
                let committed =
                    commit.receipts.get(&shard).map(|block| Committed { merges: commit.merges, ..*block });
                (committed.ok_or(SubmitError::Unknown), across)
            }
            Err(CommitError::Write(error)) => (Err(error), None),
            Err(error) => return Err(error.into()),
        };
        self.metrics.committed(&outcome, began);
        Ok(outcome.map(|committed| Written { committed, shard: Some(shard), across }))
    }

    /// Sends each run of writes that stay in their shards at once, and the others one by one. After a write whose
    /// outcome is open, nothing further is sent, so that writes to the same keys keep their order.
    async fn commit_in_order(
        &self,
        sharding: &Sharding,
        writes: Vec<Write>,
    ) -> Vec<Result<Written, Refusal>> {
        let mut results = vec![Err(Problem::Busy.into()); writes.len()];
        let placed = writes.into_iter().enumerate();
        let mut rest =
            placed.map(|(place, write)| (place, only_shard(sharding, &write.changeset), write)).peekable();
        while rest.peek().is_some() {
            let mut runs = BTreeMap::<ShardId, (Vec<usize>, Vec<Write>)>::new();
            while let Some((place, Some(shard), write)) = rest.next_if(|(_, shard, _)| shard.is_some()) {
                runs.entry(shard).or_default().extend([(place, write)]);
            }
            let done: Vec<_> = match rest.next_if(|_| runs.is_empty()) {
                Some((place, _, write)) => {
                    let session = write.session;
                    let verdict = self.drive(sharding, write, None, 0).await;
                    vec![(
                        place,
                        verdict.and_then(|verdict| verdict.map_err(|error| of_write(error, session))),
                    )]
                }
                None => {
                    let run = |(shard, (places, writes)): (ShardId, (Vec<usize>, _))| async move {
                        places.into_iter().zip(self.submit_run(sharding, shard, writes).await)
                    };
                    join_all(runs.into_iter().map(run)).await.into_iter().flatten().collect()
                }
            };
            let is_open = |refusal: &Refusal| refusal.problem.kind() != Kind::Final;
            let stops = done.iter().any(|(_, result)| result.as_ref().is_err_and(is_open));
            done.into_iter().for_each(|(place, result)| results[place] = result);
            if stops {
                break;
            }
        }
        results
    }

    async fn submit_run(
        &self,
        sharding: &Sharding,
        shard: ShardId,
        writes: Vec<Write>,
    ) -> Vec<Result<Written, Refusal>> {
        let (began, sessions) =
            (Instant::now(), writes.iter().map(|write| write.session).collect::<Vec<_>>());
        let result = |(outcome, session): (WriteResult, _)| {
            self.metrics.committed(&outcome, began);
            outcome
                .map(|committed| Written::in_one(committed, Some(shard)))
                .map_err(|error| of_write(error, session))
        };
        match sharding.shards.submit(shard, caller(), writes).await {
            Ok(outcomes) => outcomes.into_iter().zip(sessions).map(result).collect(),
            Err(denied) => vec![Err(denied.into()); sessions.len()],
        }
    }
}

/// Whether a changeset changes the codebook, the contract or a collection, which every shard has.
fn writes_everywhere(changeset: &Changeset) -> bool {
    changeset.transactions().iter().any(Operation::is_for_all_shards)
}

/// The shard of all keys of a changeset, if they are in one.
fn only_shard(sharding: &Sharding, changeset: &Changeset) -> Option<ShardId> {
    let keys = changeset.writes().into_iter().chain(changeset.reads().iter().map(String::as_str));
    let shards: BTreeSet<_> = keys.map(|key| sharding.shards.shard_of(key)).collect();
    shards.first().copied().filter(|_| shards.len() == 1 && !writes_everywhere(changeset))
}

fn authorise(write: &Write) -> Result<(), Refusal> {
    scope::check_write(&write.changeset)?;
    let is_reserved =
        write.changeset.transactions().iter().any(|operation| RESERVED.contains(&operation.key()));
    if is_reserved && !is_admin() { Err(forbidden(AccessRole::Admin)) } else { Ok(()) }
}

impl From<CommitError> for Refusal {
    fn from(error: CommitError) -> Self {
        Self::from(match error {
            CommitError::Write(error) => return error.into(),
            CommitError::Denied(denied) => return denied.into(),
            CommitError::ForeignToken { .. } => return invalid("begin", error),
            CommitError::Changeset(_) | CommitError::Empty => {
                Problem::TransactionFailed { reason: error.to_string() }
            }
            _ => {
                tracing::error!(error = %error, "two-phase commit failed");
                Problem::UnknownOutcome
            }
        })
    }
}
