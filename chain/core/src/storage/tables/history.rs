//! The history table: the operations on each key, in order.
//!
//! A row consists of the key, the height and the operation's position. It has no value, because the block holds the
//! operation. A key's rows are adjacent, so reading its history does not depend on other keys, and finding its last
//! write is one lookup even after it is deleted.

use std::collections::BTreeSet;
use std::ops::{ControlFlow, RangeInclusive};

use crate::model::block::Block;
use crate::model::operation::is_key;
use crate::primitives::ids::Height;
use crate::storage::index::{Index, IndexError, IndexOp, Keyspace, Lookup};
use crate::storage::tables::position::OpPosition;

/// Rows of one key share this prefix, and no other key's rows do: the length comes first.
fn prefix(key: &str) -> Vec<u8> {
    // Keys are at most 4,096 bytes.
    let length = u16::try_from(key.len()).unwrap_or(u16::MAX);
    let mut prefix = Vec::with_capacity(size_of_val(&length) + key.len() + PLACE_BYTES);
    prefix.extend(length.to_be_bytes());
    prefix.extend(key.as_bytes());
    prefix
}

/// Bytes of a row after the prefix: height and position, big-endian, so that rows sort by place.
const PLACE_BYTES: usize = 12;

fn row(key: &str, place: OpPosition) -> Vec<u8> {
    let mut row = prefix(key);
    row.extend(place.height.0.to_be_bytes());
    row.extend(place.position.to_be_bytes());
    row
}

fn place_of(row: &[u8]) -> Option<OpPosition> {
    let (height, position) = row.last_chunk::<PLACE_BYTES>()?.split_first_chunk()?;
    let position = u32::from_be_bytes(position.try_into().ok()?);
    Some(OpPosition { height: Height(u64::from_be_bytes(*height)), position })
}

/// The key and the place of a row.
pub(crate) fn parse(row: &[u8]) -> Option<(&[u8], OpPosition)> {
    Some((row.get(size_of::<u16>()..row.len().checked_sub(PLACE_BYTES)?)?, place_of(row)?))
}

/// The last writes, up to a height, of some keys.
#[derive(Debug, Default)]
pub(crate) struct LastWrites {
    /// By the length of the key, then by key.
    pub(crate) writes: Vec<(String, OpPosition)>,
    /// The rows of these keys below that height.
    pub(crate) rows: u64,
    /// The row from which the next page goes on; `None` on the last.
    pub(crate) next: Option<Vec<u8>>,
}

/// One page of at most `limit` keys that were written up to a height, from the row `from` on.
pub(crate) fn last_writes(
    index: &dyn Index,
    height: Height,
    from: &[u8],
    limit: usize,
) -> Result<LastWrites, IndexError> {
    let mut page = LastWrites::default();
    index.scan(Keyspace::History, &[], Some(from), &mut |row, _| {
        let Some((key, place)) = parse(row).filter(|(_, place)| place.height <= height) else {
            return ControlFlow::Continue(());
        };
        if let Some((_, last)) = page.writes.last_mut().filter(|(last, _)| last.as_bytes() == key) {
            *last = place;
        } else if page.writes.len() < limit {
            page.writes.push((String::from_utf8_lossy(key).into_owned(), place));
        } else {
            page.next = Some(row.to_vec());
            return ControlFlow::Break(());
        }
        page.rows += u64::from(place.height < height);
        ControlFlow::Continue(())
    })?;
    Ok(page)
}

/// Notes an operation.
pub(crate) fn put(key: &str, place: OpPosition) -> IndexOp {
    IndexOp::put(Keyspace::History, row(key, place), Vec::new())
}

/// Notes the operations of a block that is not applied.
pub(crate) fn of_block(block: &Block) -> impl Iterator<Item = IndexOp> {
    let height = block.header.height;
    block
        .transactions()
        .zip(0..)
        .map(move |(operation, position)| put(operation.key(), OpPosition { height, position }))
}

/// Where the key was last written at or below a height.
pub(crate) fn last_at(
    index: &dyn Lookup,
    key: &str,
    height: Height,
) -> Result<Option<OpPosition>, IndexError> {
    if !is_key(key) {
        return Ok(None);
    }
    let at_most = row(key, OpPosition { height, position: u32::MAX });
    let found = index.last(Keyspace::History, &prefix(key), Some(&at_most))?;
    Ok(found.and_then(|(row, _)| place_of(&row)))
}

/// The height of the last block that wrote the key.
pub(crate) fn last_write(index: &dyn Lookup, key: &str) -> Result<Option<Height>, IndexError> {
    Ok(last_at(index, key, Height(u64::MAX))?.map(|place| place.height))
}

/// All places that wrote the key, ascending.
#[cfg(test)]
pub(crate) fn of_key(index: &dyn Index, key: &str) -> Result<Vec<OpPosition>, IndexError> {
    of_key_from(index, key, Height::GENESIS, usize::MAX)
}

