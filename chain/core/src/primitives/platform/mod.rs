//! The file operations that differ between Unix and Windows.
//!
//! The standard library covers two more. It locks a file with `flock` or `LockFileEx`; the second also bars reads, so
//! only the empty file `LOCK` is ever locked. And it renames over an open file atomically or fails, which is what the
//! ledger needs.

#[cfg(unix)]
mod unix;
#[cfg(windows)]
mod windows;

pub(crate) use tensor_kernels::internal::files::Directory;
#[cfg(unix)]
pub use unix::*;
#[cfg(windows)]
pub use windows::*;
