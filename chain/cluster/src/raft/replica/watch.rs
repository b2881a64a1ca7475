//! Subscriptions to a replica's state. openraft publishes metrics about six times per entry, so long-lived
//! subscribers use narrower watches that wake them less often.

use std::fmt;

use futures_util::stream::{self, BoxStream, StreamExt};
use openraft::async_runtime::watch::WatchReceiver;
use openraft::metrics::RaftServerMetrics;
use tensor_chain::Height;

use crate::api::{Member, ReplicaStatus};
use crate::raft::replica::{Replica, members_of};
use crate::raft::types::{Metrics, TypeConfig};

type Receiver<T> = openraft::alias::WatchReceiverOf<TypeConfig, T>;

impl Replica {
    /// Returns a stream that yields the chain height whenever entries are applied, until the replica stops.
    pub fn heights(&self) -> BoxStream<'static, Height> {
        let following = (self.raft().watch_apply_progress(), self.chain());
        stream::unfold(following, |(mut applied, chain)| async move {
            applied.changed().await.ok()?;
            Some((chain.height(), (applied, chain)))
        })
        .boxed()
    }

    /// Subscribes to changes of term and membership.
    #[must_use]
    pub fn watch_cluster(&self) -> ClusterWatch {
        ClusterWatch { metrics: self.raft().server_metrics() }
    }

    /// Waits until the replica has stopped.
    pub async fn stopped(&self) {
        let mut cluster = self.watch_cluster();
        while cluster.changed().await.is_some() {}
    }

    /// Subscribes to the full status. It changes with every log operation, so use it to wait for one
    /// condition, not as a permanent subscription.
    #[must_use]
    pub fn watch(&self) -> StatusWatch {
        StatusWatch { replica: self.clone(), metrics: self.raft().metrics() }
    }
}

/// Term and membership according to one node's log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cluster {
    /// The current Raft term.
    pub term: u64,
    /// All members, including those whose removal is not yet committed. A leader that removes itself needs
    /// its connections until then.
    pub members: Vec<Member>,
}

/// A subscription to changes of term and membership.
pub struct ClusterWatch {
    metrics: Receiver<RaftServerMetrics<TypeConfig>>,
}

impl fmt::Debug for ClusterWatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClusterWatch").finish_non_exhaustive()
    }
}

impl ClusterWatch {
    /// Returns the current term and membership.
    pub fn now(&mut self) -> Cluster {
        let metrics = self.metrics.borrow_and_update();
        let mut members = members_of(metrics.membership_config.membership());
        let mut leaving = members_of(metrics.committed_membership_config.membership());
        leaving.retain(|old| members.iter().all(|member| member.peer.node != old.peer.node));
        members.append(&mut leaving);
        Cluster { term: metrics.vote.leader_id.term, members }
    }

    /// Waits for a change since the last value returned. `None` once the replica has stopped.
    pub async fn changed(&mut self) -> Option<Cluster> {
        self.metrics.changed().await.ok()?;
        Some(self.now())
    }
}

/// A subscription to a replica's status.
pub struct StatusWatch {
    replica: Replica,
    metrics: Receiver<Metrics>,
}

impl fmt::Debug for StatusWatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StatusWatch").field("replica", &self.replica).finish_non_exhaustive()
    }
}

impl StatusWatch {
    /// Waits for a change since the last call. `None` once the replica has stopped.
    pub async fn changed(&mut self) -> Option<ReplicaStatus> {
        self.metrics.changed().await.ok()?;
        let metrics = self.metrics.borrow_and_update().clone();
        Some(self.replica.status_of(&metrics))
    }

    /// Waits until the status satisfies the predicate, which may be at once. `None` if the replica stops
    /// first.
    pub async fn until(&mut self, is: impl Fn(&ReplicaStatus) -> bool) -> Option<ReplicaStatus> {
        let mut status = self.replica.status();
        while !is(&status) {
            status = self.changed().await?;
        }
        Some(status)
    }
}
