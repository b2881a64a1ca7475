//! The cluster's access tokens, as a client protocol sees them.

use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::{BoxStream, unfold};
use tensor_chain::replicated::{AccessRole, TokenChange, TokenRecord};
use tensor_cluster::Replica;
use tensor_cluster::TokenError;

/// The replicated tokens, as far as this node has applied them.
pub trait TokenStore: Send + Sync {
    /// Whether a token was ever created. From then on every request needs one.
    fn required(&self) -> bool;

    /// The role of the token with this secret. Called on every request.
    fn role(&self, secret: &str) -> Option<AccessRole>;

    /// All tokens, by name.
    fn list(&self) -> Vec<TokenRecord>;

    /// Yields whenever the tokens have changed after this call.
    fn changes(&self) -> BoxStream<'static, ()>;

    /// Creates or revokes a token. Only the leader can do this.
    fn change(&self, change: TokenChange) -> BoxFuture<'_, Result<(), TokenError>>;
}

impl TokenStore for Replica {
    fn required(&self) -> bool {
        self.tokens().required()
    }

    fn role(&self, secret: &str) -> Option<AccessRole> {
        self.tokens().find(secret).map(|token| token.role)
    }

    fn list(&self) -> Vec<TokenRecord> {
        self.tokens().list().to_vec()
    }

    fn changes(&self) -> BoxStream<'static, ()> {
        unfold(self.token_changes(), |mut changes| async move {
            changes.changed().await.ok().map(|()| ((), changes))
        })
        .boxed()
    }

    fn change(&self, change: TokenChange) -> BoxFuture<'_, Result<(), TokenError>> {
        Box::pin(self.change_tokens(change))
    }
}
