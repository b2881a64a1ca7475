//! A folder that collects the blocks of one chain: incremental backups, or an archive of pruned blocks.
//!
//! It has the files of a log, with any number of bases and gaps. A backup is a base and the blocks from there to a tip,
//! and is read without the rest. A copy adds whatever the folder lacks or has damaged, so it can be repeated after any
//! interruption, and it counts only once it has been read back.

use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::error::ChainError;
use crate::ledger::base;
use crate::model::block::Tip;
use crate::model::block_check;
use crate::model::genesis::ChainParams;
use crate::primitives::atomic_io::create_private_dir;
use crate::primitives::encoding::Decode;
use crate::primitives::ids::Height;
use crate::primitives::private_files::restrict;
use crate::storage::error::StoreError;
use crate::storage::log::records::{Records, first_record, record_of};
use crate::storage::log::segments::{remove_below, write_segments};
use crate::storage::log::{
    Base, BlockBytes, CleanMarker, Damage, Frame, HeldLog, LogError, LogReader, PackedStart,
};
use crate::storage::tables::blocks;

/// The blocks in a folder. Only one process may change it at a time, and that one removes temporary files that a crash
/// left.
///
/// A base is named by its height, and 0 stands for none: the log then starts at genesis.
#[derive(Debug)]
#[doc(hidden)]
pub struct LogCopy {
    dir: PathBuf,
}

/// The part of a log that is to be copied.
pub(crate) struct Source<'s> {
    pub(crate) params: &'s [u8],
    /// The base that the log starts from, unless the folder has it.
    pub(crate) base: Option<Arc<Base>>,
    /// The offset of the first block after the base that the folder may lack.
    pub(crate) from: u64,
    pub(crate) end: CleanMarker,
    pub(crate) frames_from: &'s dyn Fn(u64) -> Box<dyn Iterator<Item = Result<Frame, LogError>> + 's>,
}

impl LogCopy {
    /// Names a folder, which need not exist.
    #[must_use]
    pub fn at(dir: &Path) -> Self {
        Self { dir: dir.to_owned() }
    }

    /// The highest of its bases.
    #[must_use]
    pub fn last_base(&self) -> Height {
        Base::heights_in(&self.dir).unwrap_or_default().pop().unwrap_or_default()
    }

    /// The part of a log starting at `base` that the folder already holds. It reads all of it back, and stops at any
    /// damage.
    #[must_use]
    pub fn held_on(&self, base: Height) -> HeldLog {
        let sound = || {
            let records = Records::of_segments(&self.dir).ok()?;
            let first = match base {
                Height::GENESIS => records.read(0).ok()?.len() as u64,
                _ => Base::open_if_sound(&Base::path_in(&self.dir, base))?.block.end,
            };
            let last = records.frames(first..u64::MAX).map_while(Result::ok).last();
            Some(HeldLog { base, len: last.map_or(first, |last| last.end) })
        };
        sound().unwrap_or_default()
    }

    /// Adds what it lacks of the log that a snapshot file has from byte `position` on. That log starts from `base`, and
    /// ends as `end` says. Whether the folder then has all of it is for [`check`](Self::check) to say.
    ///
    /// # Errors
    /// That log does not continue this one, fails verification or cannot be written.
    pub fn extend_from(
        &self,
        (file, position): (&Path, u64),
        base: Height,
        end: CleanMarker,
    ) -> Result<(), ChainError> {
        let log = LogReader::open_within(file, position, end)?;
        let (params, from) = (log.params(), log.segment_start(u64::MAX).max(log.start()));
        self.extend(
            base,
            &Source { params, base: log.base(), from, end, frames_from: &|at| Box::new(log.frames_from(at)) },
        )
    }

