//! Serves inbound requests from other nodes.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::{BoxStream, StreamExt};
use openraft::Raft;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::raft::{AppendError, StreamAppendError};
use tensor_chain::NodeId;
use tensor_chain::replicated::{LogEntry, ReplicatedChain, ReplicatedEntry};
use tokio::time::sleep;
use tracing::Instrument;

use crate::link::PeerService;
use crate::raft::read::read_index::Confirmations;
use crate::raft::replica::admission::Admission;
use crate::raft::replica::joining::Joining;
use crate::raft::rpc::messages::{AppendResponse, ChunkBytes, Request, Response, decode, encode};
use crate::raft::rpc::validation::is_snapshot;
use crate::raft::runtime::blocking::blocking;
use crate::raft::snapshot::Snapshots;
use crate::raft::state_machine::{StateMachine, describe};
use crate::raft::tasks::checkpoints::append;
use crate::raft::tasks::health_monitor::HealthMonitor;
use crate::raft::types::{LogId, RaftNode, TypeConfig, Vote};

/// How long a request waits before it is refused for the state of the disk. The leader would send it again at once.
const REFUSAL_PAUSE: Duration = Duration::from_secs(1);

/// Answers by asking the consensus library.
#[derive(Clone)]
pub(super) struct Service {
    pub(super) raft: Raft<TypeConfig, StateMachine>,
    /// A weak reference, so that the service does not keep the directory open after the replica is dropped.
    pub(super) chain: Weak<ReplicatedChain>,
    pub(super) snapshots: Arc<Snapshots>,
    pub(super) monitor: Arc<HealthMonitor>,
    pub(super) confirmations: Arc<Confirmations>,
    pub(super) admission: Arc<Admission>,
    pub(super) joining: Option<Arc<Joining>>,
    /// How long an entry may take that is proposed for another node.
    pub(super) deadline: Duration,
}

/// Whether the vote belongs to the sender. No node may use another's vote.
fn speaks_for_itself(from: NodeId, vote: &Vote) -> bool {
    vote.leader_id.voted_for == RaftNode::from(from)
}

/// Whether an entry is a vote on a checkpoint and of this node. All else that is proposed comes from clients.
fn is_vote_of(from: NodeId, entry: &LogEntry) -> bool {
    matches!(entry, LogEntry::Chain(ReplicatedEntry::Vote(vote)) if vote.claimed_signer() == Some(from))
}

/// What a frame asks, if a node in this one's term can be asked that.
fn question(raft: &Raft<TypeConfig, StateMachine>, from: NodeId, frame: &[u8]) -> Option<Request> {
    let request: Request = decode(frame)?;
    let sound = request.is_sound(raft.metrics().borrow_watched().current_term);
    if !sound {
        tracing::warn!(%from, "refused a request with an invalid term or log index");
    }
    sound.then_some(request)
}

impl Service {
    /// The vote of the leader that this node follows, if its term is the one before the candidate's. A term has one
    /// leader, so only that one can have handed over to the candidate.
    fn leader_before(&self, candidate: &Vote) -> Option<Vote> {
        let followed = self.raft.metrics().borrow_watched().vote;
        let is_before = followed.leader_id.term.checked_add(1) == Some(candidate.leader_id.term);
        (followed.committed && is_before).then_some(followed)
    }

    /// The answer; `None` where the question makes no sense or this node has stopped.
    async fn answer(&self, from: NodeId, request: Request) -> Option<Response> {
        match request {
            Request::Append(request) if speaks_for_itself(from, &request.vote) => {
                self.joining.iter().for_each(|joining| joining.hear(request.leader_commit.as_ref()));
                Some(Response::Append(match self.raft.append_entries(request).await.ok()? {
                    Ok(_) => AppendResponse::Success,
                    Err(AppendError::Conflict { .. }) => AppendResponse::Conflict,
                    Err(AppendError::HigherVote(vote)) => AppendResponse::HigherVote(vote),
                }))
            }
            Request::Vote(mut request) if speaks_for_itself(from, &request.vote) => {
                if request.leadership_transfer_from.is_some() {
                    request.leadership_transfer_from = self.leader_before(&request.vote);
                }
                self.raft.vote(request).await.ok().map(Response::Vote)
            }
            Request::PreVote(request) if speaks_for_itself(from, &request.vote) => {
                self.raft.pre_vote(request).await.ok().map(Response::Vote)
            }
            Request::TransferLeader(request) if speaks_for_itself(from, request.from_leader()) => {
                self.raft.handle_transfer_leader(request).await.ok().map(Response::TransferLeader)
            }
            Request::ReadIndex => {
                Some(Response::ReadIndex(self.confirmations.read_index(&self.raft).await.ok()))
            }
            Request::Propose(command)
                if command.unapplied().is_some_and(|entry| is_vote_of(from, &entry)) =>
            {
                Some(Response::Proposed(append(&self.raft, command, self.deadline).await))
            }
            Request::HealthReport => Some(Response::HealthReport(self.monitor.report(&self.raft))),
            Request::Members => {
                let metrics = self.raft.metrics();
                let seen = metrics.borrow_watched();
                let seen = &seen.membership_config;
                let members = seen.membership().nodes().map(|(node, _)| *node).collect();
                Some(Response::Members { since: seen.log_id().as_ref().map(LogId::index), members })
            }
            Request::Offer { digest } => {
                // Entries that the log has rejected must not keep out the snapshot that replaces them.
                self.monitor.disk.cancel_reservations();
                let (chain, snapshots) = (self.chain.upgrade()?, Arc::clone(&self.snapshots));
                let offered = move || snapshots.receiving.offered(&chain, from, &digest);
                let held = blocking(offered).await.ok()?;
                held.inspect_err(|error| tracing::warn!(%error, %from, "cannot start receiving a snapshot"))
                    .ok()
                    .map(Response::Offer)
            }
            Request::OfferBase { id } => {
                let snapshots = Arc::clone(&self.snapshots);
                let held = blocking(move || snapshots.receiving.offered_base(from, &id)).await.ok()?;
                held.inspect_err(|error| tracing::warn!(%error, %from, "cannot start receiving a base"))
                    .ok()
                    .map(Response::OfferBase)
            }
            Request::AcceptBase => {
                let (chain, snapshots) = (self.chain.upgrade()?, Arc::clone(&self.snapshots));
                let held = blocking(move || snapshots.receiving.accept_base(&chain, from)).await.ok()?;
                held.inspect_err(|error| tracing::warn!(%error, %from, "refused the received base"))
                    .ok()
                    .map(Response::Offer)
            }
            Request::Chunk { part, offset, bytes: ChunkBytes(bytes) } => {
                let snapshots = Arc::clone(&self.snapshots);
                let write = move || snapshots.receiving.receive(from, part, offset, &bytes);
                match blocking(write).await.ok()? {
                    Ok(()) => Some(Response::Chunk),
                    Err(error) => {
                        tracing::warn!(%error, %from, "cannot store a snapshot chunk");
                        None
                    }
                }
            }
            Request::Install { vote } if speaks_for_itself(from, &vote) => {
                // In a task of its own: what has arrived is installed though the sender cannot wait for it any more.
                let service = self.clone();
                tokio::spawn(async move { service.install(from, vote).await }).await.ok()?
            }
            _ => {
                tracing::warn!(%from, "refused a request made on behalf of another node");
                None
            }
        }
    }

