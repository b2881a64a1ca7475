//! A chain's data directory: its lock and its layout.
//!
//! ```text
//! LOCK           held, exclusively, while the directory is open
//! FORMAT         version of this layout
//! identity.key   the node's key pair, for its owner only
//! blocks.log     the chain; CLEAN beside it while it is cleanly closed
//! blocks-*.log   its later segments
//! base-<height>  the state at a height, where the blocks below are missing
//! index/         rebuilt from blocks.log where missing or damaged
//! vectors/       the vector index; rebuilt likewise
//! REPLICATED     how much of blocks.log is durable; in the directory of a cluster's node only, as are raft/ and snapshot/
//! QUARANTINE     there if its chain is not the cluster's: why it must not be used any more
//! ```

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::mpsc;
use std::time::Duration;

use crate::model::block::Block;
use crate::model::changeset::Changeset;
use crate::primitives::atomic_io::{
    AtomicIoError, atomic_write, create_private_dir, settle_dir, sweep_orphans,
};
use crate::primitives::private_files::close_to_others;
use crate::storage::log::{LOG_FILE_NAME, MARKER_FILE_NAME, synced};

/// Name of the file that marks a directory as a chain's data directory and gives its format.
pub const FORMAT_FILE: &str = "FORMAT";
/// The highest format that this program opens. A directory starts at format 1 and is raised before it gets a block
/// that [needs more](format_of_block). On a cluster node it follows the cluster version.
pub(crate) const NEWEST_FORMAT: u32 = 10;
/// From this format on, blocks may hold additions and contracts.
pub(crate) const VECTOR_RULES_FORMAT: u32 = 3;
/// From this format on, blocks may hold transactions that began before the window.
pub(crate) const LONG_TRANSACTIONS_FORMAT: u32 = 5;
/// From this format on, the log may have several segments and a base.
pub(crate) const SEGMENTS_FORMAT: u32 = 7;
/// From this format on, blocks may hold collections and documents.
pub(crate) const DOCUMENTS_FORMAT: u32 = 8;
/// From this format on, transactions that began before the window may have a supplied delta, and bases have version 2.
pub(crate) const DELTA_BLOCKS_FORMAT: u32 = 9;
pub(crate) const INDEX: &str = "index";
pub(crate) const QUARANTINE: &str = "QUARANTINE";
pub(crate) const VECTORS: &str = "vectors";
#[doc(hidden)]
pub const IDENTITY_FILE: &str = "identity.key";

/// An open data directory. It is locked against all other opens, from any process including this one, until dropped.
#[derive(Debug)]
pub struct DataDir {
    path: PathBuf,
    lock: File,
    /// `FORMAT` is known to be at least this.
    format: AtomicU32,
}

impl Drop for DataDir {
    /// Closing the file alone would not do where a program is being started: its process has a copy for a moment.
    fn drop(&mut self) {
        // Where it fails, closing the file lets go.
        let _ = self.lock.unlock();
    }
}

/// Why a data directory was not opened.
#[derive(Debug, thiserror::Error)]
pub enum DirError {
    /// The directory is already open, in this process or another.
    #[error("{} is in use: locked by another process or this one. Retry, or use --endpoint if a node runs there", dir.display())]
    Locked {
        /// The directory.
        dir: PathBuf,
    },
    /// The directory has an unknown format.
    #[error("{} has the unknown format {got:?}", dir.display())]
    UnknownFormat {
        /// The directory.
        dir: PathBuf,
        /// The start of its `FORMAT` file.
        got: String,
    },
    /// The directory is not empty and is not a data directory.
    #[error("{} is not empty and holds no chain", dir.display())]
    Foreign {
        /// The directory.
        dir: PathBuf,
    },
    /// An I/O error.
    #[error("{}: {source}", dir.display())]
    Io {
        /// The directory.
        dir: PathBuf,
        /// The underlying error.
        source: AtomicIoError,
    },
}

impl DataDir {
    /// Opens and locks a data directory, creating it for its owner only (mode 700) if needed. One that is open to all
    /// users is made private. Removes temporary files left by a crash.
    ///
    /// # Errors
    /// The directory is locked, has an unknown format or holds unrelated files, or an I/O error occurs.
    pub fn open(path: impl AsRef<Path>) -> Result<Self, DirError> {
        Self::open_timeout(path, Duration::ZERO)
    }

