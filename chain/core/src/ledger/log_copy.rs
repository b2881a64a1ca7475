//! A folder that collects the blocks of one chain: an incremental backup, or an archive of pruned blocks.
//!
//! It has the files of a log. Each is written once, atomically, so an interrupted copy has only fewer of them.

use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::error::ChainError;
use crate::ledger::base;
use crate::model::block::Tip;
use crate::model::block_check;
use crate::model::genesis::ChainParams;
use crate::primitives::atomic_io::{AtomicWriter, create_private_dir};
use crate::primitives::encoding::Decode;
use crate::primitives::ids::Height;
use crate::storage::error::StoreError;
use crate::storage::log::segments::{remove_below, write_segments};
use crate::storage::log::{
    Base, BlockBytes, CleanMarker, Frame, HeldLog, LOG_FILE_NAME, LogError, LogReader, PackedStart,
};
use crate::storage::tables::blocks;

/// The blocks in a folder. Only one process may change it at a time, and that one removes temporary files that a crash left.
#[derive(Debug)]
#[doc(hidden)]
pub struct LogCopy {
    dir: PathBuf,
    /// The log, its last block, and where that ends.
    log: Option<(LogReader, Tip, u64)>,
}

impl LogCopy {
    /// Reads the last segment of a folder, which need not exist.
    ///
    /// # Errors
    /// Its log is damaged or cannot be read.
    pub fn open(dir: &Path) -> Result<Self, ChainError> {
        let mut log = None;
        if dir.join(LOG_FILE_NAME).exists() {
            let reader = LogReader::open_read_only(dir)?;
            let last = reader.frames_near(Height(u64::MAX)).last().ok_or(ChainError::EmptyChain)??;
            log = Some((reader, Tip::of(&blocks::decode(&last)?), last.end));
        }
        Ok(Self { dir: dir.to_owned(), log })
    }

    /// What need not be sent to it.
    #[must_use]
    pub fn held(&self) -> HeldLog {
        let base = |log: &LogReader| log.base().map_or(Height::GENESIS, |base| base.height());
        self.log
            .as_ref()
            .map_or_else(HeldLog::default, |(log, _, len)| HeldLog { base: base(log), len: *len })
    }

    /// Adds what it lacks of the log that a snapshot file has from byte `position` on, and that ends as `end` says.
    ///
    /// # Errors
    /// That log does not continue this one, fails verification or cannot be written.
    pub fn extend_from(&self, (file, position): (&Path, u64), end: CleanMarker) -> Result<(), ChainError> {
        let source = LogReader::open_within(file, position, end)?;
        let frames = |offset: u64| source.frames_from(offset.max(source.segment_start(0)));
        self.extend(source.params(), source.base(), end, frames)
    }

