//! The on-disk encoding of log entries, votes and log positions.
//!
//! `raft_log` has its own checksums, but it treats any record shorter than its stated length as a torn tail
//! and drops it with all later records. So each payload has its own length and a checksum that is verified
//! first, which turns a corrupt length into an error. The payload also includes its index and term, so a
//! valid payload at the wrong position is an error too.
//!
//! ```text
//! payload   length of the body (u32) · index (u64) · term (u64) · CRC-32C of these · CRC-32C of the body · body
//! position  term (u64) · index (u64)
//! vote      term (u64) · node (32 bytes) · committed (u8)
//! ```

use std::io::{self, Read, Write};

use openraft::vote::RaftLeaderId;
use postcard::SerializerError;
use postcard::ser_flavors::Flavor;
use raft_log::codeq::{Decode, Encode};

use crate::raft::command::Command;
use crate::raft::types::{LogId, Payload, RaftNode, TypeConfig, Vote, log_id, position};
use tensor_chain::replicated::LogPosition;

/// Most bytes of a body: far above any batch.
const MAX_BODY_BYTES: usize = 16 << 20;
/// The first byte of a body that is a [`Payload::Normal`].
const COMMAND_TAG: u8 = 1;
const FIELDS_BYTES: usize = 4 + 8 + 8;
/// Bytes of a payload before its body.
pub(in crate::raft) const HEAD_BYTES: usize = FIELDS_BYTES + 4 + 4;

/// Term and index of a log entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::raft) struct RecordPosition(pub(in crate::raft) LogPosition);

impl From<&LogId> for RecordPosition {
    fn from(id: &LogId) -> Self {
        Self(position(id))
    }
}

impl From<RecordPosition> for LogId {
    fn from(RecordPosition(position): RecordPosition) -> Self {
        log_id(position)
    }
}

impl Encode for RecordPosition {
    fn encode<W: Write>(&self, mut writer: W) -> io::Result<usize> {
        writer.write_all(&self.0.term.to_le_bytes())?;
        writer.write_all(&self.0.index.to_le_bytes())?;
        Ok(16)
    }
}

impl Decode for RecordPosition {
    fn decode<R: Read>(mut reader: R) -> io::Result<Self> {
        let [term, index] = [read_u64(&mut reader)?, read_u64(&mut reader)?];
        Ok(Self(LogPosition { term, index }))
    }
}

/// Whom this node has voted for.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd)]
pub(in crate::raft) struct VoteRecord(pub(in crate::raft) Vote);

impl Encode for VoteRecord {
    fn encode<W: Write>(&self, mut writer: W) -> io::Result<usize> {
        let Vote { leader_id, committed } = &self.0;
        writer.write_all(&leader_id.term.to_le_bytes())?;
        writer.write_all(&leader_id.voted_for.0)?;
        writer.write_all(&[u8::from(*committed)])?;
        Ok(41)
    }
}

impl Decode for VoteRecord {
    fn decode<R: Read>(mut reader: R) -> io::Result<Self> {
        let (term, mut node, mut committed) = (read_u64(&mut reader)?, [0; 32], [0]);
        reader.read_exact(&mut node)?;
        reader.read_exact(&mut committed)?;
        let leader_id = <TypeConfig as openraft::RaftTypeConfig>::LeaderId::new(term, RaftNode(node));
        match committed {
            [committed @ (0 | 1)] => Ok(Self(Vote { leader_id, committed: committed == 1 })),
            _ => Err(damaged("a vote")),
        }
    }
}

/// What an entry holds, and where it belongs.
#[derive(Debug, Clone)]
pub(in crate::raft) struct PayloadRecord {
    pub(in crate::raft) place: RecordPosition,
    pub(in crate::raft) payload: Payload,
}

impl Encode for PayloadRecord {
    fn encode<W: Write>(&self, mut writer: W) -> io::Result<usize> {
        let body = write_body(&self.payload, Measured::default())?;
        let len = u32::try_from(body.len).ok().filter(|_| body.len <= MAX_BODY_BYTES);
        let len =
            len.ok_or_else(|| io::Error::other(format!("a log entry of {} bytes is too large", body.len)))?;
        let LogPosition { term, index } = self.place.0;
        let mut head = Vec::with_capacity(HEAD_BYTES);
        head.extend_from_slice(&len.to_le_bytes());
        head.extend_from_slice(&index.to_le_bytes());
        head.extend_from_slice(&term.to_le_bytes());
        head.extend_from_slice(&crc32c::crc32c(&head).to_le_bytes());
        head.extend_from_slice(&body.crc.to_le_bytes());
        writer.write_all(&head)?;
        write_body(&self.payload, writer)?;
        Ok(head.len() + body.len)
    }
}