    /// Like [`open`](Self::open), but waits up to `timeout` for the lock. After a timeout, one idle thread remains
    /// until the lock's holder releases it.
    ///
    /// # Errors
    /// Same as [`open`](Self::open).
    pub fn open_timeout(path: impl AsRef<Path>, timeout: Duration) -> Result<Self, DirError> {
        let path = path.as_ref();
        let fail = |source| DirError::Io { dir: path.to_owned(), source };
        create_private_dir(path).and_then(|()| settle_dir(path)).map_err(fail)?;
        // In this order: whoever is making a chain here at the moment writes `FORMAT` before all else.
        let is_used = holds_other_files(path).map_err(|error| fail(error.into()))?;
        if is_used && !path.join(FORMAT_FILE).exists() {
            return Err(DirError::Foreign { dir: path.to_owned() }); // and is left as it was
        }
        let lock = lock(path, timeout)?;
        let format = format_of(path)?;
        if format.is_none() {
            atomic_write(path.join(FORMAT_FILE), format_line(1).as_bytes()).map_err(fail)?;
        }
        close_to_others(path, &path.join(IDENTITY_FILE));
        let removed = sweep_orphans(path).map_err(fail)?;
        if removed > 0 {
            tracing::warn!(dir = %path.display(), removed, "removed temporary files left by a crash");
        }
        Ok(Self { path: path.to_owned(), lock, format: AtomicU32::new(format.unwrap_or(1)) })
    }

    pub(crate) fn format(&self) -> u32 {
        self.format.load(Ordering::Acquire)
    }

    /// Raises the format in `FORMAT`, durably. A higher one stays.
    pub(crate) fn raise_format(&self, format: u32) -> Result<(), DirError> {
        if self.format.load(Ordering::Acquire) >= format {
            return Ok(());
        }
        let fail = |source| DirError::Io { dir: self.path.clone(), source };
        let file = self.path.join(FORMAT_FILE);
        let content = fs::read(&file).map_err(|error| fail(error.into()))?;
        if known_format(&content).is_none_or(|current| current < format) {
            atomic_write(&file, format_line(format).as_bytes()).map_err(fail)?;
        }
        self.format.fetch_max(format, Ordering::Release);
        Ok(())
    }

    /// Path of the directory, which is also where the block log is.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Path of the key file.
    #[must_use]
    pub fn identity_path(&self) -> PathBuf {
        self.path.join(IDENTITY_FILE)
    }

    /// Path of the file that exists if the chain belongs to a cluster.
    #[must_use]
    pub fn replicated_path(&self) -> PathBuf {
        self.path.join(synced::FILE_NAME)
    }

    /// Path of the file that exists if the chain has diverged from its cluster.
    #[must_use]
    pub fn quarantine_path(&self) -> PathBuf {
        self.path.join(QUARANTINE)
    }

    /// Path of the index directory.
    #[must_use]
    pub fn index_path(&self) -> PathBuf {
        self.path.join(INDEX)
    }
}

/// Whether a directory holds any part of a chain: a block log, a clean-shutdown marker or an index.
#[must_use]
pub fn holds_chain(path: impl AsRef<Path>) -> bool {
    [LOG_FILE_NAME, MARKER_FILE_NAME, INDEX].iter().any(|name| path.as_ref().join(name).exists())
}

/// The lowest format of a directory that holds these changesets. An older program cannot decode an addition, and would
/// write past a contract or a collection.
pub(crate) fn format_for(changesets: &[Changeset]) -> u32 {
    let mut operations = changesets.iter().flat_map(Changeset::transactions);
    if operations.any(|operation| operation.writes_collection() || operation.writes_document()) {
        return DOCUMENTS_FORMAT;
    }
    let uses_vector_rules = |changeset: &Changeset| changeset.has_additions() || changeset.writes_contract();
    if changesets.iter().any(uses_vector_rules) { VECTOR_RULES_FORMAT } else { 1 }
}

/// The lowest format of a directory that holds this block. An older program takes a block with a long transaction for
/// an invalid one.
pub(crate) fn format_of_block(block: &Block) -> u32 {
    let tip = block.header.height.previous();
    let long =
        block.changesets.iter().filter(|changeset| tip.is_some_and(|tip| changeset.began_before_window(tip)));
    let by_age = long.map(|changeset| match changeset.supplied_delta() {
        Some(_) => DELTA_BLOCKS_FORMAT,
        None => LONG_TRANSACTIONS_FORMAT,
    });
    by_age.fold(format_for(&block.changesets), u32::max)
}

/// Refuses a directory in another format, without writing or locking.
pub(crate) fn check_readable(path: &Path) -> Result<(), DirError> {
    format_of(path).map(|_| ())
}

/// Whether a directory belongs to a cluster's node.
pub(crate) fn is_replicated(path: &Path) -> bool {
    path.join(synced::FILE_NAME).exists()
}

fn lock(path: &Path, timeout: Duration) -> Result<File, DirError> {
    let fail = |error: io::Error| DirError::Io { dir: path.to_owned(), source: error.into() };
    let file = OpenOptions::new().write(true).create(true).truncate(false).open(path.join("LOCK"));
    let file = file.map_err(|error| match error.kind() {
        kind @ (io::ErrorKind::PermissionDenied | io::ErrorKind::ReadOnlyFilesystem) => fail(io::Error::new(
            kind,
            "the directory must be writable: opening a chain writes its lock file and index",
        )),
        _ => fail(error),
    })?;
    let locked = match file.try_lock() {
        Ok(()) => Some(file),
        Err(TryLockError::WouldBlock) if timeout.is_zero() => None,
        Err(TryLockError::WouldBlock) => wait_for_lock(file, timeout).map_err(fail)?,
        Err(TryLockError::Error(error)) => return Err(fail(error)),
    };
    locked.ok_or_else(|| DirError::Locked { dir: path.to_owned() })
}

