//! The state of a whole cluster, as one node collected it.

use serde::{Deserialize, Serialize};

use super::node::Status;

/// Response of `GET /v1/cluster`: the status of every member, collected over the links between nodes.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct ClusterView {
    /// Id of the node that collected it.
    pub reported_by: String,
    /// Whether that node is the leader. If not, no leader responded, and the list of members may be stale.
    pub from_leader: bool,
    /// All members, sorted by node id.
    pub members: Vec<MemberView>,
}

impl ClusterView {
    /// Creates a view.
    #[must_use]
    pub const fn new(reported_by: String, from_leader: bool, members: Vec<MemberView>) -> Self {
        Self { reported_by, from_leader, members }
    }
}

/// One member of a [`ClusterView`]. It has a status or an error, or neither if it does not report
/// to other nodes, as while it starts.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct MemberView {
    /// The node id.
    pub node: String,
    /// Address for client connections, as `host:port`.
    pub http_address: String,
    /// True for a voter.
    pub voter: bool,
    /// What the member says of itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status: Option<Status>,
    /// Why it did not respond.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

impl MemberView {
    /// Creates a member without a status or an error.
    #[must_use]
    pub const fn new(node: String, http_address: String, voter: bool) -> Self {
        Self { node, http_address, voter, status: None, error: None }
    }
}
