//! Opens an index's files, and loads or maps their parts. A mapped file is checked for changes, because overwriting it
//! would alter the results and truncating it would kill the process.

use std::fs::{File, Metadata};
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::UNIX_EPOCH;

use super::checked_range::CheckedRange;
use crate::platform::aligned::AlignedBuf;
use crate::types::{Bytes, KernelError};

/// The first bytes of both kinds of file hold the checksums of the index.
const HEAD_BYTES: u64 = 128;

/// How the parts of a file are read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Access {
    Load,
    Map,
}

/// A file, and what it was like when it was opened. The handle stays with this content if the path is given to another.
#[derive(Debug)]
pub(super) struct OpenFile {
    pub(super) handle: File,
    path: PathBuf,
    access: Access,
    len: u64,
    /// The modification time at which the content was last known to be unchanged.
    modified: AtomicU64,
    /// What is verified if that time changes. It must cover every mapped part.
    ranges: Vec<CheckedRange>,
    /// Once a part is mapped, the first bytes as they are and as they were. They tell two indexes of one size and one
    /// time apart, as `cp -p` or a coarse clock can leave them.
    head: Option<(Bytes, Vec<u8>)>,
    /// Never cleared, since a call may have cached what it read from the other content.
    has_changed: AtomicBool,
}

impl OpenFile {
    pub(super) fn new(handle: File, path: &Path, access: Access) -> io::Result<Self> {
        let metadata = handle.metadata()?;
        Ok(Self {
            handle,
            path: path.to_owned(),
            access,
            len: metadata.len(),
            modified: AtomicU64::new(modified_nanos(&metadata)),
            ranges: Vec::new(),
            head: None,
            has_changed: AtomicBool::new(false),
        })
    }

    /// Adds a range to those that are verified if the modification time changes.
    pub(super) fn watch(&mut self, range: CheckedRange) {
        self.ranges.push(range);
    }

    /// `len` bytes from `offset` on, which the file has. Loading moves the position of the handle. The caller
    /// must also [`watch`](Self::watch) them.
    pub(in crate::index) fn part(&mut self, offset: u64, len: u64) -> io::Result<Bytes> {
        if len == 0 || self.access == Access::Load {
            let too_large = || {
                io::Error::new(io::ErrorKind::OutOfMemory, "it does not fit in memory unless it is mapped")
            };
            let mut bytes = AlignedBuf::try_zeroed(len as usize).ok_or_else(too_large)?;
            self.handle.seek(SeekFrom::Start(offset))?;
            self.handle.read_exact(&mut bytes)?;
            return Ok(Bytes::Memory(bytes));
        }

        if self.head.is_none() {
            let mut head = Vec::new();
            let position = self.handle.stream_position()?;
            self.handle.rewind()?;
            (&self.handle).take(HEAD_BYTES).read_to_end(&mut head)?;
            self.handle.seek(SeekFrom::Start(position))?;
            self.head = Some((Bytes::map(&self.handle, 0, head.len() as u64)?, head));
        }
        Bytes::map(&self.handle, offset, len)
    }

    fn check(&self) -> Result<(), KernelError> {
        if !self.has_changed.load(Relaxed) && self.is_unchanged().unwrap_or(false) {
            return Ok(());
        }
        self.has_changed.store(true, Relaxed);
        Err(KernelError::FileChanged { path: self.path.clone() })
    }

    fn is_unchanged(&self) -> io::Result<bool> {
        let metadata = self.handle.metadata()?;
        // The length comes first, because the head of an emptied file must not be read.
        if metadata.len() != self.len || self.head.as_ref().is_some_and(|(now, then)| now[..] != then[..]) {
            return Ok(false);
        }

        let modified = modified_nanos(&metadata);
        if modified == self.modified.load(Relaxed) {
            return Ok(true);
        }

        // `touch` changes only the time. Concurrent calls each verify, since a fork could inherit a held lock.
        for range in &self.ranges {
            if !range.is_intact(&self.handle)? {
                return Ok(false);
            }
        }
        self.modified.store(modified, Relaxed);
        Ok(true)
    }
}

/// The modification time in nanoseconds since 1970, modulo 2⁶⁴. It is 0 on a system that has none.
fn modified_nanos(metadata: &Metadata) -> u64 {
    match metadata.modified().unwrap_or(UNIX_EPOCH).duration_since(UNIX_EPOCH) {
        Ok(after) => after.as_nanos() as u64,
        Err(before) => (before.duration().as_nanos() as u64).wrapping_neg(),
    }
}

/// The files of which an index has mapped a part.
#[derive(Debug, Default, Clone)]
pub(in crate::index) struct MappedFiles(Vec<Arc<OpenFile>>);

impl MappedFiles {
    /// Closes the file if all its parts were loaded.
    pub(super) fn add(&mut self, file: OpenFile) {
        if file.head.is_some() {
            self.0.push(Arc::new(file));
        }
    }

    pub(in crate::index) fn check(&self) -> Result<(), KernelError> {
        self.0.iter().try_for_each(|file| file.check())
    }
}
