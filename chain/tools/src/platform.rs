//! What differs between Unix and Windows: standard streams, the identity of files, write access and volumes.

#[cfg(unix)]
pub(crate) use unix::*;
#[cfg(windows)]
pub(crate) use windows::*;

#[cfg(unix)]
mod unix {
    use std::fs::File;
    use std::io;
    use std::os::fd::AsFd;
    use std::os::unix::fs::MetadataExt;
    use std::path::Path;

    use rustix::fs::{Access, access};

    /// Another handle of a standard stream, without its buffer and lock.
    pub(crate) fn duplicate(stream: impl AsFd) -> io::Result<File> {
        stream.as_fd().try_clone_to_owned().map(File::from)
    }

    /// A value that is equal for all names of one file or directory. `-` is stdin.
    pub(crate) fn identity(path: &Path) -> Option<(u64, u64)> {
        let path = if path == Path::new("-") { Path::new("/dev/stdin") } else { path };
        path.metadata().ok().map(|file| (file.dev(), file.ino()))
    }

    /// Whether a path exists and may not be written. The mode is checked too, so that even root leaves a directory
    /// alone that was made read-only.
    pub(crate) fn refuses_writes(path: &Path) -> bool {
        path.metadata()
            .is_ok_and(|found| found.permissions().readonly() || access(path, Access::WRITE_OK).is_err())
    }

    /// The bytes that may still be written to a folder's volume.
    pub(crate) fn free_space(folder: &Path) -> Option<u64> {
        rustix::fs::statvfs(folder).ok().map(|volume| volume.f_bavail.saturating_mul(volume.f_frsize))
    }

    /// Whether the files of a folder take memory instead of disk space.
    #[cfg(target_os = "linux")]
    pub(crate) fn is_in_memory(folder: &Path) -> bool {
        const TMPFS_MAGIC: u32 = 0x0102_1994;
        const RAMFS_MAGIC: u32 = 0x8584_58f6;

        rustix::fs::statfs(folder)
            .is_ok_and(|volume| matches!(volume.f_type as u32, TMPFS_MAGIC | RAMFS_MAGIC))
    }

    #[cfg(not(target_os = "linux"))]
    pub(crate) const fn is_in_memory(_folder: &Path) -> bool {
        false
    }

    /// Whether a lock on a file of this folder is known not to bar its other handles, as it does on SMB volumes.
    #[cfg(target_os = "linux")]
    pub(crate) fn has_advisory_locks(folder: &Path) -> bool {
        const CIFS_MAGIC: u32 = 0xff53_4d42;
        const SMB2_MAGIC: u32 = 0xfe53_4d42;

        rustix::fs::statfs(folder)
            .is_ok_and(|volume| !matches!(volume.f_type as u32, CIFS_MAGIC | SMB2_MAGIC))
    }

    #[cfg(not(target_os = "linux"))]
    pub(crate) const fn has_advisory_locks(_folder: &Path) -> bool {
        false
    }
}

#[cfg(windows)]
mod windows {
    use std::fs::File;
    use std::io::{self, ErrorKind};
    use std::os::windows::io::AsHandle;
    use std::path::Path;

    use same_file::Handle;
    use tensor_kernels::internal::files::Directory;

    pub(crate) fn duplicate(stream: impl AsHandle) -> io::Result<File> {
        stream.as_handle().try_clone_to_owned().map(File::from)
    }

    pub(crate) fn identity(path: &Path) -> Option<Handle> {
        if path == Path::new("-") { Handle::stdin() } else { Handle::from_path(path) }.ok()
    }

    pub(crate) const fn is_in_memory(_folder: &Path) -> bool {
        false
    }

    pub(crate) const fn has_advisory_locks(_folder: &Path) -> bool {
        false
    }

    pub(crate) const fn free_space(_folder: &Path) -> Option<u64> {
        None
    }

    /// Only opening shows what the access control list allows, and a directory's read-only attribute bars nothing.
    pub(crate) fn refuses_writes(path: &Path) -> bool {
        let error = if path.is_dir() {
            Directory::open(path).err()
        } else {
            File::options().write(true).open(path).err()
        };
        error.is_some_and(|error| {
            matches!(error.kind(), ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem)
        })
    }
}
