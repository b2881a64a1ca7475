//! Tokens in memory. They can lag behind the leader's, as a follower's do.

use std::future::ready;
use std::sync::Mutex;

use futures_util::future::BoxFuture;
use futures_util::stream::{BoxStream, unfold};
use futures_util::{FutureExt, StreamExt};
use tensor_chain::replicated::{AccessRole, TokenChange, TokenRecord, TokenRefusal, Tokens};
use tensor_cluster::TokenError;
use tensor_server::upstream::TokenStore;
use tokio::sync::watch;

#[derive(Debug, Default)]
pub struct MemoryTokens {
    applied: watch::Sender<Tokens>,
    committed: Mutex<Vec<TokenChange>>,
}

impl MemoryTokens {
    /// A change that this node applies only at its next read barrier.
    pub fn commit_elsewhere(&self, change: TokenChange) {
        self.committed.lock().unwrap().push(change);
    }

    pub fn catch_up(&self) {
        for change in self.committed.lock().unwrap().drain(..) {
            self.apply(&change).unwrap();
        }
    }

    fn apply(&self, change: &TokenChange) -> Result<(), TokenError> {
        let changed = self.applied.borrow().changed(change).map_err(|refusal| match refusal {
            TokenRefusal::InvalidName => TokenError::InvalidName,
            TokenRefusal::NameTaken => TokenError::NameTaken,
            TokenRefusal::NoSuchToken => TokenError::NoSuchToken,
            other => panic!("{other:?}"),
        })?;
        self.applied.send_replace(changed);
        Ok(())
    }
}

impl TokenStore for MemoryTokens {
    fn required(&self) -> bool {
        self.applied.borrow().required()
    }

    fn role(&self, secret: &str) -> Option<AccessRole> {
        self.applied.borrow().find(secret).map(|token| token.role)
    }

    fn list(&self) -> Vec<TokenRecord> {
        self.applied.borrow().list().to_vec()
    }

    fn changes(&self) -> BoxStream<'static, ()> {
        unfold(self.applied.subscribe(), |mut changes| async move {
            changes.changed().await.ok().map(|()| ((), changes))
        })
        .boxed()
    }

    fn change(&self, change: TokenChange) -> BoxFuture<'_, Result<(), TokenError>> {
        ready(self.apply(&change)).boxed()
    }
}
