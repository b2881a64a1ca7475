//! The canonical encodings of two-phase commit: in the log, in the index, and between nodes.
//!
//! Whatever can be encoded decodes. Limits are checked when a step is applied, because a follower cannot skip an entry.

use std::collections::BTreeSet;

use super::query::{Ended, Pending, PendingState, ShardStatus};
use super::step::{Decision, Outcome, Step, StepOutcome, TwoPhaseEntry};
use super::tx::{Part, ShardId, Tx, TxId};
use crate::model::block::{CommitReceipt, decode_list, encode_list};
use crate::model::changeset::Changeset;
use crate::primitives::encoding::{Decode, DecodeError, Encode, Reader, Writer};
use crate::replicated::entry::SessionRequest;

type Decoded<T> = Result<T, DecodeError>;

fn encode_option<T>(value: Option<T>, writer: &mut Writer, encode: impl FnOnce(T, &mut Writer)) {
    writer.bool(value.is_some());
    if let Some(value) = value {
        encode(value, writer);
    }
}

fn decode_option<T>(
    reader: &mut Reader<'_>,
    decode: impl FnOnce(&mut Reader<'_>) -> Decoded<T>,
) -> Decoded<Option<T>> {
    reader.bool()?.then(|| decode(reader)).transpose()
}

fn encode_shards(shards: &BTreeSet<ShardId>, writer: &mut Writer) {
    writer.varint(shards.len() as u64);
    shards.iter().for_each(|&shard| writer.u16(shard));
}

fn decode_shards(reader: &mut Reader<'_>) -> Decoded<BTreeSet<ShardId>> {
    decode_set(reader, |reader| reader.u16())
}

fn decode_set<T: Ord>(
    reader: &mut Reader<'_>,
    decode: impl Fn(&mut Reader<'_>) -> Decoded<T>,
) -> Decoded<BTreeSet<T>> {
    let mut set = BTreeSet::new();
    for _ in 0..reader.count(1)? {
        let item = decode(reader)?;
        if set.last().is_some_and(|last| *last >= item) {
            return Err(DecodeError::Invalid { what: "order of a set" });
        }
        set.insert(item);
    }
    Ok(set)
}

fn decode_string(reader: &mut Reader<'_>) -> Decoded<String> {
    reader.str().map(str::to_owned)
}

impl Encode for TxId {
    fn encode(&self, writer: &mut Writer) {
        writer.raw(&self.0);
    }
}

impl Decode for TxId {
    fn decode(reader: &mut Reader<'_>) -> Decoded<Self> {
        reader.array().map(Self)
    }
}

impl Encode for Tx {
    fn encode(&self, writer: &mut Writer) {
        self.id.encode(writer);
        encode_shards(&self.participants, writer);
        writer.varint(self.started_ms);
        writer.u32(self.priority);
        encode_option(self.session, writer, |request, writer| {
            writer.varint(request.client);
            writer.varint(request.sequence);
        });
    }
}

impl Decode for Tx {
    fn decode(reader: &mut Reader<'_>) -> Decoded<Self> {
        Ok(Self {
            id: TxId::decode(reader)?,
            participants: decode_shards(reader)?,
            started_ms: reader.varint()?,
            priority: reader.u32()?,
            session: decode_option(reader, |reader| {
                Ok(SessionRequest { client: reader.varint()?, sequence: reader.varint()? })
            })?,
        })
    }
}

impl Encode for Part {
    fn encode(&self, writer: &mut Writer) {
        match self {
            Self::Write(changeset) => {
                writer.u8(0);
                changeset.encode(writer);
            }
            Self::Read { begin, keys } => {
                writer.u8(1);
                encode_option(begin.as_ref(), writer, Encode::encode);
                writer.varint(keys.len() as u64);
                keys.iter().for_each(|key| writer.str(key));
            }
            Self::Exclusive => writer.u8(2),
        }
    }
}

impl Decode for Part {
    fn decode(reader: &mut Reader<'_>) -> Decoded<Self> {
        Ok(match reader.u8()? {
            0 => Self::Write(Changeset::decode(reader)?),
            1 => Self::Read {
                begin: decode_option(reader, Decode::decode)?,
                keys: decode_set(reader, decode_string)?,
            },
            2 => Self::Exclusive,
            got => return Err(DecodeError::UnknownTag { what: "part", got }),
        })
    }
}

impl Encode for Decision {
    fn encode(&self, writer: &mut Writer) {
        writer.bool(matches!(self, Self::Commit { .. }));
        match self {
            Self::Commit { votes } => encode_shards(votes, writer),
            Self::Abort(refusal) => refusal.encode(writer),
        }
    }
}

impl Decode for Decision {
    fn decode(reader: &mut Reader<'_>) -> Decoded<Self> {
        Ok(match reader.bool()? {
            true => Self::Commit { votes: decode_shards(reader)? },
            false => Self::Abort(Decode::decode(reader)?),
        })
    }
}

impl Encode for Step {
    fn encode(&self, writer: &mut Writer) {
        match self {
            Self::Prepare { tx, part } => {
                writer.u8(0);
                tx.encode(writer);
                part.encode(writer);
            }
            Self::Decide { tx, decision } | Self::Finish { tx, decision } => {
                writer.u8(if matches!(self, Self::Decide { .. }) { 1 } else { 2 });
                tx.encode(writer);
                decision.encode(writer);
            }
            Self::Forget { ids } => {
                writer.u8(3);
                encode_list(ids, writer);
            }
        }
    }

    fn size_hint(&self) -> usize {
        size_of::<Tx>()
            + match self {
                Self::Prepare { part, .. } => part.encoded_len(),
                Self::Decide { .. } | Self::Finish { .. } => 0,
                Self::Forget { ids } => size_of_val(ids.as_slice()),
            }
    }
}

impl Decode for Step {
    fn decode(reader: &mut Reader<'_>) -> Decoded<Self> {
        Ok(match reader.u8()? {
            0 => Self::Prepare { tx: Tx::decode(reader)?, part: Part::decode(reader)? },
            1 => Self::Decide { tx: Tx::decode(reader)?, decision: Decision::decode(reader)? },
            2 => Self::Finish { tx: Tx::decode(reader)?, decision: Decision::decode(reader)? },
            3 => Self::Forget { ids: decode_list(reader)? },
            got => return Err(DecodeError::UnknownTag { what: "step", got }),
        })
    }
}

impl Encode for TwoPhaseEntry {
    fn encode(&self, writer: &mut Writer) {
        writer.varint(self.timestamp_ms);
        encode_option(self.stamp.as_ref(), writer, Encode::encode);
        self.step.encode(writer);
    }

    fn size_hint(&self) -> usize {
        size_of_val(&self.stamp) + self.step.size_hint()
    }
}

impl Decode for TwoPhaseEntry {
    fn decode(reader: &mut Reader<'_>) -> Decoded<Self> {
        Ok(Self {
            timestamp_ms: reader.varint()?,
            stamp: decode_option(reader, Decode::decode)?,
            step: Step::decode(reader)?,
        })
    }
}

impl Encode for Outcome {
    fn encode(&self, writer: &mut Writer) {
        writer.bool(self.is_committed());
        match self {
            Self::Committed { receipt, log_index, merges } => {
                receipt.height.encode(writer);
                receipt.hash.encode(writer);
                writer.varint(*log_index);
                encode_list(merges, writer);
            }
            Self::Aborted(refusal) => refusal.encode(writer),
        }
    }
}

impl Decode for Outcome {
    fn decode(reader: &mut Reader<'_>) -> Decoded<Self> {
        if !reader.bool()? {
            return Decode::decode(reader).map(Self::Aborted);
        }
        let receipt = CommitReceipt { height: Decode::decode(reader)?, hash: Decode::decode(reader)? };
        Ok(Self::Committed { receipt, log_index: reader.varint()?, merges: decode_list(reader)? })
    }
}

impl Encode for StepOutcome {
    fn encode(&self, writer: &mut Writer) {
        match self {
            Self::Prepared { merges } => {
                writer.u8(0);
                encode_list(merges, writer);
            }
            Self::Blocked { holders } => {
                writer.u8(1);
                encode_list(holders, writer);
            }
            Self::Ended(outcome) => {
                writer.u8(2);
                outcome.encode(writer);
            }
            Self::Forgotten => writer.u8(3),
            Self::BadStamp => writer.u8(4),
            Self::Invalid(fault) => {
                writer.u8(5);
                writer.str(fault);
            }
        }
    }
}

impl Decode for StepOutcome {
    fn decode(reader: &mut Reader<'_>) -> Decoded<Self> {
        Ok(match reader.u8()? {
            0 => Self::Prepared { merges: decode_list(reader)? },
            1 => Self::Blocked { holders: decode_list(reader)? },
            2 => Self::Ended(Outcome::decode(reader)?),
            3 => Self::Forgotten,
            4 => Self::BadStamp,
            5 => Self::Invalid(decode_string(reader)?),
            got => return Err(DecodeError::UnknownTag { what: "outcome of a step", got }),
        })
    }
}

impl Encode for Pending {
    fn encode(&self, writer: &mut Writer) {
        self.tx.encode(writer);
        writer.varint(self.since_ms);
        writer.bool(matches!(self.state, PendingState::Prepared { .. }));
        match &self.state {
            PendingState::Prepared { locks, writes } => {
                writer.u32(*locks);
                writer.bool(*writes);
            }
            PendingState::Waiting { holders, key } => {
                encode_list(holders, writer);
                encode_option(key.as_deref(), writer, |key, writer| writer.str(key));
            }
        }
    }
}

impl Decode for Pending {
    fn decode(reader: &mut Reader<'_>) -> Decoded<Self> {
        let (tx, since_ms) = (Tx::decode(reader)?, reader.varint()?);
        let state = match reader.bool()? {
            true => PendingState::Prepared { locks: reader.u32()?, writes: reader.bool()? },
            false => PendingState::Waiting {
                holders: decode_list(reader)?,
                key: decode_option(reader, decode_string)?,
            },
        };
        Ok(Self { tx, since_ms, state })
    }
}

impl Encode for ShardStatus {
    fn encode(&self, writer: &mut Writer) {
        self.height.encode(writer);
        writer.raw(&self.balance.to_le_bytes());
        encode_list(&self.pending, writer);
    }
}

impl Decode for ShardStatus {
    fn decode(reader: &mut Reader<'_>) -> Decoded<Self> {
        let (height, balance) = (Decode::decode(reader)?, u128::from_le_bytes(reader.array()?));
        Ok(Self { height, balance, pending: decode_list(reader)? })
    }
}

impl Encode for Ended {
    fn encode(&self, writer: &mut Writer) {
        self.tx.encode(writer);
        self.height.encode(writer);
        writer.bool(self.wrote);
        writer.varint(self.ended_ms);
        self.outcome.encode(writer);
    }
}

impl Decode for Ended {
    fn decode(reader: &mut Reader<'_>) -> Decoded<Self> {
        Ok(Self {
            tx: Tx::decode(reader)?,
            height: Decode::decode(reader)?,
            wrote: reader.bool()?,
            ended_ms: reader.varint()?,
            outcome: Outcome::decode(reader)?,
        })
    }
}