    /// The same for any log.
    pub(crate) fn extend(&self, base: Height, source: &Source<'_>) -> Result<(), ChainError> {
        let &Source { params, from, end, .. } = source;
        create_private_dir(&self.dir).map_err(|error| LogError::atomic(&self.dir, error))?;
        self.restrict_files();
        source.base.as_ref().map(base::check).transpose()?;
        let chain = ChainParams::from_bytes(params).map_err(StoreError::Params)?;
        self.check_ancestry(source)?;
        let path = Base::path_in(&self.dir, base);
        if let Some(base) = source.base.clone().or_else(|| Base::open(&path).ok().map(Arc::new)) {
            self.merge(params, [Ok(base.genesis_frame())])?;
            // The base before its block: it explains the gap there.
            if source.base.is_some() && Base::open_if_sound(&path).is_none() {
                base.copy_into(&self.dir)?;
            }
            self.merge(params, [Ok(base.block.clone())])?;
        }
        let (mut frames, mut next, mut tip) = ((source.frames_from)(from), from, None);
        let mut checked = || {
            let Some(frame) = (next < end.log_len).then(|| frames.next()).flatten().transpose()? else {
                return Ok(None);
            };
            let (block, height) = (blocks::decode(&frame)?, frame.height);
            tip.map_or(Ok(()), |tip| block_check::check_place(&block, Some(&tip), &chain))
                .and_then(|()| block_check::check_contents(&block, &chain))
                .map_err(|fault| ChainError::ValidationFailed { height, fault })?;
            (next, tip) = (frame.end, Some(Tip::of(&block)));
            Ok(Some(frame))
        };
        self.merge(params, std::iter::from_fn(|| checked().transpose()))
    }

    /// Closes the blocks and bases that are here already to other users. The folder may hold other files too.
    fn restrict_files(&self) {
        for entry in std::fs::read_dir(&self.dir).into_iter().flatten().flatten() {
            let name = entry.file_name().to_string_lossy().into_owned();
            if name.starts_with("base-") || name.starts_with("blocks") && name.ends_with(".log") {
                restrict(&entry.path());
            }
        }
    }

    /// Checks that the source has the last sound block of the folder, and therefore all before it. Only then may its
    /// blocks take the place of damaged ones.
    fn check_ancestry(&self, source: &Source<'_>) -> Result<(), ChainError> {
        let (records, header) = (Records::of_segments(&self.dir)?, first_record(source.params));
        if records.read(0).is_ok_and(|own| own != header) {
            return Err(ChainError::unfit(&self.dir, "holds the blocks of another chain"));
        }
        let Some(last) = self.last_sound_frame(&records, header.len() as u64)? else { return Ok(()) };
        let (hash, frame_at) =
            (blocks::decode_header(&last)?.hash(), |offset| (source.frames_from)(offset).next());
        let is_ancestor = match source.base.as_ref().filter(|base| last.height <= base.height()) {
            _ if records.covers(source.end.log_len) => false,
            Some(base) => base.hash(last.height)? == hash,
            None if last.end >= source.end.log_len => hash == source.end.tip_hash,
            None if last.end < source.from => false,
            None => match frame_at(last.end) {
                Some(Ok(next)) => blocks::decode_header(&next)?.prev_hash == hash,
                // Another chain has no block that starts there.
                None
                | Some(Err(LogError::Corrupt { reason: Damage::FrameHeader | Damage::Truncated, .. })) => {
                    false
                }
                Some(Err(error)) => return Err(error.into()),
            },
        };
        if is_ancestor { Ok(()) } else { Err(self.diverged()) }
    }

    /// Reads on from the last place at which a block is known to start. Genesis does so at `first`.
    fn last_sound_frame(&self, records: &Records, first: u64) -> Result<Option<Frame>, LogError> {
        let mut bases = Base::heights_in(&self.dir)?.into_iter().rev();
        let block = bases
            .find_map(|height| Base::open(&Base::path_in(&self.dir, height)).ok())
            .map(|base| base.block);
        let lowest = block.as_ref().map_or(first, |block| block.end);
        let starts =
            records.ranges().into_iter().rev().map(|segment| segment.start).filter(|start| *start > lowest);
        let last_from = |start| records.frames(start..u64::MAX).map_while(Result::ok).last();
        Ok(starts.chain([lowest]).find_map(last_from).or(block))
    }

