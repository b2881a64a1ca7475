//! The state of two-phase commit in the index. It lies beside the sessions, so every snapshot carries it.
//!
//! ```text
//! p id           a pending transaction
//! q id           its part, once prepared; a row of its own, because it may be as long as a snapshot allows
//! e height, id   an ended transaction
//! o id           that height
//! b              the balance
//! h              the horizon: a transaction that started before it may have ended and been forgotten
//! ```

use std::ops::ControlFlow;

use super::locks::{Holder, Intent, Locks};
use super::query::{Ended, Pending, PendingState};
use super::step::Outcome;
use super::tx::{Part, TxId};
use crate::model::block::{decode_list, encode_list};
use crate::model::changeset::Changeset;
use crate::model::rejection::Rejection;
use crate::model::verdict::Refusal;
use crate::primitives::encoding::{Decode, DecodeError, Encode, Reader, Writer};
use crate::primitives::ids::Height;
use crate::storage::error::StoreError;
use crate::storage::index::{Index, IndexOp, Keyspace};

const PENDING: u8 = b'p';
const PART: u8 = b'q';
const ENDED: u8 = b'e';
const ENDED_AT: u8 = b'o';
const BALANCE: &[u8] = b"b";
const HORIZON: &[u8] = b"h";

impl Locks {
    pub(in crate::replicated) fn load(index: &dyn Index) -> Result<Self, StoreError> {
        let mut locks = Self::default();
        locks.balance = get(index, BALANCE, |row| row.array())?.map_or(0, u128::from_le_bytes);
        for row in scan(index, PENDING, None, usize::MAX)? {
            let read = |row: &mut Reader<'_>| Ok((Pending::decode(row)?, row.bool()?, decode_list(row)?));
            let (pending, is_exclusive, merges) =
                read(&mut Reader::new(&row)).map_err(StoreError::Session)?;
            let intent = match pending.state {
                PendingState::Prepared { writes, .. } => {
                    Some(Intent { part: part(index, pending.tx.id, writes)?, merges })
                }
                PendingState::Waiting { .. } => None,
            };
            locks.insert(Holder { pending, is_exclusive, intent });
        }
        Ok(locks)
    }
}

fn part(index: &dyn Index, id: TxId, writes: bool) -> Result<Part, StoreError> {
    let read = |row: &mut Reader<'_>| {
        if writes { Changeset::decode(row).map(Part::Write) } else { Part::decode(row) }
    };
    let missing =
        StoreError::Session(DecodeError::Invalid { what: "prepared transaction: its part is missing" });
    get(index, &key(PART, id), read)?.ok_or(missing)
}

pub(super) fn put_pending(Holder { pending, is_exclusive, intent }: &Holder) -> Vec<IndexOp> {
    let mut row = Writer::new();
    pending.encode(&mut row);
    row.bool(*is_exclusive);
    encode_list(intent.as_ref().map_or(&[][..], |intent| &intent.merges), &mut row);
    let mut ops = vec![put(key(PENDING, pending.tx.id), row.into_bytes())];
    if let Some(Intent { part, .. }) = intent {
        let row = part.changeset().map_or_else(|| part.to_bytes(), Encode::to_bytes);
        ops.push(put(key(PART, pending.tx.id), row));
    }
    ops
}

pub(super) fn delete_pending(id: TxId) -> [IndexOp; 2] {
    [PENDING, PART].map(|prefix| IndexOp::delete(Keyspace::Sessions, key(prefix, id)))
}

pub(super) fn put_ended(ended: &Ended) -> [IndexOp; 2] {
    let (id, height) = (ended.tx.id, ended.height);
    [put(ended_key(height, id), ended.to_bytes()), put(key(ENDED_AT, id), height.to_bytes())]
}

pub(super) fn delete_ended(Ended { tx, height, .. }: &Ended) -> [IndexOp; 2] {
    [ended_key(*height, tx.id), key(ENDED_AT, tx.id)].map(|key| IndexOp::delete(Keyspace::Sessions, key))
}

pub(super) fn ended(index: &dyn Index, id: TxId) -> Result<Option<Ended>, StoreError> {
    let Some(height) = get(index, &key(ENDED_AT, id), Height::decode)? else { return Ok(None) };
    get(index, &ended_key(height, id), Ended::decode)
}

pub(super) fn ended_from(
    index: &dyn Index,
    from: Height,
    after: Option<TxId>,
    limit: usize,
) -> Result<Vec<Ended>, StoreError> {
    let mut first = ended_key(from, after.unwrap_or(TxId([0; 16])));
    first.extend(after.map(|_| 0));
    let rows = scan(index, ENDED, Some(&first), limit)?;
    rows.iter().map(|row| Ended::from_bytes(row).map_err(StoreError::Session)).collect()
}

/// Takes the values out of the outcomes of failed compare-and-swaps, so that pruning erases them too. No verdict
/// depends on them, so members of earlier releases, which keep them, make the same blocks.
pub(in crate::replicated) fn erase_values(index: &dyn Index) -> Result<Vec<IndexOp>, StoreError> {
    let mut ops = Vec::new();
    index.scan(Keyspace::Sessions, &[ENDED], None, &mut |_, row| {
        if let Ok(ended) = Ended::from_bytes(row)
            && let Outcome::Aborted(Refusal::Rejected(Rejection::ValueDiffers { key, .. })) = ended.outcome
        {
            let outcome = Outcome::Aborted(Rejection::LongValueDiffers { key }.into());
            ops.extend(put_ended(&Ended { outcome, ..ended }));
        }
        ControlFlow::Continue(())
    })?;
    Ok(ops)
}

pub(super) fn put_balance(balance: u128) -> IndexOp {
    put(BALANCE.to_vec(), balance.to_le_bytes().to_vec())
}

pub(super) fn horizon(index: &dyn Index) -> Result<u64, StoreError> {
    Ok(get(index, HORIZON, |row| row.u64())?.unwrap_or(0))
}

pub(super) fn put_horizon(horizon_ms: u64) -> IndexOp {
    put(HORIZON.to_vec(), horizon_ms.to_le_bytes().to_vec())
}

fn get<T>(
    index: &dyn Index,
    key: &[u8],
    read: impl FnOnce(&mut Reader<'_>) -> Result<T, DecodeError>,
) -> Result<Option<T>, StoreError> {
    let row = index.get(Keyspace::Sessions, key)?;
    row.map(|row| read(&mut Reader::new(&row))).transpose().map_err(StoreError::Session)
}

fn scan(
    index: &dyn Index,
    prefix: u8,
    from: Option<&[u8]>,
    limit: usize,
) -> Result<Vec<Vec<u8>>, StoreError> {
    let mut rows = Vec::new();
    index.scan(Keyspace::Sessions, &[prefix], from, &mut |_, row| {
        if rows.len() == limit {
            return ControlFlow::Break(());
        }
        rows.push(row.to_vec());
        ControlFlow::Continue(())
    })?;
    Ok(rows)
}

fn put(key: Vec<u8>, row: Vec<u8>) -> IndexOp {
    IndexOp::put(Keyspace::Sessions, key, row)
}

fn key(prefix: u8, id: TxId) -> Vec<u8> {
    [[prefix].as_slice(), &id.0].concat()
}

fn ended_key(height: Height, id: TxId) -> Vec<u8> {
    [[ENDED].as_slice(), &height.0.to_be_bytes(), &id.0].concat()
}
