//! An unnamed temporary file that many threads write to and read from.

use std::fs::File;
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use bytemuck::Pod;

/// The system removes it when it is closed, even if the process is killed. Its errors name the folder.
#[derive(Debug)]
pub struct ScratchFile {
    file: File,
    folder: PathBuf,
    bytes: AtomicU64,
}

/// The place in a file of the items of ascending rows.
#[derive(Debug, Clone, Copy)]
pub struct Segment {
    pub first_row: u32,
    /// The number of items.
    pub len: usize,
    /// In bytes.
    pub offset: u64,
}

impl ScratchFile {
    pub fn new(folder: &Path) -> io::Result<Self> {
        let file = tempfile::tempfile_in(folder).map_err(|error| explained("create", folder, error))?;
        Ok(Self { file, folder: folder.to_owned(), bytes: AtomicU64::new(0) })
    }

    /// For mapping it.
    pub const fn file(&self) -> &File {
        &self.file
    }

    pub fn folder(&self) -> &Path {
        &self.folder
    }

    pub fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }

    /// Returns the offset of the items, in bytes.
    pub fn append<T: Pod>(&self, items: &[T]) -> io::Result<u64> {
        let offset = self.bytes.fetch_add(size_of_val(items) as u64, Ordering::Relaxed);
        self.write(offset, items)?;
        Ok(offset)
    }

    /// For a file whose layout is known in advance, and to which nothing is appended.
    pub fn write<T: Pod>(&self, offset: u64, items: &[T]) -> io::Result<()> {
        let mut cursor = Cursor { file: &self.file, offset };
        cursor.write_all(bytemuck::cast_slice(items)).map_err(|error| explained("write", &self.folder, error))
    }

    pub fn read<T: Pod>(&self, offset: u64, items: &mut [T]) -> io::Result<()> {
        let mut cursor = Cursor { file: &self.file, offset };
        cursor
            .read_exact(bytemuck::cast_slice_mut(items))
            .map_err(|error| explained("read", &self.folder, error))
    }

    pub fn append_segment<T: Pod>(&self, first_row: u32, items: &[T]) -> io::Result<Segment> {
        Ok(Segment { first_row, len: items.len(), offset: self.append(items)? })
    }

    pub fn read_segment<T: Pod>(&self, segment: &Segment) -> io::Result<Vec<T>> {
        let mut items = vec![T::zeroed(); segment.len];
        self.read(segment.offset, &mut items)?;
        Ok(items)
    }
}

/// Names the folder, and keeps the system's error as its source.
#[derive(Debug, thiserror::Error)]
#[error("cannot {verb} a scratch file in {folder}: {source}")]
struct ScratchError {
    verb: &'static str,
    folder: String,
    source: io::Error,
}

fn explained(verb: &'static str, folder: &Path, source: io::Error) -> io::Error {
    io::Error::new(source.kind(), ScratchError { verb, folder: folder.display().to_string(), source })
}

/// A position of its own in a shared file.
struct Cursor<'a> {
    file: &'a File,
    offset: u64,
}

impl Read for Cursor<'_> {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        read_at(self.file, bytes, &mut self.offset)
    }
}

/// Reads from an offset and advances that, whatever other threads do with the file.
pub(crate) fn read_at(file: &File, bytes: &mut [u8], offset: &mut u64) -> io::Result<usize> {
    #[cfg(unix)]
    let count = std::os::unix::fs::FileExt::read_at(file, bytes, *offset)?;
    #[cfg(windows)]
    let count = std::os::windows::fs::FileExt::seek_read(file, bytes, *offset)?;
    *offset += count as u64;
    Ok(count)
}

impl Write for Cursor<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        #[cfg(unix)]
        let count = std::os::unix::fs::FileExt::write_at(self.file, bytes, self.offset)?;
        #[cfg(windows)]
        let count = std::os::windows::fs::FileExt::seek_write(self.file, bytes, self.offset)?;
        self.offset += count as u64;
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn a_full_disk_is_named() {
        let file = File::options().write(true).open("/dev/full").unwrap();
        let scratch = ScratchFile { file, folder: "spill".into(), bytes: AtomicU64::new(0) };
        let error = scratch.append(&[1_u32]).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::StorageFull);
        assert!(error.to_string().starts_with("cannot write a scratch file in spill: No space"), "{error}");
    }
}
