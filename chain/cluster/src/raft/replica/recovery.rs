//! Keeps a replica whose Raft log has lost entries out of every quorum until it has them again.
//!
//! The evidence comes from its own chain at a start (`truncation.rs`), or from a leader's heartbeat. It shows only a
//! part of the loss: later entries and a vote may be gone too. So the replica recovers in two steps, and begins again
//! after a restart.
//!
//! 1. It answers no leader and no candidate, since it may have helped to depose the one that it hears. Instead it asks
//!    that leader for a read index. A leader that gives one has just been confirmed by a quorum without this replica,
//!    so its log has every committed entry.
//! 2. It follows that leader and later ones. Once it has all of that log, it votes and stands for election again.
//!
//! One of two voters has no quorum without the other. But its partner is in every quorum, and so remembers all that
//! it has forgotten. That partner needs no confirmation, and gets its vote.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;
use std::{fmt, io};

use futures_util::future::join_all;
use openraft::Raft;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::raft::{StreamAppendError, StreamAppendResult, VoteRequest};
use tensor_chain::NodeId;
use tokio::sync::Notify;

use crate::link::{Channel, PeerLink};
use crate::raft::replica::Replica;
use crate::raft::rpc::messages::{Request, Response};
use crate::raft::rpc::network;
use crate::raft::runtime::blocking::blocking;
use crate::raft::runtime::marker::Marker;
use crate::raft::state_machine::StateMachine;
use crate::raft::types::{LogId, RaftNode, TypeConfig, Vote, peer};

/// Whether this replica has lost entries, and how far it has recovered.
pub(super) struct Recovery {
    marker: Marker,
    loss: Mutex<Option<Loss>>,
    has_callers: Notify,
    before_following: OnceLock<Arc<dyn Fn() + Send + Sync>>,
}

impl fmt::Debug for Recovery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Recovery").field("loss", &self.loss).finish_non_exhaustive()
    }
}

impl Replica {
    /// Has `work` run whenever this replica has lost entries and is about to acknowledge new ones. Only the first call
    /// counts.
    #[doc(hidden)]
    pub fn before_recovering(&self, work: impl Fn() + Send + Sync + 'static) {
        self.inner.recovery.before_following.get_or_init(|| Arc::new(work));
    }
}

#[derive(Debug, Default)]
struct Loss {
    evidence: String,
    /// Whether a leader has missed entries that this replica acknowledged to it. That leader sends no more.
    is_reverted: bool,
    /// The leaders and candidates that were turned away, and are yet to be asked.
    callers: BTreeSet<NodeId>,
    source: Option<Source>,
}

/// A node that is known to have every committed entry.
#[derive(Debug, Clone, Copy)]
struct Source {
    node: NodeId,
    term: u64,
    last_entry: Option<LogId>,
    /// Whether it is the only other voter.
    is_partner: bool,
}

impl Recovery {
    /// Records new evidence, or else continues a recovery that a restart has interrupted.
    pub(super) fn load(dir: &Path, new_evidence: Option<&str>) -> io::Result<Self> {
        let marker = Marker::lost_entries(dir);
        if let Some(evidence) = new_evidence {
            marker.write(evidence)?;
        }
        let loss = marker.read()?.map(Loss::announce);
        Ok(Self {
            marker,
            loss: Mutex::new(loss),
            has_callers: Notify::new(),
            before_following: OnceLock::new(),
        })
    }

    /// The evidence of a loss that has not been made up yet.
    pub(super) fn evidence(&self) -> Option<String> {
        self.lock().as_ref().map(|loss| loss.evidence.clone())
    }

    pub(super) fn is_reverted(&self) -> bool {
        self.lock().as_ref().is_some_and(|loss| loss.is_reverted)
    }

    /// A pending recovery allows them when it ends.
    pub(super) fn allow_elections_unless_pending(&self, raft: &Raft<TypeConfig, StateMachine>) {
        let loss = self.lock();
        raft.runtime_config().elect(loss.is_none());
    }

    /// Whether this replica may answer a leader's or a candidate's request.
    pub(super) fn admits(&self, from: NodeId, request: &Request) -> bool {
        let mut loss = self.lock();
        let Some(loss) = &mut *loss else { return true };
        let Some(source) = loss.source else {
            // Two damaged nodes would otherwise answer each other's probes with probes.
            if request.term() > 0 {
                loss.callers.insert(from);
                self.has_callers.notify_one();
            }
            return false;
        };

        let is_current = request.term() >= source.term;
        match request {
            Request::Append(_) | Request::Install { .. } => is_current,
            Request::Vote(ballot) | Request::PreVote(ballot) => {
                is_current
                    && source.is_partner
                    && from == source.node
                    && ballot.last_log_id >= source.last_entry
            }
            _ => false,
        }
    }

