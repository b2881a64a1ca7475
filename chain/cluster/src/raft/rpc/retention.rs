//! Requests to [`ServiceId::History`]: the voters' clocks, free space and signatures for a pruning, and the history
//! that a node lacks.
//!
//! A node that cannot give what is asked refuses, like a release without this service.

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{BoxFuture, join_all};
use futures_util::stream::{self, BoxStream, FuturesUnordered, StreamExt};
use openraft::async_runtime::watch::WatchReceiver;
use serde::{Deserialize, Serialize};
use tensor_chain::encoding::{Decode, Encode};
use tensor_chain::log::SignedDigest;
use tensor_chain::replicated::{Backfill, ReplicatedChain};
use tensor_chain::{Clock, Height, NodeId};
use tokio::time::{Instant, sleep, timeout};

use crate::api::Peer;
use crate::link::{Channel, LinkError, PeerLink, PeerService};
use crate::multiplexer::{ServiceId, ServiceLink};
use crate::raft::log::disk_guard::{DiskGuard, FullDisk};
use crate::raft::log::store::Hold;
use crate::raft::rpc::messages::{decode, encode};
use crate::raft::runtime::blocking::blocking;
use crate::raft::snapshot::files::CHUNK_BYTES;
use crate::raft::types::{Metrics, TypeConfig, peer};

/// How long a member may take for a chunk, or to show that it is still there.
const TIMEOUT: Duration = Duration::from_secs(30);
/// Pause between two such signs of life.
const PING_PAUSE: Duration = Duration::from_secs(10);
/// How long a voter waits for the block whose base it is to sign, and how often it looks.
const BLOCK_WAIT: Duration = Duration::from_secs(5);
const BLOCK_PAUSE: Duration = Duration::from_millis(20);

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
enum Question {
    /// One byte, which is 1 while the node lacks blocks above the horizon.
    IsFetching,
    /// A [`SignedDigest`] with the node's own signature.
    Sign { height: u64, horizon: u64 },
    /// A chunk of the horizon's base; empty at its end.
    Base { height: u64, position: u64 },
    /// The first whole frames between two offsets.
    Blocks { from: u64, to: u64 },
    /// The node's wall clock, in milliseconds since 1970-01-01 UTC.
    Clock,
    /// Why the node has no room to prune to a height; empty if it has.
    Room { height: u64, base_bytes: u64 },
    /// An optional [`FullDisk`]: whether the node is down to its reserve.
    IsFull,
    /// Lets the entries below an index use the reserve. The answer is empty.
    OpenReserve { below: u64 },
}

/// What a node answers from. It does not keep the directory in use.
#[derive(Clone)]
pub(in crate::raft) struct Sources {
    pub(in crate::raft) chain: Weak<ReplicatedChain>,
    pub(in crate::raft) log: Hold,
    pub(in crate::raft) disk: Arc<DiskGuard>,
    pub(in crate::raft) clock: Weak<dyn Clock>,
}

/// One node's side of both asking and answering.
pub(in crate::raft) struct History {
    node: NodeId,
    sources: Sources,
    link: ServiceLink,
    /// Set once Raft has started.
    pub(in crate::raft) metrics: OnceLock<openraft::alias::WatchReceiverOf<TypeConfig, Metrics>>,
}

/// Whether a voter would take a new write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::raft) enum Space {
    /// It would, or it is of an earlier release and does not say.
    Enough,
    Full(FullDisk),
    Unreachable,
}

/// The other voters' signatures, each over the digest that its signer computed.
pub(in crate::raft) struct Cosignatures {
    given: Vec<SignedDigest>,
    voters: Vec<BTreeSet<NodeId>>,
}

