//! Receives snapshots from other nodes, and resumes interrupted transfers.
//!
//! ```text
//! snapshot/from-<node>/     a transfer in progress: digest, state, blocks.log, and perhaps a base
//! snapshot/whole-<number>/  a complete snapshot that awaits installation
//! ```
//!
//! Block logs are byte-identical on all nodes, so only the blocks that this node lacks are sent. The received
//! `blocks.log` is sparse, so each block has the offset it will have in this node's log.

use std::fs::{self, File, OpenOptions};
use std::io::{self, BufReader, Seek, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use tensor_chain::atomic_io::sync_dir;
use tensor_chain::log::LOG_FILE_NAME;
use tensor_chain::replicated::{Horizon, ReplicatedChain, SnapshotError, SnapshotHeader};
use tensor_chain::{Height, NodeId};

use crate::raft::snapshot::files::{
    Part, ReceivedDir, STATE, SnapshotDigest, SnapshotFiles, in_file, is_of, remove_dir, sync,
};

const DIGEST: &str = "digest";
const BASE_ID: &str = "base.id";
const FROM: &str = "from-";
const WHOLE: &str = "whole-";

/// What other nodes send.
#[derive(Debug)]
pub(in crate::raft) struct Receiving {
    /// The directory of snapshots.
    dir: PathBuf,
    /// Held while a part of a snapshot is taken: a sender that was given up may still be at it.
    taking: Mutex<()>,
    /// Snapshots that were received whole since the start.
    whole: AtomicU64,
    /// The last summary, with its snapshot's digest. Making one reads the whole state, and every chunk may need it.
    summary: Mutex<Option<(Vec<u8>, Summary)>>,
}

/// Where installing a snapshot takes a node.
#[derive(Debug, Clone, Copy)]
pub(in crate::raft) struct Summary {
    /// The index of the last entry that it covers.
    pub(in crate::raft) last_index: u64,
    /// The length of the block log at its tip.
    pub(in crate::raft) log_len: u64,
    pub(in crate::raft) horizon: Option<Height>,
}

impl Summary {
    fn read(state: &Path) -> Result<Self, SnapshotError> {
        let mut state = BufReader::new(File::open(state)?);
        let header = SnapshotHeader::read(&mut state)?;
        state.rewind()?;

        Ok(Self {
            last_index: header.position.map_or(0, |position| position.index),
            log_len: header.tip.map_or(0, |tip| tip.log_len),
            horizon: Horizon::in_snapshot(state)?.map(|horizon| horizon.height),
        })
    }
}

/// Bytes that need not be sent of a snapshot.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(in crate::raft) struct Held {
    pub(in crate::raft) state: u64,
    pub(in crate::raft) blocks: u64,
}

impl Receiving {
    pub(in crate::raft) fn new(dir: PathBuf) -> Self {
        Self { dir, taking: Mutex::default(), whole: AtomicU64::default(), summary: Mutex::default() }
    }

    /// Drops everything: no sender will go on with it.
    pub(in crate::raft) fn begin_anew(&self) -> io::Result<()> {
        for entry in fs::read_dir(&self.dir)? {
            let path = entry?.path();
            if is_of(&path, FROM) || is_of(&path, WHOLE) {
                fs::remove_dir_all(path)?;
            }
        }
        Ok(())
    }

    /// Drops what is not whole: it is older than what this node has now, or is offered again.
    pub(in crate::raft) fn drop_unfinished(&self) {
        let _one_at_a_time = self.taking();
        let paths = fs::read_dir(&self.dir).into_iter().flatten().flatten().map(|entry| entry.path());
        for path in paths.filter(|path| is_of(path, FROM)) {
            if let Err(error) = remove_dir(&path) {
                tracing::warn!(%error, "cannot remove a partial snapshot; will retry at the next start");
            }
        }
    }

