//! The outbound network: sends openraft's RPCs as frames over a [`PeerLink`].

use std::collections::VecDeque;
use std::fmt;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::task::Poll;
use std::time::Duration;

use futures_util::stream::{self, Stream, StreamExt};
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Timeout, Unreachable};
use openraft::network::{RPCOption, RPCTypes};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, StreamAppendError,
    TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::{OptionalSend, RaftNetworkFactory, RaftNetworkV2};
use tensor_chain::replicated::ReplicatedChain;
use tracing::Instrument;

use crate::api::Peer;
use crate::link::{Answers, Channel, LinkError, PeerLink};
use crate::raft::read::read_index::{Confirmations, Sent};
use crate::raft::rpc::messages::{AppendResponse, ChunkBytes, Request, Response, decode, encode};
use crate::raft::rpc::outgoing_base::OutgoingBase;
use crate::raft::rpc::piggyback::piggybacked;
use crate::raft::rpc::retention::while_alive;
use crate::raft::rpc::reversion::RevertedFollowers;
use crate::raft::runtime::blocking::blocking;
use crate::raft::snapshot::Snapshots;
use crate::raft::snapshot::files::{CHUNK_BYTES, Part, SnapshotFiles, stopped};
use crate::raft::state_machine::ChainSnapshot;
use crate::raft::types::{Addresses, RaftNode, TypeConfig, Vote, peer};

/// How long a part of a snapshot may take.
const CHUNK_TIMEOUT: Duration = Duration::from_secs(30);

/// Pause before the next attempt to reach a node that could not be.
const PAUSE: Duration = Duration::from_millis(100);

/// Pause after a snapshot could not be read.
const READ_PAUSE: Duration = Duration::from_secs(1);

type RpcError = RPCError<TypeConfig>;

/// Makes a connection to each peer.
#[derive(Clone)]
pub(in crate::raft) struct Network {
    pub(in crate::raft) link: Arc<dyn PeerLink>,
    pub(in crate::raft) node: RaftNode,
    /// Has the blocks of this node's snapshots.
    pub(in crate::raft) chain: Weak<ReplicatedChain>,
    pub(in crate::raft) base: Arc<OutgoingBase>,
    pub(in crate::raft) snapshots: Arc<Snapshots>,
    /// How long to wait for a follower's response.
    pub(in crate::raft) peer_timeout: Duration,
    pub(in crate::raft) confirmations: Arc<Confirmations>,
    pub(in crate::raft) reverted: Arc<RevertedFollowers>,
}

/// The way to one peer.
pub(in crate::raft) struct Connection {
    network: Network,
    target: RaftNode,
    peer: Peer,
}

impl fmt::Debug for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Network").field("node", &self.node).finish_non_exhaustive()
    }
}

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = Connection;

    async fn new_client(&mut self, target: RaftNode, node: &Addresses) -> Connection {
        Connection { network: self.clone(), target, peer: peer(target, node) }
    }
}

/// One question and its answer, in time.
pub(in crate::raft) async fn ask(
    link: &dyn PeerLink,
    to: &Peer,
    channel: Channel,
    request: &Request,
    deadline: Duration,
) -> Result<Response, AskError> {
    let frame = encode(request).map_err(|_| AskError::Encoding)?;
    let span = tracing::debug_span!("ask", to = %to.node, request = request.name());
    let answer = tokio::time::timeout(deadline, link.call(to, channel, frame)).instrument(span).await;
    let answer = answer.map_err(|_| AskError::Timeout)??;
    sound(&answer, request.term())
}

/// What a frame answers to who asked in a term, if it makes sense.
fn sound(frame: &[u8], term: u64) -> Result<Response, AskError> {
    decode(frame).filter(|answer: &Response| answer.is_sound(term)).ok_or(AskError::Answer)
}