    /// Writes the frames that are missing into new segments, and puts those that are damaged back in their place.
    fn merge(
        &self,
        params: &[u8],
        frames: impl IntoIterator<Item = Result<Frame, ChainError>>,
    ) -> Result<(), ChainError> {
        let records = Records::of_segments(&self.dir)?;
        if records.covers(0) && records.read(0).is_err() {
            records.restore(0, &first_record(params))?;
        }
        let if_missing = |frame: Frame| match records.covers(frame.offset).then(|| records.read(frame.offset))
        {
            None => Ok(Some(frame)),
            Some(Ok(own)) if own == record_of(&frame) => Ok(None),
            Some(Ok(_)) => Err(self.diverged()),
            Some(Err(error)) => {
                tracing::warn!(%error, "replacing a damaged block of a backup; check that disk");
                Ok(records.restore(frame.offset, &record_of(&frame)).map(|()| None)?)
            }
        };
        write_segments(
            &self.dir,
            params,
            frames.into_iter().filter_map(|frame| frame.and_then(if_missing).transpose()),
        )
    }

    fn diverged(&self) -> ChainError {
        ChainError::unfit(
            &self.dir,
            "holds blocks that this chain does not have, as after a restore; use a new folder",
        )
    }

    /// Reads a backup's log back from the disk: the base's digest, and each block's checksum and link up to the tip.
    /// The signatures were verified when they were added.
    ///
    /// # Errors
    /// A part of it is missing or damaged.
    pub fn check(&self, base: Height, end: CleanMarker) -> Result<(), ChainError> {
        let (log, records) =
            (LogReader::open_backup(&self.dir, base, end)?, Records::of_segments(&self.dir)?);
        records.ranges().iter().for_each(|segment| records.evict(segment.start, segment.end - segment.start));
        log.base().as_ref().map(Base::check_digest).transpose()?;
        let mut last = None;
        for frame in log.frames() {
            let header = blocks::decode_header(&frame?)?;
            if last.replace(header.hash()).is_some_and(|last| last != header.prev_hash) {
                return Err(self.diverged());
            }
        }
        if last == Some(end.tip_hash) { Ok(()) } else { Err(self.diverged()) }
    }

    /// What a backup's own file has in the place of its log, and the length of that.
    ///
    /// # Errors
    /// The folder lacks that base or those blocks.
    pub fn reference(&self, base: Height, end: CleanMarker) -> Result<(u64, impl Read + use<>), ChainError> {
        let (log, all) = (LogReader::open_backup(&self.dir, base, end)?, HeldLog { base, len: end.log_len });
        let PackedStart { bytes, len, .. } =
            PackedStart::new(log.params(), log.base().as_ref(), all, end.log_len);
        Ok((len, bytes))
    }

    /// Writes a backup's log into an empty directory.
    ///
    /// # Errors
    /// A part of it is missing or damaged, or cannot be written.
    pub fn unpack(&self, base: Height, end: CleanMarker, into: &Path) -> Result<(), ChainError> {
        let log = LogReader::open_backup(&self.dir, base, end)?;
        log.base().map(|base| base.copy_into(into)).transpose()?;
        let genesis = log.base().map(|base| Ok(base.genesis_frame()));
        Ok(write_segments(into, log.params(), genesis.into_iter().chain(log.frames()))?)
    }

    /// Removes the bases below this one, and the blocks that only those need.
    ///
    /// # Errors
    /// It lacks that base, or a file cannot be removed.
    pub fn forget_below(&self, base: Height) -> Result<(), ChainError> {
        if base == Height::GENESIS {
            return Ok(());
        }
        let base = Base::open(&Base::path_in(&self.dir, base))?;
        Base::remove_in(&self.dir, |height| height >= base.height())?;
        let records = Records::of_segments(&self.dir)?;
        // Whole segments go first, which makes room for the copy of the one that has the base's block.
        let boundary = records.ranges().into_iter().find(|segment| segment.contains(&base.block.offset));
        remove_below(&self.dir, boundary.map_or(base.block.offset, |segment| segment.start))?;
        records.split_at(&self.dir, &base)?;
        write_segments::<LogError>(&self.dir, &base.params, [Ok(base.genesis_frame())])?;
        Ok(remove_below(&self.dir, base.block.offset)?)
    }
}