    async fn install(&self, from: NodeId, vote: Vote) -> Option<Response> {
        let (chain, snapshots) = (self.chain.upgrade()?, Arc::clone(&self.snapshots));
        let receive = move || snapshots.receiving.received(&chain, from).and_then(describe);
        let snapshot = match blocking(receive).await.ok()? {
            Ok(snapshot) if is_snapshot(&snapshot.meta, &vote) => snapshot,
            Ok(_) => {
                tracing::warn!(%from, "refused a snapshot with an invalid term or log index");
                return None;
            }
            Err(error) => {
                tracing::warn!(%error, %from, "the received snapshot is incomplete or corrupt");
                return None;
            }
        };
        let last = snapshot.meta.last_log_id;
        if self.admission.contradiction.detect(&self.raft, &vote, last) {
            return None;
        }
        let answer = self.raft.install_full_snapshot(vote, snapshot).await.ok()?;
        if answer.vote == vote {
            // openraft skips a snapshot that is not above its commit index, even if an earlier copy is still
            // being installed. The leader takes the response to mean that the entries are on this disk.
            let mut applied = self.raft.watch_apply_progress();
            applied.wait_until(|applied| *applied >= last).await.ok()?;
        }
        Some(Response::Install { vote: answer.vote })
    }
}

impl PeerService for Service {
    fn call(&self, from: NodeId, request: Bytes) -> BoxFuture<'static, Option<Bytes>> {
        let service = self.clone();
        Box::pin(async move {
            let frame_len = request.len();
            let request = question(&service.raft, from, &request)?;
            let admission = &service.admission;
            if !admission.may_answer(from, &request) || !admission.can_store(from, &request, frame_len).await
            {
                sleep(REFUSAL_PAUSE).await;
                return None;
            }
            let span = tracing::debug_span!("answer", %from, request = request.name());
            let answer = service.answer(from, request).instrument(span).await?;
            encode(&answer).ok()
        })
    }

    fn stream(&self, from: NodeId, requests: BoxStream<'static, Bytes>) -> BoxStream<'static, Bytes> {
        // No more of this node than that: a stream may outlast it.
        let admission = Arc::clone(&self.admission);
        let joining = self.joining.clone();
        // Of what the library does with them it has spans of its own.
        let span = tracing::debug_span!("follow", %from);
        let has_entries = Arc::new(AtomicBool::new(false));
        let saw_entries = Arc::clone(&has_entries);
        let mut is_admitted = true;
        let appends = requests
            .map(move |frame| {
                let request = span.in_scope(|| question(&admission.raft, from, &frame))?;
                let may_answer = is_admitted && admission.may_answer(from, &request);
                let append = match request {
                    Request::Append(append) if speaks_for_itself(from, &append.vote) => append,
                    _ => return None,
                };

                // Once one is dropped, so are the rest, until the leader times out and starts again. If the stream
                // ended instead, the leader would keep the entries in flight and could never purge its log.
                is_admitted = may_answer && admission.can_append(&append, saw_entries.load(Ordering::SeqCst));
                if !is_admitted {
                    return Some(None);
                }

                if admission.raft.metrics().borrow_watched().current_leader == Some(RaftNode::from(from)) {
                    admission.counters.hear_leader();
                }
                joining.iter().for_each(|joining| joining.hear(append.leader_commit.as_ref()));
                saw_entries.fetch_or(!append.entries.is_empty(), Ordering::SeqCst);
                Some(Some(append))
            })
            .take_while(|request| std::future::ready(request.is_some()))
            .filter_map(|request| std::future::ready(request.flatten()));
        let answers = self.raft.stream_append(appends.boxed());
        let admission = Arc::clone(&self.admission);
        answers
            .map(move |answer| {
                let answer = answer.ok()?.map_err(StreamAppendError::from);
                admission.recovery.observe(&admission.raft, &answer, !has_entries.load(Ordering::SeqCst));
                encode(&Response::Streamed(answer)).ok()
            })
            .take_while(|frame| std::future::ready(frame.is_some()))
            .filter_map(std::future::ready)
            .boxed()
    }
}
