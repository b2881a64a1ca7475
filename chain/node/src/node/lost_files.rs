//! Refuses a node's directory that has lost one of the files which identify it.
//!
//! Without them it would pass for unrelated files, a standalone chain, or the first node of a new cluster.

use std::fs;
use std::path::{Path, PathBuf};

use tensor_chain::dir::FORMAT_FILE;

use crate::exit::{Exit, Failure};

/// A replica writes these before it creates its Raft log.
const REPLICA_FILES: [&str; 2] = [FORMAT_FILE, "REPLICATED"];

pub(super) fn check(dir: &Path, has_ticket: bool) -> Result<(), Failure> {
    for replica in replica_dirs(dir).filter(|replica| replica.join("raft").is_dir()) {
        REPLICA_FILES.iter().try_for_each(|name| require(&replica.join(name)))?;
    }

    // A ticket names the cluster again, and a node that has always been alone can take a new cluster id.
    if has_seen_members(dir) && !has_ticket {
        require(&dir.join("cluster"))?;
    }
    Ok(())
}

pub(crate) fn has_seen_members(dir: &Path) -> bool {
    fs::read_dir(dir.join("seen-members")).is_ok_and(|mut members| members.next().is_some())
}

fn replica_dirs(dir: &Path) -> impl Iterator<Item = PathBuf> {
    let entries = fs::read_dir(dir.join("shards")).into_iter().flatten().flatten();
    let shards = entries.filter(|entry| entry.file_name().to_string_lossy().parse::<u16>().is_ok());
    std::iter::once(dir.to_owned()).chain(shards.map(|entry| entry.path()))
}

/// Any other error is reported when the file is opened.
fn require(file: &Path) -> Result<(), Failure> {
    if !matches!(file.try_exists(), Ok(false)) {
        return Ok(());
    }
    let message =
        format!("{} is missing from this node's data directory; keep the directory", file.display());
    Err(Failure::new(Exit::Corruption, message))
}
