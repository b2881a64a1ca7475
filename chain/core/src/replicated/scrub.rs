//! Checked reads of the block log as it is stored: to find damage (scrubbing), and to send the log to others.
//!
//! Every read notes the records that fail, so that they can be [repaired](super::repair).

use std::collections::BTreeMap;
use std::ops::Range;

use super::chain::ReplicatedChain;
use crate::error::ChainError;
use crate::primitives::ids::{BlockHash, Height};
use crate::storage::dir::{DirError, check_readable};
use crate::storage::error::StoreError;
use crate::storage::log::records::Records;
use crate::storage::log::{Damage, DamagedRecords, FileLog, HeldFile, LOG_FILE_NAME, LogError};
use crate::storage::tables::blocks;

/// A scrub reads the whole log in about this many steps, as far as [`STEP_BYTES`] allows.
const STEPS: u64 = 86_400;
/// Limits on the bytes of a step. The shards of a node divide the lower one between them.
const STEP_BYTES: Range<u64> = 1 << 20..32 << 20;

#[doc(hidden)]
impl ReplicatedChain {
    /// The records of the block log that could not be read and are not repaired yet: their offsets, and the errors.
    #[must_use]
    pub fn damaged_records(&self) -> BTreeMap<u64, String> {
        self.damaged().map(|damaged| damaged.lock().clone()).unwrap_or_default()
    }

    /// What is wrong with those records, and with the base.
    #[must_use]
    pub fn damage(&self) -> Vec<String> {
        let base = self.chain().store().base().filter(|base| base.is_damaged());
        let base = base.map(|base| format!("{} is corrupt", base.place().0.display()));
        base.into_iter().chain(self.damaged_records().into_values()).collect()
    }

    /// The files of the block log; none before the genesis block.
    #[must_use]
    pub fn held_files(&self) -> Vec<HeldFile> {
        self.chain().store().files().map(FileLog::held_files).unwrap_or_default()
    }

    /// Whether the next start would refuse the content of the directory's `FORMAT`.
    #[must_use]
    pub fn has_unknown_format(&self) -> bool {
        let checked = self.chain().store().locked_dir().map(check_readable);
        matches!(checked, Some(Err(DirError::UnknownFormat { .. })))
    }

    /// The hash of a block, even a pruned one, to compare with another replica's.
    ///
    /// # Errors
    /// There is no such block, or its hash cannot be read.
    pub fn block_hash(&self, height: Height) -> Result<BlockHash, ChainError> {
        Ok(self.chain().store().hash(height)?)
    }

    /// Takes a record off the list of damaged ones.
    pub fn mark_repaired(&self, offset: u64) {
        self.damaged().inspect(|damaged| damaged.forget(offset));
    }

    /// Rereads some blocks from the disk, starting at a height, or at the first if that is above the tip. Returns the
    /// height to go on from, and how many steps to leave out because the blocks were large.
    ///
    /// # Errors
    /// The log cannot be opened, or the index cannot be read. Damaged blocks are only noted.
    pub fn scrub(&self, from: Height) -> Result<(Height, u64), ChainError> {
        let store = self.chain().store();
        let records = self.records()?;
        let tip = self.chain().height();
        let budget = self.step_bytes(store.log_len());
        let first = store.first_height();
        // While a base is being installed, the files have it before the index does.
        if first > tip {
            return Ok((Height::GENESIS, 0));
        }
        let mut height = if from > tip { first } else { from.max(first) };
        let start = self.offset_of(height)?;
        records.evict(start, budget);
        if height == first {
            self.scrub_start(&records)?;
        }
        let mut offset = start;
        while height <= tip && offset.saturating_sub(start) < budget {
            height = Height(height.0 + 1); // at most the number of blocks
            match self.read_noting(&records, offset) {
                Ok(record) => offset += record.len() as u64,
                Err(_) if height <= tip => offset = self.offset_of(height)?,
                Err(_) => {}
            }
        }
        Ok((height, (offset.saturating_sub(start) / budget).saturating_sub(1)))
    }

    /// The same for the base, from where its last step ended.
    ///
    /// # Errors
    /// It is damaged. Then it counts as [missing](Self::next_backfill).
    pub fn scrub_base(&self) -> Result<(), ChainError> {
        let store = self.chain().store();
        let Some(base) = store.base().filter(|base| !base.is_damaged()) else { return Ok(()) };
        Ok(base.scrub(self.step_bytes(base.len()))?)
    }

    /// The same for the files of the vector index. What is damaged is logged, and rebuilt before the next search.
    pub fn scrub_vectors(&self) {
        if let Ok(running) = self.chain().running() {
            running.vectors.scrub(|total| self.step_bytes(total));
        }
    }

