//! A small text file in a replica's directory that carries a fact across restarts.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use tensor_chain::atomic_io::{atomic_write, sync_dir};

/// Such a file, which may not exist.
#[derive(Debug, Clone)]
pub(in crate::raft) struct Marker {
    dir: PathBuf,
    name: &'static str,
}

impl Marker {
    /// Exists until a shard's new replica has caught up.
    pub(in crate::raft) fn joining(dir: &Path) -> Self {
        Self { dir: dir.to_owned(), name: "JOINING" }
    }

    /// Holds the evidence that the Raft log has lost entries, until it has them again.
    pub(in crate::raft) fn lost_entries(dir: &Path) -> Self {
        Self { dir: dir.to_owned(), name: "LOST_ENTRIES" }
    }

    /// Holds the evidence that a leader has contradicted this replica's committed entries.
    pub(in crate::raft) fn forked(dir: &Path) -> Self {
        Self { dir: dir.to_owned(), name: "FORKED" }
    }

    /// Holds the index of the last snapshot that came from another node. Unlike a snapshot that was made here, it
    /// does not prove that the Raft log ever reached that index.
    pub(in crate::raft) fn received_snapshot(snapshot_dir: &Path) -> Self {
        Self { dir: snapshot_dir.parent().unwrap_or(snapshot_dir).to_owned(), name: "RECEIVED_SNAPSHOT" }
    }

    /// Its text, if it exists.
    pub(in crate::raft) fn read(&self) -> io::Result<Option<String>> {
        match fs::read(self.dir.join(self.name)) {
            Ok(bytes) => Ok(Some(String::from_utf8_lossy(&bytes).trim_end().to_owned())),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Creates or replaces it durably.
    pub(in crate::raft) fn write(&self, text: &str) -> io::Result<()> {
        atomic_write(self.dir.join(self.name), text.as_bytes()).map_err(io::Error::other)
    }

    /// Removes it durably.
    pub(in crate::raft) fn remove(&self) -> io::Result<()> {
        match fs::remove_file(self.dir.join(self.name)) {
            Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
            _ => sync_dir(&self.dir).map_err(io::Error::other),
        }
    }
}
