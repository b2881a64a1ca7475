//! Requests to [`ServiceId::History`]: signatures of a base, and the older history for a node that started from one.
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
use tensor_chain::{Height, NodeId};
use tokio::time::{Instant, sleep, timeout};

use crate::api::Peer;
use crate::link::{Channel, PeerLink, PeerService};
use crate::multiplexer::{ServiceId, ServiceLink};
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
}

/// One node's side of both asking and answering. It does not keep the directory in use.
pub(in crate::raft) struct History {
    node: NodeId,
    chain: Weak<ReplicatedChain>,
    link: ServiceLink,
    /// Set once Raft has started.
    pub(in crate::raft) metrics: OnceLock<openraft::alias::WatchReceiverOf<TypeConfig, Metrics>>,
}

/// The signatures that other voters have given, of whatever digests they came to.
pub(in crate::raft) struct Cosignatures {
    given: Vec<SignedDigest>,
    voters: Vec<BTreeSet<NodeId>>,
}

impl Cosignatures {
    fn is_quorum(&self, signers: &BTreeSet<NodeId>) -> bool {
        self.voters.iter().all(|voters| 2 * voters.intersection(signers).count() > voters.len())
    }

    /// Adds those of the same digest to this node's signature.
    ///
    /// # Errors
    /// They are no quorum.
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
        match self.is_quorum(&signers) {
            true => Ok(own),
            false => Err(format!("only {} of {voters} voters have signed the same base", signers.len())),
        }
    }
}

impl History {
    pub(in crate::raft) fn new(node: NodeId, chain: &Arc<ReplicatedChain>, link: &Arc<dyn PeerLink>) -> Self {
        let link = ServiceLink { id: ServiceId::History, link: Arc::clone(link) };
        Self { node, chain: Arc::downgrade(chain), link, metrics: OnceLock::new() }
    }

    /// All members, and the voters: two sets of them while they change.
    fn members(&self) -> (Vec<Peer>, Vec<BTreeSet<NodeId>>) {
        let Some(metrics) = self.metrics.get() else { return Default::default() };
        let metrics = metrics.borrow_watched();
        let members = metrics.membership_config.membership();
        let voters =
            members.get_joint_config().iter().map(|set| set.iter().map(|&node| node.into()).collect());
        (members.nodes().map(|(node, at)| peer(*node, at)).collect(), voters.collect())
    }

    async fn ask(&self, member: &Peer, channel: Channel, question: Question) -> Option<Bytes> {
        match member.node == self.node {
            true => answer(Weak::clone(&self.chain), question).await,
            false => self.link.call(member, channel, encode(&question).ok()?).await.ok(),
        }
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
            let voter = &voter;
            let is_there =
                || async move { self.ask(voter, Channel::Urgent, Question::IsFetching).await.is_some() };
            let signed = while_alive(self.ask(voter, Channel::Bulk, question), is_there).await??;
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
        while !cosigned.is_quorum(&agreeing(&cosigned.given)) {
            let Some(signed) = pending.next().await else { break };
            cosigned.given.extend(signed);
        }
        cosigned
    }

    /// A voter other than `leaving` that says in time that it is still fetching older blocks.
    pub(in crate::raft) async fn fetching_voter(&self, leaving: NodeId, within: Duration) -> Option<NodeId> {
        let (mut members, voters) = self.members();
        members.retain(|member| member.node != leaving && votes(&voters, member));
        let ask = |voter: Peer| async move {
            let voter = &voter;
            let answer =
                timeout(within, self.ask(voter, Channel::Urgent, Question::IsFetching)).await.ok()??;
            (answer[..] == [1]).then_some(voter.node)
        };
        join_all(members.into_iter().map(ask)).await.into_iter().flatten().next()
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
        for member in &others {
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
                let Ok(Some(chunk)) = timeout(TIMEOUT, self.ask(member, Channel::Bulk, question)).await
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
}

fn votes(voters: &[BTreeSet<NodeId>], member: &Peer) -> bool {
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

async fn answer(chain: Weak<ReplicatedChain>, question: Question) -> Option<Bytes> {
    match question {
        Question::IsFetching => {
            let chain = chain.upgrade()?;
            let is_fetching = chain.base().is_some_and(|base| base.heights().0 > chain.chain().horizon());
            return Some(vec![u8::from(is_fetching)].into());
        }
        Question::Sign { height, .. } => {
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
            Question::IsFetching => None,
        }
    };
    blocking(read).await.ok()?.map(Bytes::from)
}

impl PeerService for History {
    fn call(&self, _: NodeId, request: Bytes) -> BoxFuture<'static, Option<Bytes>> {
        let chain = Weak::clone(&self.chain);
        Box::pin(async move { answer(chain, decode(&request)?).await })
    }

    fn stream(&self, _: NodeId, _: BoxStream<'static, Bytes>) -> BoxStream<'static, Bytes> {
        stream::empty().boxed()
    }
}
