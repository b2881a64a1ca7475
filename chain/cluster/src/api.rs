//! Request, response and error types of a replica. They are plain data, so the HTTP API and the transport do
//! not depend on openraft.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::io::Read;
use std::net::SocketAddr;
use std::time::Duration;

use tensor_chain::addition::Merge;
use tensor_chain::replicated::Checkpoint;
pub use tensor_chain::replicated::{SessionRequest, Write};
use tensor_chain::verdict::Refusal;
use tensor_chain::{BlockHash, Height, NodeId, StateRoot};

use crate::Timing;
use crate::histogram::Distribution;

/// A cluster node and its addresses. The node id is the hash of its public key, so the id alone authenticates
/// the node at any address.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Peer {
    /// Node id: the hash of its public key.
    pub node: NodeId,
    /// Address for connections from other nodes, as `host:port`.
    pub peer_address: String,
    /// Address for client connections, as `host:port`.
    pub http_address: String,
}

/// Maximum length of a `host:port` address in bytes. A domain name has at most 253 characters.
pub const MAX_ADDRESS_BYTES: usize = 260;

impl Peer {
    /// Returns whether both addresses are valid for a member: `host:port`, at most [`MAX_ADDRESS_BYTES`]
    /// long, and not a wildcard such as `0.0.0.0`.
    #[must_use]
    pub fn has_sound_addresses(&self) -> bool {
        [&self.peer_address, &self.http_address].into_iter().all(|address| is_address(address))
    }
}

fn is_address(text: &str) -> bool {
    if let Ok(address) = text.parse::<SocketAddr>() {
        return !address.ip().is_unspecified() && address.port() > 0;
    }
    let is_name =
        |host: &str| host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte));
    text.len() <= MAX_ADDRESS_BYTES
        && text.rsplit_once(':').is_some_and(|(host, port)| {
            !host.is_empty() && is_name(host) && port.parse::<u16>().is_ok_and(|port| port > 0)
        })
}

/// A cluster member: a voter or a learner.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    /// Its id and addresses.
    pub peer: Peer,
    /// True for a voter. A learner receives the log but does not vote.
    pub voter: bool,
}

/// The result of a write.
pub type WriteResult = Result<Committed, SubmitError>;

/// A committed write. It is durable on a majority of the voters.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Committed {
    /// Height of the block that contains the write. If deduplication left nothing to write, that of the tip after its
    /// batch.
    pub height: Height,
    /// That block's hash.
    pub block_hash: BlockHash,
    /// Index of the log entry that contains the write. Any read at this applied index or later sees it.
    pub log_index: u64,
    /// What became of each addition, in order.
    pub merges: Vec<Merge>,
}

/// Why a write did not commit. Each variant says whether the write may have been applied and whether to
/// retry.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub enum SubmitError {
    /// Nothing was appended. Retry on the leader.
    #[error("this node is not the leader")]
    NotLeader {
        /// The current leader, if known.
        leader: Option<Peer>,
    },
    /// Nothing was appended. Retry on this node: it is the leader or will soon learn who is.
    #[error("the leader is not ready yet")]
    Retry,
    /// The write may have been applied, or may still be applied later.
    #[error("the outcome is unknown")]
    Unknown,
    /// Nothing was appended: the write queue is full (backpressure).
    #[error("the write queue is full")]
    Busy,
    /// Nothing was appended: disk usage has reached the limit, so the log might not fit. Writes resume when
    /// space is freed.
    #[error("the disk is {used_percent} % full: writes are refused at {limit_percent} %")]
    DiskFull {
        /// Disk usage in percent.
        used_percent: u8,
        /// Disk usage, in percent, at which writes are refused.
        limit_percent: u8,
    },
    /// The write was refused and changed nothing.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// Unknown client id: it was never issued, or was evicted by newer sessions.
    #[error("the session has expired")]
    SessionExpired,
    /// The sequence number is so far below the client's highest that its result is no longer cached.
    #[error("the sequence number is too old: results are kept only from number {oldest} on")]
    SequenceTooOld {
        /// The lowest sequence number that is still accepted.
        oldest: u64,
    },
    /// Nothing was applied: the session has used this sequence number for a different request.
    #[error("the session has already sent a different request with this sequence number")]
    SequenceReused,
    /// The node has stopped.
    #[error("the node has stopped")]
    Stopped,
}

