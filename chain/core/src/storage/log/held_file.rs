//! The files that an open log depends on. Through its handles it would not notice that one is removed or replaced.

use std::fs::Metadata;
use std::path::PathBuf;
use std::sync::PoisonError;

use super::{BlockLog, FileLog};

/// What the owner of a file expects to find at its path.
#[derive(Debug)]
pub struct HeldFile {
    /// Where the next start looks for it.
    pub path: PathBuf,
    /// The number of bytes that are known to have been written.
    pub min_len: u64,
    /// The metadata of the owner's handle, if it has one.
    pub handle: Option<Metadata>,
}

impl FileLog {
    /// The segments and the base, starting with the segment that is appended to.
    pub(crate) fn held_files(&self) -> Vec<HeldFile> {
        self.segments.keep_open();

        // A pruning replaces files under this lock.
        let writer = self.writer.lock().unwrap_or_else(PoisonError::into_inner);
        let mut files = vec![HeldFile {
            path: writer.segment.path.clone(),
            min_len: self.end() - writer.segment.bytes.start,
            handle: writer.medium.metadata(),
        }];
        files.extend(self.segments.base().map(|base| base.held_file()));
        files.extend(self.segments.closed_files());
        files
    }
}
