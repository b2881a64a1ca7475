//! Requests between the servers of nodes, as JSON over the peer link.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tensor_client::wire;
use tensor_cluster::api::Peer;
use tensor_cluster::forward::Forwarder;
use tensor_cluster::link::{Channel, LinkError};
use tensor_cluster::multiplexer::ServiceId;
use tokio::time::timeout;

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum PeerRequest {
    /// Whether the node serves these requests.
    Probe,
    /// The node's own status.
    Status,
    /// The status of all members, collected by the node.
    Cluster,
    /// An admin request, for the leader's router.
    Http(ForwardedRequest),
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum PeerResponse {
    Ready,
    Status(Box<wire::Status>),
    Cluster(wire::ClusterView),
    Http(ForwardedResponse),
    /// Nothing was done: the node is stopping, or the request needs a leader and this is none.
    Unavailable,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct ForwardedRequest {
    pub(crate) method: String,
    pub(crate) target: String,
    pub(crate) headers: Vec<(String, String)>,
    pub(crate) body: Vec<u8>,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct ForwardedResponse {
    pub(crate) status: u16,
    pub(crate) headers: Vec<(String, String)>,
    pub(crate) body: Vec<u8>,
}

/// Why a node gave no response.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PeerError {
    #[error(transparent)]
    Link(#[from] LinkError),
    #[error("no response within {0:?}")]
    Timeout(Duration),
    #[error("invalid message: {0}")]
    Invalid(#[from] serde_json::Error),
}

/// Sends a request to another node.
pub(crate) async fn ask(
    forwarder: &Forwarder,
    to: &Peer,
    request: &PeerRequest,
    limit: Duration,
) -> Result<PeerResponse, PeerError> {
    // A status is small, and must not wait behind a snapshot that the leader is sending to that node.
    let channel = if matches!(request, PeerRequest::Status) { Channel::Urgent } else { Channel::Bulk };
    let call =
        forwarder.replica().link(ServiceId::Node).call(to, channel, serde_json::to_vec(request)?.into());
    let response = timeout(limit, call).await.map_err(|_| PeerError::Timeout(limit))??;
    Ok(serde_json::from_slice(&response)?)
}
