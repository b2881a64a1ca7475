//! Errors of peer libraries.

use std::time::Duration;

/// Why a peer has no figure. It is reported in the peer's place; the others go on.
#[derive(Debug, thiserror::Error)]
pub enum PeerError {
    /// The library is not there.
    #[error("not installed")]
    NotInstalled,
    /// The child process could not be started or talked to.
    #[error("child process: {0}")]
    Io(#[from] std::io::Error),
    /// The child process said something else than the protocol has.
    #[error("child process: {0}")]
    Protocol(#[from] serde_json::Error),
    /// The child process ended in the middle; a crash of the library ends it too.
    #[error("the child process died: {status}")]
    Died {
        /// How it ended.
        status: String,
    },
    /// The child process said nothing for too long.
    #[error("timed out after {0:?}")]
    Silent(Duration),
    /// The library threw an error.
    #[error("{0}")]
    Refused(String),
}
