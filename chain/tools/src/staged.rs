//! Replaces a result file atomically. Unlike a ledger's files, a result is also written to a volume that cannot sync.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use tensor_chain::atomic_io::AtomicIoError;
use tensor_kernels::files::{Directory, ignore_unsupported, replace, sync_file};

use crate::interrupt::Temporary;

/// A file that is being written under a temporary name. An error or Ctrl-C removes it and leaves the target unchanged.
pub(crate) struct Staged {
    target: PathBuf,
    file: File,
    temporary: Temporary,
}

impl Staged {
    /// Creates the temporary file. `target` is absolute, and is not a symbolic link.
    pub(crate) fn new(target: PathBuf) -> io::Result<Self> {
        let (file, temporary) = Temporary::beside(&target, |path| File::create_new(path))?;
        if let Ok(existing) = fs::metadata(&target) {
            // A private file stays private.
            fs::set_permissions(temporary.path(), existing.permissions())?;
        }
        Ok(Self { target, file, temporary })
    }

    pub(crate) fn target(&self) -> &Path {
        &self.target
    }

    pub(crate) const fn file(&self) -> &File {
        &self.file
    }

    /// Another handle of the temporary file, with a position of its own.
    pub(crate) fn reopen(&self) -> io::Result<File> {
        File::options().read(true).write(true).open(self.temporary.path())
    }

    /// Syncs the file and renames it to the target.
    pub(crate) fn commit(self) -> Result<(), AtomicIoError> {
        ignore_unsupported(sync_file(&self.file)).map_err(AtomicIoError::Fsync)?;
        replace(self.temporary.path(), &self.target)?;
        self.target.parent().map_or(Ok(()), sync_result_dir)
    }
}

/// Syncs the directory of a result, if its volume can.
pub(crate) fn sync_result_dir(dir: &Path) -> Result<(), AtomicIoError> {
    ignore_unsupported(Directory::open(dir)?.sync()).map_err(AtomicIoError::Fsync)
}