    /// The same for any log, of which `frames_from` gives the frames from an offset on; 0 stands for the first.
    pub(crate) fn extend<F: Iterator<Item = Result<Frame, LogError>>>(
        &self,
        params: &[u8],
        base: Option<Arc<Base>>,
        end: CleanMarker,
        frames_from: impl FnOnce(u64) -> F,
    ) -> Result<(), ChainError> {
        let (mut tip, mut len) = self.log.as_ref().map_or((None, 0), |(_, tip, len)| (Some(*tip), *len));
        if self.log.as_ref().is_some_and(|(log, ..)| log.params() != params) {
            return Err(ChainError::refusal(&self.dir, "holds the blocks of another chain"));
        }
        let diverged = || {
            ChainError::refusal(
                &self.dir,
                "holds blocks that this chain does not have, as after a restore; use a new folder",
            )
        };
        create_private_dir(&self.dir).map_err(|error| LogError::atomic(&self.dir, error))?;
        let new_base = base.filter(|base| base.height() > self.held().base);
        let block = new_base.as_ref().map(base::check).transpose()?;
        if let Some((base, block)) = new_base.as_ref().zip(block).filter(|(base, _)| len < base.block.end) {
            match tip {
                Some(tip) if tip.height >= base.height() || base.hash(tip.height)? != tip.hash => {
                    return Err(diverged());
                }
                Some(_) => {}
                None => write_segments::<LogError>(&self.dir, params, [Ok(base.genesis_frame())])?,
            }
            // The base first: it explains the gap before its block.
            self.add_base(base)?;
            write_segments::<LogError>(&self.dir, params, [Ok(base.block.clone())])?;
            (tip, len) = (Some(Tip::of(&block)), base.block.end);
        }
        let chain = ChainParams::from_bytes(params).map_err(StoreError::Params)?;
        let frames = (len < end.log_len).then(|| frames_from(len)).into_iter().flatten();
        let frames =
            frames.take_while(|frame| !frame.as_ref().is_ok_and(|frame| frame.offset >= end.log_len));
        let checked = frames.map(|frame| {
            let is_first = |error: &LogError| matches!(error, LogError::Corrupt { offset, .. } if *offset == len && len > 0);
            let frame = frame.map_err(|error| if is_first(&error) { diverged() } else { error.into() })?;
            let (block, height) = (blocks::decode(&frame)?, frame.height);
            block_check::check_place(&block, tip.as_ref(), &chain).map_err(|_| diverged())?;
            block_check::check_contents(&block, &chain).map_err(|fault| ChainError::ValidationFailed { height, fault })?;
            tip = Some(Tip::of(&block));
            Ok::<_, ChainError>(frame)
        });
        write_segments(&self.dir, params, checked)?;
        if tip.map(|tip| tip.hash) != Some(end.tip_hash) {
            return Err(diverged());
        }
        new_base.map_or(Ok(()), |base| self.add_base(&base))
    }

    fn add_base(&self, base: &Arc<Base>) -> Result<(), ChainError> {
        let path = Base::path_in(&self.dir, base.height());
        let copy = || {
            let mut file = AtomicWriter::new(&path)?;
            io::copy(&mut base.reader(0), &mut file)?;
            file.commit()
        };
        Ok(if path.exists() { Ok(()) } else { copy() }.map_err(|error| LogError::atomic(&path, error))?)
    }

    /// Its log from a base, or from genesis if that is 0, up to `log_len`, packed for someone who holds `held`.
    ///
    /// # Errors
    /// It lacks that base or those blocks.
    pub fn pack(
        &self,
        base: Height,
        held: HeldLog,
        log_len: u64,
    ) -> Result<(u64, Box<dyn Read>), ChainError> {
        let log = self.log.as_ref().filter(|(.., len)| *len >= log_len);
        let (log, ..) =
            log.ok_or_else(|| ChainError::refusal(&self.dir, "lacks the blocks of this backup"))?;
        let base =
            (base > Height::GENESIS).then(|| Base::open(&Base::path_in(&self.dir, base))).transpose()?;
        let PackedStart { bytes, len, from } =
            PackedStart::new(log.params(), base.map(Arc::new).as_ref(), held, log_len);
        Ok((len + log_len - from, Box::new(bytes.chain(log.bytes_from(from).take(log_len - from)))))
    }

    /// Removes the bases below this one, and the blocks that only those need.
    ///
    /// # Errors
    /// It lacks that base, or a file cannot be removed.
    pub fn forget_below(&self, base: Height) -> Result<(), ChainError> {
        let Some((log, ..)) = self.log.as_ref().filter(|_| base > Height::GENESIS) else { return Ok(()) };
        let base = Base::open(&Base::path_in(&self.dir, base))?;
        let (first, end) = (base.block.offset, log.segment_end(base.block.offset));
        if log.segment_start(first) < first {
            let is_kept = |frame: &Result<Frame, _>| !frame.as_ref().is_ok_and(|frame| frame.offset >= end);
            write_segments(&self.dir, log.params(), log.frames_from(first).take_while(is_kept))?;
        }
        write_segments::<LogError>(&self.dir, log.params(), [Ok(base.genesis_frame())])?;
        Base::remove_in(&self.dir, |height| height >= base.height())?;
        Ok(remove_below(&self.dir, first)?)
    }
}
