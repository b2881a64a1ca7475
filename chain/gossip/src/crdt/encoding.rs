//! The canonical bytes of an entry. The files and messages that contain them carry the version.
//!
//! ```text
//! entry     count, then the cells in order of (type, replica, opened)
//! cell      tag (bits 0–1 type, bit 2 update, bit 3 removal), replica u64, opened (counter and log only)
//! update    sequence, stamp u64, then by type: total | bytes | bytes | vector, confidence, created, citations
//! removal   sequence, total (counter only), the dot that removed it
//! ```

use std::sync::Arc;

use tensor_chain::encoding::{Decode, DecodeError, Encode, Reader, Writer};

use super::cell::{Cell, CellId, Content, PatternContent, Removal, Update};
use super::dot::decode_sequence;
use super::limits::MAX_TOTAL;
use super::{Basis, Dot, Entry, Kind, MAX_CITATION_BYTES, MAX_VALUE_BYTES, ReplicaId, Vector};
use crate::clock::Stamp;

const KIND: u8 = 0b0011;
const HAS_UPDATE: u8 = 0b0100;
const HAS_REMOVAL: u8 = 0b1000;
const MIN_CELL_BYTES: usize = 19;
/// The longest varint.
const MAX_COUNT_BYTES: usize = 10;

impl Encode for Entry {
    fn encode(&self, writer: &mut Writer) {
        self.encode_against(writer, None);
    }
}

impl Decode for Entry {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Self::decode_against(reader, None)
    }
}

impl Entry {
    /// Encodes for a receiver that has `basis`, whose centroids are then left out. Without one, these are the canonical
    /// bytes, which every node can decode.
    pub fn encode_against(&self, writer: &mut Writer, basis: Option<&Basis>) {
        writer.varint(self.cells.len() as u64);
        for (id, cell) in &self.cells {
            encode_cell(writer, *id, cell, basis);
        }
    }

    /// Decodes what [`encode_against`](Self::encode_against) wrote. The caller must have checked by its hash that the
    /// basis is the sender's.
    ///
    /// # Errors
    /// The input is malformed, exceeds a limit, or names a centroid that `basis` does not have.
    pub fn decode_against(reader: &mut Reader<'_>, basis: Option<&Basis>) -> Result<Self, DecodeError> {
        let count = reader.count(MIN_CELL_BYTES)?;
        let mut cells = Vec::with_capacity(count);
        for _ in 0..count {
            cells.push(decode_cell(reader, basis)?);
        }
        require(cells.is_sorted_by(|a, b| a.0 < b.0), "order of cells")?;
        Ok(Self { cells })
    }

    /// Deltas that join to this entry, for one that does not fit in a message. Each encodes to at most `max_bytes`,
    /// unless it is a single update that is larger.
    #[must_use]
    pub fn split(&self, max_bytes: usize) -> Vec<Self> {
        let mut parts: Vec<Self> = Vec::new();
        let mut used = 0;
        for (id, cell) in &self.cells {
            let mut writer = Writer::new();
            encode_cell(&mut writer, *id, cell, None);
            let bytes = writer.as_bytes().len();
            used += bytes;
            match parts.last_mut() {
                Some(part) if used + MAX_COUNT_BYTES <= max_bytes => part.cells.push((*id, cell.clone())),
                _ => {
                    parts.push(Self { cells: vec![(*id, cell.clone())] });
                    used = bytes;
                }
            }
        }
        parts
    }

    /// The vectors of all live versions of the pattern.
    pub fn vectors(&self) -> impl Iterator<Item = &Vector> {
        self.live(Kind::Pattern).filter_map(|(_, update)| Some(&update.pattern()?.vector))
    }
}

