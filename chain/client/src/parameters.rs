//! Sets and reads a chain's parameters, and explains conflicts.

use serde_json::json;

use crate::admin::Admin;
use crate::client::{Client, json_body};
use crate::error::ClientError;
use crate::request::Request;
use crate::wire::{self, Conflict, WriteBatch};

impl Client {
    /// Returns the chain's dimension and conflict thresholds.
    ///
    /// # Errors
    /// No node with a chain responds.
    pub async fn parameters(&self) -> Result<wire::Parameters, ClientError> {
        self.json(&Request::read("/v1/parameters".to_owned())).await
    }

    /// Explains why `batch` was rejected with a [`DeltaConflict`](wire::Problem::DeltaConflict) that names the height
    /// `with`.
    ///
    /// # Errors
    /// The batch's embedding does not conflict with that block; otherwise as [`parameters`](Self::parameters).
    pub async fn explain_rejection(&self, batch: &WriteBatch, with: u64) -> Result<Conflict, ClientError> {
        self.json(&Request { is_read: true, ..json_body(format!("/v1/conflict?with={with}"), batch) }).await
    }
}

impl Admin {
    /// Like [`initialize`](Self::initialize), with these parameters instead of the defaults.
    ///
    /// # Errors
    /// The parameters are invalid, the node is already in a cluster, or the token is wrong.
    pub async fn initialize_with(&self, parameters: wire::Parameters) -> Result<(), ClientError> {
        self.client.done(&self.request("genesis", &json!(parameters))).await
    }
}