impl Cosignatures {
    /// Adds those of the same digest to this node's signature.
    ///
    /// # Errors
    /// The signatures do not form a quorum.
    pub(in crate::raft) fn add_to(&self, mut own: SignedDigest) -> Result<SignedDigest, String> {
        for other in &self.given {
            if other.digest == own.digest {
                own.signatures.extend(other.signatures.iter().cloned());
            } else {
                tracing::error!(node = ?other.signers(), "a voter has computed a different base");
            }
        }
        let (signers, voters) =
            (own.signers().into_iter().collect(), self.voters.first().map_or(0, BTreeSet::len));
        match is_quorum(&self.voters, &signers) {
            true => Ok(own),
            false => Err(format!("only {} of {voters} voters have signed the same base", signers.len())),
        }
    }
}

impl History {
    pub(in crate::raft) fn new(node: NodeId, sources: Sources, link: &Arc<dyn PeerLink>) -> Self {
        let link = ServiceLink { id: ServiceId::History, link: Arc::clone(link) };
        Self { node, sources, link, metrics: OnceLock::new() }
    }

    /// All members, and the voters: two sets of them while they change.
    pub(in crate::raft) fn members(&self) -> (Vec<Peer>, Vec<BTreeSet<NodeId>>) {
        let Some(metrics) = self.metrics.get() else { return Default::default() };
        let metrics = metrics.borrow_watched();
        let members = metrics.membership_config.membership();
        let voters =
            members.get_joint_config().iter().map(|set| set.iter().map(|&node| node.into()).collect());
        (members.nodes().map(|(node, at)| peer(*node, at)).collect(), voters.collect())
    }

    async fn ask(&self, member: &Peer, channel: Channel, question: Question) -> Option<Bytes> {
        match member.node == self.node {
            true => answer(self.sources.clone(), question).await,
            false => self.link.call(member, channel, encode(&question).ok()?).await.ok(),
        }
    }

    /// Asks for work whose time grows with the data. There is no deadline while the member responds.
    async fn ask_at_length(&self, member: &Peer, question: Question) -> Option<Bytes> {
        let is_there =
            || async move { self.ask(member, Channel::Urgent, Question::IsFetching).await.is_some() };
        while_alive(self.ask(member, Channel::Bulk, question), is_there).await?
    }

    /// The answers of the voters other than `skipped` that respond in time, including this node.
    async fn ask_voters(
        &self,
        question: Question,
        skipped: Option<NodeId>,
        within: Duration,
    ) -> Vec<(Peer, Bytes)> {
        let (mut members, voters) = self.members();
        members.retain(|member| Some(member.node) != skipped && votes(&voters, member));
        let ask = |voter: Peer| async move {
            let answer = timeout(within, self.ask(&voter, Channel::Urgent, question)).await.ok()??;
            Some((voter, answer))
        };
        join_all(members.into_iter().map(ask)).await.into_iter().flatten().collect()
    }

    /// Asks the voters other than this node and `skipped` to sign a base, until enough have or none is left.
    pub(in crate::raft) async fn cosign(
        &self,
        height: Height,
        horizon: Height,
        skipped: Option<NodeId>,
    ) -> Cosignatures {
        let (mut members, voters) = self.members();
        members.retain(|member| {
            ![Some(self.node), skipped].contains(&Some(member.node)) && votes(&voters, member)
        });
        let question = Question::Sign { height: height.0, horizon: horizon.0 };
        let ask = |voter: Peer| async move {
            let signed = self.ask_at_length(&voter, question).await?;
            SignedDigest::from_bytes(&signed)
                .ok()
                .filter(|signed| signed.signers() == [voter.node] && signed.signatures.len() == 1)
        };
        let mut pending: FuturesUnordered<_> = members.into_iter().map(ask).collect();
        let mut cosigned = Cosignatures { given: Vec::new(), voters };
        let agreeing = |given: &[SignedDigest]| {
            let same =
                given.iter().filter(|signed| Some(signed.digest) == given.last().map(|last| last.digest));
            same.flat_map(SignedDigest::signers).chain([self.node]).collect()
        };
        while !is_quorum(&cosigned.voters, &agreeing(&cosigned.given)) {
            let Some(signed) = pending.next().await else { break };
            cosigned.given.extend(signed);
        }
        cosigned
    }

