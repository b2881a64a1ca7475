//! Checkpoints and proofs that a quorum of the voters has signed. See [`tensor_chain::audit`] for the formats.
//!
//! The serving node sends each voter only a number of blocks. The voter computes the head of that size from its own
//! chain, which holds committed blocks alone, and signs it. Nothing is written to the Raft log.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{BoxFuture, join_all};
use futures_util::stream::{self, BoxStream, FuturesUnordered, StreamExt};
use tensor_chain::audit::{AuditError, BlockTree, HeadSignature, Layout, TreeHead, Unsigned, VerifierKey};
use tensor_chain::encoding::{Decode, Encode};
use tensor_chain::{ChainError, NodeId, PublicIdentity, TensorChain};
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout, timeout_at};

use crate::Replica;
use crate::api::Peer;
use crate::link::{Channel, LinkError, PeerService};
use crate::multiplexer::ServiceId;

/// Request for the node's public key. The response is its 32 bytes.
const KEY: u8 = 1;
/// Request for a signature, followed by the tree size as a little-endian u64. The response is a [`HeadSignature`], or
/// empty if the node cannot sign that size yet.
const SIGN: u8 = 2;

/// Timeout of a request to the voters. Below the timeout of a client's attempt.
const PEER_TIMEOUT: Duration = Duration::from_secs(3);
/// How long the remaining voters may take once a quorum has signed. Auditors may require more than a majority.
const GRACE: Duration = Duration::from_millis(500);
/// Interval at which new blocks are added to the tree. Waking for every block would slow writes.
const FOLLOW_EVERY: Duration = Duration::from_millis(250);
/// Blocks that are added before requests get a turn.
const BLOCKS_PER_TURN: u64 = 256;
/// Most blocks that a request adds to the tree itself.
const MAX_LAG: u64 = 16_384;

/// Why a node cannot serve a signed checkpoint or proof.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum AuditorError {
    /// The proof cannot be made from this node's chain.
    #[error(transparent)]
    Audit(#[from] AuditError),
    /// The node is still building its tree, after a start or a snapshot. Retry later.
    #[error("the node is still hashing its blocks; retry later")]
    CatchingUp,
    /// Too few voters signed in time. Retry later.
    #[error("only {signed} of {voters} voters signed the checkpoint in time")]
    NoQuorum {
        /// Number of voters that signed.
        signed: usize,
        /// Number of voters.
        voters: usize,
    },
    /// Too few voters signed, and this one refused the request, as a node does while it starts or stops.
    #[error(
        "no quorum signed the checkpoint: node {node} does not sign checkpoints; retry if it is starting or stopping"
    )]
    Unsupported {
        /// The voter.
        node: NodeId,
    },
    /// Too few voters signed, and this one signed a different head.
    #[error("no quorum signed the checkpoint: node {node} has different blocks")]
    Disagreement {
        /// The voter.
        node: NodeId,
    },
    /// The task that reads the chain panicked, or the runtime is shutting down.
    #[error("reading the chain was interrupted")]
    Interrupted,
}

/// A node's block tree, and its part in signing checkpoints. Clones share the tree.
#[derive(Debug, Clone)]
pub struct Auditor {
    replica: Replica,
    tree: Arc<Mutex<BlockTree>>,
}

impl Auditor {
    /// Starts answering the other nodes' requests for signatures. Also run [`follow`](Self::follow).
    #[must_use]
    pub fn register(replica: &Replica) -> Self {
        let auditor = Self { replica: replica.clone(), tree: Arc::default() };
        replica.register(ServiceId::Audit, Arc::new(auditor.clone()));
        auditor
    }

    /// Adds applied blocks to the tree until the replica stops, so that requests read few of them.
    pub async fn follow(self) {
        tokio::select! {
            () = self.replica.stopped() => {}
            never = self.keep_up() => match never {},
        }
    }

