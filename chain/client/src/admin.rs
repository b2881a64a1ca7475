//! Admin requests, and joining a cluster.

use std::time::Duration;

use http::Method;
use serde_json::json;
use tensor_chain::log::HeldLog;
use tokio::time::timeout;

use crate::client::{Client, Consistency, json_body};
use crate::endpoint::with_query;
use crate::error::ClientError;
use crate::request::Request;
use crate::wire;

/// How long a stream may pause.
const SILENCE: Duration = Duration::from_secs(60);

/// Why a snapshot download failed.
#[derive(Debug, thiserror::Error)]
pub enum ExportError {
    /// The request failed before the download started.
    #[error(transparent)]
    Client(#[from] ClientError),
    /// The download was interrupted.
    #[error("the snapshot download was interrupted: {0}")]
    Broken(String),
    /// No data arrived for a minute.
    #[error("the snapshot download timed out")]
    Silent,
    /// The callback that stores the data failed.
    #[error(transparent)]
    Io(#[from] std::io::Error),
}

/// A client for admin requests. All but [`initialize`](Self::initialize) and the snapshot requests go to the
/// leader.
#[derive(Clone)]
pub struct Admin {
    pub(crate) client: Client,
    /// `None` leaves the client's own.
    pub(crate) token: Option<String>,
}

impl std::fmt::Debug for Admin {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Admin").field("client", &self.client).finish_non_exhaustive()
    }
}

impl Client {
    /// Returns an admin client that authenticates with `token`.
    #[must_use]
    pub fn admin(&self, token: impl Into<String>) -> Admin {
        Admin { client: self.clone(), token: Some(token.into()) }
    }

    /// Asks the node that issued `ticket` to add `peer` as a learner.
    ///
    /// # Errors
    /// The ticket is invalid, or no leader responds before the deadline.
    pub async fn join(&self, ticket: &str, peer: &wire::Peer) -> Result<(), ClientError> {
        self.done(&json_body("/v1/join".to_owned(), &json!({ "ticket": ticket, "peer": peer }))).await
    }
}

impl Admin {
    /// Initializes a cluster whose only member is the contacted node.
    ///
    /// # Errors
    /// The node is already in a cluster, or the token is wrong.
    pub async fn initialize(&self) -> Result<(), ClientError> {
        self.change("initialize", &json!({})).await
    }

    /// Issues a ticket that lets one node join.
    ///
    /// # Errors
    /// No leader responds before the deadline, or the token is wrong.
    pub async fn issue_ticket(&self, valid_for_s: u64) -> Result<String, ClientError> {
        let request = self.request("tickets", &json!({ "valid_for_s": valid_for_s }));
        let issued: wire::IssuedTicket = self.client.json(&request).await?;
        Ok(issued.ticket)
    }

    /// Lists the tickets that can still be used, without their secrets.
    ///
    /// # Errors
    /// No leader responds before the deadline, or the token is wrong.
    pub async fn list_tickets(&self) -> Result<Vec<wire::TicketInfo>, ClientError> {
        let request = Request { token: self.token.clone(), ..Request::read("/v1/admin/tickets".to_owned()) };
        let list: wire::TicketList = self.client.json(&request).await?;
        Ok(list.tickets)
    }

    /// Revokes a ticket, by the id that [`list_tickets`](Self::list_tickets) gives.
    ///
    /// # Errors
    /// No usable ticket has this id; [`ClientError::Unknown`] if it may have been revoked.
    pub async fn revoke_ticket(&self, id: &str) -> Result<(), ClientError> {
        self.change("tickets/revoke", &json!({ "id": id })).await
    }

    /// Adds a learner: a node that receives the log but does not vote.
    ///
    /// # Errors
    /// The cluster refuses the change; [`ClientError::Unknown`] if it may have been applied.
    pub async fn add_learner(&self, peer: &wire::Peer) -> Result<(), ClientError> {
        self.change("learners", &json!(peer)).await
    }

    /// Promotes a caught-up learner to voter. Succeeds if the node is already a voter.
    ///
    /// # Errors
    /// As [`add_learner`](Self::add_learner).
    pub async fn promote(&self, node: &str) -> Result<(), ClientError> {
        self.reach("promote", &json!({ "node": node })).await
    }

