//! The payload of a log entry: a chain entry in canonical bytes, encoded once for the log and all peers.
//!
//! The log caches recent entries long after they are applied, only to send them to followers. A decoded entry
//! is thousands of small allocations, so it is dropped once applied and the next entry reuses that memory
//! while it is still in the CPU cache.

use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use tensor_chain::encoding::{Decode, DecodeError, Encode};
use tensor_chain::replicated::{ControlEntry, LogEntry, ReplicatedEntry};

/// An entry of the chain. Clones share it.
#[derive(Debug, Clone)]
pub(super) struct Command(Arc<Parts>);

#[derive(Debug)]
struct Parts {
    bytes: Vec<u8>,
    unapplied: Mutex<Option<Arc<LogEntry>>>,
}

impl Command {
    pub(super) fn new(entry: impl Into<LogEntry>) -> Self {
        let entry: LogEntry = entry.into();
        Self::of(entry.to_bytes(), entry)
    }

    fn of(bytes: Vec<u8>, entry: LogEntry) -> Self {
        Self(Arc::new(Parts { bytes, unapplied: Mutex::new(Some(Arc::new(entry))) }))
    }

    /// An entry from this node's own log, which was decoded before it was stored. It is decoded again only to be
    /// applied: most are read at a start or for a follower, and never are.
    pub(super) fn stored(bytes: Vec<u8>) -> Self {
        Self(Arc::new(Parts { bytes, unapplied: Mutex::new(None) }))
    }

    /// The entry of a new command, until it is [taken](Self::take).
    pub(super) fn unapplied(&self) -> Option<Arc<LogEntry>> {
        self.lock().clone()
    }

    /// Takes the decoded entry to apply it. A later call decodes it again.
    pub(super) fn take(&self) -> Result<Arc<LogEntry>, DecodeError> {
        let kept = self.lock().take();
        kept.map_or_else(|| LogEntry::from_bytes(&self.0.bytes).map(Arc::new), Ok)
    }

    /// The signature of the block that it makes, if it can make one above genesis. It [takes](Self::take) the entry.
    pub(super) fn block_signature(&self) -> Option<[u8; 64]> {
        match &*self.take().ok()? {
            LogEntry::Chain(ReplicatedEntry::Batch(batch)) => Some(batch.stamp().signature),
            LogEntry::TwoPhase(step) => step.stamp().map(|stamp| stamp.signature),
            _ => None,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.0.bytes.len()
    }

    fn lock(&self) -> MutexGuard<'_, Option<Arc<LogEntry>>> {
        self.0.unapplied.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.unapplied().as_deref() {
            Some(LogEntry::Chain(ReplicatedEntry::Genesis { .. })) => f.write_str("genesis"),
            Some(
                LogEntry::Chain(ReplicatedEntry::Session) | LogEntry::Control(ControlEntry::Session { .. }),
            ) => f.write_str("session"),
            Some(LogEntry::Chain(ReplicatedEntry::Batch(batch))) => {
                write!(f, "batch of {}", batch.writes().len())
            }
            Some(LogEntry::Chain(ReplicatedEntry::Vote(vote))) => {
                write!(f, "vote on {}", vote.checkpoint().height)
            }
            Some(LogEntry::Control(ControlEntry::Version(version))) => write!(f, "version {version}"),
            Some(LogEntry::Control(ControlEntry::Token(_))) => f.write_str("token change"),
            Some(LogEntry::TwoPhase(_)) => f.write_str("two-phase step"),
            _ => write!(f, "{} bytes", self.len()),
        }
    }
}

impl Serialize for Command {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(&self.0.bytes)
    }
}

impl<'de> Deserialize<'de> for Command {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        /// Bytes without a copy more than the one that is kept.
        struct Bytes;
        impl de::Visitor<'_> for Bytes {
            type Value = Command;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("the bytes of an entry")
            }

            fn visit_bytes<E: de::Error>(self, bytes: &[u8]) -> Result<Command, E> {
                let entry = LogEntry::from_bytes(bytes).map_err(E::custom)?;
                Ok(Command::of(bytes.to_vec(), entry))
            }
        }
        deserializer.deserialize_bytes(Bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_applied_is_let_go_and_can_still_be_sent_and_applied() {
        let command = Command::new(ReplicatedEntry::Session);
        let (in_log, sent) = (command.clone(), postcard::to_vec(&command).unwrap());
        assert_eq!(Arc::into_inner(command.take().unwrap()), Some(LogEntry::Chain(ReplicatedEntry::Session)));
        assert_eq!(postcard::to_vec(&in_log).unwrap(), sent);
        assert_eq!(*in_log.take().unwrap(), LogEntry::Chain(ReplicatedEntry::Session));
    }
}
