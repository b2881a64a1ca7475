//! Batches and additions. An addition that is sent twice is applied twice, so prefer a [`Session`].

use crate::client::{Client, json_body};
use crate::endpoint::encoded;
use crate::error::ClientError;
use crate::request::Request;
use crate::session::Session;
use crate::wire::{Add, ProblemDetail, Receipt, WriteBatch, WriteBatches};

impl Client {
    /// Adds a vector to the one that `key` holds.
    ///
    /// ```no_run
    /// # async fn example(client: tensor_client::Client) -> Result<(), tensor_client::ClientError> {
    /// use tensor_client::wire::{Add, Vector};
    /// let receipt = client.add("stock", &Add::new(Vector::base64(&[5.0, 0.0]))).await?;
    /// assert!(receipt.merges[0].applied);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// The addition conflicts or violates a rule ([`ClientError::refused`]), or the key holds no vector of its
    /// dimension; [`ClientError::Unknown`] if it may have been applied.
    pub async fn add(&self, key: &str, addition: &Add) -> Result<Receipt, ClientError> {
        self.json(&add(key, addition)).await
    }

    /// Commits a batch of operations atomically.
    ///
    /// # Errors
    /// The node rejects the batch; [`ClientError::Unknown`] if it may have been committed.
    pub async fn commit_batch(&self, batch: &WriteBatch) -> Result<Receipt, ClientError> {
        self.json(&post_batch(batch)).await
    }

    /// Commits up to 1,000 independent batches in one request, and returns a receipt or an error for each, in
    /// order. Batches on the same keys are applied in that order.
    ///
    /// # Errors
    /// [`ClientError::Unknown`] if any batch may have been committed. Any other error means that none was.
    pub async fn commit_batches(
        &self,
        batches: Vec<WriteBatch>,
    ) -> Result<Vec<Result<Receipt, ProblemDetail>>, ClientError> {
        self.outcomes(&post_batches(batches)).await
    }
}

impl Session {
    /// Adds a vector to the one that `key` holds, exactly once.
    ///
    /// # Errors
    /// As [`Client::add`].
    pub async fn add(&self, key: &str, addition: &Add) -> Result<Receipt, ClientError> {
        self.send(add(key, addition)).await
    }

    /// Like [`Client::commit_batch`], exactly once.
    pub async fn commit_batch(&self, batch: &WriteBatch) -> Result<Receipt, ClientError> {
        self.send(post_batch(batch)).await
    }

    /// Like [`Client::commit_batches`], exactly once.
    pub async fn commit_batches(
        &self,
        batches: Vec<WriteBatch>,
    ) -> Result<Vec<Result<Receipt, ProblemDetail>>, ClientError> {
        let count = batches.len() as u64;
        self.client().outcomes(&self.numbered(post_batches(batches), count)).await
    }
}

fn add(key: &str, addition: &Add) -> Request {
    json_body(format!("/v1/add/{}", encoded(key)), addition)
}

pub(crate) fn post_batch(batch: &WriteBatch) -> Request {
    json_body("/v1/batch".to_owned(), batch)
}

fn post_batches(batches: Vec<WriteBatch>) -> Request {
    json_body("/v1/batches".to_owned(), &WriteBatches { batches })
}