    /// Promotes a learner even if it lags, unless the cluster would lose its quorum.
    ///
    /// # Errors
    /// As [`add_learner`](Self::add_learner).
    pub async fn promote_by_force(&self, node: &str) -> Result<(), ClientError> {
        self.reach("promote", &json!({ "node": node, "force": true })).await
    }

    /// Removes a member. Succeeds if it has already been removed.
    ///
    /// # Errors
    /// As [`add_learner`](Self::add_learner).
    pub async fn remove(&self, node: &str) -> Result<(), ClientError> {
        self.reach("remove", &json!({ "node": node })).await
    }

    /// Transfers leadership to another voter. With shards, it concerns [the client's](Client::on_shard), or else
    /// shard 0.
    ///
    /// # Errors
    /// As [`add_learner`](Self::add_learner).
    pub async fn transfer(&self, node: &str) -> Result<(), ClientError> {
        // Nodes before 0.1.5 refuse the field `shard`.
        let body = match self.client.shard {
            Some(shard @ 1..) => json!({ "node": node, "shard": shard }),
            _ => json!({ "node": node }),
        };
        self.change("transfer", &body).await
    }

    /// Triggers a snapshot on the contacted node.
    ///
    /// # Errors
    /// As [`add_learner`](Self::add_learner).
    pub async fn snapshot(&self) -> Result<(), ClientError> {
        self.change("snapshot", &json!({})).await
    }

    /// Downloads a snapshot of the whole chain from the contacted node and passes it to `take` in chunks. It
    /// includes every acknowledged write or, with `stale`, only what that node has applied.
    ///
    /// # Errors
    /// The node refuses, the download is interrupted or stalls, or `take` fails.
    pub async fn snapshot_to(
        &self,
        stale: bool,
        take: impl FnMut(&[u8]) -> std::io::Result<()>,
    ) -> Result<(), ExportError> {
        self.snapshot_omitting(stale, &[], false, take).await
    }

    /// Like [`snapshot_to`](Self::snapshot_to), without what a backup holds of each shard. With `allow_partial`, a node
    /// leaves out the history that it cannot give.
    #[doc(hidden)]
    pub async fn snapshot_omitting(
        &self,
        stale: bool,
        held: &[HeldLog],
        allow_partial: bool,
        mut take: impl FnMut(&[u8]) -> std::io::Result<()>,
    ) -> Result<(), ExportError> {
        let consistency = if stale { Consistency::Stale } else { Consistency::Linearizable };
        let mut target = with_query(
            "/v1/admin/snapshot",
            &[consistency.param(), ("partial", allow_partial.then(|| "true".to_owned()))],
        );
        if !held.is_empty() {
            let held: Vec<_> = held.iter().map(|held| format!("{}-{}", held.base, held.len)).collect();
            target =
                format!("{target}{}held={}", if target.contains('?') { '&' } else { '?' }, held.join(","));
        }
        let request = Request { token: self.token.clone(), ..Request::read(target) };
        let (_, mut body) = self.client.exchange().open_stream(&request, None).await?;
        let mut part = Vec::new();
        loop {
            part.clear();
            match timeout(SILENCE, body.read(&mut part)).await.map_err(|_| ExportError::Silent)? {
                Ok(true) => take(&part)?,
                Ok(false) => return Ok(()),
                Err(error) => return Err(ExportError::Broken(error.to_string())),
            }
        }
    }

    async fn change(&self, what: &str, body: &serde_json::Value) -> Result<(), ClientError> {
        self.client.done(&self.request(what, body)).await
    }

    async fn reach(&self, what: &str, body: &serde_json::Value) -> Result<(), ClientError> {
        self.client.done(&Request { is_goal: true, ..self.request(what, body) }).await
    }

    pub(crate) fn request(&self, what: &str, body: &serde_json::Value) -> Request {
        self.authorized(Method::POST, json_body(format!("/v1/admin/{what}"), body))
    }

    pub(crate) fn authorized(&self, method: Method, request: Request) -> Request {
        Request { method, token: self.token.clone(), ..request }
    }
}
