//! Verdicts: why a changeset was refused, or how its additions were merged.

use crate::contract::{RecordFault, Violation};
use crate::document::DocumentFault;
use crate::model::addition::{Fault, Merge};
use crate::model::block::CommitReceipt;
use crate::model::rejection::Rejection;
use crate::primitives::encoding::{Decode, DecodeError, Encode, Reader, Writer};

/// The decision on one changeset. Every node reaches the same.
pub type Verdict = Result<Accepted, Refusal>;

/// What became of an accepted changeset.
#[derive(Debug, Clone, PartialEq, Default)]
#[non_exhaustive]
pub struct Accepted {
    /// One for each addition, in order.
    pub merges: Vec<Merge>,
    /// Whether deduplication kept the changeset out of the block.
    pub left_out: bool,
}

/// A successful commit.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct Commit {
    /// The block that holds the changeset. If there was nothing to write, the tip after its batch.
    pub receipt: CommitReceipt,
    /// One for each addition, in order.
    pub merges: Vec<Merge>,
}

impl From<CommitReceipt> for Commit {
    fn from(receipt: CommitReceipt) -> Self {
        Self { receipt, merges: Vec::new() }
    }
}

/// Why one changeset was refused. It changed nothing, and the rest of its batch is unaffected.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
#[non_exhaustive]
pub enum Refusal {
    /// A conflict, a failed condition or an invalid codebook.
    #[error(transparent)]
    Rejected(#[from] Rejection),
    /// It breaks a rule of the contract.
    #[error(transparent)]
    Contract(#[from] Violation),
    /// It writes something other than a valid successor to the contract's key.
    #[error(transparent)]
    ContractRecord(#[from] RecordFault),
    /// One of its additions cannot be applied.
    #[error(transparent)]
    Addition(#[from] Fault),
    /// Not every member of the cluster supports it yet. A session does not cache this refusal, so the same request can
    /// be sent again after the upgrade.
    #[error(
        "this write needs cluster version {needed}, and the cluster has version {cluster}: upgrade and start every \
         member, or remove those that are gone"
    )]
    ClusterTooOld {
        /// The version that the changeset needs.
        needed: u32,
        /// The cluster version.
        cluster: u32,
    },
    /// A transaction across shards holds a lock that it needs. A session does not cache this refusal, so the same
    /// request can be sent again.
    #[error("{} is locked by a transaction across shards: retry", locked(key.as_deref()))]
    Locked {
        /// A locked key; `None` if the deltas conflict, or a lock is on the whole shard.
        key: Option<String>,
    },
    /// It is part of a transaction across shards that was aborted.
    #[error(transparent)]
    Aborted(#[from] AbortCause),
    /// It writes something other than an import's row counter under [`IMPORT_KEY_PREFIX`](crate::IMPORT_KEY_PREFIX).
    #[error(
        "the key {key:?} is reserved: keys that start with \"_import:\" hold only the row counters of imports"
    )]
    ImportKey {
        /// The key.
        key: String,
    },
    /// A document or a rule does not fit its collection, or a collection cannot be created or dropped.
    #[error(transparent)]
    Document(#[from] DocumentFault),
}

fn locked(key: Option<&str>) -> String {
    key.map_or_else(|| "the shard or a similar delta".to_owned(), |key| format!("key {key:?}"))
}

/// Why a transaction across shards was aborted although no shard found fault with its operations. A retry with the same
/// sequence number gets the same answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum AbortCause {
    /// It was the victim of a deadlock.
    #[error("the transaction was aborted to break a deadlock: run it again")]
    Deadlock,
    /// It waited too long for a lock.
    #[error("the transaction was aborted after waiting too long for a lock: run it again")]
    LockTimeout,
    /// Its driver failed or could not reach a participant.
    #[error("the transaction was aborted because a node or a shard did not respond in time: run it again")]
    Abandoned,
    /// A shard has too many pending transactions.
    #[error(
        "the transaction was aborted because a shard has too many pending transactions: run it again later"
    )]
    Overloaded,
    /// It started before transactions that a shard has already forgotten.
    #[error(
        "the transaction was aborted because it started too long ago: check the nodes' clocks and run it again"
    )]
    TooOld,
    /// A shard does not know its session. An earlier attempt may have committed.
    #[error("the session has expired: open a new one, and check whether an earlier attempt was applied")]
    SessionExpired,
    /// A shard no longer caches the outcome of its sequence number. An earlier attempt may have committed.
    #[error("the sequence number is too old: the session accepts {oldest} and above")]
    SequenceTooOld {
        /// The lowest sequence number that is still accepted.
        oldest: u64,
    },
    /// Its session used the same sequence number for a different request.
    #[error("the sequence number was used for a different request: use a new one")]
    SequenceReused,
    /// It gave up its locks to avoid a deadlock. This ends only one attempt: no session remembers it, and the driver
    /// goes on with the next. Needs cluster version 6.
    #[error("the transaction gave up its locks to avoid a deadlock, and starts again")]
    Restarted,
}

