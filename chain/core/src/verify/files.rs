//! Read-only checks of what opening a directory needs besides the blocks that verification reads.

use std::path::Path;

use crate::model::genesis::ChainParams;
use crate::primitives::encoding::Decode;
use crate::primitives::ids::ChainId;
use crate::storage::error::StoreError;
use crate::storage::index::DiskIndex;
use crate::storage::log::LogReader;
use crate::storage::log::records::{Records, first_record};
use crate::storage::{dir, quarantine};

/// Checks `FORMAT`, if there is one.
///
/// # Errors
/// It is damaged, of a later release, or unreadable.
pub fn check_format(path: &Path) -> Result<(), StoreError> {
    Ok(dir::check_readable(path)?)
}

/// Checks that a replica has not been marked as diverged.
///
/// # Errors
/// It has been, or the mark is unreadable.
pub fn check_quarantine(path: &Path) -> Result<(), StoreError> {
    quarantine::refuse_path(path)
}

/// Checks the genesis block in a log with a base. Verification starts at the base, but opening reads this block.
///
/// # Errors
/// It is damaged or unreadable.
pub fn check_genesis(path: &Path) -> Result<(), StoreError> {
    if let Some(base) = Records::open(path)?.base() {
        Records::of_segments(path)?.read(first_record(&base.params).len() as u64)?;
    }
    Ok(())
}

/// The chain whose blocks a directory holds, unless it has none or they are too damaged to say.
#[must_use]
pub fn stored_chain(path: &Path) -> Option<ChainId> {
    let log = LogReader::open_read_only(path).ok()?;
    ChainParams::from_bytes(log.params()).ok().map(|params| params.chain_id)
}

/// Reads all tables of the index, which opening does not.
///
/// # Errors
/// One is damaged, missing or unreadable.
pub fn check_index(path: &Path) -> Result<(), StoreError> {
    Ok(DiskIndex::check_tables(&path.join(dir::INDEX))?)
}
