//! Submitting writes to the leader's queue, if the cluster version supports them.

use tensor_chain::Changeset;
use tensor_chain::replicated::{ReplicatedChain, check_proposal, check_supported};
use tokio::time::{Instant, timeout_at};

use crate::api::{ReadError, SubmitError, Write, WriteResult};
use crate::raft::replica::Replica;

impl Replica {
    /// From now on, writes that are submitted together fail with [`SubmitError::Retry`] unless `admits` holds for each.
    /// It is asked before a write enters the log, so replicas need not agree on it. Only the first call counts.
    #[doc(hidden)]
    pub fn admit_only(&self, admits: fn(&ReplicatedChain, &Changeset) -> bool) {
        self.inner.admits.get_or_init(|| admits);
    }

    /// Replicates and applies a write. On `Ok` it is durable on a majority and applied on this node. The result says
    /// what became of each addition, or which rule refused the write and by what margin.
    ///
    /// # Errors
    /// See [`SubmitError`] for whether the write may have been applied.
    pub async fn submit(&self, write: Write) -> WriteResult {
        self.submit_many(vec![write]).await.pop().unwrap_or(Err(SubmitError::Unknown))
    }

    /// Replicates and applies several writes, and returns one result for each, in order. Writes to the same
    /// keys are applied in that order. If one fails without a verdict, no later one is applied, so they can
    /// be retried in order.
    pub async fn submit_many(&self, mut writes: Vec<Write>) -> Vec<WriteResult> {
        let version = match self.check_room().and(self.version_for(&writes).await) {
            Ok(version) => version,
            Err(error) => return vec![Err(error); writes.len()],
        };
        if let Some(admits) = self.inner.admits.get()
            && !writes.iter().all(|write| admits(&self.inner.chain, &write.changeset))
        {
            return vec![Err(SubmitError::Retry); writes.len()];
        }
        let mut refusals = Vec::with_capacity(writes.len());
        writes.retain(|write| {
            let refusal = check_proposal(&write.changeset, version).err();
            let is_supported = refusal.is_none();
            refusals.push(refusal);
            is_supported
        });
        let mut waiting = self.inner.queue.push(writes).into_iter();
        let deadline = Instant::now() + self.write_timeout();
        let mut results = Vec::with_capacity(refusals.len());
        for refusal in refusals {
            results.push(match refusal {
                Some(refusal) => Err(refusal.into()),
                None => match waiting.next().unwrap_or(Err(SubmitError::Unknown)) {
                    Ok(result) => match timeout_at(deadline, result).await {
                        Ok(Ok(result)) => result,
                        _ => Err(SubmitError::Unknown),
                    },
                    Err(error) => Err(error),
                },
            });
        }
        results
    }

    /// The cluster version to check these writes against. If it seems too low for one of them, this node first catches
    /// up: it may not have applied the entry that raised the version.
    pub(crate) async fn version_for(&self, writes: &[Write]) -> Result<u32, SubmitError> {
        let version = self.cluster_version();
        if writes.iter().all(|write| check_supported(&write.changeset, version).is_ok()) {
            return Ok(version);
        }
        match Box::pin(self.read_barrier()).await {
            Ok(_) if self.inner.chain.has_begun() => Ok(self.cluster_version()),
            // A new cluster gets its version before its genesis block.
            Ok(_) | Err(ReadError::NoQuorum) => Err(SubmitError::Retry),
            Err(ReadError::NotLeader { leader }) => Err(SubmitError::NotLeader { leader }),
            Err(ReadError::Stopped) => Err(SubmitError::Stopped),
        }
    }
}
