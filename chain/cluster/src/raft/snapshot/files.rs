//! The files of a snapshot, and reading them in chunks.

use std::fs::{self, File};
use std::io::{self, BufReader, Seek};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use tensor_chain::atomic_io::AtomicIoError;
use tensor_chain::log::LOG_FILE_NAME;
use tensor_chain::replicated::{ReplicatedChain, SNAPSHOT_DIGEST_BYTES, SnapshotError, SnapshotHeader};

/// Most bytes that are sent at once.
pub(in crate::raft) const CHUNK_BYTES: usize = 1 << 20;

/// What tells a snapshot from every other.
pub(in crate::raft) type SnapshotDigest = [u8; SNAPSHOT_DIGEST_BYTES];

pub(in crate::raft) const STATE: &str = "state";

/// A snapshot: what it is of and where its state is. Its blocks are the block log up to its tip.
#[derive(Debug)]
pub(in crate::raft) struct SnapshotFiles {
    pub(in crate::raft) header: SnapshotHeader,
    pub(in crate::raft) state: PathBuf,
    /// Opened when it is first read: then it can be read to its end, though a newer snapshot takes its place.
    pub(in crate::raft) opened: OnceLock<File>,
    /// The directory in which it was received.
    pub(in crate::raft) received_in: Option<ReceivedDir>,
}

/// Which of the files a chunk belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(in crate::raft) enum Part {
    State,
    Blocks,
    /// It stands for the first blocks.
    Base,
}

/// The directory of a snapshot that was received whole. Gone when this is dropped, unless it has been installed: the
/// library may have no use for it any more.
#[derive(Debug)]
pub(in crate::raft) struct ReceivedDir(pub(in crate::raft) PathBuf);

impl Drop for ReceivedDir {
    fn drop(&mut self) {
        if let Err(error) = remove_dir(&self.0) {
            tracing::warn!(%error, "cannot remove an unused snapshot; will retry at the next start");
        }
    }
}

impl Part {
    pub(in crate::raft) const fn file_name(self) -> &'static str {
        match self {
            Self::State => STATE,
            Self::Blocks => LOG_FILE_NAME,
            Self::Base => "base.part",
        }
    }
}

impl SnapshotFiles {
    /// One that lies whole in a directory of its own.
    pub(in crate::raft) fn received(header: SnapshotHeader, dir: ReceivedDir) -> Self {
        Self { header, state: dir.0.join(STATE), opened: OnceLock::new(), received_in: Some(dir) }
    }

    fn state(&self) -> io::Result<&File> {
        match self.opened.get() {
            Some(file) => Ok(file),
            None => {
                let file = File::open(&self.state)?;
                Ok(self.opened.get_or_init(|| file))
            }
        }
    }

    /// Reads the whole state, and compares it with its digest.
    pub(super) fn check(&self) -> io::Result<()> {
        let mut file = self.state()?;
        file.rewind()?;
        SnapshotHeader::check(BufReader::new(file)).map(drop).map_err(|error| in_file(&self.state, error))
    }

    /// What the state ends with.
    pub(in crate::raft) fn digest(&self) -> io::Result<SnapshotDigest> {
        let mut digest = SnapshotDigest::default();
        let file = self.state()?;
        let len = file.metadata()?.len();
        file.read_exact_at(&mut digest, len.saturating_sub(SNAPSHOT_DIGEST_BYTES as u64))?;
        Ok(digest)
    }

    /// The bytes of a part from an offset on, at most [`CHUNK_BYTES`]; none at its end. The blocks are those of
    /// `chain`, and are verified.
    pub(in crate::raft) fn chunk(
        &self,
        chain: &ReplicatedChain,
        part: Part,
        offset: u64,
    ) -> io::Result<Vec<u8>> {
        if part == Part::Blocks {
            return blocks_chunk(chain, offset, self.header.tip.map_or(0, |tip| tip.log_len));
        }
        let file = self.state()?;
        let mut bytes =
            vec![0; file.metadata()?.len().saturating_sub(offset).min(CHUNK_BYTES as u64) as usize];
        file.read_exact_at(&mut bytes, offset)?;
        Ok(bytes)
    }
}

fn blocks_chunk(chain: &ReplicatedChain, offset: u64, len: u64) -> io::Result<Vec<u8>> {
    if offset >= len {
        return Ok(Vec::new());
    }
    chain.read_log(offset..len.min(offset + CHUNK_BYTES as u64)).map_err(io::Error::other)
}

pub(in crate::raft) fn stopped() -> io::Error {
    io::Error::other("the replica has stopped")
}

/// Whether the name of a path begins so.
pub(in crate::raft) fn is_of(path: &Path, prefix: &str) -> bool {
    path.file_name().is_some_and(|name| name.to_string_lossy().starts_with(prefix))
}

/// Removes a directory, if there is one.
pub(in crate::raft) fn remove_dir(dir: &Path) -> io::Result<()> {
    match fs::remove_dir_all(dir) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

/// Damage that a snapshot shows when it is read, with the file; a medium that fails as such.
pub(in crate::raft) fn in_file(file: &Path, error: SnapshotError) -> io::Error {
    match error {
        SnapshotError::Io(error) if error.kind() != io::ErrorKind::UnexpectedEof => error,
        damage => damaged(file, damage.to_string()),
    }
}

pub(in crate::raft) fn damaged(file: &Path, what: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("{}: {what}", file.display()))
}

pub(in crate::raft) fn sync(file: &File) -> io::Result<()> {
    file.sync_all().map_err(|error| io::Error::other(AtomicIoError::Fsync(error)))
}
