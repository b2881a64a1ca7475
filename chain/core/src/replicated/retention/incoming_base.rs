//! The base of a horizon, for a node that cannot make it or whose own is damaged. It comes from another member or from
//! the operator, and counts only if it has the digest that the voters signed.

use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::backfill::Backfill;
use crate::error::ChainError;
use crate::ledger::base;
use crate::primitives::atomic_io::sync_dir;
use crate::primitives::platform;
use crate::primitives::private_files::{append_to_data_file, create_data_file};
use crate::replicated::horizon::Horizon;
use crate::replicated::repair::SPARE_DIR;
use crate::storage::dir::{DataDir, SEGMENTS_FORMAT};
use crate::storage::error::StoreError;
use crate::storage::index::DiskIndex;
use crate::storage::log::{Base, LogError};

/// The file in a data directory that collects it. A transfer goes on where the file ends.
#[derive(Debug, Clone)]
#[doc(hidden)]
pub struct IncomingBase {
    dir: PathBuf,
    horizon: Horizon,
}

impl IncomingBase {
    /// Names it, and reads nothing.
    #[must_use]
    pub fn new(dir: &Path, horizon: &Horizon) -> Self {
        Self { dir: dir.to_owned(), horizon: horizon.clone() }
    }

    pub(super) fn path(&self) -> PathBuf {
        self.dir.join(format!("base.{}.part", self.horizon.height))
    }

    fn len(&self) -> u64 {
        fs::metadata(self.path()).map_or(0, |file| file.len())
    }

    /// The base, once all of it is there. Its bytes are not checked yet.
    pub(super) fn open(&self) -> Option<Arc<Base>> {
        let base = (self.len() > self.horizon.base_bytes).then(|| Base::open(&self.path()).ok())?;
        base.filter(|base| self.is_wanted(base)).map(Arc::new)
    }

    fn is_wanted(&self, base: &Base) -> bool {
        base.signed.digest == self.horizon.signed.digest
    }

    /// Says what to fetch next; `None` once all of it is there. A sound copy in `repair/` is taken at once.
    ///
    /// # Errors
    /// That copy cannot be written.
    pub fn missing(&self) -> Result<Option<Backfill>, ChainError> {
        let (height, path) = (self.horizon.height, self.path());
        if self.open().is_some() {
            return Ok(None);
        }
        let spare = Base::open_if_sound(&Base::path_in(&self.dir.join(SPARE_DIR), height));
        let Some(spare) = spare.filter(|spare| self.is_wanted(spare)) else {
            return Ok(Some(Backfill::Base { height, position: self.len() }));
        };
        let copied = create_data_file(&path).and_then(|mut file| io::copy(&mut spare.reader(0), &mut file));
        Ok(copied.map(|_| None).map_err(|error| LogError::io(&path, error))?)
    }

    /// Adds the next bytes. No bytes mean that the sender has no more, so what came so far is not this base.
    ///
    /// # Errors
    /// There are no bytes, or they cannot be written.
    pub fn append(&self, bytes: &[u8]) -> Result<(), ChainError> {
        let path = self.path();
        if bytes.is_empty() {
            drop(fs::remove_file(&path));
            return Err(ChainError::unfit(&path, "a member has sent a damaged base"));
        }
        let append = || append_to_data_file(&path)?.write_all(bytes);
        Ok(append().map_err(|error| LogError::io(&path, error))?)
    }

    /// Syncs the whole base and checks every byte. One that fails is removed.
    pub(super) fn check(&self, base: &Arc<Base>) -> Result<(), ChainError> {
        let file = self.path();
        platform::sync_file(&file)
            .map_err(|source| LogError::Fsync { file: file.clone(), source }.into())
            .and_then(|()| base::check(base).map(drop))
            .inspect_err(|_| drop(fs::remove_file(&file)))
    }

    /// Whether it would help a directory that cannot be opened: its own copy is damaged, or has not been made yet.
    #[must_use]
    pub fn is_needed(&self) -> bool {
        let own = Base::heights_in(&self.dir).unwrap_or_default().pop().unwrap_or_default();
        own <= self.horizon.height
            && Base::open_if_sound(&Base::path_in(&self.dir, self.horizon.height)).is_none()
    }

    /// Makes it the base of a directory that is not open. The horizon must be that of the node's newest snapshot, so
    /// that no entry from before it is applied again.
    ///
    /// # Errors
    /// It is incomplete or damaged, the directory is in use, or an I/O error occurs.
    pub fn install(&self) -> Result<(), ChainError> {
        let (dir, to) = (
            DataDir::open(&self.dir).map_err(StoreError::from)?,
            Base::path_in(&self.dir, self.horizon.height),
        );
        self.check(
            &self.open().ok_or_else(|| ChainError::unfit(&self.path(), "is not the horizon's base"))?,
        )?;
        dir.raise_format(SEGMENTS_FORMAT).map_err(StoreError::from)?;
        if !to.exists() {
            // The saved state tree may need blocks below the new base. The base and the snapshot make a new index.
            DiskIndex::create_share(&dir.index_path(), 1)?;
        }
        fs::rename(self.path(), &to).map_err(|error| LogError::io(&to, error))?;
        Ok(sync_dir(&self.dir).map_err(|error| LogError::atomic(&self.dir, error))?)
    }
}
