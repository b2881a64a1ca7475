//! Replaces a file atomically: writes a temporary file beside it, syncs that if the volume can, and renames it.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use super::file::require_little_endian;
use crate::index::IndexError;
use crate::platform::files::{Directory, ignore_unsupported, replace, sync_file};
use crate::platform::leftovers::{TEMPORARY_PREFIX, claim_file, remove_abandoned};

pub(in crate::index) fn save<T>(
    path: &Path,
    write: &dyn Fn(&File) -> io::Result<T>,
) -> Result<T, IndexError> {
    let failed = |error| IndexError::Io { action: "save", path: path.to_owned(), error };
    require_little_endian().map_err(failed)?;
    replace_file(path, write).map_err(failed)
}

/// Atomically creates or replaces the file at `path`, keeping its permissions.
fn replace_file<T>(path: &Path, write: &dyn Fn(&File) -> io::Result<T>) -> io::Result<T> {
    let dir = path.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."));
    remove_abandoned(dir);
    let (file, temporary) = create_temporary(dir)?;
    claim_file(&file);

    let commit = || {
        if let Ok(old) = fs::metadata(path) {
            file.set_permissions(old.permissions())?;
        }
        let written = write(&file)?;
        ignore_unsupported(sync_file(&file))?;
        replace(&temporary, path).map(|()| written)
    };
    let written = commit().inspect_err(|_| drop(fs::remove_file(&temporary)))?;
    // A clone of the handle would keep the claim.
    let _ = file.unlock();

    ignore_unsupported(Directory::open(dir)?.sync())?;
    Ok(written)
}

fn create_temporary(dir: &Path) -> io::Result<(File, PathBuf)> {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    loop {
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        let path = dir.join(format!("{TEMPORARY_PREFIX}{}.{number}", std::process::id()));
        match File::create_new(&path) {
            // Left by a crashed process that had the same id.
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            created => return created.map(|file| (file, path)),
        }
    }
}
