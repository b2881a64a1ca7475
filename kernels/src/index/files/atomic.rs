//! Replaces a file atomically: writes a temporary file beside it, syncs that if the volume can, and renames it.

use std::fs::{self, File, Permissions};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use super::file::require_little_endian;
use crate::index::IndexError;
use crate::platform::files::{Directory, ignore_unsupported, replace, sync_file};
use crate::platform::leftovers::{TEMPORARY_PREFIX, claim_file, remove_abandoned};

/// The next content of a path. It is deleted unless it is committed.
pub(super) struct StagedFile {
    pub(super) file: File,
    temporary: PathBuf,
    path: PathBuf,
}

impl StagedFile {
    /// An empty file. Without `permissions`, it has those of any new file.
    pub(super) fn create(path: &Path, permissions: Option<Permissions>) -> Result<Self, IndexError> {
        let create = || {
            require_little_endian()?;
            remove_abandoned(folder_of(path));
            let (file, temporary) = create_temporary(folder_of(path))?;
            let staged = Self { file, temporary, path: path.to_owned() };
            claim_file(&staged.file);
            if let Some(permissions) = permissions {
                staged.file.set_permissions(permissions)?;
            }
            Ok(staged)
        };
        create().map_err(|error| IndexError::saving(path, error))
    }

    /// Writes and syncs the content.
    pub(super) fn fill<T>(&self, write: impl FnOnce(&File) -> io::Result<T>) -> Result<T, IndexError> {
        let written = write(&self.file).map_err(|error| self.failed(error))?;
        ignore_unsupported(sync_file(&self.file)).map_err(|error| self.failed(error))?;
        Ok(written)
    }

    pub(super) fn permissions(&self) -> Result<Permissions, IndexError> {
        Ok(self.file.metadata().map_err(|error| self.failed(error))?.permissions())
    }

    pub(super) fn commit(self) -> Result<(), IndexError> {
        let commit = || {
            replace(&self.temporary, &self.path)?;
            // A clone of the handle would keep the claim.
            let _ = self.file.unlock();
            ignore_unsupported(Directory::open(folder_of(&self.path))?.sync())
        };
        commit().map_err(|error| self.failed(error))
    }

    fn failed(&self, error: io::Error) -> IndexError {
        IndexError::saving(&self.path, error)
    }
}

impl Drop for StagedFile {
    fn drop(&mut self) {
        // After a commit, no file has this name.
        let _ = fs::remove_file(&self.temporary);
    }
}

fn folder_of(path: &Path) -> &Path {
    path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

fn create_temporary(folder: &Path) -> io::Result<(File, PathBuf)> {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    loop {
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        let path = folder.join(format!("{TEMPORARY_PREFIX}{}.{number}", std::process::id()));
        match File::create_new(&path) {
            // Left by a crashed process that had the same id.
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            created => return created.map(|file| (file, path)),
        }
    }
}