/// Why a question has no answer.
#[derive(Debug, thiserror::Error)]
pub(in crate::raft) enum AskError {
    #[error(transparent)]
    Link(#[from] LinkError),
    #[error("timed out waiting for the response")]
    Timeout,
    #[error("cannot encode the request")]
    Encoding,
    #[error("the response is invalid or does not match the request")]
    Answer,
    #[error("the node has lost log entries that it acknowledged")]
    Reverted,
}

impl Connection {
    async fn ask(
        &self,
        action: RPCTypes,
        request: Request,
        option: &RPCOption,
    ) -> Result<Response, RpcError> {
        // A vote needs a round trip and a sync, so it gets all the time that openraft allows.
        let deadline = option.hard_ttl();
        let answer = ask(&*self.network.link, &self.peer, Channel::Urgent, &request, deadline).await;
        answer.map_err(|error| self.error(action, deadline, &error))
    }

    fn error(&self, action: RPCTypes, timeout: Duration, error: &AskError) -> RpcError {
        match error {
            AskError::Timeout => self.timeout(action, timeout).into(),
            AskError::Link(LinkError::Unreachable { .. }) | AskError::Reverted => {
                Unreachable::new(error).into()
            }
            _ => NetworkError::new(error).into(),
        }
    }

    fn timeout(&self, action: RPCTypes, timeout: Duration) -> Timeout<TypeConfig> {
        Timeout { action, id: self.network.node, target: self.target, timeout }
    }

    /// Sends the parts of a snapshot, a piece at a time, and has it installed. What arrived before a connection broke
    /// is not sent again.
    async fn send_snapshot(&self, vote: Vote, files: SnapshotFiles) -> Result<Vote, RpcError> {
        let files = Arc::new(files);
        let state = Arc::clone(&files);
        let digest = read(move || state.digest()).await?;
        let Response::Offer(mut held) = self.ask_bulk(&Request::Offer { digest }, CHUNK_TIMEOUT).await?
        else {
            return Err(other_answer());
        };
        // Only now, so that attempts to reach a node that is down do not read the whole state.
        let snapshots = Arc::clone(&self.network.snapshots);
        let outgoing = Arc::clone(&files);
        read(move || snapshots.check_outgoing(&outgoing)).await?;

        let chain = self.network.chain.upgrade().ok_or_else(|| NetworkError::new(&stopped()))?;
        let base =
            or_pause(self.network.base.choose(chain, &files.header, (self.peer.node, held.blocks)).await)
                .await?;
        if let Some(base) = base {
            let Response::OfferBase(offset) =
                self.ask_bulk(&Request::OfferBase { id: base.id() }, CHUNK_TIMEOUT).await?
            else {
                return Err(other_answer());
            };
            self.send_part(Part::Base, offset, move |offset| base.read(offset, CHUNK_BYTES)).await?;
            let Response::Offer(now) = self.ask_at_length(&Request::AcceptBase).await? else {
                return Err(other_answer());
            };
            held = now;
        }
        for (part, offset) in [(Part::State, held.state), (Part::Blocks, held.blocks)] {
            let (files, chain) = (Arc::clone(&files), Weak::clone(&self.network.chain));
            let chunk =
                move |offset| files.chunk(chain.upgrade().ok_or_else(stopped)?.as_ref(), part, offset);
            self.send_part(part, offset, chunk).await?;
        }
        let Response::Install { vote } = self.ask_at_length(&Request::Install { vote }).await? else {
            return Err(other_answer());
        };
        self.network.base.release(false);
        Ok(vote)
    }

    /// Sends the chunks of a part from an offset on, until one is empty. They are read away from the threads of the
    /// runtime.
    async fn send_part(
        &self,
        part: Part,
        mut offset: u64,
        chunk: impl Fn(u64) -> io::Result<Vec<u8>> + Clone + Send + 'static,
    ) -> Result<(), RpcError> {
        loop {
            let chunk = chunk.clone();
            let bytes = read(move || chunk(offset)).await?;
            if bytes.is_empty() {
                return Ok(());
            }
            let next = offset + bytes.len() as u64;
            match self
                .ask_bulk(&Request::Chunk { part, offset, bytes: ChunkBytes(bytes) }, CHUNK_TIMEOUT)
                .await?
            {
                Response::Chunk => offset = next,
                _ => return Err(other_answer()),
            }
        }
    }

