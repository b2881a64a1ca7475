//! Exporting a store, and restoring one from an export.

use std::path::Path;

use tensor_chain::hash::sha256;

use super::commit::Committer;
use super::log::{self, Directory};
use super::{State, Store, StoreError};

impl Store {
    /// A consistent copy of the store, versioned and checksummed, for [`restore`](Self::restore). Writes wait
    /// meanwhile.
    ///
    /// # Errors
    /// [`StoreError::CommitTooLarge`] if one key holds 4 GiB.
    pub fn export(&self) -> Result<Vec<u8>, StoreError> {
        self.scan(State::image)
    }

    /// Creates a store in `dir` from an export. Like any store, it gets a new replica id when it is opened.
    ///
    /// # Errors
    /// The export is damaged or of a later version, `dir` already holds a store, or the disk fails.
    pub fn restore(dir: &Path, export: &[u8]) -> Result<(), StoreError> {
        let state = load_export(export)?;
        let directory = Directory::lock(dir)?;
        if dir.join(log::FILE_NAME).try_exists().map_err(StoreError::io(dir))? {
            return Err(StoreError::Exists(dir.to_owned()));
        }
        directory.replace(&state.image()?)
    }

    /// Simulates a restart: a store [`in_memory`](Self::in_memory) that continues an export. Its new replica id derives
    /// from `seed`, which must differ between restarts.
    ///
    /// # Errors
    /// The export is damaged or of a later version.
    pub fn reopen_in_memory(export: &[u8], seed: u64) -> Result<Self, StoreError> {
        let mut committer = Committer::new(sha256(&[&seed.to_le_bytes()]));
        let mut state = load_export(export)?;
        state.apply(committer.new_replica());
        Ok(Self::new(committer, state))
    }
}

/// Exports the store in `dir` without opening it, so a node may be running on it. `None` if there is no store.
///
/// # Errors
/// The store cannot be read, is damaged, or is of a later version.
pub fn export_dir(dir: &Path) -> Result<Option<Vec<u8>>, StoreError> {
    let export = |file: Vec<u8>| State::load(&file).map_err(|error| error.in_dir(dir))?.0.image();
    log::read(dir)?.map(export).transpose()
}

/// Checks that [`Store::restore`] would accept `export`, and returns its number of live keys.
///
/// # Errors
/// The export is damaged or of a later version.
pub fn check_export(export: &[u8]) -> Result<usize, StoreError> {
    Ok(load_export(export)?.keys())
}

fn load_export(export: &[u8]) -> Result<State, StoreError> {
    match State::load(export)? {
        (state, intact) if intact == export.len() => Ok(state),
        (_, intact) => Err(StoreError::damaged(intact, "there are bytes after the last record")),
    }
}