impl SubmitError {
    /// Whether it is a verdict: one that was reached in log order, so that later writes may follow.
    #[must_use]
    pub const fn is_verdict(&self) -> bool {
        matches!(
            self,
            Self::Refused(_) | Self::SessionExpired | Self::SequenceTooOld { .. } | Self::SequenceReused
        )
    }
}

/// The error of a write that has no [verdict](SubmitError::is_verdict).
#[must_use]
pub fn undecided(result: &WriteResult) -> Option<&SubmitError> {
    result.as_ref().err().filter(|error| !error.is_verdict())
}

/// Why a linearizable read failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// Retry on the leader.
    #[error("this node is not the leader and cannot reach the leader")]
    NotLeader {
        /// The current leader, if known.
        leader: Option<Peer>,
    },
    /// A quorum did not confirm the leader before the timeout, or this node lags behind the leader.
    #[error("no quorum confirmed the leader in time, or this node lags behind")]
    NoQuorum,
    /// The node has stopped.
    #[error("the node has stopped")]
    Stopped,
}

/// Why an admin operation failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AdminError {
    /// Retry on the leader.
    #[error("this node is not the leader")]
    NotLeader {
        /// The current leader, if known.
        leader: Option<Peer>,
    },
    /// Only one membership change can run at a time, and an earlier one has not finished.
    #[error("another membership change is in progress, at log index {log_index:?}")]
    MembershipChangeInProgress {
        /// Log index of that change, if known.
        log_index: Option<u64>,
    },
    /// The node is not a member, or its role does not allow this operation.
    #[error("node {node} is not a member, or not in the required role")]
    NodeNotFound {
        /// The node.
        node: NodeId,
    },
    /// The node is already a member with different addresses. Only an operator can change them.
    #[error("node {node} is already a member with different addresses")]
    AlreadyAMember {
        /// The node.
        node: NodeId,
    },
    /// An address is not a valid `host:port`, or is a wildcard.
    #[error("node {node}: addresses must be HOST:PORT, and not a wildcard such as 0.0.0.0")]
    Address {
        /// The node.
        node: NodeId,
    },
    /// The cluster has reached its member limit.
    #[error("a cluster can have at most {limit} members, counting voters and learners")]
    TooManyMembers {
        /// The limit.
        limit: usize,
    },
    /// The node is already a voter.
    #[error("node {node} is not a learner")]
    NotALearner {
        /// The node.
        node: NodeId,
    },
    /// The learner is too far behind. As a voter it would delay every write until it caught up.
    #[error("node {node} is {lag} log entries behind; promotion needs a lag below {limit}")]
    LearnerLagging {
        /// The node.
        node: NodeId,
        /// Number of log entries it is behind.
        lag: u64,
        /// The lag must be below this.
        limit: u64,
    },
    /// The node has not responded to the leader recently.
    #[error("node {node} is not responding to the leader")]
    MemberUnhealthy {
        /// The node.
        node: NodeId,
    },
    /// After the change, the reachable voters would not form a quorum.
    #[error("only {answering} of {voters} voters would be reachable, which is not a quorum")]
    QuorumAtRisk {
        /// Number of voters after the change.
        voters: usize,
        /// How many of them are reachable.
        answering: usize,
    },
    /// The cooldown after the last change of voters has not expired.
    #[error("the voters were changed recently; retry in {} s", wait.as_secs())]
    MembershipChangeTooRecent {
        /// Time until the next change is allowed.
        wait: Duration,
    },
    /// The cluster has reached its voter limit.
    #[error("a cluster can have at most {limit} voters")]
    TooManyVoters {
        /// The limit.
        limit: usize,
    },
    /// The Raft log is not empty.
    #[error("the cluster is already initialized")]
    AlreadyInitialized,
    /// A cluster needs at least one voter.
    #[error("this would leave the cluster without voters")]
    NoVoters,
    /// The initial members must include this node.
    #[error("the initial members do not include this node")]
    NotAMember,
    /// A snapshot could not be created or read.
    #[error("cannot create a snapshot: {reason}")]
    SnapshotFailed {
        /// The cause.
        reason: String,
    },
    /// A file that an earlier start or attempt has left could not be removed.
    #[error("cannot initialize the cluster: {reason}")]
    InitFailed {
        /// The cause.
        reason: String,
    },
    /// The node's program does not support the cluster version.
    #[error(
        "cannot add a node: node {node} supports only cluster version {supported}, and this cluster has version \
         {cluster}: upgrade the node"
    )]
    NodeTooOld {
        /// The node.
        node: NodeId,
        /// The highest cluster version that it supports.
        supported: u32,
        /// The cluster version.
        cluster: u32,
    },
    /// A join ticket could not be issued.
    #[error("cannot add a node: {reason}")]
    TicketFailed {
        /// The cause.
        reason: String,
    },
    /// The join ticket is unknown, already used, revoked or expired.
    #[error("the ticket has expired, was already used or revoked, or was not issued by this node")]
    TicketRefused,
    /// The operation timed out and may still complete.
    #[error("the outcome is unknown")]
    Unknown,
    /// The node has stopped.
    #[error("the node has stopped")]
    Stopped,
}

