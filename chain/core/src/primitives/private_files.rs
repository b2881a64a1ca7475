//! Keeps the files with a chain's data from other users.
//!
//! Data is for its owner. The group shares it only in a folder that grants the group something and others nothing,
//! because no default gives that mode. Windows has no modes: a file inherits the access rights of its folder.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use super::atomic_io::{Result, above, create_dir_with_mode, settle_dir};
use super::platform;

const OWNER: u32 = 0o700;
const GROUP: u32 = 0o070;
const OTHERS: u32 = 0o007;
const READ_WRITE: u32 = 0o666;

/// The permissions that data in a folder may have.
fn allowed_in(dir: &Path) -> u32 {
    match platform::mode(dir) {
        Some(mode) if mode & OTHERS == 0 => OWNER | mode & GROUP,
        _ => OWNER,
    }
}

/// The mode of a new file with data.
pub(super) fn file_mode(path: &Path) -> u32 {
    allowed_in(above(path)) & READ_WRITE
}

/// Like [`File::create`], for a file with data.
pub(crate) fn create_data_file(path: &Path) -> io::Result<File> {
    platform::with_mode(File::options().write(true).create(true).truncate(true), file_mode(path)).open(path)
}

/// Opens a file with data for appending, and creates it if there is none.
pub(crate) fn append_to_data_file(path: &Path) -> io::Result<File> {
    platform::with_mode(File::options().append(true).create(true), file_mode(path)).open(path)
}

/// Like [`settle_dir`], for a folder with data within a data directory.
///
/// # Errors
/// The folder cannot be created or synced.
pub fn settle_data_dir(dir: &Path) -> Result<()> {
    create_dir_with_mode(dir, allowed_in(above(dir)))?;
    restrict(dir);
    settle_dir(dir)
}

/// Takes from a file or folder what its own folder does not allow to data. One that belongs to another user stays.
pub(crate) fn restrict(path: &Path) {
    platform::limit_mode(path, allowed_in(above(path)));
}

/// Makes a data directory that is open to other users private. Its entries too, because a mount point may belong to
/// another user. `key` keeps its mode, so that a key which others could read is still refused.
pub(crate) fn close_to_others(dir: &Path, key: &Path) {
    if platform::mode(dir).is_some_and(|mode| mode & OTHERS != 0) {
        let entries = fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path());
        entries.filter(|entry| entry != key).for_each(|entry| restrict(&entry));
        platform::limit_mode(dir, OWNER);
    }
}