    /// A voter other than `leaving` that says in time that it is still fetching older blocks.
    pub(in crate::raft) async fn fetching_voter(&self, leaving: NodeId, within: Duration) -> Option<NodeId> {
        let mut answers = self.ask_voters(Question::IsFetching, Some(leaving), within).await.into_iter();
        answers.find(|(_, answer)| answer[..] == [1]).map(|(voter, _)| voter.node)
    }

    /// Gets about `budget` bytes of what is wanted from the first member that has them, starting with the `first`th.
    pub(in crate::raft) async fn fetch(
        &self,
        wanted: Backfill,
        budget: usize,
        first: usize,
    ) -> Option<Vec<u8>> {
        let mut others = self.members().0;
        others.retain(|member| member.node != self.node);
        let first = first.checked_rem(others.len())?;
        others.rotate_left(first);
        fetch_from(&self.link, &others, wanted, budget).await
    }

    /// The latest time that the clocks of a quorum have reached, in milliseconds since 1970-01-01 UTC. No minority with
    /// wrong clocks can move it into the future.
    pub(in crate::raft) async fn quorum_time(&self, within: Duration) -> Option<u64> {
        let (answers, voters) = (self.ask_voters(Question::Clock, None, within).await, self.members().1);
        let clocks: Vec<(NodeId, u64)> =
            answers.iter().filter_map(|(voter, answer)| Some((voter.node, decode(answer)?))).collect();
        let reached_by =
            |time: u64| clocks.iter().filter(|(_, clock)| *clock >= time).map(|(node, _)| *node).collect();
        clocks.iter().map(|(_, time)| *time).filter(|time| is_quorum(&voters, &reached_by(*time))).max()
    }

    /// Asks another voter whether it would take a new write.
    pub(in crate::raft) async fn space_of(&self, voter: &Peer, within: Duration) -> Space {
        let question = encode(&Question::IsFull).unwrap_or_default();
        match timeout(within, self.link.call(voter, Channel::Urgent, question)).await {
            Ok(Ok(answer)) => decode(&answer).flatten().map_or(Space::Enough, Space::Full),
            Ok(Err(LinkError::Refused { .. })) => Space::Enough,
            Ok(Err(_)) | Err(_) => Space::Unreachable,
        }
    }

    /// Asks a voter to take the entries below an index from its reserve. The request may be lost.
    pub(in crate::raft) async fn open_reserve(&self, voter: &Peer, below: u64, within: Duration) {
        drop(timeout(within, self.ask(voter, Channel::Urgent, Question::OpenReserve { below })).await);
    }

    /// Checks that each voter which responds has the room to prune to a height.
    ///
    /// # Errors
    /// What those without room say.
    pub(in crate::raft) async fn check_room(
        &self,
        height: Height,
        base_bytes: u64,
        within: Duration,
    ) -> Result<(), String> {
        let ask = |(voter, _): (Peer, Bytes)| async move {
            let answer = self.ask_at_length(&voter, Question::Room { height: height.0, base_bytes }).await?;
            (!answer.is_empty())
                .then(|| format!("node {:.12}: {}", voter.node.to_string(), String::from_utf8_lossy(&answer)))
        };
        let present = self.ask_voters(Question::IsFetching, None, within).await;
        let refusals: Vec<_> = join_all(present.into_iter().map(ask)).await.into_iter().flatten().collect();
        if refusals.is_empty() { Ok(()) } else { Err(refusals.join("; ")) }
    }
}

/// Gets about `budget` bytes of what is wanted from the first of these members that has them.
pub(in crate::raft) async fn fetch_from(
    link: &ServiceLink,
    members: &[Peer],
    wanted: Backfill,
    budget: usize,
) -> Option<Vec<u8>> {
    for member in members {
        let mut fetched = None::<Vec<u8>>;
        loop {
            let len = fetched.as_ref().map_or(0, Vec::len);
            let question = match wanted {
                _ if len >= budget => break,
                Backfill::Base { height, position } => {
                    Question::Base { height: height.0, position: position + len as u64 }
                }
                Backfill::Blocks { from, to } if from + (len as u64) < to => {
                    Question::Blocks { from: from + len as u64, to }
                }
                Backfill::Blocks { .. } => break,
            };
            let Ok(Ok(chunk)) =
                timeout(TIMEOUT, link.call(member, Channel::Bulk, encode(&question).ok()?)).await
            else {
                break;
            };
            fetched.get_or_insert_default().extend(&chunk);
            if chunk.is_empty() {
                break;
            }
        }
        if fetched.is_some() {
            return fetched;
        }
    }
    None
}

