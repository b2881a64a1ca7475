//! The interface between a client protocol, such as the HTTP API, and the node behind it. A cluster replica
//! implements it; tests use an in-memory chain.

pub mod crdt_files;
pub mod foreign_keys;
#[doc(hidden)]
pub mod leadership;
pub mod retention;
pub mod shard_exports;
pub mod shard_files;

mod token_store;

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use tensor_chain::{Height, NodeId, Parameters, TensorChain};
use tensor_client::wire::TicketInfo;
use tensor_cluster::api::{
    AdminError, Diagnosis, Export, Peer, ReadError, ReplicaStatistics, ReplicaStatus, SubmitError, Write,
    WriteResult,
};
use tensor_cluster::audit::Auditor;
use tensor_cluster::forward::{Caller, Forwarder};
use tensor_cluster::ticket::Ticket;
use tensor_cluster::{InitError, VersionReport};
use tensor_gossip::service::Gossip;
use tensor_shards::driver::{Driver, DriverConfig};
use tensor_shards::groups::Shards;
use tensor_shards::placement::Placement;
use tokio::sync::watch;

pub use self::token_store::TokenStore;

/// The ledger that serves reads and writes.
pub trait Upstream: Send + Sync + 'static {
    /// Commits a write. `Ok` means that it is durable.
    fn submit(&self, write: Write) -> BoxFuture<'_, WriteResult>;

    /// Commits several writes and returns one result for each, in order. Writes to the same keys are applied
    /// in that order.
    fn submit_many(&self, writes: Vec<Write>) -> BoxFuture<'_, Vec<WriteResult>>;

    /// Opens a session and returns its client id.
    fn open_session(&self) -> BoxFuture<'_, Result<u64, SubmitError>>;

    /// Waits until reads of [`chain`](Self::chain) see everything that was committed before this call, and
    /// returns the index of the last log entry applied.
    fn read_barrier(&self) -> BoxFuture<'_, Result<u64, ReadError>>;

    /// Returns the means to reach other nodes. Without it, requests that need the leader are redirected.
    fn forwarder(&self) -> Option<&Forwarder> {
        None
    }

    /// Returns the cluster's access tokens. Without them, only the configured admin token is known.
    fn token_store(&self) -> Option<&dyn TokenStore> {
        None
    }

    /// Returns the view of the members and the CRDT store. Without them, their routes answer 404.
    fn gossip(&self) -> Option<&Gossip> {
        None
    }

    /// Returns the node's access to all shards. Every cluster node has it; the cluster is sharded if it has a map.
    /// The other methods concern shard 0.
    fn sharding(&self) -> Option<&Sharding> {
        None
    }

    /// Checks that this node's disk has room for a write to the CRDT store. The default has no limit.
    ///
    /// # Errors
    /// [`SubmitError::DiskFull`] from the limit on at which the ledger refuses writes.
    fn check_disk(&self) -> Result<(), SubmitError> {
        Ok(())
    }

    /// Returns the chain, as far as this node has applied it.
    fn chain(&self) -> Arc<TensorChain>;

    /// Returns the node's view of itself and the cluster.
    fn status(&self) -> ReplicaStatus;

    /// Returns the source of signed checkpoints and proofs. Without one, their routes answer 404.
    fn auditor(&self) -> Option<&Auditor> {
        None
    }

    /// Returns the node's counters and gauges.
    fn statistics(&self) -> ReplicaStatistics;

    /// Returns the cluster version and asks the members for theirs. `None` if this is not a cluster node.
    fn versions(&self) -> BoxFuture<'_, Option<VersionReport>> {
        Box::pin(std::future::ready(None))
    }

    /// Returns the round trips to other nodes, and whose log has reverted. The default reports nothing.
    fn diagnosis(&self) -> Diagnosis {
        Diagnosis::default()
    }

    /// Returns the removed member whose id begins with `prefix`, unless another id does too.
    #[doc(hidden)]
    fn former_member(&self, _prefix: &str) -> Option<NodeId> {
        None
    }

    /// Whether the members refuse this node because it has been removed.
    #[doc(hidden)]
    fn is_removed(&self) -> bool {
        false
    }

    /// Whether this node has asked to join a cluster, and knows no members yet.
    #[doc(hidden)]
    fn is_joining(&self) -> bool {
        false
    }

    /// Returns a function that counts the log lines that this process has lost. Without one, that metric is omitted.
    #[doc(hidden)]
    fn dropped_log_lines(&self) -> Option<fn() -> u64> {
        None
    }

    /// Subscribes to the height of the tip.
    fn heights(&self) -> watch::Receiver<Height>;

    /// Issues an encoded ticket that lets one node join within `valid_for`. Only the leader can do this.
    fn issue_ticket(&self, valid_for: Duration) -> Result<String, AdminError>;

    /// Like [`issue_ticket`](Self::issue_ticket), for a ticket that is void once the issuer's token is revoked.
    fn issue_ticket_for(&self, _issuer: Caller, valid_for: Duration) -> Result<String, AdminError> {
        self.issue_ticket(valid_for)
    }

    /// Lists the tickets that can still be used. Only the leader can do this.
    fn tickets(&self) -> Result<Vec<TicketInfo>, AdminError> {
        Ok(Vec::new())
    }

    /// Revokes a ticket, and returns whether a usable one had this id. Only the leader can do this.
    fn revoke_ticket(&self, _id: &str) -> Result<bool, AdminError> {
        Ok(false)
    }

    /// Exports a snapshot of everything applied on this node, with its blocks.
    fn export(&self) -> BoxFuture<'_, Result<Export, AdminError>>;

    /// Like [`AdminRequest::Initialize`], with these parameters. The default accepts only those that the chain has.
    fn initialize_with(&self, parameters: Parameters) -> BoxFuture<'_, Result<(), InitError>> {
        let fixed = self.chain().params().map(Parameters::from).unwrap_or_default();
        Box::pin(async move {
            match fixed == parameters {
                true => Ok(self.administer(AdminRequest::Initialize).await?),
                false => Err(InitError::OtherParameters(fixed)),
            }
        })
    }

    /// Carries out an admin request.
    fn administer(&self, change: AdminRequest) -> BoxFuture<'_, Result<(), AdminError>>;
}

/// A node's access to all shards, wherever they are hosted.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Sharding {
    /// The map, and reads and writes of single shards.
    pub shards: Shards,
    /// Transactions across shards.
    pub driver: Driver,
    /// The shards' replicas and their moves.
    pub placement: Placement,
}

impl Sharding {
    #[doc(hidden)]
    #[must_use]
    pub fn new(shards: Shards, driver: DriverConfig) -> Self {
        Self {
            driver: Driver::new(shards.clone(), driver),
            placement: Placement::new(shards.clone()),
            shards,
        }
    }
}

/// An admin operation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AdminRequest {
    /// Initializes a cluster with this node as its only member. No other node is reachable yet.
    Initialize,
    /// Adds a node that presents a join ticket.
    Join {
        /// The join ticket.
        ticket: Ticket,
        /// The joining node.
        peer: Peer,
    },
    /// Adds a learner, which receives the log but does not vote.
    AddLearner(Peer),
    /// Promotes a learner to voter.
    Promote {
        /// The learner.
        node: NodeId,
        /// Skips the checks of lag, health and cooldown. The promotion is still refused if the cluster would
        /// lose its quorum.
        force: bool,
    },
    /// Removes a member.
    Remove(NodeId),
    /// Transfers leadership to another voter.
    TransferLeader(NodeId),
    /// Triggers a snapshot on this node.
    Snapshot,
}
