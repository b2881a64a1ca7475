//! The outcome of applying a log entry, and the part of it that is cached for client retries.

use crate::model::addition::Merge;
use crate::model::block::{CommitReceipt, decode_list, encode_list};
use crate::model::verdict::Refusal;
use crate::primitives::encoding::{Decode, DecodeError, Encode, Reader, Writer};
use crate::primitives::ids::Height;

/// The outcome of applying a log entry.
#[derive(Debug, Clone, PartialEq)]
pub enum EntryOutcome {
    /// The chain has a genesis block, from this entry or an earlier one.
    Begun,
    /// A client session was opened.
    Session {
        /// The new client id.
        client: u64,
    },
    /// One outcome for each write of the batch, in its order.
    Writes(Vec<WriteOutcome>),
    /// A vote was processed. It counted only if it came from a voter.
    Vote,
}

/// The outcome of one write.
#[derive(Debug, Clone, PartialEq)]
pub enum WriteOutcome {
    /// The write is in a block.
    Committed {
        /// The block.
        receipt: CommitReceipt,
        /// Index of the log entry that applied the write; for a retry, that of the original request.
        log_index: u64,
        /// One for each addition, in order.
        merges: Vec<Merge>,
    },
    /// The write was refused, now or on its first attempt.
    Refused(Refusal),
    /// The client id was never issued, or its session was evicted.
    SessionExpired,
    /// The sequence number is so old that its outcome, if there was one, is no longer cached.
    SequenceTooOld {
        /// The lowest sequence number that is still accepted.
        oldest: u64,
    },
    /// The session has used the same sequence number for a different request.
    SequenceReused,
    /// The whole batch was ignored: its signature is invalid, its timestamp is earlier than the tip's, or the chain has
    /// no genesis block.
    BadStamp,
}

/// The outcome of a request, as it is kept.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Remembered {
    Committed { height: Height, log_index: u64, merges: Vec<Merge> },
    Refused(Refusal),
}

const REFUSED: u8 = 0;
const COMMITTED: u8 = 1;
/// From cluster version 3 on.
const MERGED: u8 = 2;

impl Encode for Remembered {
    fn encode(&self, writer: &mut Writer) {
        match self {
            Self::Committed { height, log_index, merges } => {
                writer.u8(if merges.is_empty() { COMMITTED } else { MERGED });
                height.encode(writer);
                writer.varint(*log_index);
                if !merges.is_empty() {
                    encode_list(merges, writer);
                }
            }
            Self::Refused(refusal) => {
                writer.u8(REFUSED);
                refusal.encode(writer);
            }
        }
    }
}

impl Decode for Remembered {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        match reader.u8()? {
            REFUSED => Refusal::decode(reader).map(Self::Refused),
            tag @ (COMMITTED | MERGED) => {
                let (height, log_index) = (Height::decode(reader)?, reader.varint()?);
                let merges = if tag == MERGED { decode_list(reader)? } else { Vec::new() };
                Ok(Self::Committed { height, log_index, merges })
            }
            got => Err(DecodeError::UnknownTag { what: "cached outcome", got }),
        }
    }
}
