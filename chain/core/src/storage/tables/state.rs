//! The state table: the current value of each key, and the operation that wrote it.

use std::borrow::Cow;
use std::ops::{ControlFlow, Range};

use tensor_kernels::DeltaVector;

use crate::document::Document;
use crate::model::addition::Held;
use crate::model::operation::{Operation, is_key};
use crate::primitives::encoding::{Decode, DecodeError, Encode, Reader, Writer};
use crate::primitives::ids::Height;
use crate::storage::error::StoreError;
use crate::storage::index::{Index, IndexOp, Keyspace, Lookup};
use crate::storage::log::BlockBytes;
use crate::storage::log::base::BaseRow;
use crate::storage::tables::blocks;
use crate::storage::tables::position::OpPosition;
use crate::storage::tables::value_cache::ValueCache;

/// A live key's value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Entry {
    pub(crate) place: OpPosition,
    pub(crate) value: Value,
}

/// What a key holds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Value {
    /// Whether `bytes` are the canonical encoding of an embedded vector.
    pub(crate) is_vector: bool,
    pub(crate) bytes: Vec<u8>,
}

impl Value {
    /// The value that an operation leaves; `None` for a deletion.
    pub(crate) fn written_by(transaction: &Operation) -> Option<Self> {
        let is_vector = is_vector(transaction);
        transaction.written().map(|bytes| Self { is_vector, bytes: bytes.into_owned() })
    }
}

/// The value of a key, for an addition or a rule.
pub(crate) fn held(key: &str, value: Option<Value>) -> Result<Held, StoreError> {
    match value {
        None => Ok(Held::Nothing),
        Some(Value { is_vector: false, bytes }) => Ok(Document::stored_in(key, &bytes)
            .map_or(Held::Bytes, |document| Held::Vector(document.into_vector()))),
        Some(Value { bytes, .. }) => DeltaVector::from_bytes(&bytes)
            .map(Held::Vector)
            .map_err(|source| StoreError::State { key: key.to_owned(), source }),
    }
}

fn is_vector(transaction: &Operation) -> bool {
    matches!(transaction, Operation::Embed { .. })
}

/// Longest value that is kept beside its key. A longer one stays where it is anyway: in the block that wrote it, or
/// in the base that has replaced that block. A base depends on this number.
const MOST_BYTES_HERE: usize = 128;

/// What the index keeps of a live key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Record {
    place: OpPosition,
    is_vector: bool,
    value: Kept,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Kept {
    /// The value.
    Here(Vec<u8>),
    /// Which of the block's bytes are the value, and their CRC-32C.
    InBlock { range: Range<u32>, crc: u32 },
}

impl Record {
    /// What an operation leaves, unless it deletes. `end` is where it ends in its block's canonical bytes.
    pub(crate) fn of(operation: &Operation, place: OpPosition, end: u32) -> Option<Self> {
        Some(Self::new(place, is_vector(operation), operation.written()?, end))
    }

    fn new(place: OpPosition, is_vector: bool, bytes: Cow<'_, [u8]>, end: u32) -> Self {
        // The value is the last that an operation encodes to.
        let value = match bytes.len() {
            len if len <= MOST_BYTES_HERE => Kept::Here(bytes.into_owned()),
            len => Kept::InBlock { range: end.saturating_sub(len as u32)..end, crc: crc32c::crc32c(&bytes) },
        };
        Self { place, is_vector, value }
    }

    /// The record with its value, which is read from its block if need be.
    pub(crate) fn into_row(self, key: &str, state: &State<'_>) -> Result<BaseRow, StoreError> {
        let OpPosition { height, position } = self.place;
        let (end, bytes) = match self.value {
            Kept::Here(bytes) => (0, bytes),
            Kept::InBlock { range, crc } => (range.end, state.read(key, height, range, crc)?),
        };
        Ok(BaseRow {
            key: key.to_owned(),
            height,
            position,
            is_vector: self.is_vector,
            end,
            value: Some(bytes),
        })
    }

    fn put(&self, key: &str) -> IndexOp {
        IndexOp::put(Keyspace::State, key.as_bytes().to_vec(), self.to_bytes())
    }
}