/// The places that wrote the key at or above a height, ascending, and at most this many.
pub(crate) fn of_key_from(
    index: &dyn Index,
    key: &str,
    from: Height,
    limit: usize,
) -> Result<Vec<OpPosition>, IndexError> {
    let mut places = Vec::new();
    if !is_key(key) {
        return Ok(places);
    }
    let first = row(key, OpPosition { height: from, position: 0 });
    index.scan(Keyspace::History, &prefix(key), Some(&first), &mut |row, _| {
        if places.len() >= limit {
            return ControlFlow::Break(());
        }
        places.extend(place_of(row));
        ControlFlow::Continue(())
    })?;
    Ok(places)
}

/// The heights within a range at which a key with this prefix was written. It seeks once for each length of key.
pub(crate) fn heights(
    index: &dyn Index,
    prefix: &str,
    range: &RangeInclusive<Height>,
) -> Result<BTreeSet<Height>, IndexError> {
    let (prefix, mut heights) = (prefix.as_bytes(), BTreeSet::new());
    let mut next_length = Some(prefix.len());
    while let Some(length) = next_length.take().and_then(|length| u16::try_from(length).ok()) {
        index.scan(
            Keyspace::History,
            &[],
            Some(&[&length.to_be_bytes(), prefix].concat()),
            &mut |row, _| {
                let Some((key, place)) = parse(row) else { return ControlFlow::Continue(()) };
                if !key.starts_with(prefix) {
                    next_length = Some(key.len() + usize::from(key > prefix));
                    return ControlFlow::Break(());
                }
                heights.extend(Some(place.height).filter(|height| range.contains(height)));
                ControlFlow::Continue(())
            },
        )?;
    }
    Ok(heights)
}

/// Rows that a scan passes over before it seeks instead. Starting a scan costs a seek in every level of the index.
const ROWS_BEFORE_SEEK: usize = 512;

/// The first `limit` keys that were ever written, start with `prefix` and sort after `after`. Rows sort by key length
/// first, so the keys of each length are one range.
pub(crate) fn keys(
    index: &dyn Index,
    prefix: &str,
    after: Option<&str>,
    limit: usize,
) -> Result<BTreeSet<String>, IndexError> {
    let (prefix, after) = (prefix.as_bytes(), after.unwrap_or_default().as_bytes());
    let mut keys = BTreeSet::<String>::new();
    // No row below this one can add a key.
    let mut wanted = Vec::new();
    loop {
        let (from, mut passed) = (wanted.clone(), 0);
        index.scan(Keyspace::History, &[], Some(&from), &mut |row, _| {
            if row < wanted.as_slice() {
                passed += 1;
                return if passed < ROWS_BEFORE_SEEK {
                    ControlFlow::Continue(())
                } else {
                    ControlFlow::Break(())
                };
            }
            passed = 0;
            let parts =
                row.split_last_chunk::<PLACE_BYTES>().and_then(|(row, _)| row.split_first_chunk::<2>());
            let Some((length, key)) = parts else { return ControlFlow::Continue(()) };
            let at = |start: &[u8]| [length.as_slice(), start].concat();
            let beyond = |key: &[u8]| [length.as_slice(), key, [0xff; PLACE_BYTES + 1].as_slice()].concat();
            let is_late = keys.len() >= limit && keys.last().is_none_or(|last| key > last.as_bytes());
            wanted = if key.len() >= prefix.len() && key < prefix {
                at(prefix)
            } else if !key.starts_with(prefix) || is_late {
                // UTF-8 has no byte 0xff, so this is beyond all keys of the length.
                at(&[0xff])
            } else if key <= after {
                after.get(..key.len()).map_or_else(|| at(after), beyond)
            } else {
                keys.insert(String::from_utf8_lossy(key).into_owned());
                if keys.len() > limit {
                    keys.pop_last();
                }
                beyond(key)
            };
            ControlFlow::Continue(())
        })?;
        if passed < ROWS_BEFORE_SEEK {
            return Ok(keys);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::storage::index::MemoryIndex;

    #[test]
    fn rows_of_one_key_sort_by_place_and_keep_apart_from_other_keys() {
        let index = MemoryIndex::new();
        let place = |height, position| OpPosition { height: Height(height), position };
        let mine = [place(1, 0), place(255, 7), place(256, 0), place(256, 2)];
        index.write(mine.iter().rev().map(|&place| put("key", place)).collect()).unwrap();
        // Keys of which one begins with the other, and with bytes like those of a place.
        let others = ["ke", "key\0", "key\0\0\0\0\0\0\0\u{1}\0\0\0\0", "keys"];
        index.write(others.map(|key| put(key, place(9, 9))).to_vec()).unwrap();

        assert_eq!(of_key(&index, "key").unwrap(), mine);
        assert_eq!(of_key_from(&index, "key", Height(255), 2).unwrap(), mine[1..3]);
        assert_eq!(of_key_from(&index, "key", Height(257), 2).unwrap(), []);
        assert_eq!(last_at(&index, "key", Height(255)).unwrap(), Some(place(255, 7)));
        assert_eq!(last_at(&index, "key", Height(0)).unwrap(), None);
        assert_eq!(last_write(&index, "key").unwrap(), Some(Height(256)));
        assert_eq!(last_write(&index, "k").unwrap(), None);
    }
}
