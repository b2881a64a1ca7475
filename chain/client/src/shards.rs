//! The shards of a cluster: creation, placement and routing.

use serde_json::json;

use crate::admin::Admin;
use crate::client::{Client, json_body};
use crate::error::ClientError;
use crate::request::Request;
use crate::wire::{Parameters, Route, RouteQuery, ShardMap, ShardedGenesis, Vector};

impl Client {
    /// Returns a client whose heights refer to one shard, and whose lists and searches read only that shard.
    ///
    /// A sharded cluster refuses a request with a height from any other client, because each shard counts its own
    /// blocks. Keys and tokens need no shard.
    #[must_use]
    pub fn on_shard(&self, shard: u16) -> Self {
        let mut client = self.clone();
        client.shard = Some(shard);
        client
    }

    /// Returns each shard's leader, replicas and size. A cluster without shards reports one.
    ///
    /// # Errors
    /// No node responds before the deadline.
    pub async fn shards(&self) -> Result<ShardMap, ClientError> {
        self.json(&Request::read("/v1/shards".to_owned())).await
    }

    /// Returns the shard of a key, whether or not the key exists.
    ///
    /// # Errors
    /// As [`shards`](Self::shards), or the key is empty or too long.
    pub async fn route_key(&self, key: &str) -> Result<Route, ClientError> {
        self.route(RouteQuery { key: Some(key.to_owned()), vector: None }).await
    }

    /// Returns the tag of a vector's nearest codebook entry. Keys that start with it are in one shard, so the deltas
    /// of similar vectors are checked against each other.
    ///
    /// # Errors
    /// As [`shards`](Self::shards); the cluster has no codebook, or the vector has another dimension.
    pub async fn route_vector(&self, vector: &[f32]) -> Result<Route, ClientError> {
        self.route(RouteQuery { key: None, vector: Some(Vector::base64(vector)) }).await
    }

    async fn route(&self, query: RouteQuery) -> Result<Route, ClientError> {
        self.json(&Request { is_read: true, ..json_body("/v1/route".to_owned(), &query) }).await
    }
}

impl Admin {
    /// Like [`initialize_with`](Self::initialize_with), for a cluster of 2 to 64 shards.
    ///
    /// # Errors
    /// As [`initialize_with`](Self::initialize_with), or the number is out of range.
    pub async fn initialize_sharded(&self, shards: u16, parameters: Parameters) -> Result<(), ClientError> {
        self.client.done(&self.request("shards", &json!(ShardedGenesis::new(shards, parameters)))).await
    }

    /// Spreads the replicas over the current nodes, and returns the new placement. They move in the background, until
    /// [`Client::shards`] reports every shard as [settled](crate::wire::ShardInfo::is_settled).
    ///
    /// # Errors
    /// The cluster has no shards; otherwise as [`add_learner`](Self::add_learner).
    pub async fn rebalance(&self) -> Result<ShardMap, ClientError> {
        self.client.json(&self.request("rebalance", &json!({}))).await
    }

    /// Moves each key that is in the wrong shard to its own, unless that shard has ever written or deleted it. The
    /// other keys are listed or, with `discard`, deleted from the wrong shard.
    ///
    /// # Errors
    /// A shard is unavailable, or the token is wrong. Repeat the call to continue.
    pub async fn repair_keys(&self, discard: bool) -> Result<crate::wire::RepairedKeys, ClientError> {
        let request = self.request("repair-keys", &json!({ "discard": discard }));
        self.client.json(&Request { is_search: true, ..request }).await
    }
}
