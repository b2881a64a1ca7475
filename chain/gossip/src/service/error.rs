//! Why a request to gossip fails.

use tensor_chain::NodeId;

use crate::crdt::CrdtError;
use crate::store::{SearchError, StoreError};

/// Why a request to [`Gossip`](super::Gossip) fails.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum GossipError {
    /// The store refused the request, or its disk failed.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// An argument is invalid.
    #[error(transparent)]
    Invalid(#[from] CrdtError),
    /// A search is invalid, or its index failed.
    #[error(transparent)]
    Search(#[from] SearchError),
    /// The node is being removed. Nothing was written.
    #[error("this node is being removed from the cluster and takes no writes; use another node")]
    Draining,
    /// The node has not joined a cluster, or was removed. Nothing was written.
    #[error("this node is not a member of a cluster; use a node that is")]
    NotMember,
    /// The node is shutting down. Nothing was written.
    #[error("this node is shutting down; use another node")]
    Stopped,
    /// Work on the store ended abnormally. A write may have been applied.
    #[error("the request was interrupted, and its outcome is unknown; see the node's log")]
    Interrupted,
    /// A member that is needed does not respond.
    #[error("node {node} does not respond; retry when it is back, or remove it from the cluster")]
    Unreachable {
        /// The member.
        node: NodeId,
    },
    /// A member that is needed has no CRDT store.
    #[error("node {node} does not serve the CRDT store; retry if it is starting or stopping")]
    Unsupported {
        /// The member.
        node: NodeId,
    },
    /// A member responds, but its state still differs.
    #[error("node {node} did not reach the same state in time; retry, and check its clock and its log")]
    Diverged {
        /// The member.
        node: NodeId,
    },
    /// A member could not do its part.
    #[error("node {node} failed: {reason}")]
    Remote {
        /// The member.
        node: NodeId,
        /// Its error message.
        reason: String,
    },
    /// Gossip cannot start with these settings.
    #[error("cannot start gossip: {0}")]
    Config(String),
}
