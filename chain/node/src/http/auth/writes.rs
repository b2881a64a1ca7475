//! The only way from a handler to a commit. It reserves the chain's own keys for the admin role, and has the leader
//! check the token again.

use tensor_chain::CODEBOOK_KEY;
use tensor_chain::contract::CONTRACT_KEY;
use tensor_chain::replicated::AccessRole;
use tensor_client::wire::CRDT_CHECKPOINT_KEY;
use tensor_cluster::api::{SubmitError, Write, WriteResult};
use tokio::time::Instant;

use super::{caller, forbidden, is_admin};
use crate::http::refusal::Refusal;
use crate::http::service::Service;

/// The keys whose values change how the chain itself works, or that speak for the whole cluster.
const RESERVED: [&str; 3] = [CODEBOOK_KEY, CONTRACT_KEY, CRDT_CHECKPOINT_KEY];

impl Service {
    /// Submits a write, if the current request may make it.
    pub(in crate::http) async fn commit(&self, write: Write) -> Result<WriteResult, Refusal> {
        if self.upstream.forwarder().is_some() {
            return Ok(self
                .commit_many(vec![write])
                .await?
                .pop()
                .unwrap_or(Err(SubmitError::Unknown.into())));
        }
        authorise(&write)?;
        let began = Instant::now();
        let outcome = self.upstream.submit_detailed(write).await;
        self.metrics.committed(&outcome, began);
        Ok(outcome)
    }

    /// Submits several writes, if the current request may make all of them.
    pub(in crate::http) async fn commit_many(&self, writes: Vec<Write>) -> Result<Vec<WriteResult>, Refusal> {
        writes.iter().try_for_each(authorise)?;
        let began = Instant::now();
        let outcomes = match self.upstream.forwarder() {
            // Boxed, to keep the futures of the handlers small.
            Some(forwarder) => Box::pin(forwarder.submit_for_detailed(caller(), writes)).await?,
            None => self.upstream.submit_many_detailed(writes).await,
        };
        outcomes.iter().for_each(|outcome| self.metrics.committed(outcome, began));
        Ok(outcomes)
    }

    /// Opens a session for the current request.
    pub(in crate::http) async fn open_session(&self) -> Result<u64, Refusal> {
        Ok(match self.upstream.forwarder() {
            Some(forwarder) => forwarder.open_session_for(caller()).await??,
            None => self.upstream.open_session().await?,
        })
    }
}

fn authorise(write: &Write) -> Result<(), Refusal> {
    let is_reserved =
        write.changeset.transactions().iter().any(|operation| RESERVED.contains(&operation.key()));
    if is_reserved && !is_admin() { Err(forbidden(AccessRole::Admin)) } else { Ok(()) }
}
