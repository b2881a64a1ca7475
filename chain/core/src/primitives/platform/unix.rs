//! Files on Unix.

use std::fs::{DirBuilder, File, Metadata, Permissions};
use std::io;
pub(crate) use std::os::unix::fs::FileExt;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::Path;

/// Creates a file that must not exist yet, for writing.
pub(crate) fn create_file(path: &Path, mode: u32) -> io::Result<File> {
    File::options().write(true).create_new(true).mode(mode).open(path)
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
