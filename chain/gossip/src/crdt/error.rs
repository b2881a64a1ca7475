//! Why a write is refused.

use super::{Dot, Kind, MAX_DIM};

/// Why a write is refused. Nothing has changed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum CrdtError {
    /// The key holds another type.
    #[error("the key holds a {holds}, not a {wanted}; delete it first or use another key")]
    WrongType {
        /// The type of the key.
        holds: Kind,
        /// The type of the write.
        wanted: Kind,
    },
    /// A size limit is exceeded.
    #[error("{what} would be {bytes} bytes; the limit is {limit}")]
    TooLarge {
        /// What is too large.
        what: &'static str,
        /// Its size.
        bytes: usize,
        /// The largest size allowed.
        limit: usize,
    },
    /// A vector is empty or too long.
    #[error("the vector has {0} components; it must have 1 to {MAX_DIM}")]
    Dimension(usize),
    /// An argument is malformed or out of range.
    #[error("{0}")]
    Invalid(&'static str),
    /// The version to keep is not a current version of the pattern.
    #[error("the pattern has no version {0}; list the conflicts again for its current versions")]
    NoSuchVersion(Dot),
    /// There is no pattern to resolve.
    #[error("the key holds no pattern")]
    NoPattern,
    /// The write's dot is out of range, or not later than one that the entry has from the same replica.
    #[error("write {0} is out of sequence; the store needs a new replica id")]
    OutOfSequence(Dot),
}
