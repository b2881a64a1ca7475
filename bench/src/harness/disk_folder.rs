//! Temporary directories on a real disk, because fsync on tmpfs costs nothing.

use std::io;
use std::path::Path;

use tempfile::TempDir;

/// Where temporary files are kept on a disk, by custom.
const KEPT: &str = "/var/tmp";

/// A new folder in the directory for temporary files or, where that is in memory, in `/var/tmp`.
pub(crate) fn disk_folder() -> io::Result<TempDir> {
    let usual = std::env::temp_dir();
    let parent = if is_in_memory(&usual)? { Path::new(KEPT) } else { &usual };
    // The name tells a user what a killed run has left behind.
    TempDir::with_prefix_in("tensor-bench-", parent)
}

fn is_in_memory(path: &Path) -> io::Result<bool> {
    // The number of tmpfs.
    Ok(rustix::fs::statfs(path)?.f_type == 0x0102_1994)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_in_memory_is_known() {
        assert!(!is_in_memory(Path::new("/proc")).unwrap());
        if Path::new("/dev/shm").exists() {
            assert!(is_in_memory(Path::new("/dev/shm")).unwrap());
        }
    }
}
