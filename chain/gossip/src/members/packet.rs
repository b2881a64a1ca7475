//! The packets between members, and foca's messages inside them.

use bytes::{Buf, BufMut};
use foca::{Header, Message};
use tensor_chain::encoding::{Decode, DecodeError, Encode, Reader, Writer};
use tensor_chain::hash::Hash;

use super::record::{Id, Record};

const VERSION: u8 = 1;

/// The room for foca's header and updates: at most 41 updates.
pub(super) const MAX_MESSAGE_BYTES: usize = 1500;

/// Enough for the largest message, with the largest record for every member that it names.
const MAX_PACKET_BYTES: usize = 32 << 10;

/// A claim about one incarnation of a member.
pub(super) type Update = foca::Member<Id>;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Packet {
    /// `dst` is the receiver's incarnation as the sender knows it.
    pub(super) header: Header<Id>,
    /// The sender does not see the receiver as healthy, and asks it to refute.
    pub(super) doubts_receiver: bool,
    /// The root of the sender's CRDT store.
    pub(super) root: Hash,
    pub(super) updates: Vec<Update>,
    /// The latest records of the sender, the receiver and the subjects of the updates.
    pub(super) records: Vec<Record>,
}

impl Encode for Packet {
    fn encode(&self, writer: &mut Writer) {
        writer.u8(VERSION);
        write_header(&self.header, writer);
        writer.bool(self.doubts_receiver);
        writer.raw(&self.root);
        writer.varint(self.updates.len() as u64);
        self.updates.iter().for_each(|update| write_update(update, writer));
        writer.varint(self.records.len() as u64);
        self.records.iter().for_each(|record| record.encode(writer));
    }
}

impl Decode for Packet {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        if reader.remaining() > MAX_PACKET_BYTES {
            return Err(DecodeError::Invalid { what: "size of a membership packet" });
        }
        match reader.u8()? {
            VERSION => Ok(Self {
                header: read_header(reader)?,
                doubts_receiver: reader.bool()?,
                root: reader.array()?,
                updates: (0..reader.count(1)?).map(|_| read_update(reader)).collect::<Result<_, _>>()?,
                records: (0..reader.count(1)?).map(|_| Record::decode(reader)).collect::<Result<_, _>>()?,
            }),
            got => Err(DecodeError::UnknownTag { what: "membership packet version", got }),
        }
    }
}

/// foca's own incarnation stays 0: a node refutes by taking a new [`Id`].
pub(super) const fn header(src: Id, dst: Id, message: Message<Id>) -> Header<Id> {
    Header { src, src_incarnation: 0, dst, message }
}

pub(super) fn write_header(header: &Header<Id>, writer: &mut Writer) {
    header.src.encode(writer);
    header.dst.encode(writer);
    let (tag, number, third) = match header.message {
        Message::Ping(number) => (0, Some(number), None),
        Message::Ack(number) => (1, Some(number), None),
        Message::PingReq { target, probe_number } => (2, Some(probe_number), Some(target)),
        Message::IndirectPing { origin, probe_number } => (3, Some(probe_number), Some(origin)),
        Message::IndirectAck { target, probe_number } => (4, Some(probe_number), Some(target)),
        Message::ForwardedAck { origin, probe_number } => (5, Some(probe_number), Some(origin)),
        Message::Announce => (6, None, None),
        // foca is configured to send only the first of these. None asks for an answer.
        Message::Gossip | Message::Feed | Message::Broadcast | Message::TurnUndead => (7, None, None),
    };
    writer.u8(tag);
    if let Some(number) = number {
        writer.u8(number);
    }
    if let Some(third) = third {
        third.encode(writer);
    }
}

fn read_header(reader: &mut Reader<'_>) -> Result<Header<Id>, DecodeError> {
    let (src, dst) = (Id::decode(reader)?, Id::decode(reader)?);
    let message = match reader.u8()? {
        0 => Message::Ping(reader.u8()?),
        1 => Message::Ack(reader.u8()?),
        2 => Message::PingReq { probe_number: reader.u8()?, target: Id::decode(reader)? },
        3 => Message::IndirectPing { probe_number: reader.u8()?, origin: Id::decode(reader)? },
        4 => Message::IndirectAck { probe_number: reader.u8()?, target: Id::decode(reader)? },
        5 => Message::ForwardedAck { probe_number: reader.u8()?, origin: Id::decode(reader)? },
        6 => Message::Announce,
        7 => Message::Gossip,
        got => return Err(DecodeError::UnknownTag { what: "membership message", got }),
    };
    Ok(header(src, dst, message))
}

fn write_update(update: &Update, writer: &mut Writer) {
    update.id().encode(writer);
    writer.bool(update.state() != foca::State::Alive);
}

/// Whatever the sender has concluded, the receiver learns only of a suspicion.
fn read_update(reader: &mut Reader<'_>) -> Result<Update, DecodeError> {
    let id = Id::decode(reader)?;
    Ok(Update::new(id, 0, if reader.bool()? { foca::State::Suspect } else { foca::State::Alive }))
}

/// Splits a message from foca: a header and, if it has updates, their big-endian count and the updates.
pub(super) fn split_message(bytes: &[u8]) -> Result<(Header<Id>, Vec<Update>), DecodeError> {
    let mut reader = Reader::new(bytes);
    let header = read_header(&mut reader)?;
    let count = if reader.remaining() == 0 { 0 } else { u16::from_be_bytes(reader.array()?) };
    Ok((header, (0..count).map(|_| read_update(&mut reader)).collect::<Result<_, _>>()?))
}

/// The same encodings, for foca's buffers.
#[derive(Debug)]
pub(super) struct Codec;

impl foca::Codec<Id> for Codec {
    type Error = DecodeError;

    fn encode_header(&mut self, header: &Header<Id>, buffer: impl BufMut) -> Result<(), DecodeError> {
        put(buffer, |writer| write_header(header, writer))
    }

    fn decode_header(&mut self, buffer: impl Buf) -> Result<Header<Id>, DecodeError> {
        take(buffer, read_header)
    }

    fn encode_member(&mut self, update: &Update, buffer: impl BufMut) -> Result<(), DecodeError> {
        put(buffer, |writer| write_update(update, writer))
    }

    fn decode_member(&mut self, buffer: impl Buf) -> Result<Update, DecodeError> {
        take(buffer, read_update)
    }
}

fn put(mut buffer: impl BufMut, write: impl FnOnce(&mut Writer)) -> Result<(), DecodeError> {
    let mut writer = Writer::new();
    write(&mut writer);
    if writer.as_bytes().len() > buffer.remaining_mut() {
        return Err(DecodeError::Invalid { what: "size of a membership message" });
    }
    buffer.put_slice(writer.as_bytes());
    Ok(())
}

/// foca's buffers are slices, so their first chunk is all of them.
fn take<T>(
    mut buffer: impl Buf,
    read: fn(&mut Reader<'_>) -> Result<T, DecodeError>,
) -> Result<T, DecodeError> {
    let mut reader = Reader::new(buffer.chunk());
    let value = read(&mut reader)?;
    let used = buffer.chunk().len() - reader.remaining();
    buffer.advance(used);
    Ok(value)
}
