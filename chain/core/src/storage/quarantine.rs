//! Divergence from the cluster, and the quarantine file that keeps a diverged directory from being used.

use std::fmt;
use std::fs;
use std::io;
use std::path::Path;

use crate::primitives::atomic_io::atomic_write;
use crate::primitives::ids::{BlockHash, Height};
use crate::storage::dir::{DataDir, DirError, QUARANTINE};
use crate::storage::error::StoreError;

/// The point at which a chain differs from what a quorum of voters signed. The cause, such as a faulty CPU, GPU or
/// build, can recur, so the chain must not be used and its node must not vote.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Divergence {
    /// Height of the block that was signed.
    pub height: Height,
    /// Hash of the signed block.
    pub signed: BlockHash,
    /// Hash of this node's block at that height, if it has one.
    pub here: Option<BlockHash>,
}

impl fmt::Display for Divergence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { height, signed, here } = self;
        write!(f, "at height {height} the voters have signed block {signed}, but this node has ")?;
        match here {
            Some(here) => write!(f, "block {here}"),
            None => f.write_str("none"),
        }
    }
}

impl std::error::Error for Divergence {}

/// What the mark says besides.
const ADVICE: &str = "\
This node diverged from the cluster and must not vote any more. Find the cause: memory, CPU, GPU or build.
Then remove it from the cluster (tensorchain cluster remove ID) and keep this directory for diagnosis.
Rejoin with an empty directory (tensorchain node --join TICKET); the node gets a new id.
";

/// Marks a directory, durably.
pub(crate) fn mark(dir: &DataDir, divergence: &Divergence) -> Result<(), StoreError> {
    let fail = |source| DirError::Io { dir: dir.path().to_owned(), source };
    let text = format!("{divergence}\n{ADVICE}");
    Ok(atomic_write(dir.quarantine_path(), text.as_bytes()).map_err(fail)?)
}

/// Refuses a directory that is marked.
pub(crate) fn refuse(dir: &DataDir) -> Result<(), StoreError> {
    refuse_path(dir.path())
}

/// Like [`refuse`], without the directory's lock.
pub(crate) fn refuse_path(dir: &Path) -> Result<(), StoreError> {
    match fs::read(dir.join(QUARANTINE)) {
        Ok(text) => {
            let reason = String::from_utf8_lossy(&text).trim_end().to_owned();
            Err(StoreError::Quarantined { dir: dir.to_owned(), reason })
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(DirError::Io { dir: dir.to_owned(), source: error.into() }.into()),
    }
}