fn format_line(format: u32) -> String {
    format!("tensor-chain data directory, format {format}\n")
}

/// The format that the content of `FORMAT` names, if this program knows it.
fn known_format(content: &[u8]) -> Option<u32> {
    (1..=NEWEST_FORMAT).find(|&format| content == format_line(format).as_bytes())
}

/// `flock` has no timeout, so another thread blocks in it. Polling instead would starve behind busy writers.
fn wait_for_lock(file: File, timeout: Duration) -> io::Result<Option<File>> {
    let (sender, receiver) = mpsc::channel();
    std::thread::Builder::new().name("dir-lock".to_owned()).spawn(move || {
        // If nobody waits any more, dropping the file releases the lock.
        let _ = sender.send(file.lock().map(|()| file));
    })?;
    receiver.recv_timeout(timeout).ok().transpose()
}

/// The format in `FORMAT`, if there is such a file. An unknown one is an error.
fn format_of(path: &Path) -> Result<Option<u32>, DirError> {
    let fail = |source| DirError::Io { dir: path.to_owned(), source };
    match fs::read(path.join(FORMAT_FILE)) {
        Ok(content) if let Some(format) = known_format(&content) => Ok(Some(format)),
        Ok(content) => {
            let got = String::from_utf8_lossy(&content).chars().take(80).collect();
            Err(DirError::UnknownFormat { dir: path.to_owned(), got })
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(fail(error.into())),
    }
}

/// Whether anything is there but the lock, what a crash left of writing `FORMAT`, and what every new volume has.
fn holds_other_files(path: &Path) -> io::Result<bool> {
    for entry in fs::read_dir(path)? {
        let name = entry?.file_name();
        if name != "LOCK" && name != "lost+found" && !name.to_string_lossy().starts_with(".FORMAT.tmp.") {
            return Ok(true);
        }
    }
    Ok(false)
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn a_directory_is_opened_by_one_at_a_time() {
        let parent = tempfile::tempdir().unwrap();
        let path = parent.path().join("a/b");
        let dir = DataDir::open(&path).unwrap();
        assert_matches!(DataDir::open(&path), Err(DirError::Locked { .. }));
        drop(dir);
        DataDir::open(&path).unwrap();
    }

    #[test]
    fn a_wait_for_the_lock_times_out_and_leaves_the_lock_free() {
        let dir = tempfile::tempdir().unwrap();
        let held = DataDir::open(dir.path()).unwrap();
        let late = DataDir::open_timeout(dir.path(), Duration::from_millis(10));
        assert_matches!(late, Err(DirError::Locked { .. }));
        drop(held);
        DataDir::open_timeout(dir.path(), Duration::from_secs(60)).unwrap();
    }

    #[test]
    fn another_format_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        drop(DataDir::open(dir.path()).unwrap());
        let sound = fs::read(dir.path().join("FORMAT")).unwrap();
        for position in 0..sound.len() {
            let mut flipped = sound.clone();
            flipped[position] ^= 1;
            fs::write(dir.path().join("FORMAT"), &flipped).unwrap();
            let got = String::from_utf8(flipped).unwrap();
            let refused = DataDir::open(dir.path()).unwrap_err();
            assert_matches!(refused, DirError::UnknownFormat { got: named, .. } if named == got);
        }
    }

    #[test]
    fn a_directory_of_something_else_is_left_alone() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("thesis.tex"), b"").unwrap();
        assert_matches!(DataDir::open(dir.path()), Err(DirError::Foreign { .. }));
        assert!(!dir.path().join("FORMAT").exists());
    }

    #[test]
    fn a_volume_that_was_just_made_is_empty() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join("lost+found")).unwrap();
        DataDir::open(dir.path()).unwrap();
    }

    #[test]
    fn what_a_crash_left_is_removed() {
        let dir = tempfile::tempdir().unwrap();
        // The very first opening was cut short, and then a later one.
        let uuid = "6f8a3a46-9d0c-4c31-9f57-0d5b8e4c2a11";
        fs::write(dir.path().join(format!(".FORMAT.tmp.{uuid}")), b"tensor").unwrap();
        drop(DataDir::open(dir.path()).unwrap());
        fs::write(dir.path().join(format!(".CLEAN.tmp.{uuid}")), b"half").unwrap();
        drop(DataDir::open(dir.path()).unwrap());
        let mut names: Vec<_> =
            fs::read_dir(dir.path()).unwrap().map(|entry| entry.unwrap().file_name()).collect();
        names.sort();
        assert_eq!(names, ["FORMAT", "LOCK"]);
    }
}
