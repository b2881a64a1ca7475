//! What saving any kind of index does to the files that are at its path.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::Path;

use super::atomic::StagedFile;
use super::file::{BITS_MAGIC, Header, MAGIC, SPARSE_MAGIC};
use super::{codes_file, nodes_file};
use crate::index::IndexError;

/// Whether a file with these first bytes is an index of any kind.
#[must_use]
pub fn is_index(start: &[u8]) -> bool {
    [MAGIC, SPARSE_MAGIC, BITS_MAGIC].iter().any(|magic| start.starts_with(magic))
}

/// Saves an index that has no derived file.
pub(in crate::index) fn save(path: &Path, write: &dyn Fn(&File) -> io::Result<()>) -> Result<(), IndexError> {
    let staged = stage_index(path)?;
    staged.fill(write)?;
    remove_stale(path, None)?;
    staged.commit()
}

/// The file that will replace an index, with its permissions. It refuses to replace anything else.
pub(super) fn stage_index(path: &Path) -> Result<StagedFile, IndexError> {
    let start = start_of(path, MAGIC.len()).map_err(|error| IndexError::saving(path, error))?;
    if !start.is_empty() && !is_index(&start) {
        let message = "the file exists and is no index; choose another path, or delete it first";
        return Err(IndexError::saving(path, io::Error::new(io::ErrorKind::AlreadyExists, message)));
    }
    StagedFile::create(path, fs::metadata(path).ok().map(|old| old.permissions()))
}

/// Removes the codes and the nodes of any other index than the one with this header, because they reveal its rows. Any
/// other file of their names stays.
pub(super) fn remove_stale(index: &Path, header: Option<&Header>) -> Result<(), IndexError> {
    let derived = [
        (codes_file::path_of(index), codes_file::MAGIC, codes_file::INDEX_HEADER_AT),
        (nodes_file::path_of(index), nodes_file::MAGIC, nodes_file::INDEX_HEADER_AT),
    ];
    for (path, magic, header_at) in derived {
        let Ok(start) = start_of(&path, header_at + size_of::<Header>()) else { continue };
        let belongs = header.is_some_and(|header| start.ends_with(bytemuck::bytes_of(header)));
        if start.starts_with(&magic)
            && !belongs
            && let Err(error) = fs::remove_file(&path)
            && error.kind() != io::ErrorKind::NotFound
        {
            return Err(IndexError::Io { action: "remove", path, error });
        }
    }
    Ok(())
}

/// Up to `len` bytes. There are none if the path is no regular file.
fn start_of(path: &Path, len: usize) -> io::Result<Vec<u8>> {
    let mut start = Vec::new();
    if path.is_file() {
        File::open(path)?.take(len as u64).read_to_end(&mut start)?;
    }
    Ok(start)
}