pub(in crate::raft) fn is_quorum(voters: &[BTreeSet<NodeId>], nodes: &BTreeSet<NodeId>) -> bool {
    voters.iter().all(|voters| 2 * voters.intersection(nodes).count() > voters.len())
}

pub(in crate::raft) fn votes(voters: &[BTreeSet<NodeId>], member: &Peer) -> bool {
    voters.iter().any(|set| set.contains(&member.node))
}

/// Waits for work on another node, which takes as long as the data needs, for as long as that node is there.
pub(in crate::raft) async fn while_alive<T, F: Future<Output = bool>>(
    work: impl Future<Output = T>,
    is_there: impl Fn() -> F,
) -> Option<T> {
    let gone = async {
        loop {
            sleep(PING_PAUSE).await;
            if timeout(TIMEOUT, is_there()).await != Ok(true) {
                return;
            }
        }
    };
    tokio::select! {
        biased;
        done = work => Some(done),
        () = gone => None,
    }
}

async fn answer(Sources { chain, log, disk, clock }: Sources, question: Question) -> Option<Bytes> {
    match question {
        Question::IsFetching => {
            let is_fetching = !chain.upgrade()?.missing_heights().is_empty();
            return Some(vec![u8::from(is_fetching)].into());
        }
        Question::Clock => return encode(&clock.upgrade()?.now_ms()).ok(),
        Question::IsFull => return encode(&disk.fullness()).ok(),
        Question::OpenReserve { below } => {
            disk.open_reserve_below(below);
            return Some(Bytes::new());
        }
        Question::Sign { height, .. } | Question::Room { height, .. } => {
            let began = Instant::now();
            while chain.upgrade()?.chain().height().0 < height && began.elapsed() < BLOCK_WAIT {
                sleep(BLOCK_PAUSE).await;
            }
        }
        Question::Base { .. } | Question::Blocks { .. } => {}
    }
    let read = move || {
        let chain = chain.upgrade()?;
        match question {
            Question::Sign { height, horizon } => {
                let signed = chain.sign_base(Height(height), Height(horizon));
                signed
                    .inspect_err(|error| tracing::info!(%error, "cannot sign a base"))
                    .ok()
                    .map(|signed| signed.to_bytes())
            }
            Question::Base { height, position } => chain
                .base()
                .filter(|base| base.heights() == (Height(height), Height(height)))?
                .read(position, CHUNK_BYTES)
                .ok(),
            Question::Blocks { from, to } => chain.read_records(from, to, CHUNK_BYTES).ok(),
            Question::Room { height, base_bytes } => {
                // The Raft log is purged first.
                let chain = chain
                    .check_room(Height(height), base_bytes, log.figures().bytes)
                    .map_err(|error| error.to_string());
                let room = log.check_room_to_end_file().map_err(|error| error.to_string()).and(chain);
                Some(room.err().unwrap_or_default().into_bytes())
            }
            Question::IsFetching | Question::Clock | Question::IsFull | Question::OpenReserve { .. } => None,
        }
    };
    blocking(read).await.ok()?.map(Bytes::from)
}

impl PeerService for History {
    fn call(&self, _: NodeId, request: Bytes) -> BoxFuture<'static, Option<Bytes>> {
        let sources = self.sources.clone();
        Box::pin(async move { answer(sources, decode(&request)?).await })
    }

    fn stream(&self, _: NodeId, _: BoxStream<'static, Bytes>) -> BoxStream<'static, Bytes> {
        stream::empty().boxed()
    }
}
