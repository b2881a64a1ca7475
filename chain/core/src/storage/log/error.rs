//! Block log errors, classified by what the operator must do about them.

use std::io;
use std::path::{Path, PathBuf};

use super::frame::MAX_PAYLOAD_BYTES;
use crate::primitives::atomic_io::AtomicIoError;
use crate::primitives::ids::Height;

/// An error from the block log.
#[derive(Debug, thiserror::Error)]
pub enum LogError {
    /// The block's height does not follow the last block's.
    #[error("cannot append a block at height {got}: the next height is {expected}")]
    HeightOutOfOrder {
        /// Height of the block being appended.
        got: Height,
        /// The expected height.
        expected: Height,
    },
    /// The payload exceeds the frame size limit.
    #[error("block of {got} bytes: at most {MAX_PAYLOAD_BYTES} are allowed")]
    PayloadTooLarge {
        /// Its length in bytes.
        got: usize,
    },
    /// No block starts at this offset.
    #[error("no block starts at offset {offset}")]
    NoSuchOffset {
        /// The offset.
        offset: u64,
    },
    /// The file is corrupt.
    #[error("{} is corrupt at offset {offset}{}: {reason}", file.display(), at_height(*height))]
    Corrupt {
        /// The file.
        file: PathBuf,
        /// Byte offset of the corruption.
        offset: u64,
        /// Height of the affected block, if known.
        height: Option<Height>,
        /// The kind of corruption.
        reason: Damage,
    },
    /// The log has an unsupported format version.
    #[error("{} has format version {got}: this program reads version {expected}", file.display())]
    UnknownVersion {
        /// The file.
        file: PathBuf,
        /// Its version.
        got: u32,
        /// The supported version.
        expected: u32,
    },
    /// An fsync failed, so a block may not be durable. The log accepts no more blocks.
    #[error("syncing {} failed: {source}", file.display())]
    Fsync {
        /// The file.
        file: PathBuf,
        /// The OS error.
        source: io::Error,
    },
    /// The disk is full. If the write could not be undone, the log accepts no more blocks.
    #[error("no space left to write {}: {source}", file.display())]
    NoSpace {
        /// The file.
        file: PathBuf,
        /// The OS error.
        source: io::Error,
    },
    /// An earlier write or sync failed. Reopen the log.
    #[error("{} accepts no more blocks: {by}", file.display())]
    Poisoned {
        /// The file.
        file: PathBuf,
        /// The earlier failure.
        by: Poison,
    },
    /// Any other I/O error.
    #[error("{}: {source}", file.display())]
    Io {
        /// The file.
        file: PathBuf,
        /// The OS error.
        source: io::Error,
    },
}

/// The failure that made a log stop accepting blocks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Poison {
    /// A sync failed.
    #[error("an earlier sync failed")]
    Fsync,
    /// The disk was full.
    #[error("there was no space left")]
    NoSpace,
    /// Any other failure.
    #[error("an earlier write failed")]
    Other,
}

impl From<&LogError> for Poison {
    fn from(error: &LogError) -> Self {
        match error {
            LogError::Fsync { .. } => Self::Fsync,
            LogError::NoSpace { .. } => Self::NoSpace,
            _ => Self::Other,
        }
    }
}

/// The kind of corruption found in a log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Damage {
    /// The file's magic number is wrong, or its header fails its checksum.
    #[error("damaged file header")]
    FileHeader,
    /// A frame's magic number or header checksum is wrong.
    #[error("damaged frame header")]
    FrameHeader,
    /// A payload fails its checksum.
    #[error("damaged payload")]
    Payload,
    /// A frame is intact, but its height does not follow the previous frame's.
    #[error("the block here has height {got}")]
    HeightOutOfOrder {
        /// The height that the frame states.
        got: Height,
    },
    /// The file ends inside a frame.
    #[error("the file ends inside a block")]
    Truncated,
    /// The file's length differs from its length when it was closed.
    #[error("the file has {got} bytes: it was closed with {expected}")]
    Length {
        /// Length of the file.
        got: u64,
        /// Length when it was closed.
        expected: u64,
    },
    /// The last block differs from the one recorded when the log was closed.
    #[error("the last block differs from the one recorded when the log was closed")]
    Tip,
    /// Blocks that the chain is known to have had are gone: the file is missing, ends here, or has a different block
    /// here.
    #[error("blocks are lost from here to height {tip} or beyond")]
    Lost {
        /// Height of the last block known to have existed.
        tip: Height,
    },
    /// The clean-shutdown marker fails its checksum.
    #[error("damaged marker")]
    Marker,
}

fn at_height(height: Option<Height>) -> String {
    height.map(|height| format!(" (height {height})")).unwrap_or_default()
}

impl LogError {
    /// Tells a full medium from other failures.
    pub(crate) fn io(file: &Path, source: io::Error) -> Self {
        let file = file.to_owned();
        match source.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => Self::NoSpace { file, source },
            _ => Self::Io { file, source },
        }
    }

    /// The same for a file that is replaced as a whole.
    pub(crate) fn atomic(file: &Path, error: AtomicIoError) -> Self {
        match error {
            AtomicIoError::Io(source) => Self::io(file, source),
            AtomicIoError::Fsync(source) => Self::Fsync { file: file.to_owned(), source },
            AtomicIoError::NoParentDir(file) => Self::Io { file, source: io::ErrorKind::InvalidInput.into() },
        }
    }
}
