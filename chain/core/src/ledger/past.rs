//! The values that many keys had at an earlier height.

use std::collections::BTreeMap;

use crate::error::ChainError;
use crate::ledger::read_limits;
use crate::ledger::store::TensorStore;
use crate::model::block::Block;
use crate::primitives::ids::Height;
use crate::storage::error::StoreError;
use crate::storage::log::LogError;
use crate::storage::log::base::BaseRow;
use crate::storage::tables::history::{self, LastWrites};
use crate::storage::tables::position::OpPosition;
use crate::storage::tables::state::Record;

/// Keys whose records are in memory together. A block is decoded once for each page that needs it.
const PAGE_KEYS: usize = if cfg!(test) { 3 } else { 1 << 18 };

/// The last write of every key up to a height, a page at a time. It reads the whole history table, and no block.
pub(crate) fn last_writes(
    store: &TensorStore,
    height: Height,
) -> impl Iterator<Item = Result<LastWrites, ChainError>> {
    let mut next = Some(Vec::new());
    std::iter::from_fn(move || {
        let page = history::last_writes(store.index(), height, &next.take()?, PAGE_KEYS);
        Some(page.inspect(|page| next.clone_from(&page.next)).map_err(ChainError::from))
    })
}

/// The blocks above `height` up to `last`, which is at most the tip.
pub(crate) fn blocks_above(
    store: &TensorStore,
    height: Height,
    last: Height,
) -> impl Iterator<Item = Result<Block, ChainError>> {
    (height.0..last.0).map(|below| {
        let height = Height(below + 1);
        read_limits::check()?;
        Ok(store.block(height)?.ok_or(StoreError::Misplaced { height })?)
    })
}

/// What these writes left, in their order. One at or below the base must be the last of its key up to there, and is
/// left out if the base has forgotten the key. Long values are read as they are taken.
pub(crate) fn rows(
    store: &TensorStore,
    writes: Vec<(String, OpPosition)>,
) -> Result<impl Iterator<Item = Result<BaseRow, ChainError>>, ChainError> {
    let state = store.state()?;
    let base = store.base();
    let is_in_base = |place: OpPosition| base.as_ref().is_some_and(|base| place.height <= base.height());
    let mut records = Vec::with_capacity(writes.len());
    let mut replaced = BTreeMap::<Height, Vec<usize>>::new();
    for (number, (key, place)) in writes.iter().enumerate() {
        let record = if is_in_base(*place) { None } else { state.record_at(key, *place)? };
        if record.is_none() && !is_in_base(*place) {
            replaced.entry(place.height).or_default().push(number);
        }
        records.push(record);
    }

    for (height, numbers) in replaced {
        read_limits::check()?;
        let block = match store.existing_block(height) {
            // A deletion leaves no record, so a damaged or missing block is not needed for it.
            Err(
                StoreError::Log(LogError::Corrupt { .. } | LogError::Io { .. })
                | StoreError::MissingHistory(_),
            ) if are_last_writes(store, numbers.iter().map(|&number| &writes[number]))? => {
                continue;
            }
            block => block?,
        };
        let operations: Vec<_> = block.transactions().zip(block.to_bytes_noting().1).collect();
        for number in numbers {
            let place = writes[number].1;
            let &(operation, end) =
                operations.get(place.position as usize).ok_or(StoreError::Misplaced { height })?;
            records[number] = Record::of(operation, place, end);
        }
    }

    let row = move |((key, OpPosition { height, position }), record): ((String, _), Option<Record>)| {
        Ok(match (record, base.as_ref().filter(|base| height <= base.height())) {
            (_, Some(base)) => base.get(&key)?,
            (Some(record), None) => Some(record.into_row(&key, &state)?),
            (None, None) => Some(BaseRow { key, height, position, is_vector: false, end: 0, value: None }),
        })
    };
    Ok(writes.into_iter().zip(records).map(row).filter_map(Result::transpose))
}

/// Whether none of these keys has been written again. Those that had no record before this call were then deleted.
fn are_last_writes<'w>(
    store: &TensorStore,
    writes: impl Iterator<Item = &'w (String, OpPosition)>,
) -> Result<bool, StoreError> {
    for (key, place) in writes {
        if history::last_at(store.index(), key, Height(u64::MAX))? != Some(*place) {
            return Ok(false);
        }
    }
    Ok(true)
}
