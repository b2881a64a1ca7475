//! Changes of a ledger's base: pruning, and starting from another node's.
//!
//! Renaming the base into place is the commit point. Earlier steps can be discarded and later ones repeated, so a crash
//! at any point loses nothing.

use std::fs;
use std::io::{self, BufWriter, Write};
use std::path::Path;
use std::sync::{Arc, MutexGuard, PoisonError};

use super::{Ledger, base};
use crate::error::ChainError;
use crate::primitives::encoding::Encode;
use crate::primitives::ids::Height;
use crate::primitives::platform;
use crate::primitives::private_files::create_data_file;
use crate::storage::dir::{DELTA_BLOCKS_FORMAT, SEGMENTS_FORMAT};
use crate::storage::index::{IndexOp, Keyspace};
use crate::storage::log::base::{Unsigned, write_signed};
use crate::storage::log::{Base, LogError, SignedDigest};

/// The key of the record that says up to which horizon the files have been cleared.
const CLEARED: &[u8] = b"cleared";
/// Sectors of the state tree that are saved while writers wait.
const SECTORS_AT_ONCE: usize = 4;

impl Ledger {
    /// Keeps everyone else from making or replacing a base.
    pub(crate) fn lock_base(&self) -> MutexGuard<'_, ()> {
        self.base_changes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Refuses reads below a height, and transactions that began there.
    pub(crate) fn raise_horizon(&self, horizon: Height) {
        let mut head = self.lock_head();
        head.raise_horizon(horizon);
        self.measure_delta_window(&head);
        self.store.raise_horizon(horizon);
    }

    /// Writes a base into a file, has `sign` sign it, and checks it. The file is removed if that fails.
    pub(crate) fn write_base(
        &self,
        spec: base::BaseSpec,
        path: &Path,
        sign: impl FnOnce(Unsigned) -> Result<SignedDigest, ChainError>,
    ) -> Result<Arc<Base>, ChainError> {
        let failed = |error| LogError::io(path, error);
        let write = || {
            let mut file = BufWriter::with_capacity(1 << 18, create_data_file(path).map_err(failed)?);
            let (unsigned, _) = base::write(&self.store, spec, &mut file)?;
            write_signed(&mut file, unsigned, &sign(unsigned)?)
                .and_then(|()| file.flush())
                .map_err(failed)?;
            file.get_ref().sync_all().map_err(|source| LogError::Fsync { file: path.to_owned(), source })?;
            let base = Arc::new(Base::open(path)?);
            base::check(&base).map(|_| base)
        };
        write().inspect_err(|_| drop(fs::remove_file(path)))
    }

    /// Makes the checked base in a file, of a height up to the tip, this chain's.
    pub(crate) fn prune_to(&self, file: &Path, height: Height) -> Result<(), ChainError> {
        // Whatever a start replays, it must find above the base.
        loop {
            let mut head = self.writable_head()?;
            let mut tree = self.store.take_tree(&mut head)?;
            let is_saved = tree.saved_height() >= height;
            self.store.write(tree.save_sectors(if is_saved { 0 } else { SECTORS_AT_ONCE }))?;
            head.tree = Some(tree);
            if is_saved {
                break;
            }
        }
        self.store.sync()?;
        self.store.raise_format(SEGMENTS_FORMAT)?;
        let mut head = self.writable_head()?;
        self.store.files()?.replace_base(Some((file, height)))?;
        head.raise_horizon(self.store.horizon());
        self.measure_delta_window(&head);
        Ok(())
    }

    /// Whether [`clear_below_base`](Self::clear_below_base) has nothing to do.
    pub(crate) fn is_cleared(&self) -> Result<bool, ChainError> {
        let Some(base) = self.store.base().filter(|base| base.is_horizon()) else { return Ok(true) };
        Ok(self.store.index().get(Keyspace::Meta, CLEARED)? == Some(base.height().to_bytes()))
    }

    /// Removes what the log and the index hold below the horizon's base. `others` clears the other files.
    pub(crate) fn clear_below_base(
        &self,
        others: impl FnOnce() -> Result<(), ChainError>,
    ) -> Result<(), ChainError> {
        let files = self.store.files()?;
        if self.is_cleared()? {
            return Ok(());
        }
        let Some(base) = self.store.base() else { return Ok(()) };

        if files.is_in_last_segment(base.block.offset) {
            let _no_append = self.writable_head()?;
            files.start_segment()?;
        }
        files.remove_below_base()?;
        others()?;
        base::compact_index(self.store.index(), &base)?;
        self.store.write(vec![IndexOp::put(Keyspace::Meta, CLEARED.to_vec(), base.height().to_bytes())])?;
        Ok(self.store.sync()?)
    }

    /// Jumps ahead to a checked base above the end of the log. Its file is copied, unless it can be linked.
    pub(crate) fn install_base(&self, base: &Base) -> Result<(), ChainError> {
        let files = self.store.files()?;
        let (source, _) = base.place();
        let copy = files.scratch_path();
        let link = || -> io::Result<()> {
            drop(fs::remove_file(&copy));
            fs::hard_link(source, &copy).or_else(|_| fs::copy(source, &copy).map(drop))?;
            platform::sync_file(&copy)
        };
        link().map_err(|error| LogError::io(&copy, error))?;
        self.store.raise_format(if base.has_long_window() {
            DELTA_BLOCKS_FORMAT
        } else {
            SEGMENTS_FORMAT
        })?;
        let mut head = self.writable_head()?;
        files.replace_base(Some((&copy, base.height())))?;
        *head =
            base::load(&self.store, base).inspect_err(|error| *self.lock_failure() = Some(error.clone()))?;
        *self.tip.write().unwrap_or_else(PoisonError::into_inner) = head.tip;
        Ok(())
    }
}
