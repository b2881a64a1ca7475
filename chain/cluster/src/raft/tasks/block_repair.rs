//! Rereads the block log in the background, reports damage, and repairs it with copies from other members.
//!
//! A request to [`ServiceId::Blocks`] is an offset of the block log, as a little-endian u64. The response is the record
//! that starts there; a node that lacks a sound one refuses, like a release without this service. The response to an
//! empty request is one byte, the [`FileState`] of the node.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::{self, BoxStream, StreamExt};
use openraft::Raft;
use openraft::async_runtime::watch::WatchReceiver;
use tensor_chain::replicated::{LogRepair, Repair, ReplicatedChain};
use tensor_chain::{ChainError, Height, NodeId};
use tokio::time::{sleep, timeout};

use crate::api::Peer;
use crate::link::{Channel, LinkError, MAX_FRAME_BYTES, PeerLink, PeerService};
use crate::multiplexer::{ServiceId, ServiceLink};
use crate::raft::counters::Counters;
use crate::raft::runtime::blocking::blocking;
use crate::raft::state_machine::StateMachine;
use crate::raft::tasks::storage_check::StorageCheck;
use crate::raft::types::{TypeConfig, peer};

/// How long a member may take to send one block.
const FETCH_TIMEOUT: Duration = Duration::from_secs(5);
/// So many failed steps in a row are a storage fault. A single one may have raced with a pruning.
const FAILED_STEPS: u32 = 3;

/// What a node knows about its files, from best to worst. The numbers are part of the protocol between nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum FileState {
    Sound = 0,
    /// Its log or base is damaged. It still takes writes.
    Damaged = 1,
    /// It has a storage fault, and takes none.
    Faulty = 2,
}

impl FileState {
    pub(super) fn of(counters: &Counters, is_damaged: bool) -> Self {
        match counters.storage_fault.get() {
            Some(_) => Self::Faulty,
            None if is_damaged => Self::Damaged,
            None => Self::Sound,
        }
    }
}

/// Serves this node's blocks. It does not keep the directory in use.
pub(in crate::raft) struct BlockService {
    pub(in crate::raft) chain: Weak<ReplicatedChain>,
    pub(in crate::raft) counters: Arc<Counters>,
}

impl PeerService for BlockService {
    fn call(&self, _: NodeId, request: Bytes) -> BoxFuture<'static, Option<Bytes>> {
        let chain = Weak::clone(&self.chain);
        let counters = Arc::clone(&self.counters);
        let respond = move || {
            let chain = chain.upgrade()?;
            if request.is_empty() {
                return Some(vec![FileState::of(&counters, !chain.damage().is_empty()) as u8]);
            }
            let offset = u64::from_le_bytes(request[..].try_into().ok()?);
            chain.read_record(offset).ok().filter(|record| record.len() <= MAX_FRAME_BYTES)
        };
        Box::pin(async { blocking(respond).await.ok()?.map(Bytes::from) })
    }

    fn stream(&self, _: NodeId, _: BoxStream<'static, Bytes>) -> BoxStream<'static, Bytes> {
        stream::empty().boxed()
    }
}

/// Asks a member about its files. They count as sound unless it says otherwise in time.
pub(super) async fn file_state(link: &Arc<dyn PeerLink>, member: &Peer, within: Duration) -> FileState {
    let link = ServiceLink { id: ServiceId::Blocks, link: Arc::clone(link) };
    let response = timeout(within, link.call(member, Channel::Urgent, Bytes::new())).await;
    match response {
        Ok(Ok(response)) if response[..] == [FileState::Damaged as u8] => FileState::Damaged,
        Ok(Ok(response)) if response[..] == [FileState::Faulty as u8] => FileState::Faulty,
        _ => FileState::Sound,
    }
}

/// One attempt to repair a log.
pub(in crate::raft) struct Attempt {
    log: Arc<LogRepair>,
    link: ServiceLink,
    /// Those that have not failed to respond yet.
    peers: Vec<Peer>,
    counters: Arc<Counters>,
}

impl Attempt {
    /// Attempts with different numbers ask different members first, so that no one's wrong copies can hold them up.
    pub(in crate::raft) fn new(
        log: Arc<LogRepair>,
        link: &Arc<dyn PeerLink>,
        (mut peers, number): (Vec<Peer>, usize),
        counters: &Arc<Counters>,
    ) -> Self {
        let first = number.checked_rem(peers.len()).unwrap_or(0);
        peers.rotate_left(first);
        let link = ServiceLink { id: ServiceId::Blocks, link: Arc::clone(link) };
        Self { log, link, peers, counters: Arc::clone(counters) }
    }

    /// Makes the record at an offset sound, after the damaged ones that directly follow it.
    ///
    /// # Errors
    /// Why it stays damaged.
    pub(in crate::raft) async fn repair(&mut self, offset: u64) -> Result<(), String> {
        let mut open = vec![offset];
        while let Some(offset) = open.pop() {
            let mut result = self.mend(offset, None).await?;
            let mut peers = self.peers.clone().into_iter();
            let mut cause = "no other member has sent a sound copy";
            while result == Repair::NeedsCopy {
                let peer = peers.next().ok_or(cause)?;
                if let Some(copy) = self.fetch(&peer, offset).await {
                    cause = "what is left of this log does not confirm the members' copies; replace the node, \
                             but keep its directory";
                    result = self.mend(offset, Some(copy)).await?;
                }
            }
            match result {
                Repair::NextFirst(next) => open.extend([offset, next]),
                Repair::Done => {
                    self.counters.repaired_blocks.fetch_add(1, Ordering::Relaxed);
                    tracing::warn!(offset, "repaired a damaged block; check this node's disk");
                }
                _ => {}
            }
        }
        Ok(())
    }

