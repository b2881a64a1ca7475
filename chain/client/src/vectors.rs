//! Writes, reads and searches of vectors.

use http::Method;
use serde::Serialize;

use crate::client::{Client, json_body};
use crate::endpoint::{encoded, with_query};
use crate::error::ClientError;
use crate::request::Request;
use crate::wire::{self, Problem};

impl Client {
    /// Writes a vector as the key's value. It is stored in 16-bit fixed point.
    ///
    /// # Errors
    /// The dimension differs from the chain's, or a component is not finite; [`ClientError::Unknown`] if the
    /// write may have been applied.
    pub async fn put_vector(&self, key: &str, vector: &[f32]) -> Result<wire::Receipt, ClientError> {
        self.json(&put(key, vector)).await
    }

    /// Reads the vector that a key holds, or held at the height `at`. `None` if the key does not exist.
    ///
    /// # Errors
    /// [`wire::Refused::NotAVector`] if the key holds another value; the height is above the tip; no node
    /// responds before the deadline.
    pub async fn get_vector(&self, key: &str, at: Option<u64>) -> Result<Option<Vec<f32>>, ClientError> {
        match self.look_up(&path(key), [("at", at.map(|at| at.to_string()))]).await {
            Ok(wire::VectorValue { vector }) => Ok(Some(vector)),
            Err(ClientError::Refused { problem: Problem::NoValue { .. }, .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Returns the keys whose vectors are nearest to the query's, exactly.
    ///
    /// # Errors
    /// The query is invalid, or no node responds before the deadline.
    pub async fn nearest(&self, query: &wire::NearestQuery) -> Result<wire::Nearest, ClientError> {
        self.search(self.posted_read("/v1/nearest", query)).await
    }

    /// Returns the transactions whose supplied deltas are most similar to the query's vector.
    ///
    /// # Errors
    /// The query is invalid, or no node responds before the deadline.
    pub async fn similar_transactions(
        &self,
        query: &wire::DeltaQuery,
    ) -> Result<wire::SimilarTransactions, ClientError> {
        let mut query = query.clone();
        query.by = wire::SimilarBy::Transaction;
        self.search(self.posted_read("/v1/similar", &query)).await
    }

    /// A read whose arguments are in a JSON body.
    pub(crate) fn posted_read(&self, path: &str, body: &impl Serialize) -> Request {
        Request { is_read: true, ..json_body(with_query(path, &[self.consistency.param()]), body) }
    }
}

pub(crate) fn put(key: &str, vector: &[f32]) -> Request {
    let body = wire::PutVector { vector: wire::Vector::base64(vector) };
    Request { method: Method::PUT, ..json_body(path(key), &body) }
}

fn path(key: &str) -> String {
    format!("/v1/vectors/{}", encoded(key))
}
