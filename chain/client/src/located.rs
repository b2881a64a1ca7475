//! Reads and writes whose results name their shards. The result types of [`Client`]'s own methods cannot grow,
//! because callers build and destructure them.

use crate::client::{self, Client, Found};
use crate::error::ClientError;
use crate::wire::{self, TxCommit};
use crate::{additions, vectors};

/// Sends the same requests as [`Client`]. Beside each height, the results have its shard if the cluster has shards.
#[derive(Debug, Clone, Copy)]
pub struct Located<'a>(&'a Client);

impl Client {
    /// Returns the requests whose results name their shards.
    #[must_use]
    pub const fn located(&self) -> Located<'_> {
        Located(self)
    }
}

#[expect(clippy::missing_errors_doc, reason = "each fails as the method that it links to")]
impl Located<'_> {
    /// See [`Client::get_with`].
    pub async fn get(self, key: &str, at: Option<u64>) -> Result<wire::InShard<Found>, ClientError> {
        self.0.find(key, at.map(|at| at.to_string()), self.0.consistency).await
    }

    /// See [`Client::put`].
    pub async fn put(self, key: &str, value: impl Into<Vec<u8>>) -> Result<TxCommit, ClientError> {
        self.0.json(&client::put(key, value.into())).await
    }

    /// See [`Client::put_vector`].
    pub async fn put_vector(self, key: &str, vector: &[f32]) -> Result<TxCommit, ClientError> {
        self.0.json(&vectors::put(key, vector)).await
    }

    /// See [`Client::delete`].
    pub async fn delete(self, key: &str) -> Result<TxCommit, ClientError> {
        self.0.json(&client::delete(key)).await
    }

    /// See [`Client::cas`].
    pub async fn cas(self, key: &str, expected: Option<&[u8]>, new: &[u8]) -> Result<TxCommit, ClientError> {
        self.0.json(&client::cas(key, expected, new)).await
    }

    /// See [`Client::add`].
    pub async fn add(self, key: &str, addition: &wire::Add) -> Result<TxCommit, ClientError> {
        self.0.json(&additions::add(key, addition)).await
    }

    /// See [`Client::commit_batch`].
    pub async fn commit_batch(self, batch: &wire::WriteBatch) -> Result<TxCommit, ClientError> {
        self.0.json(&additions::post_batch(batch)).await
    }

    /// See [`Client::nearest`].
    pub async fn nearest(self, query: &wire::NearestQuery) -> Result<wire::MergedNearest, ClientError> {
        self.0.search(self.0.posted_read("/v1/nearest", query)).await
    }

    /// See [`Client::similar_to_vector`].
    pub async fn similar_to_vector(
        self,
        vector: Vec<f32>,
        k: usize,
    ) -> Result<wire::MergedSimilar, ClientError> {
        self.0.search(self.0.posted_read("/v1/similar", &wire::SimilarQuery { vector, k })).await
    }

    /// See [`Client::similar_transactions`].
    pub async fn similar_transactions(
        self,
        query: &wire::DeltaQuery,
    ) -> Result<wire::MergedTransactions, ClientError> {
        let query = wire::DeltaQuery { by: wire::SimilarBy::Transaction, ..query.clone() };
        self.0.search(self.0.posted_read("/v1/similar", &query)).await
    }
}