    /// Asks for work whose time grows with the data. There is no deadline while the peer responds.
    async fn ask_at_length(&self, request: &Request) -> Result<Response, RpcError> {
        let is_there = || async {
            ask(&*self.network.link, &self.peer, Channel::Urgent, &Request::Members, CHUNK_TIMEOUT)
                .await
                .is_ok()
        };
        let answer = while_alive(self.ask_bulk(request, Duration::MAX), is_there).await;
        answer.unwrap_or_else(|| Err(self.timeout(RPCTypes::InstallSnapshot, CHUNK_TIMEOUT).into()))
    }

    async fn ask_bulk(&self, request: &Request, deadline: Duration) -> Result<Response, RpcError> {
        let answer = ask(&*self.network.link, &self.peer, Channel::Bulk, request, deadline).await;
        answer.map_err(|error| self.error(RPCTypes::InstallSnapshot, deadline, &error))
    }
}

/// Reads of a snapshot, away from the threads of the runtime.
async fn read<T: Send + 'static>(
    what: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> Result<T, RpcError> {
    or_pause(blocking(what).await.map_err(io::Error::other).and_then(|read| read)).await
}

async fn or_pause<T>(done: io::Result<T>) -> Result<T, RpcError> {
    if done.is_err() {
        // The library would try again at once, and a damaged block takes time to repair.
        tokio::time::sleep(READ_PAUSE).await;
    }
    done.map_err(|error| NetworkError::new(&error).into())
}

fn other_answer() -> RpcError {
    NetworkError::new(&AskError::Answer).into()
}

impl RaftNetworkV2<TypeConfig> for Connection {
    type SnapshotData = SnapshotFiles;

    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<AppendResult<TypeConfig>, RpcError> {
        let previous = rpc.prev_log_id;
        let last = rpc.entries.last().map(|entry| entry.log_id).or(previous);
        let Response::Append(answer) =
            self.ask(RPCTypes::AppendEntries, Request::Append(rpc), &option).await?
        else {
            return Err(other_answer());
        };
        Ok(match answer {
            AppendResponse::Success => Ok(last),
            AppendResponse::PartialSuccess(accepted) => Ok(accepted),
            AppendResponse::Conflict => {
                Err(AppendError::Conflict { log_id: previous.ok_or_else(other_answer)?, hint: None })
            }
            AppendResponse::HigherVote(vote) => Err(AppendError::HigherVote(vote)),
        })
    }