    async fn mend(&self, offset: u64, copy: Option<Bytes>) -> Result<Repair, String> {
        let log = Arc::clone(&self.log);
        let mended = blocking(move || log.mend(offset, copy.as_deref())).await;
        mended.map_err(|error| error.to_string())?.map_err(|error| error.to_string())
    }

    async fn fetch(&mut self, from: &Peer, offset: u64) -> Option<Bytes> {
        let request = Bytes::copy_from_slice(&offset.to_le_bytes());
        match timeout(FETCH_TIMEOUT, self.link.call(from, Channel::Bulk, request)).await {
            Ok(Ok(copy)) => return Some(copy),
            Ok(Err(LinkError::Refused { .. })) => {}
            _ => self.peers.retain(|peer| peer.node != from.node),
        }
        None
    }
}

/// Keeps the block log of a running replica sound.
pub(in crate::raft) struct Scrubber {
    pub(in crate::raft) raft: Raft<TypeConfig, StateMachine>,
    pub(in crate::raft) chain: Arc<ReplicatedChain>,
    pub(in crate::raft) link: Arc<dyn PeerLink>,
    pub(in crate::raft) counters: Arc<Counters>,
    pub(in crate::raft) storage: Arc<StorageCheck>,
    /// Time between two steps.
    pub(in crate::raft) every: Duration,
}

/// How far the scrubber has come.
struct Pass {
    next: Height,
    /// The tip at its start. If it followed the writes, it would never begin again.
    last: Height,
    /// Steps to leave out after large blocks.
    rest: u64,
    /// Steps that have failed in a row.
    failures: u32,
}

impl Scrubber {
    /// Runs until the replica stops.
    pub(in crate::raft) async fn run(self) {
        let mut pass = Pass { next: Height::GENESIS, last: Height::GENESIS, rest: 0, failures: 0 };
        let mut reported = BTreeSet::new();
        for number in 0.. {
            sleep(self.every).await;
            if self.raft.metrics().borrow_watched().running_state.is_err() {
                return;
            }

            if pass.rest > 0 {
                pass.rest -= 1;
            } else if self.chain.has_begun() {
                self.step(&mut pass).await;
            }

            reported = self.repair(number, &reported).await;
            self.counters.stays_damaged.store(!reported.is_empty(), Ordering::Relaxed);
        }
    }

    /// Rereads the next part of the base and of the log.
    async fn step(&self, pass: &mut Pass) {
        if pass.next > pass.last || pass.next == Height::GENESIS {
            pass.next = Height::GENESIS;
            pass.last = self.chain.chain().height();
        }

        let chain = Arc::clone(&self.chain);
        let from = pass.next;
        let Ok(scrubbed) = blocking(move || scrub(&chain, from)).await else { return };
        match scrubbed {
            Ok((next, rest)) => {
                *pass = Pass { next, rest, failures: 0, ..*pass };
                self.storage.scrub_failure.set(None);
            }
            Err(_) if self.storage.is_exhausted() => {}
            // That has a check and a remedy of its own.
            Err(_) if self.chain.chain().store().index_damage().is_some() => {}
            Err(error) => {
                pass.failures = pass.failures.saturating_add(1);
                if pass.failures == FAILED_STEPS {
                    self.storage.scrub_failure.set(Some(format!("cannot reread the block log: {error}")));
                }
            }
        }
    }

    /// Tries to repair all known damage, and returns the offsets that stay damaged. Each is logged once.
    async fn repair(&self, number: usize, reported: &BTreeSet<u64>) -> BTreeSet<u64> {
        let damaged = self.chain.damaged_records();
        let mut left = BTreeSet::new();
        if damaged.is_empty() {
            return left;
        }
        for (offset, error) in damaged.iter().filter(|(offset, _)| !reported.contains(offset)) {
            tracing::error!(offset, error, "the block log is damaged");
        }
        let Ok(log) = self.chain.repair() else { return damaged.into_keys().collect() };
        let others = other_members(&self.raft);
        let mut attempt = Attempt::new(Arc::new(log), &self.link, (others, number), &self.counters);
        // From the last, whose hash is needed to check the one before it.
        for offset in damaged.into_keys().rev() {
            let Err(cause) = attempt.repair(offset).await else {
                self.chain.mark_repaired(offset);
                continue;
            };
            if !reported.contains(&offset) {
                tracing::error!(offset, cause, "cannot repair a damaged block yet; retrying");
            }
            left.insert(offset);
        }
        left
    }
}

pub(super) fn other_members(raft: &Raft<TypeConfig, StateMachine>) -> Vec<Peer> {
    let metrics = raft.metrics();
    let metrics = metrics.borrow_watched();
    let others = metrics.membership_config.membership().nodes().filter(|(node, _)| **node != metrics.id);
    others.map(|(node, at)| peer(*node, at)).collect()
}

/// As [`ReplicatedChain::scrub`], after a step in the vector index and one in the base. Damage that is noted for
/// repair is no error.
fn scrub(chain: &ReplicatedChain, from: Height) -> Result<(Height, u64), ChainError> {
    chain.scrub_vectors();
    match chain.scrub_base() {
        Ok(()) => {}
        Err(error) if chain.damage().is_empty() => return Err(error),
        Err(error) => tracing::error!(%error, "the base is damaged; fetching it again"),
    }
    chain.scrub(from)
}