fn encode_cell(writer: &mut Writer, id: CellId, cell: &Cell, basis: Option<&Basis>) {
    let flag = |set: bool, flag| if set { flag } else { 0 };
    writer.u8(id.kind as u8
        | flag(cell.update.is_some(), HAS_UPDATE)
        | flag(cell.removal.is_some(), HAS_REMOVAL));
    writer.u64(id.replica.0);
    if matches!(id.kind, Kind::Counter | Kind::Log) {
        writer.varint(id.opened);
    }
    if let Some(update) = &cell.update {
        writer.varint(update.sequence);
        writer.u64(update.stamp.0);
        match &update.content {
            Content::Total(total) => writer.zigzag(*total),
            Content::Bytes(bytes) => writer.bytes(bytes),
            Content::Pattern(pattern) => {
                pattern.vector.encode(writer, basis);
                writer.u64(pattern.confidence);
                writer.u64(pattern.created.0);
                writer.varint(pattern.citations.len() as u64);
                pattern.citations.iter().for_each(|citation| writer.str(citation));
            }
        }
    }
    if let Some(removal) = &cell.removal {
        writer.varint(removal.sequence);
        if id.kind == Kind::Counter {
            writer.zigzag(removal.total);
        }
        removal.by.encode(writer);
    }
}

fn decode_cell(reader: &mut Reader<'_>, basis: Option<&Basis>) -> Result<(CellId, Cell), DecodeError> {
    let tag = reader.u8()?;
    let kind = Kind::ALL[usize::from(tag & KIND)];
    let parts = tag & !KIND;
    if !(parts == HAS_UPDATE
        || parts == HAS_REMOVAL
        || (parts == HAS_UPDATE | HAS_REMOVAL && kind == Kind::Counter))
    {
        return Err(DecodeError::UnknownTag { what: "cell", got: tag });
    }
    let replica = ReplicaId(reader.u64()?);
    let opened = if matches!(kind, Kind::Counter | Kind::Log) { decode_sequence(reader)? } else { 0 };
    let update = (tag & HAS_UPDATE != 0).then(|| decode_update(reader, kind, basis)).transpose()?;
    let removal = (tag & HAS_REMOVAL != 0).then(|| decode_removal(reader, kind)).transpose()?;
    if let (Some(update), Some(removal)) = (&update, &removal) {
        require(removal.sequence < update.sequence, "removed update")?;
    }
    let cell = Cell { update, removal };
    require(if kind == Kind::Log { opened == cell.sequence() } else { opened <= cell.sequence() }, "cell")?;
    Ok((CellId { kind, replica, opened }, cell))
}

fn decode_update(reader: &mut Reader<'_>, kind: Kind, basis: Option<&Basis>) -> Result<Update, DecodeError> {
    let (sequence, stamp) = (decode_sequence(reader)?, Stamp(reader.u64()?));
    let content = match kind {
        Kind::Counter => Content::Total(decode_total(reader)?),
        Kind::Register | Kind::Log => {
            let bytes = reader.bytes()?;
            require(bytes.len() <= MAX_VALUE_BYTES, "size of a value")?;
            Content::Bytes(bytes.into())
        }
        Kind::Pattern => Content::Pattern(Arc::new(decode_pattern(reader, stamp, basis)?)),
    };
    Ok(Update { sequence, stamp, content })
}

fn decode_pattern(
    reader: &mut Reader<'_>,
    stamp: Stamp,
    basis: Option<&Basis>,
) -> Result<PatternContent, DecodeError> {
    let (vector, confidence, created) = (Vector::decode(reader, basis)?, reader.u64()?, Stamp(reader.u64()?));
    require(confidence <= 1.0_f64.to_bits(), "confidence")?;
    require(created <= stamp, "time of creation")?;
    let mut pattern = PatternContent { vector, confidence, citations: [].into(), created };
    for _ in 0..reader.count(1)? {
        let citation = reader.str()?;
        let ascends = pattern.citations.last().is_none_or(|last| last.as_str() < citation);
        require(ascends && citation.len() <= MAX_CITATION_BYTES, "citation")?;
        pattern.citations.insert(citation.to_owned());
    }
    Ok(pattern)
}

fn decode_removal(reader: &mut Reader<'_>, kind: Kind) -> Result<Removal, DecodeError> {
    let sequence = decode_sequence(reader)?;
    let total = if kind == Kind::Counter { decode_total(reader)? } else { 0 };
    Ok(Removal { sequence, total, by: Dot::decode(reader)? })
}

fn decode_total(reader: &mut Reader<'_>) -> Result<i128, DecodeError> {
    let total = reader.zigzag()?;
    require(total.unsigned_abs() <= MAX_TOTAL, "counter")?;
    Ok(total)
}

const fn require(holds: bool, what: &'static str) -> Result<(), DecodeError> {
    if holds { Ok(()) } else { Err(DecodeError::Invalid { what }) }
}