impl Entry {
    /// The entry of a row, unless its key was deleted.
    pub(crate) fn of_base(row: BaseRow) -> Option<Self> {
        Some(Self {
            place: OpPosition::of_base(&row),
            value: Value { is_vector: row.is_vector, bytes: row.value? },
        })
    }
}

impl Encode for Record {
    fn encode(&self, writer: &mut Writer) {
        writer.u64(self.place.height.0);
        writer.u32(self.place.position);
        writer.bool(self.is_vector);
        match &self.value {
            Kept::Here(bytes) => {
                writer.u8(0);
                writer.bytes(bytes);
            }
            Kept::InBlock { range, crc } => {
                writer.u8(1);
                writer.u32(range.start);
                writer.u32(range.end);
                writer.u32(*crc);
            }
        }
    }

    fn size_hint(&self) -> usize {
        size_of::<Self>() + if let Kept::Here(bytes) = &self.value { bytes.len() } else { 0 }
    }
}

/// The start of a record.
fn decode_place(reader: &mut Reader<'_>) -> Result<OpPosition, DecodeError> {
    Ok(OpPosition { height: Height(reader.u64()?), position: reader.u32()? })
}

impl Decode for Record {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let place = decode_place(reader)?;
        let is_vector = reader.bool()?;
        let value = match reader.u8()? {
            0 => Kept::Here(reader.bytes()?.to_vec()),
            1 => Kept::InBlock { range: reader.u32()?..reader.u32()?, crc: reader.u32()? },
            got => return Err(DecodeError::UnknownTag { what: "value of a key", got }),
        };
        Ok(Self { place, is_vector, value })
    }
}

/// The state: what the index keeps of it, and the blocks with the values that it does not.
#[derive(Debug, Clone, Copy)]
pub(crate) struct State<'s> {
    pub(crate) index: &'s dyn Lookup,
    pub(crate) blocks: &'s dyn BlockBytes,
}

impl State<'_> {
    /// Whether a key is live.
    pub(crate) fn has(&self, key: &str) -> Result<bool, StoreError> {
        Ok(self.record(key)?.is_some())
    }

    /// The entry of a key, if it is live.
    pub(crate) fn get(&self, key: &str) -> Result<Option<Entry>, StoreError> {
        self.get_through(None, key)
    }

    /// As [`get`](Self::get); a value that only its block has comes from a cache, and goes there.
    pub(crate) fn get_through(
        &self,
        cache: Option<&ValueCache>,
        key: &str,
    ) -> Result<Option<Entry>, StoreError> {
        let Some(Record { place, is_vector, value }) = self.decoded(key)? else { return Ok(None) };
        let (range, crc) = match value {
            Kept::Here(bytes) => return Ok(Some(Entry { place, value: Value { is_vector, bytes } })),
            Kept::InBlock { range, crc } => (range, crc),
        };
        let covering = || self.blocks.base().filter(|base| place.height <= base.height());
        let base = match covering() {
            Some(base) => base,
            None => {
                let read = || self.read(key, place.height, range, crc);
                match cache.map_or_else(read.clone(), |cache| cache.get_or(place, read)) {
                    Ok(bytes) => return Ok(Some(Entry { place, value: Value { is_vector, bytes } })),
                    // The block may have been pruned meanwhile.
                    Err(error) => covering().ok_or(error)?,
                }
            }
        };
        Ok(base.get(key)?.and_then(Entry::of_base))
    }

    /// The record of a key, if the write at `place` is still its last.
    pub(crate) fn record_at(&self, key: &str, place: OpPosition) -> Result<Option<Record>, StoreError> {
        Ok(self.decoded(key)?.filter(|record| record.place == place))
    }

    fn decoded(&self, key: &str) -> Result<Option<Record>, StoreError> {
        let record = self.record(key)?.map(|bytes| Record::from_bytes(&bytes)).transpose();
        record.map_err(|source| StoreError::State { key: key.to_owned(), source })
    }

    /// What the index keeps of a key. Of one that no operation may have it is not asked.
    fn record(&self, key: &str) -> Result<Option<Vec<u8>>, StoreError> {
        if is_key(key) { Ok(self.index.get(Keyspace::State, key.as_bytes())?) } else { Ok(None) }
    }

    fn read(&self, key: &str, height: Height, range: Range<u32>, crc: u32) -> Result<Vec<u8>, StoreError> {
        let offset = blocks::get(self.index, height)?.ok_or(StoreError::Misplaced { height })?;
        let bytes = self.blocks.read_part(offset, range)?;
        if crc32c::crc32c(&bytes) == crc {
            return Ok(bytes);
        }
        let error = StoreError::Value { key: key.to_owned(), height };
        self.blocks.damaged().inspect(|damaged| damaged.note(offset, &error));
        Err(error)
    }
}

