//! Replaces damaged records of the block log by copies from another replica.
//!
//! A copy is not trusted. Its hash must be the one that this log has for it, in the next block or as its tip, and its
//! contents must match its header. So adjacent damaged blocks are repaired from the last to the first.

use std::path::Path;
use std::sync::{Mutex, PoisonError};

use super::chain::ReplicatedChain;
use crate::error::ChainError;
use crate::model::block::Block;
use crate::model::block_check::check_contents;
use crate::model::genesis::ChainParams;
use crate::primitives::encoding::{Decode, Encode};
use crate::primitives::ids::{BlockHash, Height};
use crate::storage::dir::DataDir;
use crate::storage::error::StoreError;
use crate::storage::log::records::{Records, content_of, durable_part, first_record};

/// The folder of a data directory in which an operator can leave another replica's log or base.
pub(super) const SPARE_DIR: &str = "repair";

/// The result of an attempt to repair a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Repair {
    /// The record was sound already.
    Sound,
    /// It was replaced, durably.
    Done,
    /// The hash to check the copy against is in the record at this offset, which is damaged too.
    NextFirst(u64),
    /// There is no copy, or it is not what this log held.
    NeedsCopy,
}

/// The repair of one block log.
#[derive(Debug)]
pub struct LogRepair {
    records: Records,
    /// The log in [`SPARE_DIR`]: for when no member that has a sound copy can run.
    spare: Option<Records>,
    /// The log must be sound up to this offset.
    durable: u64,
    tip: Option<(Height, BlockHash)>,
    /// From a copy, if the file header of a closed log is damaged. Signatures fail under any but the right chain id.
    params: Mutex<Option<ChainParams>>,
    /// The file header of an open log.
    header: Option<Vec<u8>>,
    _lock: Option<DataDir>,
}

#[doc(hidden)]
impl ReplicatedChain {
    /// Starts a repair of this chain's log. Entries can be applied meanwhile.
    ///
    /// # Errors
    /// The chain has no genesis block, or its log cannot be opened.
    pub fn repair(&self) -> Result<LogRepair, ChainError> {
        let ledger = self.chain().ledger()?;
        let (tip, params) = (ledger.tip(), &ledger.rules().params);
        Ok(LogRepair {
            records: self.records()?,
            spare: self.chain().store().locked_dir().and_then(spare_in),
            durable: ledger.store().log_len(),
            tip: Some((tip.height, tip.hash)),
            params: Mutex::new(Some(params.clone())),
            header: Some(first_record(&params.to_bytes())),
            _lock: None,
        })
    }
}

impl LogRepair {
    /// Locks the directory of a node whose log is too damaged to be opened.
    ///
    /// # Errors
    /// The directory is in use, or the log or the files that give its length cannot be read.
    pub fn of_dir(dir: &Path) -> Result<Self, StoreError> {
        let (lock, records, (durable, marker)) =
            (DataDir::open(dir)?, Records::open(dir)?, durable_part(dir)?);
        let params = Mutex::new(records.read(0).ok().and_then(|record| decode(&record, 0)));
        let tip = marker.map(|marker| (marker.tip, marker.tip_hash));
        Ok(Self { records, spare: spare_in(dir), durable, tip, params, header: None, _lock: Some(lock) })
    }

    /// The offset of the first damaged record, from the one at `offset` on.
    #[must_use]
    pub fn next_damage(&self, mut offset: u64) -> Option<u64> {
        while offset < self.durable.max(1) {
            let Ok(record) = self.records.read(offset) else { return Some(offset) };
            offset += record.len() as u64;
            if let Some(base) = self.records.base().filter(|base| offset == base.genesis_frame().end) {
                offset = base.block.offset;
            }
        }
        None
    }

    /// Replaces the record at an offset by `copy`, if it is damaged and the copy is the record that was there.
    /// Without one, the spare log is tried.
    ///
    /// # Errors
    /// The log cannot be written.
    pub fn mend(&self, offset: u64, copy: Option<&[u8]>) -> Result<Repair, StoreError> {
        if self.records.read(offset).is_ok() {
            return Ok(Repair::Sound);
        }
        let spare = self.spare.as_ref().filter(|_| copy.is_none()).and_then(|log| log.read(offset).ok());
        let verdict = match (self.header.as_deref().filter(|_| offset == 0), copy.or(spare.as_deref())) {
            (Some(header), _) => Ok(header),
            (None, Some(copy)) => self.check(offset, copy).map(|()| copy),
            (None, None) => Err(Repair::NeedsCopy),
        };
        match verdict {
            Ok(record) => Ok(self.records.restore(offset, record).map(|()| Repair::Done)?),
            Err(obstacle) => Ok(obstacle),
        }
    }

    fn check(&self, offset: u64, copy: &[u8]) -> Result<(), Repair> {
        let mut params = self.params.lock().unwrap_or_else(PoisonError::into_inner);
        // The genesis block has the hash of the parameters as its previous hash.
        let (height, hash) = if offset == 0 {
            (None, params.insert(decode(copy, 0).ok_or(Repair::NeedsCopy)?).hash())
        } else {
            let block: Block = decode(copy, offset).ok_or(Repair::NeedsCopy)?;
            check_contents(&block, params.as_ref().ok_or(Repair::NeedsCopy)?)
                .map_err(|_| Repair::NeedsCopy)?;
            (Some(block.header.height), block.hash())
        };
        let next = offset + copy.len() as u64;
        let successor = || decode::<Block>(&self.records.read(next).ok()?, next);
        let tip_hash = self.tip.filter(|(tip, _)| Some(*tip) == height).map(|(_, hash)| hash);
        let listed = || {
            self.records
                .base()
                .zip(height)
                .filter(|(base, height)| *height <= base.height())
                .and_then(|(base, height)| base.hash(height).ok())
        };
        let is_right = match tip_hash.or_else(listed).or_else(|| Some(successor()?.header.prev_hash)) {
            Some(expected) => hash == expected,
            None if next < self.durable => return Err(Repair::NextFirst(next)),
            // The last block of a node that was killed: only its own frame says what it was.
            None => offset > 0 && self.records.has_half_of(offset, copy),
        };
        if is_right { Ok(()) } else { Err(Repair::NeedsCopy) }
    }
}

fn spare_in(dir: &Path) -> Option<Records> {
    Records::of_segments(&dir.join(SPARE_DIR)).ok()
}

fn decode<T: Decode>(record: &[u8], offset: u64) -> Option<T> {
    T::from_bytes(content_of(record, offset)?).ok()
}
