//! The only way from a handler to a commit. It reserves the chain's own keys for the admin role.

use tensor_chain::CODEBOOK_KEY;
use tensor_chain::replicated::AccessRole;
use tensor_cluster::api::{Committed, SubmitError, Write};

use super::{forbidden, is_admin};
use crate::http::refusal::Refusal;
use crate::http::service::Service;

/// The keys whose values change how the chain itself works.
const RESERVED: [&str; 1] = [CODEBOOK_KEY];

type Outcome = Result<Committed, SubmitError>;

impl Service {
    /// Submits a write, if the current request may make it.
    pub(in crate::http) async fn commit(&self, write: Write) -> Result<Outcome, Refusal> {
        authorise(&write)?;
        Ok(self.metrics.commit(self.upstream.submit(write)).await)
    }

    /// Submits several writes, if the current request may make all of them.
    pub(in crate::http) async fn commit_many(&self, writes: Vec<Write>) -> Result<Vec<Outcome>, Refusal> {
        writes.iter().try_for_each(authorise)?;
        Ok(self.metrics.commit_many(self.upstream.submit_many(writes)).await)
    }
}

fn authorise(write: &Write) -> Result<(), Refusal> {
    let is_reserved =
        write.changeset.transactions().iter().any(|operation| RESERVED.contains(&operation.key()));
    if is_reserved && !is_admin() { Err(forbidden(AccessRole::Admin)) } else { Ok(()) }
}
