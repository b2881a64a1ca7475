//! What the simulator plugs into a replica: its disk and injected bugs.

use std::fmt::Debug;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use tensor_chain::NodeId;
use tensor_chain::index::Index;
use tensor_chain::replicated::LogPosition;

/// The disk of a simulated node.
pub trait Disk: Debug + Send + Sync + 'static {
    /// The index of the chain, as it was left.
    fn index(&self) -> Box<dyn Index>;

    /// The Raft log was opened and says this; it is durable.
    fn log_opened(&self, mark: LogMark);

    /// The Raft log was written and says this now. The future ends when that is durable.
    fn sync_log(&self, mark: LogMark) -> BoxFuture<'static, ()>;
}

/// What a Raft log says.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct LogMark {
    /// Its last entry, or the last one that it has forgotten.
    pub last: Option<LogPosition>,
    /// The last entry that it has forgotten.
    pub purged: Option<LogPosition>,
    /// The term of the node's vote, for whom it is, and whether a quorum has given that one theirs.
    pub vote: Option<(u64, NodeId, bool)>,
}

/// A bug that is put in to see it found.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Planted {
    /// A node that thinks it leads answers reads without asking the others.
    ReadWithoutQuorum,
    /// A leader that comes back leads on without an election.
    LeaderRestore,
}

/// What is replaced in a replica, and what is broken.
#[derive(Debug, Clone)]
pub struct Simulated {
    /// What its data is on.
    pub disk: Arc<dyn Disk>,
    /// What is broken.
    pub planted: Option<Planted>,
}
