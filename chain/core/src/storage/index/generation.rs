//! Which directory holds the database of an index.
//!
//! fjall gives no guarantee of when replaced values leave its journal and tables. To erase them, the entries are copied
//! to a new database: the next generation. The first is the index directory itself, and later ones are its
//! subdirectories `1`, `2` and so on. The file `CURRENT` names the one in use.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use crate::primitives::atomic_io::atomic_write;

const CURRENT: &str = "CURRENT";

/// The generation in use. If the file is damaged, that is an empty one, and the index is rebuilt.
pub(super) fn current(dir: &Path) -> io::Result<u64> {
    match fs::read(dir.join(CURRENT)) {
        Ok(text) => Ok(String::from_utf8_lossy(&text).parse().unwrap_or(0)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(0),
        Err(error) => Err(error),
    }
}

pub(super) fn path(dir: &Path, generation: u64) -> PathBuf {
    if generation == 0 { dir.to_owned() } else { dir.join(generation.to_string()) }
}

pub(super) fn switch_to(dir: &Path, generation: u64) -> io::Result<()> {
    Ok(atomic_write(dir.join(CURRENT), generation.to_string().as_bytes())?)
}

/// Removes what an interrupted copy or switch has left of other generations.
pub(super) fn remove_others(dir: &Path, generation: u64) -> io::Result<()> {
    for entry in fs::read_dir(dir).into_iter().flatten() {
        let entry = entry?;
        let name = entry.file_name();
        if name.to_str().and_then(|name| name.parse().ok()).unwrap_or(0) != generation && name != CURRENT {
            match entry.file_type()?.is_dir() {
                true => fs::remove_dir_all(entry.path())?,
                false => fs::remove_file(entry.path())?,
            }
        }
    }
    Ok(())
}
