//! The entries of the replicated log, and their canonical encoding.

use std::sync::OnceLock;

use super::checkpoint::CheckpointVote;
use crate::model::block::{ProposerSignature, decode_list, encode_list};
use crate::model::changeset::Changeset;
use crate::model::genesis::ChainParams;
use crate::model::operation::{MAX_BLOCK_BYTES, MAX_BLOCK_TRANSACTIONS};
use crate::primitives::encoding::{Decode, DecodeError, Encode, Reader, Writer};
use crate::primitives::hash::Hash;
use crate::primitives::identity::Identity;
use crate::primitives::ids::ChainId;

/// The term and index of an entry in the replicated log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogPosition {
    /// Term of the leader that proposed it.
    pub term: u64,
    /// Its index.
    pub index: u64,
}

/// Identifies a client request for deduplication. A request is applied once, however often it is retried.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct SessionRequest {
    /// The client id, issued by [`ReplicatedEntry::Session`].
    pub client: u64,
    /// The request's sequence number, chosen by the client in ascending order.
    pub sequence: u64,
}

/// One client write.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Write {
    /// The operations to apply atomically.
    pub changeset: Changeset,
    /// The request id. Without one, the write is not safe to retry when its outcome is unknown.
    pub session: Option<SessionRequest>,
}

/// An ordered batch of writes, signed by the leader that proposed it. The constructors guarantee that it fits in a
/// block.
#[derive(Debug, Clone)]
pub struct ReplicatedBatch {
    stamp: ProposerSignature,
    writes: Vec<Write>,
    /// The cached result of the signature check, with the chain that it was made for.
    signed: OnceLock<(ChainId, bool)>,
}

impl PartialEq for ReplicatedBatch {
    fn eq(&self, other: &Self) -> bool {
        // Whether they are signed follows from these.
        self.stamp == other.stamp && self.writes == other.writes
    }
}

impl Eq for ReplicatedBatch {}

/// A log entry of cluster version 1. [`LogEntry`](super::LogEntry) also covers later versions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ReplicatedEntry {
    /// Creates the genesis block. Ignored if the chain already has one.
    Genesis {
        /// The chain's parameters.
        params: ChainParams,
        /// The proposer's identity, timestamp and signature.
        stamp: ProposerSignature,
    },
    /// Opens a client session, with the entry's log index as its id.
    Session,
    /// A batch of writes.
    Batch(ReplicatedBatch),
    /// A voter's checkpoint vote. It creates no block.
    Vote(CheckpointVote),
}

impl ReplicatedBatch {
    /// Signs a batch. Returns `None` if there are no writes, or more operations or bytes than fit in a block.
    #[must_use]
    pub fn sign(identity: &Identity, chain: ChainId, timestamp_ms: u64, writes: Vec<Write>) -> Option<Self> {
        let stamp = ProposerSignature::sign_digests(identity, chain, timestamp_ms, &digests(&writes));
        fits_a_block(&writes).then(|| Self::stamped(stamp, writes))
    }

    const fn stamped(stamp: ProposerSignature, writes: Vec<Write>) -> Self {
        Self { stamp, writes, signed: OnceLock::new() }
    }

    /// The proposer's identity, timestamp and signature.
    #[must_use]
    pub const fn stamp(&self) -> &ProposerSignature {
        &self.stamp
    }

    /// The writes, in order.
    #[must_use]
    pub fn writes(&self) -> &[Write] {
        &self.writes
    }

    /// Whether its proposer signed exactly these writes, in this order, for a chain. A node also verifies its own
    /// signatures, so that it reaches the same verdict as the others if it signed incorrectly.
    pub(super) fn is_signed(&self, chain: ChainId) -> bool {
        let look = || (chain, self.stamp.is_over(chain, &digests(&self.writes)));
        let &(looked_for, is_signed) = self.signed.get_or_init(look);
        if looked_for == chain { is_signed } else { look().1 }
    }
}

fn digests(writes: &[Write]) -> Vec<Hash> {
    Changeset::digests(writes.iter().map(|write| &write.changeset))
}

