//! What the simulator plugs into a replica: its disk and injected bugs.

use std::fmt::Debug;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use tensor_chain::NodeId;
use tensor_chain::index::Index;
use tensor_chain::replicated::LogPosition;

/// The disk of a simulated node.
pub trait Disk: Debug + Send + Sync + 'static {
    /// Returns the chain's index, as the previous run left it.
    fn index(&self) -> Box<dyn Index>;

    /// Called when the Raft log has been opened, with its durable state.
    fn log_opened(&self, mark: LogMark);

    /// Called after a write to the Raft log, with its new state. The future completes when that is durable.
    fn sync_log(&self, mark: LogMark) -> BoxFuture<'static, ()>;
}

/// A summary of a Raft log's state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct LogMark {
    /// The last entry or, if the log is empty, the last purged one.
    pub last: Option<LogPosition>,
    /// The last purged entry.
    pub purged: Option<LogPosition>,
    /// The node's vote: term, candidate, and whether a quorum granted it.
    pub vote: Option<(u64, NodeId, bool)>,
}

/// An injected bug that the simulator's checks must detect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Planted {
    /// A node that believes it is the leader serves reads without confirming that with a quorum.
    ReadWithoutQuorum,
}

/// The simulated parts of a replica.
#[derive(Debug, Clone)]
pub struct Simulated {
    /// The simulated disk.
    pub disk: Arc<dyn Disk>,
    /// The injected bug, if any.
    pub planted: Option<Planted>,
}
