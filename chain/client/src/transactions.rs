//! Transactions by token, which may touch several shards. [`Workspace`](crate::Workspace) is built on them.

use crate::client::{Client, Consistency, Found, json_body};
use crate::error::ClientError;
use crate::request::Request;
use crate::session::Session;
use crate::wire::{Begin, PendingTxs, Receipt, Tx};

impl Client {
    /// Returns the height and the token of the latest state.
    pub async fn latest_state(&self) -> Result<Begin, ClientError> {
        self.json(&Request::read("/v1/begin".to_owned())).await
    }

    /// Reads the value of a key in the state that a token names.
    ///
    /// # Errors
    /// As [`get`](Self::get), or the token is not from this cluster.
    pub async fn get_at_token(&self, key: &str, token: &str) -> Result<Found, ClientError> {
        self.find(key, Some(token.to_owned()), Consistency::Linearizable).await
    }

    /// Commits operations on any keys atomically, by two-phase commit if they are in several shards.
    ///
    /// # Errors
    /// The cluster rejects the transaction, and no shard applies it; [`ClientError::Unknown`] if all may have.
    pub async fn commit_tx(&self, tx: &Tx) -> Result<Receipt, ClientError> {
        self.json(&post_tx(tx)).await
    }

    /// Lists the transactions that hold locks or wait for them.
    pub async fn pending_transactions(&self) -> Result<PendingTxs, ClientError> {
        self.json(&Request::read("/v1/tx".to_owned())).await
    }
}

impl Session {
    /// Like [`Client::commit_tx`], exactly once.
    ///
    /// # Errors
    /// As [`Client::commit_tx`].
    pub async fn commit_tx(&self, tx: &Tx) -> Result<Receipt, ClientError> {
        self.send(post_tx(tx)).await
    }
}

pub(crate) fn post_tx(tx: &Tx) -> Request {
    json_body("/v1/tx".to_owned(), tx)
}
