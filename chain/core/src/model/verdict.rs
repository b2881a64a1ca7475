//! Verdicts in full: why a changeset was refused, or what became of its additions.
//!
//! [`Rejection`] and [`CommitReceipt`] cannot grow without breaking their users. Calls whose names end in `_detailed`
//! return the types of this module instead.

use crate::contract::{RecordFault, Violation};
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
}

impl Refusal {
    /// The nearest [`Rejection`], or [`DetailsForgotten`](Rejection::DetailsForgotten) if none is near.
    #[must_use]
    pub fn to_rejection(&self) -> Rejection {
        match self {
            Self::Rejected(rejection) => rejection.clone(),
            Self::Addition(fault) => fault.to_rejection(),
            Self::Contract(_) | Self::ContractRecord(_) | Self::ClusterTooOld { .. } => {
                Rejection::DetailsForgotten
            }
        }
    }
}

// Lower tags are those of `Rejection`, so that sessions cached by earlier versions decode as refusals.
const CONTRACT: u8 = 64;
const CONTRACT_RECORD: u8 = 65;
const ADDITION: u8 = 66;
const CLUSTER_TOO_OLD: u8 = 67;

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
            got => Err(DecodeError::UnknownTag { what: "refusal", got }),
        }
    }
}
