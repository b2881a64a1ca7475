//! Gossip's view of the members, and the CRDT store beside the ledger. Only a checkpoint needs a quorum.

use http::Method;
use serde::de::DeserializeOwned;

use crate::admin::Admin;
use crate::client::{Client, json_body};
use crate::endpoint::{encoded, with_query};
use crate::error::ClientError;
use crate::request::Request;
use crate::wire::{self, CrdtReceipt, CrdtWrite, Refused};

impl Client {
    /// Returns one node's view of which members are alive. The node is chosen as by [`status`](Self::status).
    ///
    /// # Errors
    /// No node responds. Each is tried once.
    pub async fn members(&self) -> Result<wire::Members, ClientError> {
        self.json(&Request { once_per_node: true, ..Request::read("/v1/members".to_owned()) }).await
    }

    /// Writes to the CRDT store. The write is durable on one node, and reaches the others later.
    ///
    /// With an idempotency key, a write whose outcome is unknown is retried at the same node, where it counts once.
    /// Other nodes do not know the idempotency key.
    ///
    /// ```no_run
    /// # async fn example(client: tensor_client::Client) -> Result<(), tensor_client::ClientError> {
    /// use tensor_client::wire::{CrdtValue, CrdtWrite};
    /// client.crdt_write("visits", &CrdtWrite::Counter { add: 1 }, Some("visit-4711")).await?;
    /// assert_eq!(client.crdt_get("visits").await?, Some(CrdtValue::Counter(1)));
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`Refused::WrongCrdtType`], [`Refused::IdempotencyKeyReused`], or a limit is exceeded;
    /// [`ClientError::Unknown`] if the write may have been applied.
    pub async fn crdt_write(
        &self,
        key: &str,
        write: &CrdtWrite,
        idempotency_key: Option<&str>,
    ) -> Result<CrdtReceipt, ClientError> {
        let idempotency_key = idempotency_key.map(str::to_owned);
        self.json(&Request { idempotency_key, ..json_body(path(key), write) }).await
    }

    /// Reads a key of the CRDT store. `None` if the responding node has no value for it.
    pub async fn crdt_get(&self, key: &str) -> Result<Option<wire::CrdtValue>, ClientError> {
        self.crdt_value(path(key)).await
    }

    /// Like [`crdt_get`](Self::crdt_get), for the value of one type: `counter`, `register`, `log` or `pattern`. A key
    /// that nodes created concurrently with different types holds one value of each.
    ///
    /// # Errors
    /// The type is unknown, or no node responds before the deadline.
    pub async fn crdt_get_as(&self, key: &str, kind: &str) -> Result<Option<wire::CrdtValue>, ClientError> {
        self.crdt_value(with_query(&path(key), &[("type", Some(kind.to_owned()))])).await
    }

    /// Reads up to `limit` entries of a log (default 1,000) that follow the one with the id `after`, each with its
    /// origin and time. `None` if the responding node has no such log.
    pub async fn crdt_log(
        &self,
        key: &str,
        after: Option<&str>,
        limit: Option<usize>,
    ) -> Result<Option<wire::CrdtLog>, ClientError> {
        let params = [("after", after.map(str::to_owned)), ("limit", limit.map(|limit| limit.to_string()))];
        self.crdt_value(with_query(&format!("/v1/crdt-log/{}", encoded(key)), &params)).await
    }

    async fn crdt_value<T: DeserializeOwned>(&self, target: String) -> Result<Option<T>, ClientError> {
        match self.json(&Request::read(target)).await {
            Err(error) if error.refused() == Some(Refused::NoSuchCrdt) => Ok(None),
            result => result.map(Some),
        }
    }

    /// Removes the oldest entries that the responding node has of a log.
    ///
    /// # Errors
    /// [`Refused::WrongCrdtType`]; [`ClientError::Unknown`] if they may have been removed.
    pub async fn crdt_trim(&self, key: &str, trim: &wire::CrdtTrim) -> Result<CrdtReceipt, ClientError> {
        self.json(&json_body(format!("/v1/crdt-trim/{}", encoded(key)), trim)).await
    }

    /// Lists up to 1,000 changes of keys with a prefix since `after`, which is `next` of an earlier response. Without
    /// it there are none.
    pub async fn crdt_changes(
        &self,
        prefix: &str,
        after: Option<&str>,
    ) -> Result<wire::CrdtChanges, ClientError> {
        let params = [("prefix", Some(prefix.to_owned())), ("after", after.map(str::to_owned))];
        self.json(&Request::read(with_query("/v1/crdt-changes", &params))).await
    }

    /// Deletes the updates of a key that the responding node has received. Concurrent updates survive.
    ///
    /// # Errors
    /// [`ClientError::Unknown`] if the deletion may have been applied.
    pub async fn crdt_delete(&self, key: &str) -> Result<CrdtReceipt, ClientError> {
        self.json(&Request { method: Method::DELETE, is_read: false, ..Request::read(path(key)) }).await
    }

    /// Lists one page of the CRDT store's keys that start with `prefix` and sort after `after`.
    pub async fn crdt_list(&self, prefix: &str, after: Option<&str>) -> Result<wire::CrdtKeys, ClientError> {
        let params = [("prefix", Some(prefix.to_owned())), ("after", after.map(str::to_owned))];
        self.json(&Request::read(with_query("/v1/crdt", &params))).await
    }

    /// Lists one page of the patterns that have conflicting versions and sort after `after`.
    /// [`crdt_get`](Self::crdt_get) returns the versions.
    pub async fn crdt_conflicts(&self, after: Option<&str>) -> Result<wire::CrdtKeys, ClientError> {
        self.json(&Request::read(with_query("/v1/crdt-conflicts", &[("after", after.map(str::to_owned))])))
            .await
    }

    /// Resolves a pattern's conflict in favour of the version with the id `keep`, or of the winner.
    ///
    /// # Errors
    /// The key is not a pattern, or has no such version; [`ClientError::Unknown`] if it may have been resolved.
    pub async fn crdt_resolve(&self, key: &str, keep: Option<&str>) -> Result<CrdtReceipt, ClientError> {
        let resolution = wire::Resolution { keep: keep.map(str::to_owned) };
        self.json(&json_body(format!("/v1/crdt-conflicts/{}", encoded(key)), &resolution)).await
    }

    /// Returns the patterns that are nearest to the query's vector, exactly.
    ///
    /// # Errors
    /// The query is invalid, or no node responds before the deadline.
    pub async fn crdt_nearest(
        &self,
        query: &wire::PatternQuery,
    ) -> Result<wire::NearestPatterns, ClientError> {
        self.search(Request { is_read: true, ..json_body("/v1/crdt-search".to_owned(), query) }).await
    }

    /// Returns up to `limit` pairs of patterns (default 1,000) whose cosine similarity is at least `threshold`
    /// (default 0.99, at most four decimals).
    ///
    /// # Errors
    /// An argument is out of range, or no node responds before the deadline.
    pub async fn crdt_duplicates(
        &self,
        threshold: Option<f32>,
        limit: Option<usize>,
    ) -> Result<wire::Duplicates, ClientError> {
        let params = [
            ("threshold", threshold.map(|threshold| threshold.to_string())),
            ("limit", limit.map(|limit| limit.to_string())),
        ];
        self.search(Request::read(with_query("/v1/crdt-duplicates", &params))).await
    }

    /// Returns the state of one node's CRDT store. The node is chosen as by [`status`](Self::status).
    ///
    /// # Errors
    /// No node responds. Each is tried once.
    pub async fn crdt_status(&self) -> Result<wire::CrdtStatus, ClientError> {
        self.json(&Request { once_per_node: true, ..Request::read("/v1/crdt-status".to_owned()) }).await
    }
}

impl Admin {
    /// Has every member acknowledge one root of the CRDT store, and writes it to the ledger under
    /// [`wire::CRDT_CHECKPOINT_KEY`].
    ///
    /// # Errors
    /// A member is unreachable or keeps taking writes, or the ledger has no quorum.
    pub async fn crdt_checkpoint(&self) -> Result<wire::CrdtCheckpoint, ClientError> {
        let request = Request { is_read: false, ..Request::read("/v1/crdt-checkpoint".to_owned()) };
        self.client.json(&self.authorized(Method::POST, request)).await
    }
}

fn path(key: &str) -> String {
    format!("/v1/crdt/{}", encoded(key))
}
