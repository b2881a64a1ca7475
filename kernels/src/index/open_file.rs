//! Opens an index's files. Small parts are loaded, and large ones are memory-mapped. A mapped file is checked for
//! changes, because overwriting it would alter the results and truncating it would kill the process.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::SystemTime;

use crate::platform::aligned::AlignedBuf;
use crate::types::{Bytes, KernelError};

/// [`Index::open`](super::Index::open) maps parts of this many bytes or more.
pub(super) const MIN_MAPPED_BYTES: u64 = 256 << 20;
/// The same limit for a caller that maps parts of any size.
pub(super) const MAP_ALL: u64 = 0;
/// The first bytes of both kinds of file hold the checksums of the index.
const HEAD_BYTES: u64 = 128;

/// A file, and what it was like when it was opened. The handle stays with this content if the path is given to another.
#[derive(Debug)]
pub(super) struct OpenFile {
    pub(super) handle: File,
    path: PathBuf,
    maps_from: u64,
    stamp: FileStamp,
    /// Once a part is mapped, the first bytes as they are and as they were. They tell two indexes of one size and one
    /// time apart, as `cp -p` or a coarse clock can leave them.
    head: Option<(Bytes, Vec<u8>)>,
    /// Never cleared, since a call may have cached what it read from the other content.
    has_changed: AtomicBool,
}

impl OpenFile {
    /// Parts of fewer than `maps_from` bytes will be loaded.
    pub(super) fn new(handle: File, path: &Path, maps_from: u64) -> io::Result<Self> {
        let stamp = FileStamp::of(&handle)?;
        let path = path.to_owned();
        Ok(Self { handle, path, maps_from, stamp, head: None, has_changed: AtomicBool::new(false) })
    }

    /// `len` bytes from `offset` on, which the file has. This may move the position of the handle.
    pub(super) fn part(&mut self, offset: u64, len: u64) -> io::Result<Bytes> {
        let is_small = len == 0 || len < self.maps_from;
        if is_small && let Some(mut bytes) = AlignedBuf::try_zeroed(len as usize) {
            self.handle.seek(SeekFrom::Start(offset))?;
            self.handle.read_exact(&mut bytes)?;
            return Ok(Bytes::Memory(bytes));
        }

        if self.head.is_none() {
            let mut head = Vec::new();
            self.handle.rewind()?;
            (&self.handle).take(HEAD_BYTES).read_to_end(&mut head)?;
            self.head = Some((Bytes::map(&self.handle, 0, head.len() as u64)?, head));
        }
        Bytes::map(&self.handle, offset, len)
    }

    fn check(&self) -> Result<(), KernelError> {
        // The length comes first, because the head of an emptied file must not be touched.
        if !self.has_changed.load(Relaxed)
            && FileStamp::of(&self.handle).is_ok_and(|now| now == self.stamp)
            && self.head.as_ref().is_none_or(|(now, then)| now[..] == then[..])
        {
            return Ok(());
        }
        self.has_changed.store(true, Relaxed);
        Err(KernelError::FileChanged { path: self.path.clone() })
    }
}

/// The metadata that a write to a file changes.
#[derive(Debug, PartialEq, Eq)]
struct FileStamp {
    len: u64,
    modified: Option<SystemTime>,
}

impl FileStamp {
    fn of(file: &File) -> io::Result<Self> {
        let metadata = file.metadata()?;
        Ok(Self { len: metadata.len(), modified: metadata.modified().ok() })
    }
}

/// The files of which an index has mapped a part.
#[derive(Debug, Default)]
pub(super) struct MappedFiles(Vec<OpenFile>);

impl MappedFiles {
    /// Closes the file if all its parts were loaded.
    pub(super) fn add(&mut self, file: OpenFile) {
        if file.head.is_some() {
            self.0.push(file);
        }
    }

    pub(super) fn check(&self) -> Result<(), KernelError> {
        self.0.iter().try_for_each(OpenFile::check)
    }
}