    /// What need not be sent of a snapshot that another node offers: what it has sent of it before, the blocks that it
    /// has sent of another one, and those of this node's own log.
    pub(in crate::raft) fn offered(
        &self,
        chain: &ReplicatedChain,
        from: NodeId,
        digest: &SnapshotDigest,
    ) -> io::Result<Held> {
        let _one_at_a_time = self.taking();
        let dir = self.received_from(from);
        match fs::read(dir.join(DIGEST)) {
            Ok(known) if known == digest => {
                let held = Held { state: len_of(&dir, Part::State)?, blocks: len_of(&dir, Part::Blocks)? };
                tracing::info!(%from, ?held, "resuming an interrupted snapshot transfer");
                return Ok(held);
            }
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
        fs::create_dir_all(&dir)?;
        remove_files(&dir, [DIGEST, STATE])?;
        let held =
            Held { state: 0, blocks: chain.expect_blocks(&dir).map_err(|error| in_file(&dir, error))? };
        fs::write(dir.join(DIGEST), digest)?;
        tracing::info!(%from, ?held, "receiving a snapshot");
        Ok(held)
    }

    /// How much need not be sent of the base that comes with the offered snapshot.
    pub(in crate::raft) fn offered_base(&self, from: NodeId, id: &SnapshotDigest) -> io::Result<u64> {
        let _one_at_a_time = self.taking();
        let dir = self.received_from(from);
        if !fs::read(dir.join(BASE_ID)).is_ok_and(|known| known == id) {
            remove_files(&dir, [Part::Base.file_name()])?;
            fs::write(dir.join(BASE_ID), id)?;
        }
        len_of(&dir, Part::Base)
    }

    /// Checks that base once it is whole, and says what need not be sent beside it. One that fails is dropped.
    pub(in crate::raft) fn accept_base(&self, chain: &ReplicatedChain, from: NodeId) -> io::Result<Held> {
        let _one_at_a_time = self.taking();
        let dir = self.received_from(from);
        let accepted = chain.accept_base(&dir.join(Part::Base.file_name()));
        remove_files(&dir, [Part::Base.file_name(), BASE_ID])?;
        accepted.map_err(io::Error::other)?;
        Ok(Held {
            state: len_of(&dir, Part::State)?,
            blocks: chain.expect_blocks(&dir).map_err(|error| in_file(&dir, error))?,
        })
    }

    /// Writes a part of a snapshot that another node sends, which goes on where the one before ended.
    pub(in crate::raft) fn receive(
        &self,
        from: NodeId,
        part: Part,
        offset: u64,
        bytes: &[u8],
    ) -> io::Result<()> {
        let _one_at_a_time = self.taking();
        let path = self.received_from(from).join(part.file_name());
        let mut file = OpenOptions::new().append(true).create(offset == 0).open(path)?;
        let got = file.metadata()?.len();
        if got != offset {
            return Err(io::Error::new(
                io::ErrorKind::InvalidInput,
                format!("got a chunk at offset {offset}, expected offset {got}"),
            ));
        }
        file.write_all(bytes)
    }

    /// Completes a transfer: both files must be durable and intact, and the blocks must match the header. Otherwise the
    /// snapshot is dropped and must be sent again. The chain has not been changed yet.
    pub(in crate::raft) fn received(
        &self,
        chain: &ReplicatedChain,
        from: NodeId,
    ) -> io::Result<SnapshotFiles> {
        let _one_at_a_time = self.taking();
        let dir = self.received_from(from);
        let header = take(chain, &dir).inspect_err(|_| drop(remove_dir(&dir)))?;
        let whole = self.dir.join(format!("{WHOLE}{}", self.whole.fetch_add(1, Ordering::Relaxed)));
        fs::rename(&dir, &whole)?;
        Ok(SnapshotFiles::received(header, ReceivedDir(whole)))
    }

    /// The bytes of the blocks that have come from a node, which installing copies, and whether a base came with them.
    pub(in crate::raft) fn blocks_from(&self, from: NodeId) -> (u64, bool) {
        let dir = self.received_from(from);
        let has_base =
            fs::read_dir(&dir).into_iter().flatten().flatten().any(|entry| is_of(&entry.path(), "base-"));
        (fs::metadata(dir.join(LOG_FILE_NAME)).map_or(0, |sparse| 512 * sparse.blocks()), has_base)
    }

    /// Describes the snapshot whose blocks a node is sending. Its state has arrived before them.
    pub(in crate::raft) fn summary(&self, from: NodeId) -> Result<Summary, SnapshotError> {
        let _one_at_a_time = self.taking();
        let dir = self.received_from(from);
        let digest = fs::read(dir.join(DIGEST))?;
        let mut cached = self.summary.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((known, summary)) = &*cached
            && *known == digest
        {
            return Ok(*summary);
        }

        // A damaged state is dropped, so that it is sent again.
        let summary = Summary::read(&dir.join(STATE)).inspect_err(|_| drop(remove_dir(&dir)))?;
        *cached = Some((digest, summary));
        Ok(summary)
    }

    pub(in crate::raft) fn received_from(&self, from: NodeId) -> PathBuf {
        self.dir.join(format!("{FROM}{from}"))
    }

    fn taking(&self) -> MutexGuard<'_, ()> {
        self.taking.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn len_of(dir: &Path, part: Part) -> io::Result<u64> {
    match fs::metadata(dir.join(part.file_name())) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(0),
        metadata => metadata.map(|metadata| metadata.len()),
    }
}

fn remove_files<const N: usize>(dir: &Path, names: [&str; N]) -> io::Result<()> {
    names.into_iter().try_for_each(|name| match fs::remove_file(dir.join(name)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    })
}

fn take(chain: &ReplicatedChain, dir: &Path) -> io::Result<SnapshotHeader> {
    let (state, blocks) = (dir.join(STATE), dir.join(LOG_FILE_NAME));
    let file = File::open(&state)?;
    sync(&file)?;
    let header = SnapshotHeader::check(BufReader::new(file)).map_err(|error| in_file(&state, error))?;
    if let Some(tip) = header.tip {
        sync(&File::open(&blocks)?)?;
        chain.check_blocks(tip, dir).map_err(|error| in_file(&blocks, error))?;
    }
    sync_dir(dir).map_err(io::Error::other)?;
    Ok(header)
}