    /// The bytes that one step rereads of files with this total size.
    fn step_bytes(&self, total: u64) -> u64 {
        let least = STEP_BYTES.start / self.chain().store().memory_shares().max(1) as u64;
        (total / STEPS).clamp(least, STEP_BYTES.end)
    }

    /// Whole records from an offset, where one must start, up to `to`; fewer once they have `budget` bytes.
    ///
    /// # Errors
    /// As [`read_record`](Self::read_record).
    pub fn read_records(&self, from: u64, to: u64, budget: usize) -> Result<Vec<u8>, ChainError> {
        let records = self.records()?;
        let mut bytes = self.read_record(from)?;
        let to = to.min(self.chain().store().log_len());
        while bytes.len() < budget && from + (bytes.len() as u64) < to {
            bytes.extend(self.read_noting(&records, from + bytes.len() as u64)?);
        }
        Ok(bytes)
    }

    /// A range of the block log's bytes. Every record that it touches is verified.
    ///
    /// # Errors
    /// One of them is damaged, or the range goes beyond the log.
    pub fn read_log(&self, range: Range<u64>) -> Result<Vec<u8>, ChainError> {
        if range.end > self.chain().store().log_len() {
            return Err(StoreError::from(LogError::NoSuchOffset { offset: range.end }).into());
        }

        let records = self.records()?;
        let mut bytes = Vec::new();
        let mut offset = self.record_around(range.start)?;
        while offset < range.end {
            let record = self.read_noting(&records, offset)?;
            let within = |at: u64| at.saturating_sub(offset).min(record.len() as u64) as usize;
            bytes.extend_from_slice(&record[within(range.start.min(range.end))..within(range.end)]);
            offset += record.len() as u64;
        }
        Ok(bytes)
    }

    /// The verified record that starts at an offset of the block log.
    ///
    /// # Errors
    /// None of the applied blocks starts there, it is damaged, or the log has been removed.
    pub fn read_record(&self, offset: u64) -> Result<Vec<u8>, ChainError> {
        if self.record_around(offset)? != offset {
            return Err(StoreError::from(LogError::NoSuchOffset { offset }).into());
        }
        let records = Records::of(self.chain().store().files()?)?;
        Ok(self.read_noting(&records, offset)?)
    }

    /// Rereads the file header and the genesis block.
    fn scrub_start(&self, records: &Records) -> Result<(), StoreError> {
        let files = self.chain().store().files()?;
        for offset in [0, self.offset_of(Height::GENESIS)?] {
            match records.read(offset) {
                Ok(_) => {}
                // Missing bytes below a base count as pruned, but these two records are always kept.
                Err(LogError::NoSuchOffset { .. }) => {
                    let file = files.dir().join(LOG_FILE_NAME);
                    files.note(
                        offset,
                        &LogError::Corrupt { file, offset, height: None, reason: Damage::Truncated },
                    );
                }
                Err(error) => files.note(offset, &error),
            }
        }
        Ok(())
    }

    pub(super) fn read_noting(&self, records: &Records, offset: u64) -> Result<Vec<u8>, StoreError> {
        let files = self.chain().store().files()?;
        Ok(records.read(offset).inspect_err(|error| files.note(offset, error))?)
    }

    /// The last offset, up to this one, at which the file header or an applied block starts.
    pub(super) fn record_around(&self, offset: u64) -> Result<u64, ChainError> {
        let store = self.chain().store();
        let tip = self.chain().ledger()?.tip().height;
        if let Some(genesis) =
            store.base().filter(|base| offset < base.block.offset).map(|base| base.genesis_frame())
        {
            let start =
                [0, genesis.offset].into_iter().rfind(|start| *start <= offset && offset < genesis.end);
            return Ok(start.ok_or(LogError::NoSuchOffset { offset })?);
        }

        let mut heights = store.first_height().0..tip.0.saturating_add(1);
        let mut found = 0;
        while !heights.is_empty() {
            let middle = heights.start.midpoint(heights.end);
            match self.offset_of(Height(middle))? {
                start if start <= offset => {
                    found = start;
                    heights.start = middle + 1;
                }
                _ => heights.end = middle,
            }
        }
        Ok(found)
    }

    fn offset_of(&self, height: Height) -> Result<u64, StoreError> {
        blocks::get(self.chain().store().index(), height)?.ok_or(StoreError::Misplaced { height })
    }

    /// They stay readable after the files are removed, so that a running node can still save them.
    pub(super) fn records(&self) -> Result<Records, StoreError> {
        Ok(Records::through_handles(self.chain().store().files()?))
    }

    fn damaged(&self) -> Option<&DamagedRecords> {
        self.chain().store().log()?.damaged()
    }
}
