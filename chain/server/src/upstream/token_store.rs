//! The cluster's access tokens, as a client protocol sees them.

use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::{BoxStream, unfold};
use tensor_chain::replicated::{AccessRole, TokenChange, TokenRecord, TokenScope};
use tensor_chain::{Clock, SystemClock};
use tensor_cluster::Replica;
use tensor_cluster::TokenError;

/// The replicated tokens, as far as this node has applied them.
pub trait TokenStore: Send + Sync {
    /// Whether a token was ever created. From then on every request needs one.
    fn required(&self) -> bool;

    /// The role of the token with this secret, unless it has expired. Called on every request.
    fn role(&self, secret: &str) -> Option<AccessRole>;

    /// The scope and the expiry of the token with this secret, if there is such a token.
    fn limits(&self, _secret: &str) -> Option<(Option<TokenScope>, Option<u64>)> {
        None
    }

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
        let is_valid = |token: &&TokenRecord| token.expires_ms.is_none_or(|end| SystemClock.now_ms() < end);
        self.tokens().find(secret).filter(is_valid).map(|token| token.role)
    }

    fn limits(&self, secret: &str) -> Option<(Option<TokenScope>, Option<u64>)> {
        self.tokens().find(secret).map(|token| (token.scope.clone(), token.expires_ms))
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