/// What an operation leaves of a key, for the index. `end` is where the operation ends in its block's canonical bytes.
pub(crate) fn effect(transaction: &Operation, place: OpPosition, end: u32) -> IndexOp {
    let key = transaction.key();
    Record::of(transaction, place, end).map_or_else(|| delete(key), |record| record.put(key))
}

/// The same for the row of a base, unless its key was deleted.
pub(crate) fn effect_of_base(row: &BaseRow) -> Option<IndexOp> {
    let record = Record::new(OpPosition::of_base(row), row.is_vector, row.value.as_ref()?.into(), row.end);
    Some(record.put(&row.key))
}

/// The number of live keys, and the bytes of those keys and their values.
pub(crate) fn size(index: &dyn Index) -> Result<(u64, u64), StoreError> {
    let (mut keys, mut bytes) = (0, 0);
    index.scan(Keyspace::State, &[], None, &mut |key, record| {
        let value = Record::from_bytes(record).map_or(0, |record| match record.value {
            Kept::Here(bytes) => bytes.len(),
            Kept::InBlock { range, .. } => range.len(),
        });
        (keys, bytes) = (keys + 1, bytes + (key.len() + value) as u64);
        ControlFlow::Continue(())
    })?;
    Ok((keys, bytes))
}

/// Live keys that start with `prefix`, ascending, at most `limit` of them, beginning after `after`.
pub(crate) fn list(
    index: &dyn Index,
    prefix: &str,
    after: Option<&str>,
    limit: usize,
) -> Result<Vec<String>, StoreError> {
    list_where(index, prefix, after, limit, |_, _| true)
}

/// Visits the live keys that start with `prefix`, ascending from `from` on, each with the place of its last write.
pub(crate) fn scan(
    index: &dyn Index,
    prefix: &str,
    from: Option<&[u8]>,
    mut visit: impl FnMut(&[u8], OpPosition) -> ControlFlow<()>,
) -> Result<(), StoreError> {
    let mut outcome = Ok(());
    index.scan(Keyspace::State, prefix.as_bytes(), from, &mut |key, record| match decode_place(
        &mut Reader::new(record),
    ) {
        Ok(place) => visit(key, place),
        Err(source) => {
            outcome = Err(StoreError::State { key: String::from_utf8_lossy(key).into_owned(), source });
            ControlFlow::Break(())
        }
    })?;
    outcome
}

/// Like [`list`], for the keys that pass a test of the key and its last write.
pub(crate) fn list_where(
    index: &dyn Index,
    prefix: &str,
    after: Option<&str>,
    limit: usize,
    is_wanted: impl Fn(&[u8], OpPosition) -> bool,
) -> Result<Vec<String>, StoreError> {
    let mut keys = Vec::new();
    // The least key above `after` is `after` and a zero byte.
    let from = after.map(|after| [after.as_bytes(), &[0]].concat());
    scan(index, prefix, from.as_deref(), |key, place| {
        if keys.len() == limit {
            return ControlFlow::Break(());
        }
        keys.extend(is_wanted(key, place).then(|| key.to_vec()));
        ControlFlow::Continue(())
    })?;
    let text = |key: Vec<u8>| {
        String::from_utf8(key).map_err(|error| StoreError::State {
            key: String::from_utf8_lossy(error.as_bytes()).into_owned(),
            source: DecodeError::NotUtf8,
        })
    };
    keys.into_iter().map(text).collect()
}

