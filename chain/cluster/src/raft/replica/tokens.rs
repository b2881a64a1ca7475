//! Reading and changing the cluster's access tokens.

use std::sync::Arc;

use tensor_chain::replicated::{
    ControlEntry, ControlOutcome, MAX_TOKEN_NAME_BYTES, MAX_TOKENS, TokenChange, TokenRefusal, Tokens,
};
use tokio::sync::watch;

use crate::api::SubmitError;
use crate::raft::proposer::propose_entry;
use crate::raft::replica::Replica;

/// Why the tokens were not changed.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
#[non_exhaustive]
pub enum TokenError {
    /// The change was not committed, or its outcome is unknown.
    #[error(transparent)]
    Submit(#[from] SubmitError),
    /// The name is empty, too long or has other characters than those allowed.
    #[error(
        "a token's name has 1 to {MAX_TOKEN_NAME_BYTES} ASCII letters, digits or ._-@, and starts with a letter or digit"
    )]
    InvalidName,
    /// Another token has this name.
    #[error("a token with this name already exists")]
    NameTaken,
    /// Another token has this secret.
    #[error("another token has the same secret")]
    SecretTaken,
    /// No token has this name.
    #[error("no token has this name")]
    NoSuchToken,
    /// The cluster has reached its token limit.
    #[error("a cluster can have at most {MAX_TOKENS} tokens")]
    TooMany,
    /// Not every member has reported a version with tokens.
    #[error("tokens need cluster version 2: upgrade and start every member, or remove those that are gone")]
    ClusterTooOld,
}

impl Replica {
    /// Returns the tokens, as far as this node has applied the log. Cheap enough for every request.
    #[must_use]
    pub fn tokens(&self) -> Arc<Tokens> {
        Arc::clone(&self.inner.tokens.borrow())
    }

    /// Subscribes to the tokens. Only changes after this call count as new.
    #[must_use]
    pub fn token_changes(&self) -> watch::Receiver<Arc<Tokens>> {
        let mut tokens = self.inner.tokens.clone();
        tokens.mark_unchanged();
        tokens
    }

    /// Creates or revokes a token. Only the leader can. On `Ok` the change is durable on a majority and applied on
    /// this node. A full disk does not refuse it: a leaked token must be revocable at any time.
    ///
    /// # Errors
    /// See [`TokenError`].
    pub async fn change_tokens(&self, change: TokenChange) -> Result<(), TokenError> {
        // Before it is proposed, so that an entry's size is bounded.
        if !change.has_valid_name() {
            return Err(TokenError::InvalidName);
        }
        let entry = ControlEntry::Token(change);
        if self.cluster_version() < entry.since() {
            let status = self.status();
            if !status.leads() {
                return Err(SubmitError::NotLeader { leader: status.leader }.into());
            }
            self.inner.versions.raise().await?;
            if self.cluster_version() < entry.since() {
                return Err(TokenError::ClusterTooOld);
            }
        }
        Err(match propose_entry(self.raft(), entry.into(), self.write_timeout()).await?.control {
            Some(ControlOutcome::Done) => return Ok(()),
            Some(ControlOutcome::TokenRefused(TokenRefusal::InvalidName)) => TokenError::InvalidName,
            Some(ControlOutcome::TokenRefused(TokenRefusal::NameTaken)) => TokenError::NameTaken,
            Some(ControlOutcome::TokenRefused(TokenRefusal::SecretTaken)) => TokenError::SecretTaken,
            Some(ControlOutcome::TokenRefused(TokenRefusal::NoSuchToken)) => TokenError::NoSuchToken,
            Some(ControlOutcome::TokenRefused(TokenRefusal::TooMany)) => TokenError::TooMany,
            Some(ControlOutcome::ClusterTooOld) => TokenError::ClusterTooOld,
            _ => SubmitError::Unknown.into(),
        })
    }
}
