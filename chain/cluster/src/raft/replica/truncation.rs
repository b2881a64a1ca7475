//! Distinguishes a Raft log that has lost synced entries from one with a torn tail.
//!
//! Both just end early. But an entry is applied only once it is on disk, so the chain proves what the log once held. A
//! node with other voters gets the entries again (`recovery.rs`). A sole voter would serve an old state as the latest.

use std::io;
use std::path::Path;

use tensor_chain::replicated::{LogPosition, ReplicatedChain};
use tensor_chain::{Block, NodeId};

use crate::raft::error::ReplicaError;
use crate::raft::log::store::LogStore;
use crate::raft::runtime::marker::Marker;
use crate::raft::snapshot::Snapshots;
use crate::raft::state_machine::decode_membership;
use crate::raft::types::{Entry, LogId, Payload, RaftNode};

/// A replica's storage, before Raft starts.
pub(super) struct Stored<'a> {
    pub(super) dir: &'a Path,
    pub(super) log: &'a LogStore,
    pub(super) chain: &'a ReplicatedChain,
    pub(super) snapshots: &'a Snapshots,
    pub(super) node: NodeId,
    /// Whether another replica of this node tells the transport of other members.
    pub(super) knows_peers: bool,
}

/// What the chain proves about the log.
pub(super) enum Finding {
    /// Nothing is known to be lost. If the index is behind the blocks, the entry that made the last one is committed,
    /// although the log may not have noted that yet.
    Complete { committed: Option<LogId> },
    /// Entries are lost, and other voters can send them again.
    Lost { evidence: String },
}

/// How far the chain has come, by its index or by its snapshot.
pub(super) struct Progress {
    applied: Option<LogPosition>,
    membership: Vec<u8>,
    /// The last block on disk, if a later entry has made it.
    later_block: Option<Block>,
}

impl Progress {
    pub(super) fn of(chain: &ReplicatedChain, snapshots: &Snapshots) -> Result<Self, ReplicaError> {
        let applied = chain.applied()?;
        let later_block = chain.last_unapplied_block()?;
        Ok(match snapshots.current().map_err(ReplicaError::Snapshot)? {
            // The index has yet to be restored from it.
            Some(snapshot) if snapshot.header.position > applied => {
                let covered = snapshot.header.tip.map(|tip| tip.height);
                Self {
                    applied: snapshot.header.position,
                    membership: snapshot.header.membership.clone(),
                    later_block: later_block.filter(|block| Some(block.header.height) > covered),
                }
            }
            _ => Self { applied, membership: chain.membership()?.unwrap_or_default(), later_block },
        })
    }

    /// Refuses the losses from which openraft cannot start. `dir` is the replica's directory.
    pub(super) fn check_consistent(&self, log: &LogStore, dir: &Path) -> io::Result<()> {
        let kept = log.kept_indexes();
        let first = kept.start;
        if !kept.is_empty() && log.read(first, first + 1, 0)?.is_empty() {
            return Err(damaged(dir, &format!("it lacks entry {first}, but has later ones")));
        }
        if self.next_index() < first {
            return Err(damaged(
                dir,
                &format!("it begins at entry {first}, and the snapshot before that is missing"),
            ));
        }
        if self.applied > log.last() && self.next_index() <= kept.end {
            return Err(damaged(dir, "it has other entries than those that were applied"));
        }
        Ok(())
    }

    /// Whether a replica without any log could get its entries again.
    pub(super) fn has_other_voter(&self, node: NodeId, knows_peers: bool) -> bool {
        self.voters().is_ok_and(|voters| can_recover(&voters, node, knows_peers))
    }

    fn voters(&self) -> io::Result<Vec<RaftNode>> {
        Ok(decode_membership(&self.membership)?.membership().voter_ids().collect())
    }

    fn next_index(&self) -> u64 {
        self.applied.map_or(0, |applied| applied.index + 1)
    }
}

impl Stored<'_> {
    /// Compares the log with the chain.
    ///
    /// # Errors
    /// Entries are lost, and the replica cannot get them again.
    pub(super) fn compare(&self, progress: &Progress) -> io::Result<Finding> {
        let evidence = match (&progress.later_block, progress.applied) {
            (Some(block), _) => match self.entry_that_made(block, progress)? {
                None => format!("the Raft log ends before the entry that made block {}", block.header.height),
                committed => return Ok(Finding::Complete { committed }),
            },
            (None, Some(applied)) if self.has_lost(applied, progress)? => {
                format!("the Raft log ends before entry {}, which was applied", applied.index)
            }
            (None, None) if self.chain.has_begun() && self.log.is_empty() => {
                "the Raft log lacks the entry that began the chain".to_owned()
            }
            (None, _) => return Ok(Finding::Complete { committed: None }),
        };

        if !can_recover(&self.voters(progress)?, self.node, self.knows_peers) {
            let reason = format!("{evidence}, and this node knows no other voter to get that from");
            return Err(damaged(self.dir, &reason));
        }
        Ok(Finding::Lost { evidence })
    }

    /// Whether the log once reached an applied entry, and no longer does.
    fn has_lost(&self, applied: LogPosition, progress: &Progress) -> io::Result<bool> {
        if self.log.last() >= Some(applied) {
            return Ok(false);
        }
        if self.log.term() < Some(applied.term) {
            return Ok(true);
        }

        // A log catches up with another node's snapshot only after that is installed, and with a backup at the first start.
        let was_received =
            Marker::received_snapshot(self.snapshots.dir()).read()? == Some(applied.index.to_string());
        let was_restored = self.log.is_empty() && self.voters(progress)? == [self.node.into()];
        Ok(!was_received && !was_restored)
    }

    /// The first one: a retry can repeat an entry, and the repetition need not be committed.
    fn entry_that_made(&self, block: &Block, progress: &Progress) -> io::Result<Option<LogId>> {
        for index in progress.next_index()..self.log.kept_indexes().end {
            if let Some(Entry { log_id, payload: Payload::Normal(command) }) = self.entry(index)?
                && command.block_signature() == Some(block.header.signature)
            {
                return Ok(Some(log_id));
            }
        }
        Ok(None)
    }

    /// The voters of the latest membership that is left.
    fn voters(&self, progress: &Progress) -> io::Result<Vec<RaftNode>> {
        for index in (progress.next_index()..self.log.kept_indexes().end).rev() {
            if let Some(Entry { payload: Payload::Membership(latest), .. }) = self.entry(index)? {
                return Ok(latest.voter_ids().collect());
            }
        }
        progress.voters()
    }

    fn entry(&self, index: u64) -> io::Result<Option<Entry>> {
        Ok(self.log.read(index, index + 1, 0)?.pop())
    }
}

/// A replica that has lost its voters too can still be reached by them, if the transport knows its peers.
fn can_recover(voters: &[RaftNode], node: NodeId, knows_peers: bool) -> bool {
    if voters.is_empty() { knows_peers } else { voters != [node.into()] }
}

fn damaged(dir: &Path, reason: &str) -> io::Error {
    let message = format!(
        "{} is damaged: {reason}. Keep this directory, since its blocks may be the only copy of some writes. If \
         the other voters have a quorum, replace this node; otherwise see \"No quorum\" in the guide to operations",
        dir.join("raft").display()
    );
    io::Error::new(io::ErrorKind::InvalidData, message)
}