    /// Examines this replica's response to an append, before it is sent. `only_heartbeats` says that the stream has
    /// carried no entries. A leader searches for the end of a log only with entries, so such a stream names an entry
    /// that this replica has acknowledged.
    pub(super) fn observe(
        &self,
        raft: &Raft<TypeConfig, StateMachine>,
        response: &StreamAppendResult<TypeConfig>,
        only_heartbeats: bool,
    ) {
        let mut loss = self.lock();
        let source = loss.as_ref().and_then(|loss| loss.source);
        match response {
            Err(StreamAppendError::Conflict(missing)) if only_heartbeats => {
                raft.runtime_config().elect(false);
                loss.get_or_insert_with(|| self.record_reversion(missing)).is_reverted = true;
            }
            Ok(matched) if source.is_some_and(|source| *matched >= source.last_entry) => {
                if let Err(error) = self.marker.remove() {
                    tracing::warn!(%error, "cannot remove `LOST_ENTRIES`; the next start repeats the recovery");
                }
                tracing::warn!("this node has received the log entries that it had lost, and votes again");
                raft.runtime_config().elect(true);
                *loss = None;
            }
            _ => {}
        }
    }

    fn record_reversion(&self, missing: &LogId) -> Loss {
        let evidence =
            format!("the Raft log lacks entry {}, which this node has acknowledged", missing.index());
        if let Err(error) = self.marker.write(&evidence) {
            tracing::error!(%error, "cannot record the loss of log entries; do not restart this node");
        }
        Loss::announce(evidence)
    }

    /// Looks for a source among the nodes that are turned away, until the task is aborted.
    pub(super) async fn run(
        self: Arc<Self>,
        raft: Raft<TypeConfig, StateMachine>,
        link: Arc<dyn PeerLink>,
        timeout: Duration,
    ) {
        loop {
            self.has_callers.notified().await;
            let callers = self.lock().as_mut().map(|loss| std::mem::take(&mut loss.callers));
            let attempts = callers.into_iter().flatten().map(|node| confirm(&raft, &*link, node, timeout));
            let confirmed = join_all(attempts).await.into_iter().flatten().next();

            if let Some(work) = self.before_following.get().filter(|_| confirmed.is_some()).cloned()
                && blocking(move || work()).await.is_err()
            {
                return;
            }
            if let Some(loss) = &mut *self.lock() {
                loss.source = loss.source.or(confirmed);
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, Option<Loss>> {
        self.loss.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Loss {
    fn announce(evidence: String) -> Self {
        tracing::error!(
            evidence,
            "this node has lost log entries, and does not vote until it has them again; start the other voters, and \
             keep every directory"
        );
        Self { evidence, ..Self::default() }
    }
}

/// Finds out whether a node has every committed entry, by requests that every release answers.
async fn confirm(
    raft: &Raft<TypeConfig, StateMachine>,
    link: &dyn PeerLink,
    node: NodeId,
    timeout: Duration,
) -> Option<Source> {
    let seen = raft.server_metrics().borrow_watched().clone();
    let members = seen.membership_config.membership();
    let other = RaftNode::from(node);
    // A shard's replica may have lost its members too. The transport then knows the address from the first shard.
    let peer = &peer(other, &members.get_node(&other).cloned().unwrap_or_default());
    let ask =
        |request| async move { network::ask(link, peer, Channel::Urgent, &request, timeout).await.ok() };

    let own_since = seen.membership_config.log_id().as_ref().map(LogId::index);
    let pair = BTreeSet::from([seen.id, other]);
    let is_partner = if own_since.is_none() {
        // Only the other node knows the members, and it would not call unless it were a voter.
        matches!(ask(Request::Members).await?, Response::Members { members, .. } if members.iter().eq(&pair))
    } else {
        *members.get_joint_config() == [pair]
            && matches!(ask(Request::Members).await?, Response::Members { since, .. } if since == own_since)
    };
    if !is_partner && !matches!(ask(Request::ReadIndex).await?, Response::ReadIndex(Some(_))) {
        return None;
    }

    // A pre-vote for term 0 changes nothing, and its refusal names the term and the last entry. A node that has lost
    // entries itself does not answer.
    let probe = Request::PreVote(VoteRequest::new(Vote::new(0, seen.id), None));
    let Response::Vote(refusal) = ask(probe).await? else { return None };
    let still_leads = refusal.vote.committed && refusal.vote.leader_id.voted_for == other;
    let source =
        Source { node, term: refusal.vote.leader_id.term, last_entry: refusal.last_log_id, is_partner };
    (is_partner || still_leads).then_some(source)
}
