//! Sessions make writes idempotent: each write carries the client id and a sequence number, and the cluster
//! caches the result of each number.

use std::sync::atomic::{AtomicU64, Ordering};

use serde::de::DeserializeOwned;

use crate::client::{self, Client};
use crate::error::ClientError;
use crate::request::Request;
use crate::wire;

/// A client session. Share it between tasks: about a thousand writes may be in flight at once.
#[derive(Debug)]
pub struct Session {
    client: Client,
    id: String,
    next: AtomicU64,
}

impl Session {
    pub(crate) const fn new(client: Client, id: String) -> Self {
        Self { client, id, next: AtomicU64::new(1) }
    }

    /// Returns the session's client id.
    #[must_use]
    pub fn id(&self) -> &str {
        &self.id
    }

    /// Returns the client that opened the session.
    #[must_use]
    pub const fn client(&self) -> &Client {
        &self.client
    }

    /// Writes a value.
    ///
    /// # Errors
    /// [`ClientError::Unknown`] if no node reported the result before the deadline.
    pub async fn put(&self, key: &str, value: impl Into<Vec<u8>>) -> Result<wire::Receipt, ClientError> {
        self.send(client::put(key, value.into())).await
    }

    /// Writes a vector: see [`Client::put_vector`].
    ///
    /// # Errors
    /// The vector is invalid; otherwise as [`put`](Self::put).
    pub async fn put_vector(&self, key: &str, vector: &[f32]) -> Result<wire::Receipt, ClientError> {
        self.send(crate::vectors::put(key, vector)).await
    }

    /// Deletes a key.
    ///
    /// # Errors
    /// As [`put`](Self::put).
    pub async fn delete(&self, key: &str) -> Result<wire::Receipt, ClientError> {
        self.send(client::delete(key)).await
    }

    /// Compare and swap: writes `new` if the current value is `expected`. `None` means that the key must not
    /// exist.
    ///
    /// # Errors
    /// As [`Client::cas`].
    pub async fn cas(
        &self,
        key: &str,
        expected: Option<&[u8]>,
        new: &[u8],
    ) -> Result<wire::Receipt, ClientError> {
        self.send(client::cas(key, expected, new)).await
    }

    /// Sends one write with the next sequence number.
    pub(crate) async fn send<T: DeserializeOwned>(&self, request: Request) -> Result<T, ClientError> {
        self.client.json(&self.numbered(request, 1)).await
    }

    /// Reserves one sequence number per write, and attaches the first to the request.
    pub(crate) fn numbered(&self, request: Request, writes: u64) -> Request {
        let sequence = self.next.fetch_add(writes, Ordering::Relaxed);
        Request { session: Some((self.id.clone(), sequence)), ..request }
    }
}
