//! Status, membership and health responses.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use super::device::DeviceUse;
use super::parameters::Parameters;

/// Response of `GET /status`: a node's view of itself and the cluster. A log index is omitted if there is no
/// such entry yet.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Status {
    /// The node's id: the hash of its public key.
    pub node: String,
    /// Its Raft role: leader, follower, candidate, learner or stopped.
    pub role: String,
    /// Its current Raft term.
    pub term: u64,
    /// The current leader, if known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leader: Option<Leader>,
    /// Index of its last log entry.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_log: Option<u64>,
    /// Its commit index: the last entry it knows to be durable on a majority.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub committed: Option<u64>,
    /// Index of the last entry it has applied.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub applied: Option<u64>,
    /// Height of its latest block (the tip).
    pub height: u64,
    /// Hash of its tip.
    pub tip_hash: String,
    /// State root at that height. It is the same on all nodes.
    pub state_hash: String,
    /// The latest finalized block: the highest one signed by a quorum of voters. No node has a different
    /// block at that height.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub finalized: Option<Finalized>,
    /// All members, sorted by node id.
    pub members: Vec<Member>,
    /// True while it has asked to join a cluster and knows no members yet. Omitted otherwise.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub joining: bool,
    /// Number of leadership transfers it started because its disk was slow or full.
    #[serde(default)]
    pub handovers: u64,
    /// Version of the program.
    pub version: String,
    /// The CPU instruction set that the kernels use.
    pub isa: String,
    /// The accelerator that is tried first, or `cpu` if there is none.
    pub device: String,
    /// Milliseconds since the node started listening.
    pub uptime_ms: u64,
    /// Its health checks.
    pub health: Health,
    /// The chain's parameters. Omitted until the node has the genesis block, and by `/v1/cluster`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parameters: Option<Parameters>,
    /// Where each kernel operation has run, by name. Omitted without a GPU backend, until the first call, and by
    /// `/v1/cluster`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub device_use: BTreeMap<String, DeviceUse>,
}

/// A block that a quorum of the voters has signed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Finalized {
    /// Its height.
    pub height: u64,
    /// Its hash.
    pub block_hash: String,
}

/// A join ticket for one node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct IssuedTicket {
    /// The ticket, one line of text. Keep it secret: anyone who has it can join.
    pub ticket: String,
}

/// A join ticket that can still be used, without its secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct TicketInfo {
    /// The id by which it is revoked.
    pub id: String,
    /// The name of the token that issued it; absent for the admin token in the nodes' settings.
    pub issuer: Option<String>,
    /// When it expires, in seconds since 1970.
    pub expires_unix_s: u64,
}

impl TicketInfo {
    /// Describes a ticket.
    #[must_use]
    pub const fn new(id: String, issuer: Option<String>, expires_unix_s: u64) -> Self {
        Self { id, issuer, expires_unix_s }
    }
}

/// A cluster's unused join tickets.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct TicketList {
    /// The tickets, in the order in which they expire.
    pub tickets: Vec<TicketInfo>,
}

impl TicketList {
    /// Lists these tickets.
    #[must_use]
    pub const fn new(tickets: Vec<TicketInfo>) -> Self {
        Self { tickets }
    }
}

/// A node and its addresses.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Peer {
    /// The node id.
    pub node: String,
    /// Address for connections from other nodes, as `host:port`.
    pub peer_address: String,
    /// Address for client connections, as `host:port`.
    pub http_address: String,
}

/// The cluster's leader and its address.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Leader {
    /// The node id.
    pub node: String,
    /// Address for client connections, as `host:port`.
    pub http_address: String,
}

/// A member of the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct Member {
    /// The node id.
    pub node: String,
    /// Address for connections from other nodes, as `host:port`.
    pub peer_address: String,
    /// Address for client connections, as `host:port`.
    pub http_address: String,
    /// True for a voter. A learner receives the log but does not vote.
    pub voter: bool,
}

/// Response of `GET /health`: the overall level and the individual checks.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Health {
    /// The worst level of all checks.
    pub status: Band,
    /// The individual checks.
    pub checks: Vec<Check>,
}

/// One health check: a measured value and its thresholds.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Check {
    /// Name of the check.
    pub name: String,
    /// Description of the value.
    pub what: String,
    /// The measured value.
    pub value: f64,
    /// The resulting health level.
    pub band: Band,
    /// Threshold at or above which an operator should investigate. Omitted if there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub warning: Option<f64>,
    /// Threshold at or above which the node cannot serve clients. Omitted if there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub critical: Option<f64>,
}

/// A health level.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "lowercase")]
pub enum Band {
    /// No action is needed.
    Healthy,
    /// An operator should investigate.
    Warning,
    /// The node cannot serve clients.
    Critical,
}

impl fmt::Display for Band {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Healthy => "healthy",
            Self::Warning => "warning",
            Self::Critical => "critical",
        })
    }
}

/// Formats the check as one line, with the threshold that it reached.
impl fmt::Display for Check {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, what, value, band, warning, critical } = self;
        write!(f, "{band}: {name} is {value} ({what}")?;
        match if *band == Band::Critical { critical } else { warning } {
            Some(bound) => write!(f, "; {band} from {bound})"),
            None => f.write_str(")"),
        }
    }
}

impl fmt::Display for Leader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at {}", self.node, self.http_address)
    }
}