/// A node's current Raft role.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// Accepts writes and replicates the log.
    Leader,
    /// Receives the log and votes.
    Follower,
    /// Is requesting votes in an election.
    Candidate,
    /// Receives the log but does not vote.
    Learner,
    /// Has stopped.
    Stopped,
}

/// A node's view of itself and the cluster. A log index is `None` if there is no such entry yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplicaStatus {
    /// This node's id.
    pub node: NodeId,
    /// Its Raft role.
    pub role: Role,
    /// Its current Raft term.
    pub term: u64,
    /// The current leader, if known.
    pub leader: Option<Peer>,
    /// Index of its last log entry.
    pub last_log: Option<u64>,
    /// Its commit index.
    pub committed: Option<u64>,
    /// Index of the last entry it has applied.
    pub applied: Option<u64>,
    /// Height of its latest block (the tip).
    pub height: Height,
    /// Hash of the tip; all zeros before the genesis block.
    pub tip_hash: BlockHash,
    /// State root at the tip; all zeros before the genesis block.
    pub state_hash: StateRoot,
    /// The latest finalized checkpoint: the highest block signed by a quorum of voters.
    pub finalized: Option<Checkpoint>,
    /// All members, sorted by node id.
    pub members: Vec<Member>,
}

impl ReplicaStatus {
    /// Returns whether this node believes it is the leader.
    #[must_use]
    pub fn leads(&self) -> bool {
        self.leader.as_ref().is_some_and(|leader| leader.node == self.node)
    }
}

/// A snapshot and its blocks as one byte stream, from which a new cluster can be restored.
pub struct Export {
    /// Index of the last log entry included.
    pub log_index: u64,
    /// Height of its tip.
    pub height: Height,
    /// Length in bytes.
    pub len: u64,
    /// The content. Reading it does not block the cluster.
    pub bytes: Box<dyn Read + Send>,
}

impl fmt::Debug for Export {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Export").field("log_index", &self.log_index).field("len", &self.len).finish()
    }
}

/// A replica's counters since it started, and its current gauges.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct ReplicaStatistics {
    /// Number of leader changes it has seen.
    pub leader_changes: u64,
    /// Number of leadership transfers it started because its disk was slow, full or damaged.
    pub handovers: u64,
    /// Number of writes queued and not yet proposed.
    pub writes_waiting: u64,
    /// Fraction of the write queue's byte capacity in use.
    pub write_room_used: f64,
    /// Number of writes per batch.
    pub batch_writes: Distribution,
    /// Seconds from a log write until it was durable, including time in the queue.
    pub log_sync: Distribution,
    /// Number of log fsyncs.
    pub log_syncs: u64,
    /// Total size of the log files in bytes.
    pub log_bytes: u64,
    /// Seconds to apply one entry.
    pub apply: Distribution,
    /// Disk usage as a fraction of the limit at which writes are refused.
    pub disk_used: f64,
    /// Index of the last log entry in the latest snapshot.
    pub snapshot: Option<u64>,
    /// Age of that snapshot, from its file's modification time.
    pub snapshot_age: Option<Duration>,
    /// Index of the last purged log entry.
    pub purged: Option<u64>,
    /// Time since a quorum last acknowledged this node as leader. `None` on other nodes.
    pub quorum_acked: Option<Duration>,
    /// Time since this node became leader. `None` on other nodes.
    pub leads_for: Option<Duration>,
    /// Time since this node last heard from another node as leader.
    pub leader_heard: Option<Duration>,
    /// Replication state of the other members. Empty unless this node is the leader.
    pub followers: Vec<Follower>,
}

