//! Files on Unix.

use std::fs::{self, DirBuilder, File, Metadata, OpenOptions, Permissions};
use std::io;
pub(crate) use std::os::unix::fs::FileExt;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::Path;

/// Sets the mode of the file that the options may create.
pub(crate) fn with_mode(options: &mut OpenOptions, mode: u32) -> &mut OpenOptions {
    options.mode(mode)
}

/// `None` if the path cannot be examined.
pub(crate) fn mode(path: &Path) -> Option<u32> {
    path.metadata().ok().map(|metadata| metadata.mode())
}

/// Removes the permissions that are not allowed, if this user may.
pub(crate) fn limit_mode(path: &Path, allowed: u32) {
    let excess = 0o777 & !allowed;
    if let Some(mode) = mode(path).filter(|mode| mode & excess != 0)
        && let Err(error) = fs::set_permissions(path, Permissions::from_mode(mode & !excess))
    {
        tracing::debug!(path = %path.display(), %error, "cannot change the mode");
    }
}

pub(crate) fn create_dir(path: &Path, mode: u32) -> io::Result<()> {
    DirBuilder::new().mode(mode).create(path)
}

/// The mode of a file, if it gives access to anyone but the owner.
pub(crate) fn shared_mode(file: &File) -> io::Result<Option<u32>> {
    Ok(Some(file.metadata()?.mode() & 0o777).filter(|mode| mode & 0o077 != 0))
}

pub(crate) fn make_private(file: &File) -> io::Result<()> {
    file.set_permissions(Permissions::from_mode(0o600))
}

/// Syncs a file that is not open.
pub(crate) fn sync_file(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()
}

/// Syncs the content of a file that is open only for reading.
pub(crate) fn sync_reader(file: &File, _path: &Path) -> io::Result<()> {
    file.sync_data()
}

/// The space that a file takes on the disk, which is less than its length if it is sparse.
pub(crate) fn allocated_bytes(file: &Metadata) -> u64 {
    512 * file.blocks()
}

/// Whether the disk itself has failed. `ErrorKind` has no variant for that.
pub fn is_disk_failure(error: &io::Error) -> bool {
    const EIO: i32 = 5;
    error.raw_os_error() == Some(EIO)
}
