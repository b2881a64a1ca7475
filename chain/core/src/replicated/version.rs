//! The cluster version: the newest set of log entries and rules that every member supports.
//!
//! It is replicated state, raised by a log entry, so all nodes change their rules at the same log index. To add a
//! version, raise [`NODE_VERSION`] and the data directory's format, name a constant here, and test for it wherever a
//! verdict changes. A new kind of entry names its version in [`ControlEntry::since`](super::ControlEntry::since).

use crate::model::changeset::Changeset;
use crate::model::verdict::Refusal;
use crate::primitives::encoding::{DecodeError, Reader};
use crate::storage::dir::{
    DELTA_BLOCKS_FORMAT, DOCUMENTS_FORMAT, LONG_TRANSACTIONS_FORMAT, NEWEST_FORMAT, SEGMENTS_FORMAT,
    VECTOR_RULES_FORMAT, format_for,
};

/// The highest cluster version that this program supports.
pub const NODE_VERSION: u32 = 10;
/// The version of release 0.1.0, and of every cluster until an entry raises it.
pub const FIRST_VERSION: u32 = 1;
/// From this version on, a session remembers a digest of each request.
pub(super) const REQUEST_DIGESTS: u32 = 2;
/// From this version on, a cluster accepts additions and contracts.
pub const VECTOR_RULES: u32 = 3;
/// From this version on, a chain can be a shard and take part in two-phase commit.
pub const SHARDS: u32 = 4;
/// From this version on, a transaction without a supplied delta or an addition may be of any age.
pub const LONG_TRANSACTIONS: u32 = 5;
/// From this version on, a transaction across shards gives up its locks and starts again instead of deadlocking.
pub const RESTARTS: u32 = 6;
/// From this version on, logs have segments, a node can start from a base, and a cluster can be pruned.
pub const BASES: u32 = 7;
/// From this version on, a cluster accepts collections and documents, and tokens with a scope or an expiry.
pub const DOCUMENTS: u32 = DOCUMENTS_FORMAT;
/// From this version on, blocks without a supplied delta do not age a transaction that has one.
pub(super) const DELTA_BLOCKS: u32 = DELTA_BLOCKS_FORMAT;
/// From this version on, an addition is refused if rounding would lose or change it.
pub(super) const FAITHFUL_SUMS: u32 = 10;

// A node's directory has its cluster version as its format, which keeps older programs out.
const _: () = assert!(NEWEST_FORMAT >= NODE_VERSION && VECTOR_RULES_FORMAT == VECTOR_RULES);
const _: () = assert!(LONG_TRANSACTIONS_FORMAT == LONG_TRANSACTIONS && SEGMENTS_FORMAT == BASES);

/// Checks that a cluster of this version supports a changeset. Call it before proposing or forwarding one: an older
/// member cannot decode an addition, and takes a contract or a document for an ordinary value.
///
/// # Errors
/// [`ClusterTooOld`](Refusal::ClusterTooOld).
pub fn check_supported(changeset: &Changeset, cluster: u32) -> Result<(), Refusal> {
    if cluster >= DOCUMENTS {
        return Ok(());
    }
    match format_for(std::slice::from_ref(changeset)) {
        needed if needed > cluster => Err(Refusal::ClusterTooOld { needed, cluster }),
        _ => Ok(()),
    }
}

/// Like [`check_supported`], with the checks that a changeset passes only before it is proposed.
///
/// # Errors
/// [`ImportKey`](Refusal::ImportKey), or as [`check_supported`].
#[doc(hidden)]
pub fn check_proposal(changeset: &Changeset, cluster: u32) -> Result<(), Refusal> {
    changeset.check_import_keys().and_then(|()| check_supported(changeset, cluster))
}

/// Accepts a version that a cluster can be raised to. The first is never written.
pub(super) const fn check(version: u32) -> Result<u32, DecodeError> {
    if version > NODE_VERSION {
        Err(DecodeError::Invalid { what: "cluster version: it needs a newer release of this program" })
    } else if version <= FIRST_VERSION {
        Err(DecodeError::Invalid { what: "cluster version" })
    } else {
        Ok(version)
    }
}

pub(super) fn decode(reader: &mut Reader<'_>) -> Result<u32, DecodeError> {
    check(reader.u32()?)
}
