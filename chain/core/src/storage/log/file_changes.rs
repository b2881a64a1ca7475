//! Changes of a log's files other than appending: a new segment, another base, older blocks added or removed.
//!
//! The caller must keep others from appending and from making such changes meanwhile, except where it says otherwise.

use std::fs::{self, OpenOptions};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::file::WriterState;
use super::reader::FILE_NAME;
use super::records::Records;
use super::segments::{self, Segment, write_segments};
use super::{Base, BlockBytes, BlockLog, FileLog, Frame, LogError};
use crate::primitives::atomic_io::sync_dir;
use crate::primitives::ids::Height;
use crate::primitives::private_files::create_data_file;
use crate::storage::thresholds::StorageThresholds;

impl FileLog {
    pub(crate) fn dir(&self) -> &Path {
        &self.dir
    }

    /// Where the next base is written.
    pub(crate) fn scratch_path(&self) -> PathBuf {
        self.dir.join("base.new")
    }

    /// Bytes that its segments hold below an offset, which is at most its end.
    pub(crate) fn bytes_below(&self, offset: u64) -> u64 {
        self.segments.bytes_below(offset)
    }

    pub(crate) fn is_segment_full(&self) -> bool {
        let is_full = |start| self.end() - start >= StorageThresholds::get().segment_bytes;
        self.writing().is_ok_and(|state| is_full(state.segment.bytes.start))
    }

    /// Makes the last segment durable and starts another, unless it is empty.
    pub(crate) fn start_segment(&self) -> Result<(), LogError> {
        self.sync()?;
        self.changing(|state| {
            let (end, height) = (self.end(), Height(self.blocks.load(Ordering::Acquire)));
            if state.segment.bytes.start < end {
                let segment = Segment::new(end..end, height, segments::path_in(&self.dir, height, end), 0);
                let file =
                    create_data_file(&segment.path).map_err(|error| LogError::io(&segment.path, error))?;
                self.sync_dir()?;
                self.segments.push(segment.clone());
                (state.medium, state.segment) = (Arc::new(file), segment);
            }
            Ok(())
        })
    }

    /// Makes the base in a synced file the log's, in place of any other. The log goes on after its block, if it ended
    /// before. Without a file, the log must have every block.
    pub(crate) fn replace_base(&self, file: Option<(&Path, Height)>) -> Result<(), LogError> {
        self.sync()?;
        self.changing(|state| {
            self.remove_marker(state)?;
            let mut base = None;
            if let Some((file, height)) = file {
                let path = Base::path_in(&self.dir, height);
                fs::rename(file, &path).map_err(|error| LogError::io(&path, error))?;
                self.sync_dir()?;
                base = Some(Arc::new(Base::open(&path)?));
            }
            let ahead = base.clone().filter(|base| self.end() <= base.block.offset);
            write_segments::<LogError>(
                &self.dir,
                self.params(),
                ahead.iter().map(|base| Ok(base.block.clone())),
            )?;
            self.segments.reload(&self.dir, 0, base)?;
            if let Some(base) = ahead {
                state.segment = self.segments.at(u64::MAX);
                let file = OpenOptions::new().write(true).open(&state.segment.path);
                state.medium = Arc::new(file.map_err(|error| LogError::io(&state.segment.path, error))?);
                self.end.store(base.block.end, Ordering::Release);
                self.blocks.store(base.height().0 + 1, Ordering::Release);
            }
            Base::remove_in(&self.dir, |other| file.is_some_and(|(_, height)| height == other))?;
            self.sync_dir()
        })
    }

    /// Removes every block below the base but genesis, the copies of torn writes and unfinished bases. Others may
    /// append meanwhile, but not to the segment that has the base's block.
    pub(crate) fn remove_below_base(&self) -> Result<(), LogError> {
        let Some(base) = self.base() else { return Ok(()) };
        let first = base.block.offset;
        // In this order, so that the copy of the boundary segment has the room of the others.
        self.remove_segments_below(first)?;
        Records::of(self)?.split_at(&self.dir, &base).inspect_err(|error| {
            if let LogError::Corrupt { offset, .. } = error {
                self.note(*offset, error);
            }
        })?;
        self.cut(&base, first)?;
        for name in segments::names_in(&self.dir)?
            .filter(|name| name.starts_with(&format!("{FILE_NAME}.torn-")) || name.starts_with("base."))
        {
            fs::remove_file(self.dir.join(name)).map_err(|error| LogError::io(&self.dir, error))?;
        }
        Base::remove_in(&self.dir, |height| height >= base.height())?;
        self.sync_dir()
    }

    /// The offsets of the segment that has an offset; none if that is in a gap.
    pub(crate) fn segment_around(&self, offset: u64) -> Range<u64> {
        match self.segments.at(offset).bytes {
            last if self.is_in_last_segment(offset) => last.start..self.end(),
            closed if closed.contains(&offset) => closed,
            _ => offset..offset,
        }
    }

    /// Removes the segments that end at or below an offset, which is at most that of the base. Others may append
    /// meanwhile.
    pub(crate) fn remove_segments_below(&self, offset: u64) -> Result<(), LogError> {
        let first = self.segment_around(offset).start;
        let base = self.base().filter(|base| self.bytes_below(first) > base.genesis_frame().end);
        base.map_or(Ok(()), |base| self.cut(&base, first))
    }

    /// Removes the segments that start below an offset, and keeps only genesis of them.
    fn cut(&self, base: &Arc<Base>, first: u64) -> Result<(), LogError> {
        self.changing(|_| {
            // Before `blocks.log` is cut, so that no reader looks there for the blocks that have moved.
            self.segments.reload(&self.dir, first, Some(Arc::clone(base)))?;
            write_segments::<LogError>(&self.dir, self.params(), [Ok(base.genesis_frame())])?;
            self.segments.reload(&self.dir, first, Some(Arc::clone(base)))
        })?;
        self.damaged().inspect(|damaged| damaged.lock().retain(|offset, _| *offset >= first));
        segments::remove_below(&self.dir, first)
    }

    /// Adds blocks below the base, durably. Others may append meanwhile.
    pub(crate) fn add_older(&self, frames: Vec<Frame>) -> Result<(), LogError> {
        write_segments::<LogError>(&self.dir, self.params(), frames.into_iter().map(Ok))?;
        let _no_new_segment = self.writing()?;
        self.segments.reload(&self.dir, 0, self.base())
    }

    /// Whether blocks may still be appended to the segment that has an offset.
    pub(crate) fn is_in_last_segment(&self, offset: u64) -> bool {
        self.segments.at(u64::MAX).bytes.start <= offset
    }

    /// Runs a change after whose failure the files are unknown, so that nothing is appended any more.
    fn changing(
        &self,
        change: impl FnOnce(&mut WriterState) -> Result<(), LogError>,
    ) -> Result<(), LogError> {
        let mut state = self.writing()?;
        change(&mut state).inspect_err(|error| state.poison = Some(error.into()))
    }

    fn sync_dir(&self) -> Result<(), LogError> {
        sync_dir(&self.dir).map_err(|error| LogError::atomic(&self.dir, error))
    }
}
