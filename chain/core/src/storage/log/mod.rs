//! The block log: an append-only sequence of blocks, and the chain's source of truth.
//!
//! A log starts with the chain's parameters, followed by one frame per block at consecutive heights from genesis.
//! Payloads are opaque to this module. On disk, every byte is covered by a checksum, the log is cut into segments,
//! and a base can stand for its first blocks.

pub(crate) mod base;
#[cfg(test)]
mod damage_tests;
mod error;
#[cfg(test)]
mod failure_tests;
mod file;
mod file_changes;
mod frame;
mod held_file;
mod marker;
mod memory;
pub(crate) mod packed;
mod read_only;
mod reader;
pub(crate) mod records;
pub(crate) mod segments;
pub(crate) mod synced;

use std::fmt::Debug;
use std::ops::Range;
use std::sync::Arc;

#[doc(hidden)]
pub use base::{Base, BaseSignature, SignedDigest};
pub use error::{Damage, LogError, Poison};
pub use file::{FileLog, TornTail};
pub use frame::{MAX_PARAMS_BYTES, MAX_PAYLOAD_BYTES};
#[doc(hidden)]
pub use held_file::HeldFile;
pub use marker::CleanMarker;
pub(crate) use marker::FILE_NAME as MARKER_FILE_NAME;
pub use memory::MemoryLog;
#[doc(hidden)]
pub use packed::{HeldLog, PackedStart, PartialLog};
pub(crate) use read_only::ReadOnlyLog;
pub use reader::{FILE_NAME as LOG_FILE_NAME, Frames, LogReader, Tail};
#[doc(hidden)]
pub use records::DamagedRecords;

use crate::primitives::ids::{BlockHash, Height};

/// One block of the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Frame {
    /// Offset of the frame, as passed to [`BlockLog::read`].
    pub offset: u64,
    /// Offset of the next frame.
    pub end: u64,
    /// Its height.
    pub height: Height,
    /// The block's canonical bytes.
    pub payload: Vec<u8>,
}

/// Partial reads of stored blocks.
pub trait BlockBytes: Debug + Send + Sync {
    /// Reads a byte range from the payload of the block at `offset`. The block's checksum is not verified: the caller
    /// must have its own checksum for the range.
    ///
    /// # Errors
    /// The range is not in the log, or an I/O error occurs.
    fn read_part(&self, offset: u64, range: Range<u32>) -> Result<Vec<u8>, LogError>;

    /// Where the blocks that could not be read are noted, if this log can be repaired.
    #[doc(hidden)]
    fn damaged(&self) -> Option<&DamagedRecords> {
        None
    }

    /// The base that stands for the blocks below its height, if those are missing.
    #[doc(hidden)]
    fn base(&self) -> Option<Arc<Base>> {
        None
    }

    /// The files of the log, if it has any.
    #[doc(hidden)]
    fn files(&self) -> Option<&FileLog> {
        None
    }
}

/// An append-only sequence of blocks. Reads can run concurrently with appends.
pub trait BlockLog: BlockBytes {
    /// The parameters that the log was created with.
    fn params(&self) -> &[u8];

    /// Appends a block and returns its offset. The block is durable when this returns, as far as the storage guarantees
    /// it. After a failed write or sync, nothing is retried and the log accepts no more blocks.
    ///
    /// # Errors
    /// The height is not the next one, the payload exceeds [`MAX_PAYLOAD_BYTES`], or an I/O error occurs. The block is
    /// then not part of the log.
    fn append(&self, height: Height, payload: &[u8]) -> Result<u64, LogError>;

    /// Like [`append`](Self::append), but the block is durable only after the next [`sync`](Self::sync).
    ///
    /// # Errors
    /// Same as [`append`](Self::append).
    fn append_unsynced(&self, height: Height, payload: &[u8]) -> Result<u64, LogError>;

    /// Makes all appended blocks durable.
    ///
    /// # Errors
    /// An earlier write failed, or an I/O error occurs, after which the log accepts no more blocks.
    fn sync(&self) -> Result<(), LogError>;

    /// The block at an offset.
    ///
    /// # Errors
    /// No block starts at the offset, the block is corrupt, or an I/O error occurs.
    fn read(&self, offset: u64) -> Result<Frame, LogError>;

    /// Offset of the first block, even if there is none yet.
    fn start(&self) -> u64;

    /// Offset of the next block to be appended. On disk, this is the length of the log in bytes.
    fn end(&self) -> u64;

    /// Height of the last block; `None` before genesis.
    fn tip(&self) -> Option<Height>;

    /// Records a clean shutdown, with the hash of the last block. The next append removes that record.
    ///
    /// # Errors
    /// An earlier append failed, or an I/O error occurs.
    fn close(&self, tip_hash: BlockHash) -> Result<(), LogError>;
}

/// An iterator over a log's blocks, from an offset to the end of the log at the time it was created. Stops after an
/// error.
#[derive(Debug)]
pub struct Scan<'l> {
    log: &'l dyn BlockLog,
    next: u64,
    end: u64,
}

impl<'l> Scan<'l> {
    /// Scans from the offset `from`, which must be the start of a block.
    #[must_use]
    pub fn new(log: &'l dyn BlockLog, from: u64) -> Self {
        Self { log, next: from, end: log.end() }
    }
}

impl Iterator for Scan<'_> {
    type Item = Result<Frame, LogError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.next >= self.end {
            return None;
        }
        let frame = self.log.read(self.next);
        self.next = frame.as_ref().map_or(self.end, |frame| frame.end);
        Some(frame)
    }
}
