//! Syncing, and replacing a mapped file, which differ between Linux, macOS and Windows.
//!
//! `docs/reference/platforms.md` says what each system guarantees.

use std::fs::{self, File};
use std::io;
use std::path::Path;

/// What Windows returns for an operation that a volume does not have.
const ERROR_INVALID_FUNCTION: i32 = 1;

/// Makes the content and the metadata of a file durable.
///
/// On macOS the standard library only tries `F_FULLFSYNC`, which network shares refuse. This falls back to `fsync`.
pub fn sync_file(file: &File) -> io::Result<()> {
    match file.sync_all() {
        #[cfg(target_vendor = "apple")]
        Err(error) if is_unsupported(&error) => plain_fsync(file),
        synced => synced,
    }
}

#[cfg(target_vendor = "apple")]
#[expect(unsafe_code, reason = "the standard library has no plain fsync on this system")]
fn plain_fsync(file: &File) -> io::Result<()> {
    use std::os::fd::AsRawFd;

    // SAFETY: the call takes no pointer, and the descriptor is open while `file` is borrowed.
    while unsafe { libc::fsync(file.as_raw_fd()) } != 0 {
        let error = io::Error::last_os_error();
        if error.kind() != io::ErrorKind::Interrupted {
            return Err(error);
        }
    }
    Ok(())
}

/// Accepts that a volume has no sync, but not that a sync failed. This is for results and indexes, never for a ledger.
pub fn ignore_unsupported(synced: io::Result<()>) -> io::Result<()> {
    match synced {
        Err(error) if is_unsupported(&error) => Ok(()),
        synced => synced,
    }
}

/// Whether the error of a sync says that the volume has no such operation.
fn is_unsupported(error: &io::Error) -> bool {
    #[cfg(unix)]
    let codes = [libc::EINVAL, libc::ENOSYS, libc::ENOTSUP, libc::ENOTTY, libc::EOPNOTSUPP];
    #[cfg(not(unix))]
    let codes = {
        const ERROR_NOT_SUPPORTED: i32 = 50;
        [ERROR_INVALID_FUNCTION, ERROR_NOT_SUPPORTED]
    };
    error.raw_os_error().is_some_and(|code| codes.contains(&code))
}

/// A directory that is open for a sync.
#[derive(Debug)]
pub struct Directory(File);

impl Directory {
    /// Opens a directory.
    #[cfg(not(windows))]
    pub fn open(path: &Path) -> io::Result<Self> {
        File::open(path).map(Self)
    }

    /// Opens a directory. A flush needs one of the two rights to write, and in a drive's root users have only the
    /// second.
    #[cfg(windows)]
    pub fn open(path: &Path) -> io::Result<Self> {
        use std::os::windows::fs::OpenOptionsExt;

        const FILE_ADD_FILE: u32 = 2;
        const FILE_ADD_SUBDIRECTORY: u32 = 4;
        const FILE_FLAG_BACKUP_SEMANTICS: u32 = 0x0200_0000;
        let open =
            |right| File::options().access_mode(right).custom_flags(FILE_FLAG_BACKUP_SEMANTICS).open(path);
        open(FILE_ADD_FILE).or_else(|_| open(FILE_ADD_SUBDIRECTORY)).map(Self)
    }

    /// Makes the creations, renames and removals in it durable.
    pub fn sync(&self) -> io::Result<()> {
        match sync_file(&self.0) {
            // A network share has no such operation: its server decides when names are durable.
            Err(error) if cfg!(windows) && error.raw_os_error() == Some(ERROR_INVALID_FUNCTION) => Ok(()),
            synced => synced,
        }
    }
}

/// Renames a file over one that may be open or mapped. Handles and mappings keep the old content.
///
/// This is atomic, except where Windows refuses to replace a file that is in use. That file is then renamed first, and
/// a crash between the two renames leaves it as `NAME.replaced-…`.
pub fn replace(from: &Path, to: &Path) -> io::Result<()> {
    match fs::rename(from, to) {
        #[cfg(windows)]
        Err(error)
            if error.kind() == io::ErrorKind::PermissionDenied
                && fs::metadata(to).is_ok_and(|old| old.is_file() && !old.permissions().readonly()) =>
        {
            use std::hash::{BuildHasher, RandomState};

            let aside = to.with_added_extension(format!("replaced-{:016x}", RandomState::new().hash_one(to)));
            fs::rename(to, &aside)?;
            fs::rename(from, to).inspect_err(|_| drop(fs::rename(&aside, to)))?;
            remove_on_close(&aside)
        }
        renamed => renamed,
    }
}

/// `DeleteFile` may refuse a mapped file. This removes it when its last handle is closed.
#[cfg(windows)]
fn remove_on_close(path: &Path) -> io::Result<()> {
    use std::os::windows::fs::OpenOptionsExt;

    const DELETE: u32 = 0x0001_0000;
    const FILE_FLAG_DELETE_ON_CLOSE: u32 = 0x0400_0000;
    let opened = File::options().access_mode(DELETE).custom_flags(FILE_FLAG_DELETE_ON_CLOSE).open(path);
    opened.map(drop).map_err(|error| {
        let message =
            format!("the file was replaced, but its old content stays in {}: {error}", path.display());
        io::Error::new(error.kind(), message)
    })
}
