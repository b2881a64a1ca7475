//! A Raft log that cannot be opened: whether it is damaged, and keeping it under another name.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use tensor_chain::atomic_io::sync_dir;

use crate::raft::log::format;

/// Whether the log in `dir` failed to open because of its content, and not because of the system or a later release.
pub(in crate::raft) fn is_damage(error: &io::Error, dir: &Path) -> bool {
    matches!(error.kind(), ErrorKind::InvalidData | ErrorKind::UnexpectedEof) && !format::is_newer(dir)
}

/// Renames the log's directory durably, and returns its new path. Logs that were set aside earlier stay.
pub(in crate::raft) fn set_aside(dir: &Path) -> io::Result<PathBuf> {
    let mut number = 1_u64;
    let kept = loop {
        let path = dir.with_extension(format!("damaged-{number}"));
        if !path.try_exists()? {
            break path;
        }
        number += 1;
    };

    fs::rename(dir, &kept)?;
    sync_dir(dir.parent().unwrap_or(dir)).map_err(io::Error::other)?;
    Ok(kept)
}

/// Removes the logs that were set aside in a replica's directory. They still hold what a pruning is to erase.
pub(in crate::raft) fn remove_set_aside(replica_dir: &Path) -> io::Result<()> {
    for entry in fs::read_dir(replica_dir)? {
        let entry = entry?;
        if entry.file_name().to_string_lossy().starts_with("raft.damaged-") {
            fs::remove_dir_all(entry.path())?;
            sync_dir(replica_dir)?;
        }
    }
    Ok(())
}