/// Encodes a payload straight into a writer, and returns the writer.
fn write_body<W: Write>(payload: &Payload, writer: W) -> io::Result<W> {
    postcard::serialize_with_flavor(payload, WriterFlavor(writer)).map_err(|error| match error {
        SerializerError::PushError(error) => error,
        error => io::Error::other(error),
    })
}

/// Lets postcard write to an [`io::Write`].
struct WriterFlavor<W>(W);

impl<W: Write> Flavor for WriterFlavor<W> {
    type Output = W;
    type PushError = io::Error;
    type FinalizeError = !;

    fn try_extend(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.0.write_all(bytes)
    }

    fn try_push(&mut self, byte: u8) -> io::Result<()> {
        self.0.write_all(&[byte])
    }

    fn finalize(self) -> Result<W, !> {
        Ok(self.0)
    }
}

/// Length and CRC-32C of what is written to it: what a head says of a body, without a copy of that.
#[derive(Default)]
struct Measured {
    len: usize,
    crc: u32,
}

impl Write for Measured {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.len += bytes.len();
        self.crc = crc32c::crc32c_append(self.crc, bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Decode for PayloadRecord {
    fn decode<R: Read>(mut reader: R) -> io::Result<Self> {
        let mut head = [0; HEAD_BYTES];
        reader.read_exact(&mut head)?;
        let Head { len, position, body_crc } =
            Head::read(&head)?.ok_or_else(|| damaged("invalid entry header"))?;
        let mut body = vec![0; len];
        reader.read_exact(&mut body)?;
        let LogPosition { term, index } = position;
        let entry = || damaged(&format!("the entry at index {index} of term {term}"));
        if body_crc != crc32c::crc32c(&body) {
            return Err(entry());
        }
        let payload = match body.split_first() {
            Some((&COMMAND_TAG, rest)) => postcard::from_bytes(rest)
                .map(|bytes: &[u8]| Payload::Normal(Command::stored(bytes.to_vec()))),
            _ => postcard::from_bytes(&body),
        };
        let payload = payload.map_err(|_| entry())?;
        Ok(Self { place: RecordPosition(position), payload })
    }
}

/// What a payload says before its body.
pub(in crate::raft) struct Head {
    /// Bytes of the body.
    pub(in crate::raft) len: usize,
    position: LogPosition,
    body_crc: u32,
}

impl Head {
    /// `None` where the head does not have its checksum.
    pub(in crate::raft) fn read(head: &[u8; HEAD_BYTES]) -> io::Result<Option<Self>> {
        let (fields, mut crcs) = head.split_at(FIELDS_BYTES);
        let [head_crc, body_crc] = [read_u32(&mut crcs)?, read_u32(&mut crcs)?];
        let sound = head_crc == crc32c::crc32c(fields);
        let mut fields = fields;
        let (len, index, term) =
            (read_u32(&mut fields)? as usize, read_u64(&mut fields)?, read_u64(&mut fields)?);
        let position = LogPosition { term, index };
        Ok((sound && len <= MAX_BODY_BYTES).then_some(Self { len, position, body_crc }))
    }
}

/// Damage, as opposed to a tail that a crash cut off.
pub(in crate::raft) fn damaged(what: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("the Raft log is damaged: {what}"))
}

fn read_u32(reader: &mut impl Read) -> io::Result<u32> {
    let mut bytes = [0; 4];
    reader.read_exact(&mut bytes)?;
    Ok(u32::from_le_bytes(bytes))
}

fn read_u64(reader: &mut impl Read) -> io::Result<u64> {
    let mut bytes = [0; 8];
    reader.read_exact(&mut bytes)?;
    Ok(u64::from_le_bytes(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::command::Command;
    use tensor_chain::replicated::ReplicatedEntry;

    #[test]
    fn every_flipped_byte_of_a_payload_is_damage_and_never_a_short_read() {
        let payload = Payload::Normal(Command::new(ReplicatedEntry::Session));
        let record = PayloadRecord { place: RecordPosition(LogPosition { term: 3, index: 7 }), payload };
        let mut bytes = Vec::new();
        assert_eq!(record.encode(&mut bytes).unwrap(), bytes.len());
        let back = PayloadRecord::decode(&bytes[..]).unwrap();
        assert_eq!(back.place, record.place);
        for position in 0..bytes.len() {
            let mut flipped = bytes.clone();
            flipped[position] ^= 0x40;
            let error = PayloadRecord::decode(&flipped[..]).unwrap_err();
            assert_eq!(error.kind(), io::ErrorKind::InvalidData, "byte {position}: {error}");
        }
        let short = PayloadRecord::decode(&bytes[..bytes.len() - 1]).unwrap_err();
        assert_eq!(short.kind(), io::ErrorKind::UnexpectedEof);
    }
}
