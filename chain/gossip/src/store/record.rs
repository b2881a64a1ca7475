//! The changes that the store's file holds. A frame's payload is a sequence of them.

use tensor_chain::encoding::{Decode, DecodeError, Encode, Reader, Writer};

use super::Checkpoint;
use super::receipts::Receipt;
use crate::crdt::{Entry, MAX_SEQUENCE, ReplicaId};

/// One change of the state. Committing and reopening apply the same records.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Record {
    /// The store's replica id, and the last sequence number used under it.
    Replica { id: ReplicaId, sequence: u64 },
    /// An entry to join into a key.
    Entry(String, Entry),
    /// A write with an idempotency key was applied.
    Receipt(Receipt),
    /// The store has held the state of this proposed checkpoint.
    Acknowledged(Checkpoint),
    /// The store adopts a checkpoint whose state it has held, and drops the tombstones below it.
    Collected(Checkpoint),
    /// The store adopts any other checkpoint, and drops everything below it.
    Resynchronised(Checkpoint),
}

/// Encodes a [`Record::Entry`] without owning its parts.
pub(super) fn encode_entry(writer: &mut Writer, key: &str, entry: &Entry) {
    writer.u8(1);
    writer.str(key);
    entry.encode(writer);
}

impl Encode for Record {
    fn encode(&self, writer: &mut Writer) {
        let mut tagged = |tag, checkpoint: &Checkpoint| {
            writer.u8(tag);
            checkpoint.encode(writer);
        };
        match self {
            Self::Replica { id, sequence } => {
                writer.u8(0);
                writer.u64(id.0);
                writer.varint(*sequence);
            }
            Self::Entry(key, entry) => encode_entry(writer, key, entry),
            Self::Receipt(receipt) => {
                writer.u8(2);
                writer.raw(&receipt.id);
                writer.raw(&receipt.request);
            }
            Self::Acknowledged(checkpoint) => tagged(3, checkpoint),
            Self::Collected(checkpoint) => tagged(4, checkpoint),
            Self::Resynchronised(checkpoint) => tagged(5, checkpoint),
        }
    }
}

impl Decode for Record {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(match reader.u8()? {
            0 => match (ReplicaId(reader.u64()?), reader.varint()?) {
                (id, sequence @ ..=MAX_SEQUENCE) => Self::Replica { id, sequence },
                _ => return Err(DecodeError::Invalid { what: "sequence number" }),
            },
            1 => Self::Entry(reader.str()?.to_owned(), Entry::decode(reader)?),
            2 => Self::Receipt(Receipt { id: reader.array()?, request: reader.array()? }),
            3 => Self::Acknowledged(Checkpoint::decode(reader)?),
            4 => Self::Collected(Checkpoint::decode(reader)?),
            5 => Self::Resynchronised(Checkpoint::decode(reader)?),
            got => return Err(DecodeError::UnknownTag { what: "record", got }),
        })
    }
}