impl ReplicaStatistics {
    /// Returns whether this node is a leader that no quorum has acknowledged within the given timeout. Such a
    /// leader cannot commit writes.
    #[must_use]
    pub fn leads_alone(&self, timeout: Duration) -> bool {
        !self.followers.is_empty() && self.quorum_acked.is_none_or(|acked| acked > timeout)
    }
}

/// What a replica has found out about slow links, lost log entries and damaged blocks.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct Diagnosis {
    /// This node's timing, which [limits the round trip](Timing::max_round_trip).
    pub timing: Timing,
    /// Round trip to each other voter that has answered the last three probes: the shortest of up to five.
    pub round_trips: BTreeMap<NodeId, Duration>,
    /// Whether this node lacks log entries that it acknowledged, as when its directory was replaced by an
    /// earlier copy. It receives no new entries from the current leader, and catches up under the next.
    pub log_reverted: bool,
    /// The members whose logs have reverted. Empty unless this node is the leader.
    pub reverted_members: BTreeSet<NodeId>,
    /// Whether a change of voters is between its two steps. Until the leader finishes it, a write needs a majority of
    /// the old voters as well as of the new.
    pub changing_voters: bool,
    /// What is wrong with each damaged block or base that this node has found and not repaired yet.
    pub damaged_blocks: Vec<String>,
    /// Number of damaged blocks that it has repaired since it started.
    pub repaired_blocks: u64,
    /// For each shard in which this node has yet to fetch older blocks, their heights. Without shards, that is shard 0.
    pub missing_heights: BTreeMap<u16, std::ops::Range<u64>>,
    /// Why this node does not prune to its period, or does not bring its files to the horizon.
    pub pruning_stalled: Option<String>,
    /// Why this node cannot rely on its files. Meanwhile it neither accepts writes nor acknowledges entries.
    pub storage_fault: Option<String>,
    /// The evidence that this node's Raft log has lost entries. It neither votes nor stands for election until it has
    /// the whole log of a leader that was elected without it.
    pub lost_entries: Option<String>,
    /// The evidence that a leader has contradicted this node's committed entries. The node has stopped following and
    /// voting, and may have the only copy of acknowledged writes.
    pub diverged: Option<String>,
    /// The voters whose disks are full. Empty unless this node leads, and refuses writes because no quorum has room.
    pub full_voters: Vec<NodeId>,
    /// The members whose chains differ from this node's, each with the evidence.
    pub forks: BTreeMap<NodeId, String>,
    /// The damage that a read has found in this node's index. Its next start rebuilds the index.
    pub damaged_index: Option<String>,
    /// Whether this node lacks committed entries that its disk has no room for, and so serves no linearizable reads.
    pub is_too_full_to_follow: bool,
    /// The shards above 0 that `log_reverted` and `reverted_members` concern. A single replica leaves this empty.
    pub reverted_shards: BTreeSet<u16>,
}

impl Diagnosis {
    /// Returns the voter with the longest round trip.
    #[must_use]
    pub fn farthest(&self) -> Option<(NodeId, Duration)> {
        self.round_trips.iter().map(|(node, time)| (*node, *time)).max_by_key(|(_, time)| *time)
    }
}

/// Replication state of one member, as seen by the leader.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Follower {
    /// The member.
    pub node: NodeId,
    /// Number of log entries it has not acknowledged.
    pub lag: u64,
    /// Time since its last response; `None` if it has not responded yet.
    pub last_contact: Option<Duration>,
}

impl Follower {
    /// Time since its last response or, if there was none, since the leader was elected.
    #[must_use]
    pub fn silent_for(&self, statistics: &ReplicaStatistics) -> Duration {
        self.last_contact.or(statistics.leads_for).unwrap_or_default()
    }
}
