//! Compares this node's chain with each member's, to find forks.
//!
//! Raft cannot notice one: a voter that starts from an old copy of its directory can help to commit a second entry at
//! an index. Only what never changes is compared, namely the height after an entry and the hash at a height. So it does
//! not matter how far a member lags, or how old its report is.
//!
//! A request to [`ServiceId::Tips`] is a height, and the response is a [`Report`], both in postcard. A node without a
//! chain refuses, like a release without this service.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{BoxFuture, join_all};
use futures_util::stream::{self, BoxStream, StreamExt};
use openraft::Raft;
use serde::{Deserialize, Serialize};
use tensor_chain::replicated::ReplicatedChain;
use tensor_chain::{Height, NodeId};
use tokio::time::{sleep, timeout};

use crate::api::Peer;
use crate::link::{Channel, PeerLink, PeerService};
use crate::multiplexer::{ServiceId, ServiceLink};
use crate::raft::runtime::blocking::blocking;
use crate::raft::state_machine::StateMachine;
use crate::raft::tasks::block_repair::other_members;
use crate::raft::types::TypeConfig;

/// Health-check intervals between two comparisons.
const INTERVALS: u32 = 2;
/// How long a member may take to report.
const REPORT_TIMEOUT: Duration = Duration::from_secs(3);

/// The height of a chain after a log entry.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct Progress {
    applied: u64,
    height: u64,
}

impl Progress {
    /// Meaningful only between two entries.
    fn of(chain: &ReplicatedChain) -> Option<Self> {
        if !chain.has_begun() {
            return None;
        }
        let position = chain.applied().ok()??;
        Some(Self { applied: position.index, height: chain.chain().height().0 })
    }

    /// Whether one of the two has made more blocks without having applied more entries.
    fn contradicts(self, other: Self) -> bool {
        let exceeds = |one: Self, other: Self| one.height > other.height && one.applied <= other.applied;
        exceeds(self, other) || exceeds(other, self)
    }
}

#[derive(Debug, Serialize, Deserialize)]
struct Report {
    progress: Progress,
    /// Of the block at the requested height, or at that of `progress` if it is lower.
    hash: [u8; 32],
}

enum Comparison {
    Same,
    /// With the evidence.
    Forked(String),
}

/// Reports this node's chain, and knows whose differs. Clones share their state, and do not keep the directory in use.
#[derive(Clone)]
pub(in crate::raft) struct Forks {
    chain: Weak<ReplicatedChain>,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    progress: Option<Progress>,
    /// A member stays here while it is down, until it agrees or is removed.
    forked: BTreeMap<NodeId, String>,
}

impl Forks {
    pub(in crate::raft) fn new(chain: &Arc<ReplicatedChain>) -> Self {
        Self { chain: Arc::downgrade(chain), state: Arc::default() }
    }

    /// The members whose chains differ from this node's, each with the evidence.
    pub(in crate::raft) fn current(&self) -> BTreeMap<NodeId, String> {
        self.lock().forked.clone()
    }

    /// Compares periodically, until the task is aborted.
    pub(in crate::raft) async fn run(
        self,
        raft: Raft<TypeConfig, StateMachine>,
        link: Arc<dyn PeerLink>,
        every: Duration,
    ) {
        let link = ServiceLink { id: ServiceId::Tips, link };
        loop {
            sleep(every.saturating_mul(INTERVALS)).await;
            let chain = Weak::clone(&self.chain);
            let sampled = between_entries(&raft, move || Progress::of(&*chain.upgrade()?)).await;
            let Some(own) = sampled.flatten() else { continue };
            self.lock().progress = Some(own);

            let members = other_members(&raft);
            self.lock().forked.retain(|node, _| members.iter().any(|member| member.node == *node));
            let comparisons = join_all(members.iter().map(|member| self.compare(own, &link, member))).await;
            for (member, comparison) in members.iter().zip(comparisons) {
                if let Some(comparison) = comparison {
                    self.record(member.node, comparison);
                }
            }
        }
    }

    /// `None` if either side cannot tell.
    async fn compare(&self, own: Progress, link: &ServiceLink, member: &Peer) -> Option<Comparison> {
        let request = postcard::to_vec(&own.height).ok()?;
        let response = timeout(REPORT_TIMEOUT, link.call(member, Channel::Urgent, request.into())).await;
        let Ok(Ok(response)) = response else { return None };
        let Report { progress: other, hash } = postcard::from_bytes(&response).ok()?;

        if own.contradicts(other) {
            return Some(Comparison::Forked(format!(
                "its height is {} after log entry {}, and this node's is {} after entry {}",
                other.height, other.applied, own.height, own.applied
            )));
        }
        let height = own.height.min(other.height);
        if self.hash_at(height).await? != hash {
            return Some(Comparison::Forked(format!("it has a different block at height {height}")));
        }
        Some(Comparison::Same)
    }

    fn record(&self, member: NodeId, comparison: Comparison) {
        let Comparison::Forked(evidence) = comparison else {
            self.lock().forked.remove(&member);
            return;
        };
        let is_new = self.lock().forked.insert(member, evidence.clone()).is_none();
        if is_new {
            tracing::error!(
                %member, evidence,
                "FORK: a member's chain has diverged from this node's; stop the clients and keep every data directory"
            );
        }
    }

    async fn hash_at(&self, height: u64) -> Option<[u8; 32]> {
        let chain = Weak::clone(&self.chain);
        let hash = blocking(move || chain.upgrade()?.block_hash(Height(height)).ok()).await.ok()??;
        Some(hash.0)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl PeerService for Forks {
    fn call(&self, _: NodeId, request: Bytes) -> BoxFuture<'static, Option<Bytes>> {
        let forks = self.clone();
        Box::pin(async move {
            let height: u64 = postcard::from_bytes(&request).ok()?;
            let progress = forks.lock().progress?;
            let hash = forks.hash_at(height.min(progress.height)).await?;
            postcard::to_vec(&Report { progress, hash }).ok().map(Bytes::from)
        })
    }

    fn stream(&self, _: NodeId, _: BoxStream<'static, Bytes>) -> BoxStream<'static, Bytes> {
        stream::empty().boxed()
    }
}

/// Runs a short read while no entry is applied and no snapshot is installed. `None` if the replica has stopped.
async fn between_entries<T: Send + 'static>(
    raft: &Raft<TypeConfig, StateMachine>,
    read: impl FnOnce() -> T + Send + 'static,
) -> Option<T> {
    // `Raft::with_state_machine` would log an error whenever its caller is cancelled.
    let (sender, result) = tokio::sync::oneshot::channel();
    let respond = async move { drop(sender.send(blocking(read).await)) };
    raft.external_state_machine_request(|_| Box::pin(respond)).await.ok()?;
    result.await.ok()?.ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lag_is_no_fork_but_more_blocks_from_no_more_entries_are() {
        let own = Progress { applied: 31, height: 18 };
        for (applied, height, is_fork) in
            [(31, 18, false), (20, 9, false), (40, 18, false), (31, 19, true), (30, 19, true), (32, 17, true)]
        {
            let other = Progress { applied, height };
            assert_eq!(own.contradicts(other), is_fork, "{other:?}");
            assert_eq!(other.contradicts(own), is_fork, "{other:?}");
        }
    }
}