    /// Requests go out as they come, and answers come back in the same order: many are in progress at once. The answers
    /// end when the requests do.
    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        _option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, Result<AppendResult<TypeConfig>, RpcError>>, RpcError>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        Box::pin(async move {
            let pending = Arc::<PendingResponses>::default();
            let (owing, confirmations) = (Arc::clone(&pending), Arc::clone(&self.network.confirmations));
            let closing = Arc::clone(&pending);
            let frames = piggybacked(input)
                .map(move |request| {
                    let request = Request::Append(request);
                    // Followers of the first release would accept a commit of a later term.
                    let frame = encode(&request).ok().filter(|_| request.is_sound(request.term()))?;
                    owing.lock().push_back(confirmations.sending(request.term()));
                    Some(frame)
                })
                .take_while(|frame| std::future::ready(frame.is_some()))
                .filter_map(std::future::ready)
                .chain(stream::poll_fn(move |_| {
                    closing.is_closed.store(true, Ordering::SeqCst);
                    Poll::Ready(None)
                }));
            let opening = self.network.link.stream(&self.peer, Channel::Urgent, frames.boxed());
            let peer_timeout = self.network.peer_timeout;
            // One for all requests of the stream: many are in progress at once.
            let span = tracing::debug_span!("replicate", to = %self.peer.node);
            let answers = tokio::time::timeout(peer_timeout, opening).instrument(span.clone()).await;
            let answers =
                answers.map_err(|_| AskError::Timeout).and_then(|opened| opened.map_err(AskError::from));
            let answers = match answers {
                Ok(answers) => answers,
                Err(error) => {
                    // The library waits between attempts only where requests have been asked for.
                    tokio::time::sleep(PAUSE).await;
                    return Err(self.error(RPCTypes::AppendEntries, peer_timeout, &error));
                }
            };
            let connection = &*self;
            let results = stream::unfold(Some((answers, pending, span)), move |state| async move {
                let (mut answers, pending, span) = state?;
                let answer = next_answer(&mut answers, &pending, peer_timeout).instrument(span.clone());
                let result = match answer.await? {
                    Ok((sent, Response::Streamed(result)))
                        if connection.network.reverted.detect(connection.target, sent.term, &result) =>
                    {
                        Err(connection.error(RPCTypes::AppendEntries, peer_timeout, &AskError::Reverted))
                    }
                    Ok((sent, Response::Streamed(result))) => {
                        if matches!(result, Ok(_) | Err(StreamAppendError::Conflict(_))) {
                            connection.network.confirmations.followed(connection.target, sent);
                        }
                        Ok(result.map_err(AppendError::from))
                    }
                    Ok(_) => Err(other_answer()),
                    Err(error) => Err(connection.error(RPCTypes::AppendEntries, peer_timeout, &error)),
                };
                // Nothing can follow an error.
                let goes_on = matches!(result, Ok(Ok(_)));
                Some((result, goes_on.then_some((answers, pending, span))))
            });
            Ok(Box::pin(results) as BoxStream<'s, _>)
        })
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RpcError> {
        match self.ask(RPCTypes::Vote, Request::Vote(rpc), &option).await? {
            Response::Vote(answer) => Ok(answer),
            _ => Err(other_answer()),
        }
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RpcError> {
        match self.ask(RPCTypes::Vote, Request::PreVote(rpc), &option).await? {
            Response::Vote(answer) => Ok(answer),
            _ => Err(other_answer()),
        }
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: ChainSnapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        tokio::select! {
            biased;
            closed = cancel => Err(closed.into()),
            sent = self.send_snapshot(vote, snapshot.snapshot) => Ok(SnapshotResponse::new(sent?)),
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RpcError> {
        match self.ask(RPCTypes::TransferLeader, Request::TransferLeader(request), &option).await? {
            Response::TransferLeader(answer) => Ok(answer),
            _ => Err(other_answer()),
        }
    }
}

/// The requests of a stream that await a response, in order.
#[derive(Default)]
struct PendingResponses {
    requests: Mutex<VecDeque<Sent>>,
    /// Whether the last request has been sent.
    is_closed: AtomicBool,
}

impl PendingResponses {
    fn lock(&self) -> MutexGuard<'_, VecDeque<Sent>> {
        self.requests.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The next answer of a stream, with its request; `None` at the end. A follower that owes no answer may be silent for
/// as long as it likes, and one that begins to owe one while it is waited for has all of its time from then on.
async fn next_answer(
    answers: &mut Answers,
    pending: &PendingResponses,
    peer_timeout: Duration,
) -> Option<Result<(Sent, Response), AskError>> {
    loop {
        let is_closed = pending.is_closed.load(Ordering::SeqCst);
        let owes = !pending.lock().is_empty();
        match tokio::time::timeout(peer_timeout, answers.next()).await {
            Ok(Some(Ok(frame))) => {
                let sent = pending.lock().pop_front().ok_or(AskError::Answer);
                return Some(sent.and_then(|sent| Ok((sent, sound(&frame, sent.term)?))));
            }
            Ok(Some(Err(error))) => return Some(Err(error.into())),
            Ok(None) => return None,
            // openraft waits for the end of a stream, which an unreachable follower never sends.
            Err(_) if !owes && is_closed => return None,
            Err(_) if !owes => {}
            Err(_) => return Some(Err(AskError::Timeout)),
        }
    }
}
