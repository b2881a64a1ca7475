//! The store's directory: a lock, one file that is appended to and sometimes rewritten, and the mark of a drain.

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use tensor_chain::atomic_io::{AtomicWriter, settle_data_dir, sweep_orphans};
use tensor_chain::log::HeldFile;

use super::{StoreError, frames};

pub(super) const FILE_NAME: &str = "store.log";
/// An empty file. It is not a record, because an export must not carry it to another node.
const DRAINED_NAME: &str = "drained";

/// The exclusive right to write to a store's directory.
#[derive(Debug)]
pub(super) struct Directory {
    file: PathBuf,
    _lock: File,
}

impl Directory {
    /// Creates `dir` if needed, locks it, and removes what an interrupted rewrite left.
    pub(super) fn lock(dir: &Path) -> Result<Self, StoreError> {
        settle_data_dir(dir).map_err(StoreError::io(dir))?;
        let lock = File::open(dir).map_err(StoreError::io(dir))?;
        match lock.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => return Err(StoreError::Locked(dir.to_owned())),
            Err(TryLockError::Error(error)) => return Err(StoreError::io(dir)(error)),
        }
        sweep_orphans(dir).map_err(StoreError::io(dir))?;
        Ok(Self { file: dir.join(FILE_NAME), _lock: lock })
    }

    /// Atomically replaces the file.
    pub(super) fn replace(&self, image: &[u8]) -> Result<(), StoreError> {
        let mut writer = AtomicWriter::for_data(&self.file).map_err(StoreError::io(&self.file))?;
        writer.write_all(image).map_err(StoreError::io(&self.file))?;
        writer.commit().map_err(StoreError::io(&self.file))
    }

    pub(super) fn is_drained(&self) -> Result<bool, StoreError> {
        let mark = self.file.with_file_name(DRAINED_NAME);
        mark.try_exists().map_err(StoreError::io(&mark))
    }

    /// Opens the file for appending. It is flushed first: a killed process may have left its last commit in the cache.
    fn open_file(&self) -> Result<(File, u64), StoreError> {
        let open = || -> io::Result<_> {
            let file = OpenOptions::new().append(true).open(&self.file)?;
            file.sync_data()?;
            let length = file.metadata()?.len();
            Ok((file, length))
        };
        open().map_err(StoreError::io(&self.file))
    }
}

/// The content of the store's file in `dir`, if there is one.
pub(super) fn read(dir: &Path) -> Result<Option<Vec<u8>>, StoreError> {
    let path = dir.join(FILE_NAME);
    match fs::read(&path) {
        Ok(bytes) => Ok(Some(bytes)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(StoreError::io(&path)(error)),
    }
}

/// The open file.
#[derive(Debug)]
pub(super) struct Log {
    directory: Directory,
    file: File,
    length: u64,
}

impl Log {
    pub(super) fn open(directory: Directory) -> Result<Self, StoreError> {
        let (file, length) = directory.open_file()?;
        Ok(Self { directory, file, length })
    }

    pub(super) const fn length(&self) -> u64 {
        self.length
    }

    pub(super) fn held_file(&self) -> HeldFile {
        let path = self.directory.file.clone();
        HeldFile { path, min_len: self.length, handle: self.file.metadata().ok() }
    }

    /// Appends one frame and flushes it.
    pub(super) fn append(&mut self, payload: &[u8]) -> Result<(), StoreError> {
        let frame = frames::frame(self.length, payload)?;
        let flushed = self.file.write_all(&frame).and_then(|()| self.file.sync_data());
        flushed.map_err(StoreError::io(&self.directory.file))?;
        self.length += frame.len() as u64;
        Ok(())
    }

    /// Records in the header that every frame is whole, so that no later damage passes for a torn write. The header
    /// lies within one sector, which a disk writes whole or not at all.
    pub(super) fn seal(&self) -> Result<(), StoreError> {
        let seal = || -> io::Result<()> {
            let mut file = OpenOptions::new().write(true).open(&self.directory.file)?;
            file.write_all(&frames::header(self.length))?;
            file.sync_data()
        };
        seal().map_err(StoreError::io(&self.directory.file))
    }

    /// Atomically replaces the content, and continues after it.
    pub(super) fn rewrite(&mut self, image: &[u8]) -> Result<(), StoreError> {
        self.directory.replace(image)?;
        (self.file, self.length) = self.directory.open_file()?;
        Ok(())
    }

    /// Only setting the mark is flushed: one that comes back after a crash loses no write.
    pub(super) fn set_drained(&self, drained: bool) -> Result<(), StoreError> {
        let mark = self.directory.file.with_file_name(DRAINED_NAME);
        match (self.directory.is_drained()?, drained) {
            (_, true) => {
                let writer = AtomicWriter::new(&mark).map_err(StoreError::io(&mark))?;
                writer.commit().map_err(StoreError::io(&mark))
            }
            (true, false) => fs::remove_file(&mark).map_err(StoreError::io(&mark)),
            (false, false) => Ok(()),
        }
    }

    /// Makes appends fail, as a broken disk would.
    #[cfg(test)]
    pub(super) fn make_read_only(&mut self) {
        self.file = File::open(&self.directory.file).unwrap();
    }
}
