//! Requests for storage usage and pruning.

use std::time::Duration;

use serde_json::json;

use crate::admin::Admin;
use crate::at::{At, rfc3339};
use crate::client::Client;
use crate::error::ClientError;
use crate::request::Request;
use crate::wire;

impl Client {
    /// Returns the live keys, the size of the history and the horizon, as one node has them.
    ///
    /// # Errors
    /// No node with a chain responds.
    pub async fn usage(&self) -> Result<wire::Usage, ClientError> {
        self.json(&Request::read("/v1/usage".to_owned())).await
    }
}

impl Admin {
    /// Gives up the history below a height or a time, or with `dry_run` only says what that would do. With shards, it
    /// concerns [the client's](Client::on_shard). The voters read all live values first, so allow for a long timeout.
    ///
    /// # Errors
    /// The height is above the tip, too few voters sign, one has no room, or a member is too old.
    /// The request can be repeated.
    pub async fn prune(&self, before: At, dry_run: bool) -> Result<wire::Pruning, ClientError> {
        Ok(self.prune_within(before, dry_run, None).await?.pruning)
    }

    pub(crate) async fn prune_within(
        &self,
        before: At,
        dry_run: bool,
        work_timeout: Option<Duration>,
    ) -> Result<wire::PruningReport, ClientError> {
        let before = match before {
            At::Height(height) => height.to_string(),
            At::Time(unix_ms) => rfc3339(unix_ms),
        };
        let body = json!({ "before": before, "shard": self.client.shard, "dry_run": dry_run });
        self.client.json(&Request { is_goal: true, work_timeout, ..self.request("prune", &body) }).await
    }
}