fn fits_a_block(writes: &[Write]) -> bool {
    // A changeset is at most 1,000 operations and 1 MiB; a batch that decodes at all is within memory.
    let operations: usize = writes.iter().map(|write| write.changeset.transactions().len()).sum();
    let bytes: usize = writes.iter().map(|write| write.changeset.block_len()).sum();
    !writes.is_empty() && operations <= MAX_BLOCK_TRANSACTIONS && bytes <= MAX_BLOCK_BYTES
}

impl Encode for LogPosition {
    fn encode(&self, writer: &mut Writer) {
        writer.u64(self.term);
        writer.u64(self.index);
    }
}

impl Decode for LogPosition {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self { term: reader.u64()?, index: reader.u64()? })
    }
}

impl Encode for Write {
    fn encode(&self, writer: &mut Writer) {
        writer.bool(self.session.is_some());
        if let Some(SessionRequest { client, sequence }) = self.session {
            writer.varint(client);
            writer.varint(sequence);
        }
        self.changeset.encode(writer);
    }
}

impl Decode for Write {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let session = match reader.bool()? {
            true => Some(SessionRequest { client: reader.varint()?, sequence: reader.varint()? }),
            false => None,
        };
        Ok(Self { session, changeset: Changeset::decode(reader)? })
    }
}

const GENESIS: u8 = 0;
const SESSION: u8 = 1;
const BATCH: u8 = 2;
const VOTE: u8 = 3;

impl Encode for ReplicatedEntry {
    fn encode(&self, writer: &mut Writer) {
        match self {
            Self::Genesis { params, stamp } => {
                writer.u8(GENESIS);
                params.encode(writer);
                stamp.encode(writer);
            }
            Self::Session => writer.u8(SESSION),
            Self::Batch(ReplicatedBatch { stamp, writes, .. }) => {
                writer.u8(BATCH);
                stamp.encode(writer);
                encode_list(writes, writer);
            }
            Self::Vote(vote) => {
                writer.u8(VOTE);
                vote.encode(writer);
            }
        }
    }

    fn size_hint(&self) -> usize {
        match self {
            Self::Batch(ReplicatedBatch { stamp, writes, .. }) => {
                // Flag, client and sequence number of a session.
                let write = |write: &Write| 24 + write.changeset.encoded_len();
                size_of_val(stamp) + writes.iter().map(write).sum::<usize>()
            }
            Self::Genesis { .. } | Self::Session | Self::Vote(_) => 0,
        }
    }
}

impl Decode for ReplicatedEntry {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        match reader.u8()? {
            GENESIS => Ok(Self::Genesis {
                params: ChainParams::decode(reader)?,
                stamp: ProposerSignature::decode(reader)?,
            }),
            SESSION => Ok(Self::Session),
            BATCH => {
                let (stamp, writes) = (ProposerSignature::decode(reader)?, decode_list(reader)?);
                match fits_a_block(&writes) {
                    true => Ok(Self::Batch(ReplicatedBatch::stamped(stamp, writes))),
                    false => Err(DecodeError::Invalid { what: "batch" }),
                }
            }
            VOTE => CheckpointVote::decode(reader).map(Self::Vote),
            got => Err(DecodeError::UnknownTag { what: "entry", got }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::operation::tests::any_transaction;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn an_entry_comes_back_from_its_bytes(
            writes in proptest::collection::vec(
                (any_transaction(), proptest::option::of(any::<(u64, u64)>())), 1..6,
            ),
        ) {
            let write = |(transaction, session): (_, Option<(u64, u64)>)| Write {
                changeset: Changeset::single(transaction).unwrap(),
                session: session.map(|(client, sequence)| SessionRequest { client, sequence }),
            };
            let identity = Identity::from_bytes(&[1; 32]);
            let writes = writes.into_iter().map(write).collect();
            let batch = ReplicatedBatch::sign(&identity, ChainId::default(), 7, writes).unwrap();
            prop_assert!(batch.is_signed(ChainId::default()));
            prop_assert!(!batch.is_signed(ChainId([1; 32])) && batch.is_signed(ChainId::default()));
            let entry = ReplicatedEntry::Batch(batch);
            prop_assert_eq!(ReplicatedEntry::from_bytes(&entry.to_bytes()).unwrap(), entry);
        }

        #[test]
        fn no_bytes_panic(bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
            if let Ok(entry) = ReplicatedEntry::from_bytes(&bytes) {
                prop_assert_eq!(entry.to_bytes(), bytes);
            }
        }
    }
}