    async fn keep_up(&self) -> ! {
        let (mut size, mut is_failing) = (0, false);
        loop {
            let chain = self.replica.chain();
            let blocks = if chain.params().is_ok() { blocks_in(&chain) } else { 0 };
            while size < blocks {
                let extended = self.with_tree(move |tree, chain| {
                    let extended = tree.extend(chain, blocks.min(tree.size() + BLOCKS_PER_TURN));
                    extended.map(|()| tree.size()).map_err(from_chain)
                });
                match extended.await {
                    Ok(now) => (size, is_failing) = (now, false),
                    Err(error) => {
                        if !std::mem::replace(&mut is_failing, true) {
                            tracing::warn!(%error, "cannot add blocks to the tree for checkpoints");
                        }
                        break;
                    }
                }
            }
            tokio::time::sleep(FOLLOW_EVERY).await;
        }
    }

    /// Makes a checkpoint or a proof from this node's tree, and has a quorum of the voters sign it. Call
    /// [`Replica::read_barrier`] first for it to include every acknowledged write.
    ///
    /// # Errors
    /// `make` fails, the tree is far behind the chain, or too few voters sign.
    pub async fn signed<T: 'static>(
        &self,
        make: impl FnOnce(&mut BlockTree, &TensorChain) -> Result<Unsigned<T>, AuditError> + Send + 'static,
    ) -> Result<T, AuditorError> {
        let unsigned = self.with_tree(|tree, chain| {
            check_lag(tree, blocks_in(chain))?;
            Ok(make(tree, chain)?)
        });
        let unsigned = unsigned.await?;
        let head = *unsigned.head();
        let signatures = self.collect(&head).await?;
        Ok(unsigned.with_signatures(&signatures))
    }

    /// Returns each voter with its public key, or with `None` if it does not respond. Members know each other only by
    /// the hashes of their keys.
    ///
    /// # Errors
    /// This node has no chain yet.
    pub async fn voter_keys(&self) -> Result<Vec<(NodeId, Option<VerifierKey>)>, ChainError> {
        let chain = self.replica.chain().params()?.chain_id;
        let keys = self.voters().into_iter().map(|voter| async move {
            let response = timeout(PEER_TIMEOUT, self.request(&voter, Bytes::from_static(&[KEY]))).await;
            let bytes =
                response.ok().and_then(Result::ok).and_then(|bytes| <[u8; 32]>::try_from(&bytes[..]).ok());
            let key = bytes.and_then(|bytes| PublicIdentity::from_bytes(&bytes).ok());
            (
                voter.node,
                key.filter(|key| key.node_id() == voter.node).map(|key| VerifierKey::new(chain, key)),
            )
        });
        Ok(join_all(keys).await)
    }

    /// Which keys the chain holds; `None` while an empty cluster can still be given shards.
    #[must_use]
    pub fn layout(&self) -> Option<Layout> {
        let shard = self.replica.replicated().settled_shard()?;
        Layout::shard(shard.number, shard.count)
    }

    async fn collect(&self, head: &TreeHead) -> Result<Vec<HeadSignature>, AuditorError> {
        let request = Bytes::from([[SIGN].as_slice(), head.size.to_le_bytes().as_slice()].concat());
        let mut pending = FuturesUnordered::new();
        for voter in self.voters() {
            let response = self.request(&voter, request.clone());
            pending.push(async move { (voter.node, response.await) });
        }
        let (voters, mut deadline) = (pending.len(), Instant::now() + PEER_TIMEOUT);
        let (mut signatures, mut cause) = (Vec::new(), None);
        while let Ok(Some((node, response))) = timeout_at(deadline, pending.next()).await {
            match response.map(|bytes| HeadSignature::from_bytes(&bytes)) {
                Ok(Ok(signature)) if signature.signer(head) == Some(node) => {
                    signatures.push((node, signature))
                }
                Ok(Ok(_)) => {
                    tracing::error!(%node, blocks = head.size, "a voter signed a different checkpoint");
                    cause = Some(AuditorError::Disagreement { node });
                }
                Err(LinkError::Refused { .. }) => cause = cause.or(Some(AuditorError::Unsupported { node })),
                Ok(Err(_)) | Err(_) => {}
            }
            if signatures.len() > voters / 2 {
                deadline = deadline.min(Instant::now() + GRACE);
            }
        }
        if signatures.len() <= voters / 2 {
            return Err(cause.unwrap_or(AuditorError::NoQuorum { signed: signatures.len(), voters }));
        }
        // So that every node prints the same note.
        signatures.sort_by_key(|&(node, _)| node);
        Ok(signatures.into_iter().map(|(_, signature)| signature).collect())
    }

    fn voters(&self) -> Vec<Peer> {
        let members = self.replica.status().members.into_iter();
        members.filter(|member| member.voter).map(|member| member.peer).collect()
    }

    /// Sends a request to a voter, which may be this node.
    fn request(&self, voter: &Peer, request: Bytes) -> BoxFuture<'static, Result<Bytes, LinkError>> {
        let node = voter.node;
        if node != self.replica.node() {
            return self.replica.link(ServiceId::Audit).call(voter, Channel::Urgent, request);
        }
        let this = self.clone();
        Box::pin(async move { this.respond(request).await.ok_or(LinkError::Refused { node }) })
    }

    async fn respond(&self, request: Bytes) -> Option<Bytes> {
        let (&kind, body) = request.split_first()?;
        match kind {
            KEY if body.is_empty() => {
                let key = self.replica.chain().store().identity().ok()?.public_key_bytes();
                Some(Bytes::copy_from_slice(&key))
            }
            SIGN => {
                let size = u64::from_le_bytes(body.try_into().ok()?);
                let signature = timeout(PEER_TIMEOUT, self.cosign(size)).await.ok().flatten();
                Some(signature.map(|signature| Bytes::from(signature.to_bytes())).unwrap_or_default())
            }
            _ => None,
        }
    }

    /// Waits until this node has applied `size` blocks, and signs their head.
    async fn cosign(&self, size: u64) -> Option<HeadSignature> {
        let (mut heights, chain) = (self.replica.heights(), self.replica.chain());
        while chain.params().is_err() || blocks_in(&chain) < size {
            heights.next().await?;
        }
        let signed = self.with_tree(move |tree, chain| {
            check_lag(tree, size)?;
            tree.cosign(chain, size).map_err(from_chain)
        });
        signed.await.inspect_err(|error| tracing::debug!(%error, "cannot sign a checkpoint")).ok()
    }

    /// Runs work on the tree off the async threads. The lock is taken first, so at most one thread is in use.
    async fn with_tree<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut BlockTree, &TensorChain) -> Result<T, AuditorError> + Send + 'static,
    ) -> Result<T, AuditorError> {
        let (mut tree, chain) = (Arc::clone(&self.tree).lock_owned().await, self.replica.chain());
        let done = tokio::task::spawn_blocking(move || work(&mut tree, &chain)).await;
        done.unwrap_or(Err(AuditorError::Interrupted))
    }
}

impl PeerService for Auditor {
    fn call(&self, _from: NodeId, request: Bytes) -> BoxFuture<'static, Option<Bytes>> {
        let this = self.clone();
        Box::pin(async move { this.respond(request).await })
    }

    fn stream(&self, _from: NodeId, _requests: BoxStream<'static, Bytes>) -> BoxStream<'static, Bytes> {
        stream::empty().boxed()
    }
}

fn blocks_in(chain: &TensorChain) -> u64 {
    chain.height().0.saturating_add(1)
}

fn check_lag(tree: &BlockTree, size: u64) -> Result<(), AuditorError> {
    if size.saturating_sub(tree.size()) > MAX_LAG { Err(AuditorError::CatchingUp) } else { Ok(()) }
}

fn from_chain(error: ChainError) -> AuditorError {
    AuditorError::Audit(error.into())
}
