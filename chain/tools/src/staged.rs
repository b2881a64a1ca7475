//! Replaces a result file atomically. Unlike a ledger's files, a result is also written to a volume that cannot sync.

use std::fs::{self, File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};

use tensor_chain::atomic_io::AtomicIoError;
use tensor_kernels::internal::files::{Directory, ignore_unsupported, replace, sync_file};

use crate::interrupt::Temporary;
use crate::platform::has_advisory_locks;

/// A file that is being written under a temporary name. An error or Ctrl-C removes it and leaves the target unchanged.
pub(crate) struct Staged {
    target: PathBuf,
    file: File,
    temporary: Temporary,
}

impl Staged {
    /// Creates the temporary file. `target` is absolute, and is not a symbolic link.
    pub(crate) fn new(target: PathBuf) -> io::Result<Self> {
        let (file, temporary) = create_temporary(&target)?;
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

/// Locks the file where that does not bar its other handles. By the lock, a later run tells the work of a live process
/// from what a killed one has left.
fn create_temporary(target: &Path) -> io::Result<(File, Temporary)> {
    let create = || Temporary::beside(target, |path| File::create_new(path));
    let Some(folder) = target.parent().filter(|folder| has_advisory_locks(folder)) else { return create() };
    remove_abandoned(folder, target);

    let (file, temporary) = create()?;
    if !matches!(file.try_lock(), Err(TryLockError::WouldBlock)) && temporary.path().exists() {
        return Ok((file, temporary));
    }

    // A run that began at the same moment took it for abandoned. Each run looks only once.
    let (file, temporary) = create()?;
    let _ = file.try_lock();
    Ok((file, temporary))
}

/// Removes the temporary files of killed runs for the same target. One that stays does no harm to this run.
fn remove_abandoned(folder: &Path, target: &Path) {
    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        if Temporary::is_name_beside(target, &entry.file_name())
            && entry.file_type().is_ok_and(|kind| kind.is_file())
            && let Ok(file) = File::options().write(true).open(entry.path())
            && file.try_lock().is_ok()
        {
            let _ = fs::remove_file(entry.path());
        }
    }
}

/// Syncs the directory of a result, if its volume can.
pub(crate) fn sync_result_dir(dir: &Path) -> Result<(), AtomicIoError> {
    ignore_unsupported(Directory::open(dir)?.sync()).map_err(AtomicIoError::Fsync)
}