// Lower tags are those of `Rejection`, so that sessions cached by earlier versions decode as refusals.
const CONTRACT: u8 = 64;
const CONTRACT_RECORD: u8 = 65;
const ADDITION: u8 = 66;
const CLUSTER_TOO_OLD: u8 = 67;
const LOCKED: u8 = 68;
const ABORTED: u8 = 69;
const DOCUMENT: u8 = 70;

impl Encode for Refusal {
    fn encode(&self, writer: &mut Writer) {
        match self {
            Self::Rejected(rejection) => rejection.encode(writer),
            Self::Contract(violation) => {
                writer.u8(CONTRACT);
                violation.encode(writer);
            }
            Self::ContractRecord(fault) => {
                writer.u8(CONTRACT_RECORD);
                fault.encode(writer);
            }
            Self::Addition(fault) => {
                writer.u8(ADDITION);
                fault.encode(writer);
            }
            Self::ClusterTooOld { needed, cluster } => {
                writer.u8(CLUSTER_TOO_OLD);
                writer.u32(*needed);
                writer.u32(*cluster);
            }
            Self::Locked { key } => {
                writer.u8(LOCKED);
                writer.bool(key.is_some());
                key.iter().for_each(|key| writer.str(key));
            }
            Self::Aborted(cause) => {
                writer.u8(ABORTED);
                cause.encode(writer);
            }
            Self::Document(fault) => {
                writer.u8(DOCUMENT);
                fault.encode(writer);
            }
            // It has no tag: a node refuses such a write before it proposes or forwards it.
            Self::ImportKey { .. } => Rejection::DetailsForgotten.encode(writer),
        }
    }
}

impl Decode for Refusal {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        if reader.clone().u8()? < CONTRACT {
            return Rejection::decode(reader).map(Self::Rejected);
        }
        match reader.u8()? {
            CONTRACT => Violation::decode(reader).map(Self::Contract),
            CONTRACT_RECORD => RecordFault::decode(reader).map(Self::ContractRecord),
            ADDITION => Fault::decode(reader).map(Self::Addition),
            CLUSTER_TOO_OLD => Ok(Self::ClusterTooOld { needed: reader.u32()?, cluster: reader.u32()? }),
            LOCKED => {
                Ok(Self::Locked { key: reader.bool()?.then(|| reader.str().map(str::to_owned)).transpose()? })
            }
            DOCUMENT => DocumentFault::decode(reader).map(Self::Document),
            ABORTED => AbortCause::decode(reader).map(Self::Aborted),
            got => Err(DecodeError::UnknownTag { what: "refusal", got }),
        }
    }
}

impl Encode for AbortCause {
    fn encode(&self, writer: &mut Writer) {
        writer.u8(match self {
            Self::Deadlock => 0,
            Self::LockTimeout => 1,
            Self::Abandoned => 2,
            Self::Overloaded => 3,
            Self::TooOld => 4,
            Self::SessionExpired => 5,
            Self::SequenceTooOld { .. } => 6,
            Self::SequenceReused => 7,
            Self::Restarted => 8,
        });
        if let Self::SequenceTooOld { oldest } = self {
            writer.varint(*oldest);
        }
    }
}

impl Decode for AbortCause {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(match reader.u8()? {
            0 => Self::Deadlock,
            1 => Self::LockTimeout,
            2 => Self::Abandoned,
            3 => Self::Overloaded,
            4 => Self::TooOld,
            5 => Self::SessionExpired,
            6 => Self::SequenceTooOld { oldest: reader.varint()? },
            7 => Self::SequenceReused,
            8 => Self::Restarted,
            got => return Err(DecodeError::UnknownTag { what: "cause of an abort", got }),
        })
    }
}
