//! Files on Windows. They have no modes: a new file or directory inherits the access control list of its parent.

use std::fs::{self, File, Metadata, OpenOptions};
use std::io::{self, Read, Write};
use std::os::windows::fs::FileExt as _;
use std::path::Path;

/// Positioned reads and writes. Each call names its offset, so threads can share a handle.
///
/// Unlike on Unix they move the handle's cursor, so a sequential read or write after them must seek first.
pub(crate) trait FileExt {
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize>;
    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()>;
    fn write_all_at(&self, bytes: &[u8], offset: u64) -> io::Result<()>;
}

impl FileExt for File {
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        self.seek_read(buffer, offset)
    }

    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        Cursor { file: self, offset }.read_exact(buffer)
    }

    fn write_all_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        Cursor { file: self, offset }.write_all(bytes)
    }
}

/// A position that no other thread moves between the parts of a read or write.
struct Cursor<'a> {
    file: &'a File,
    offset: u64,
}

impl Read for Cursor<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.file.seek_read(buffer, self.offset).inspect(|&len| self.offset += len as u64)
    }
}

impl Write for Cursor<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file.seek_write(bytes, self.offset).inspect(|&len| self.offset += len as u64)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

pub(crate) fn with_mode(options: &mut OpenOptions, _mode: u32) -> &mut OpenOptions {
    options
}

pub(crate) fn mode(_path: &Path) -> Option<u32> {
    None
}

pub(crate) fn limit_mode(_path: &Path, _allowed: u32) {}

pub(crate) fn create_dir(path: &Path, _mode: u32) -> io::Result<()> {
    fs::create_dir(path)
}

pub(crate) fn shared_mode(_file: &File) -> io::Result<Option<u32>> {
    Ok(None)
}

pub(crate) fn make_private(_file: &File) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

/// `FlushFileBuffers` needs a handle with write access.
pub(crate) fn sync_file(path: &Path) -> io::Result<()> {
    File::options().write(true).open(path)?.sync_all()
}

pub(crate) fn sync_reader(_file: &File, path: &Path) -> io::Result<()> {
    sync_file(path)
}

/// A file is sparse only on request, and the ledger makes none.
pub(crate) fn allocated_bytes(file: &Metadata) -> u64 {
    file.len()
}

/// Whether the disk itself has failed. `ErrorKind` has no variant for that.
pub fn is_disk_failure(error: &io::Error) -> bool {
    const ERROR_CRC: i32 = 23;
    const ERROR_WRITE_FAULT: i32 = 29;
    const ERROR_READ_FAULT: i32 = 30;
    const ERROR_IO_DEVICE: i32 = 1117;
    matches!(error.raw_os_error(), Some(ERROR_CRC | ERROR_WRITE_FAULT | ERROR_READ_FAULT | ERROR_IO_DEVICE))
}