/// Removes an entry.
pub(crate) fn delete(key: &str) -> IndexOp {
    IndexOp::delete(Keyspace::State, key.as_bytes().to_vec())
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use crate::model::changeset::Changeset;
    use crate::storage::index::MemoryIndex;
    use crate::storage::log::{BlockLog, MemoryLog};
    use proptest::prelude::*;
    use tensor_kernels::SparseVec;

    const HEIGHT: Height = Height(0);

    /// The bytes of a block, and the index after it. Keys must be different.
    fn written(transactions: Vec<Operation>) -> (Vec<u8>, MemoryIndex) {
        let (mut writer, mut ends) = (Writer::new(), Vec::new());
        writer.raw(&[7; 5]);
        let changeset = Changeset::new(None, [].into(), transactions, None).unwrap();
        changeset.encode_noting(&mut writer, &mut |end| ends.push(end as u32));
        let index = MemoryIndex::new();
        index
            .write(vec![blocks::put(
                HEIGHT,
                blocks::Row { offset: 0, hash: None, is_plain: false, last_delta: None },
            )])
            .unwrap();
        for ((position, end), transaction) in (0..).zip(ends).zip(changeset.transactions()) {
            index.write(vec![effect(transaction, OpPosition { height: HEIGHT, position }, end)]).unwrap();
        }
        (writer.into_bytes(), index)
    }

    fn log(payload: &[u8]) -> MemoryLog {
        let log = MemoryLog::new(Vec::new());
        log.append(HEIGHT, payload).unwrap();
        log
    }

    fn put(key: &str, data: Vec<u8>) -> Operation {
        Operation::Put { key: key.to_owned(), data }
    }

    proptest! {
        #[test]
        fn what_was_written_last_is_read_wherever_it_is_kept(
            kinds in proptest::collection::vec((0..5, 0_usize..3 * MOST_BYTES_HERE), 1..8),
        ) {
            let transaction = |(n, (kind, len)): (usize, (i32, usize))| {
                let (key, data) = (format!("key-{n}"), (0..len).map(|byte| (byte * 31 + n) as u8).collect());
                let dense: Vec<f32> = (1..=len.max(1)).map(|n| n as f32).collect();
                match kind {
                    0 => Operation::Put { key, data },
                    1 => Operation::Update { key, data },
                    2 => Operation::Delete { key },
                    3 => Operation::CompareAndSwap { key, expected: Some(vec![1; n]), new: data },
                    _ => {
                        let vector = SparseVec::from_dense(&dense).unwrap();
                        Operation::Embed { key, vector: DeltaVector::from_sparse(&vector).unwrap() }
                    }
                }
            };
            let transactions: Vec<_> = kinds.into_iter().enumerate().map(transaction).collect();
            let (payload, index) = written(transactions.clone());
            let state = State { index: &index, blocks: &log(&payload) };
            for (transaction, position) in transactions.iter().zip(0..) {
                let (place, value) = (OpPosition { height: HEIGHT, position }, Value::written_by(transaction));
                prop_assert_eq!(state.has(transaction.key()).unwrap(), value.is_some());
                prop_assert_eq!(state.get(transaction.key()).unwrap(), value.map(|value| Entry { place, value }));
            }
        }
    }

    #[test]
    fn only_long_values_are_left_in_the_block() {
        let longest_here = vec![1; MOST_BYTES_HERE];
        let (_, index) =
            written(vec![put("short", longest_here.clone()), put("long", vec![1; MOST_BYTES_HERE + 1])]);
        let state = State { index: &index, blocks: &log(&[]) };
        assert_eq!(state.get("short").unwrap().unwrap().value.bytes, longest_here);
        assert_matches!(state.get("long"), Err(StoreError::Log(_)));
    }

    #[test]
    fn a_value_that_is_not_the_one_that_was_written_is_an_error() {
        let (mut payload, index) = written(vec![put("k", vec![1; 500])]);
        let last = payload.len() - 2; // behind it is only that there is no delta
        payload[last] ^= 2;
        let found = State { index: &index, blocks: &log(&payload) }.get("k");
        assert_matches!(found, Err(StoreError::Value { key, height: HEIGHT }) if key == "k");
    }

    #[test]
    fn a_list_goes_on_after_its_last_key() {
        let (_, index) = written(["a", "b:", "b:1", "b:2", "c"].map(|key| put(key, Vec::new())).to_vec());
        assert_eq!(list(&index, "b:", None, 2).unwrap(), ["b:", "b:1"]);
        assert_eq!(list(&index, "b:", Some("b:1"), 2).unwrap(), ["b:2"]);
        assert_eq!(list(&index, "", None, 9).unwrap().len(), 5);
        assert!(list(&index, "x", None, 9).unwrap().is_empty());
    }
}
