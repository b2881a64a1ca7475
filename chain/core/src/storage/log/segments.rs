//! The files of a log, read as one run of bytes.
//!
//! `blocks.log` starts at offset 0. Each later segment is named after the height and the offset of its first frame, and
//! holds nothing but frames, so a block has the same offset on every replica however its log is cut. Segments may
//! overlap after a crash, and may be missing below the [base](super::base).

use std::cmp::Reverse;
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use super::base::Base;
use super::frame::{FRAME_HEADER_BYTES, FrameHeader, file_header};
use super::reader::FILE_NAME;
use super::{Damage, Frame, HeldFile, LogError};
use crate::primitives::atomic_io::{AtomicWriter, sync_dir};
use crate::primitives::ids::Height;
use crate::primitives::platform::FileExt;
use crate::storage::thresholds::StorageThresholds;

/// A log can have more segments than a process may open.
const MOST_OPEN: usize = 32;

#[derive(Debug, Clone)]
pub(super) struct Segment {
    /// Its offsets. The last segment may have grown since.
    pub(super) bytes: Range<u64>,
    /// Of its first frame.
    pub(super) height: Height,
    pub(super) path: PathBuf,
    /// Where in the file it starts: not at 0 in a snapshot or a base.
    pub(super) position: u64,
    file: Option<Arc<File>>,
}

impl Segment {
    pub(super) const fn new(bytes: Range<u64>, height: Height, path: PathBuf, position: u64) -> Self {
        Self { bytes, height, path, position, file: None }
    }

    /// The block that a base has a copy of.
    pub(super) fn in_base(base: &Base) -> Self {
        let (path, position) = base.place();
        Self::new(
            base.block.offset..base.block.end,
            base.height(),
            path.to_owned(),
            position + Base::FRAME_POSITION,
        )
    }
}

pub(super) fn path_in(dir: &Path, height: Height, offset: u64) -> PathBuf {
    dir.join(if offset == 0 { FILE_NAME.to_owned() } else { format!("blocks-{:012}-{offset}.log", height.0) })
}

pub(super) fn names_in(dir: &Path) -> Result<impl Iterator<Item = String>, LogError> {
    let entries = fs::read_dir(dir).and_then(Iterator::collect::<io::Result<Vec<_>>>);
    let entries = entries.map_err(|error| LogError::io(dir, error))?;
    Ok(entries.into_iter().filter_map(|entry| entry.file_name().into_string().ok()))
}

/// Every segment of a directory, in no order. A missing `blocks.log` counts as an empty one.
pub(super) fn segments_in(dir: &Path) -> Result<Vec<Segment>, LogError> {
    let place = |name: String| {
        let (height, offset) = name.strip_circumfix("blocks-", ".log")?.split_once('-')?;
        let (height, offset) = (Height(height.parse().ok()?), offset.parse().ok()?);
        (path_in(dir, height, offset) == dir.join(&name)).then_some((height, offset))
    };
    let segment = |(height, offset): (Height, u64)| {
        let path = path_in(dir, height, offset);
        let len = fs::metadata(&path).map_err(|error| LogError::io(&path, error))?.len();
        Ok(Segment::new(offset..offset.saturating_add(len), height, path, 0))
    };
    let first = match dir.join(FILE_NAME) {
        path if path.exists() => segment((Height::GENESIS, 0))?,
        path => Segment::new(0..0, Height::GENESIS, path, 0),
    };
    [Ok(first)].into_iter().chain(names_in(dir)?.filter_map(place).map(segment)).collect()
}

/// Whether [`write_segments`] makes `blocks.log` alone of a whole log of this length.
pub(crate) fn fits_one_segment(log_len: u64) -> bool {
    log_len <= StorageThresholds::get().segment_bytes
}

/// Gives the frames from genesis on the offsets that they have in files.
pub(crate) fn place_frames<F: Iterator<Item = Result<Frame, LogError>>>(
    params: &[u8],
    frames: F,
) -> impl Iterator<Item = Result<Frame, LogError>> + use<F> {
    let mut end = file_header(params).len() as u64;
    frames.map(move |frame| {
        let (frame, offset) = (frame?, end);
        end += (FRAME_HEADER_BYTES + frame.payload.len()) as u64;
        Ok(Frame { offset, end, ..frame })
    })
}

/// Writes frames into new segments, each atomically. The genesis block starts `blocks.log`.
pub(crate) fn write_segments<E: From<LogError>>(
    dir: &Path,
    params: &[u8],
    frames: impl IntoIterator<Item = Result<Frame, E>>,
) -> Result<(), E> {
    let mut frames = frames.into_iter().peekable();
    while let Some(mut frame) = frames.next().transpose()? {
        let start = if frame.height == Height::GENESIS { 0 } else { frame.offset };
        let path = path_in(dir, frame.height, start);
        let mut file = AtomicWriter::for_data(&path).map_err(|error| LogError::atomic(&path, error))?;
        let mut write = |bytes: &[u8]| file.write_all(bytes).map_err(|error| LogError::io(&path, error));
        if start == 0 {
            write(&file_header(params))?;
        }
        loop {
            write(&FrameHeader::new(frame.height, &frame.payload).to_bytes(frame.offset))?;
            write(&frame.payload)?;
            let (end, has_room) = (frame.end, frame.end - start < StorageThresholds::get().segment_bytes);
            match frames.next_if(|next| next.as_ref().map_or(true, |next| has_room && next.offset == end)) {
                Some(next) => frame = next?,
                None => break,
            }
        }
        file.commit().map_err(|error| LogError::atomic(&path, error))?;
    }
    Ok(())
}

/// Removes the segments of a directory that start below an offset, other than the first.
pub(crate) fn remove_below(dir: &Path, offset: u64) -> Result<(), LogError> {
    for Segment { path, .. } in
        segments_in(dir)?.iter().filter(|segment| (1..offset).contains(&segment.bytes.start))
    {
        fs::remove_file(path).map_err(|error| LogError::io(path, error))?;
    }
    sync_dir(dir).map_err(|error| LogError::atomic(dir, error))
}

/// The segments of one log and its base. Any thread may read while they change.
#[derive(Debug)]
pub(crate) struct Segments(RwLock<Listing>);

#[derive(Debug)]
struct Listing {
    /// Ascending, never empty, and none within another.
    segments: Vec<Segment>,
    base: Option<Arc<Base>>,
}

impl Listing {
    fn new(mut segments: Vec<Segment>, base: Option<Arc<Base>>) -> Self {
        // A crash may have come between a new base and the segment for its block. Release 0.1.2 then added later
        // blocks.
        let end = segments.iter().map(|segment| segment.bytes.end).max();
        let lacks_block = |Base { block, .. }: &&Base| {
            end <= Some(block.offset)
                || segments.iter().any(|segment| segment.bytes.start == block.end)
                    && !segments.iter().any(|segment| segment.bytes.contains(&block.offset))
        };
        let stand_in = base.as_deref().filter(lacks_block).map(Segment::in_base);
        segments.extend(stand_in);
        segments.sort_by_key(|segment| (segment.bytes.start, Reverse(segment.bytes.end)));
        segments.dedup_by(|later, earlier| {
            later.bytes.start < earlier.bytes.end && later.bytes.end <= earlier.bytes.end
        });
        Self { segments, base }
    }

    fn number_at(&self, offset: u64) -> usize {
        self.segments.partition_point(|segment| segment.bytes.start <= offset).saturating_sub(1)
    }
}

impl Segments {
    pub(super) fn new(segments: Vec<Segment>, base: Option<Arc<Base>>) -> Self {
        Self(RwLock::new(Listing::new(segments, base)))
    }

    /// Those of a directory, with its highest base.
    pub(super) fn of_dir(dir: &Path) -> Result<Self, LogError> {
        let segments = segments_in(dir)?;
        let base = Base::heights_in(dir)?.pop().map(|height| Base::open(&Base::path_in(dir, height)));
        Ok(Self::new(segments, base.transpose()?.map(Arc::new)))
    }

    /// Those of a directory that lead from a base, or from genesis, up to the offset `end`.
    pub(super) fn between(dir: &Path, base: Option<Arc<Base>>, end: u64) -> Result<Self, LogError> {
        let (mut all, from) =
            (Listing::new(segments_in(dir)?, None), base.as_ref().map_or(0, |base| base.block.end));
        let mut segments = Vec::from_iter(base.as_deref().map(Segment::in_base));
        for mut segment in all.segments.split_off(all.number_at(from)) {
            let bytes = segment.bytes.start.max(from)..segment.bytes.end.min(end);
            if !bytes.is_empty() || segments.is_empty() {
                (segment.position, segment.bytes) = (bytes.start - segment.bytes.start, bytes);
                segments.push(segment);
            }
        }
        let found = Self(RwLock::new(Listing { segments, base }));
        found.check_gaps()?;
        match found.at(u64::MAX).bytes.end {
            last if last == end => Ok(found),
            last => Err(found.corrupt(last, None, Damage::Truncated)),
        }
    }

    /// The offsets of each segment, ascending.
    pub(super) fn ranges(&self) -> Vec<Range<u64>> {
        self.read().segments.iter().map(|segment| segment.bytes.clone()).collect()
    }

    /// Takes note of the directory's files from the offset `from` on, and of the first. Nothing may be added meanwhile.
    pub(super) fn reload(&self, dir: &Path, from: u64, base: Option<Arc<Base>>) -> Result<(), LogError> {
        let mut segments = segments_in(dir)?;
        segments.retain(|segment| !(1..from).contains(&segment.bytes.start));
        segments
            .iter_mut()
            .filter(|segment| segment.bytes.start < from)
            .for_each(|first| first.bytes.end = first.bytes.end.min(from));
        *self.write() = Listing::new(segments, base);
        Ok(())
    }

    /// Ends the last segment where a new, empty one starts.
    pub(super) fn push(&self, segment: Segment) {
        let segments = &mut self.write().segments;
        segments.last_mut().into_iter().for_each(|last| last.bytes.end = segment.bytes.start);
        segments.push(segment);
    }

    fn read(&self) -> RwLockReadGuard<'_, Listing> {
        self.0.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn write(&self) -> RwLockWriteGuard<'_, Listing> {
        self.0.write().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn base(&self) -> Option<Arc<Base>> {
        self.read().base.clone()
    }

    /// The segment that an offset belongs to, or the one before the gap that it is in.
    pub(super) fn at(&self, offset: u64) -> Segment {
        let listing = self.read();
        listing.segments[listing.number_at(offset)].clone()
    }

    /// The last segment that starts at or below a height.
    pub(super) fn with(&self, height: Height) -> Segment {
        let listing = self.read();
        let after = listing.segments.partition_point(|segment| segment.height <= height);
        listing.segments[after.saturating_sub(1)].clone()
    }

    /// Bytes that they hold below an offset.
    pub(super) fn bytes_below(&self, offset: u64) -> u64 {
        let listing = self.read();
        let Some((last, closed)) = listing.segments.split_last() else { return 0 };
        let below = |bytes: &Range<u64>| bytes.end.min(offset).saturating_sub(bytes.start);
        closed.iter().map(|segment| below(&segment.bytes)).sum::<u64>()
            + offset.saturating_sub(last.bytes.start)
    }

    /// Checks that no file is missing or short above the base. Their content is not read.
    pub(super) fn check_gaps(&self) -> Result<(), LogError> {
        let listing = self.read();
        let first = listing.base.as_ref().map_or(0, |base| base.block.offset);
        let is_gap = |[before, after]: &&[Segment; 2]| before.bytes.end.max(first) < after.bytes.start;
        let Some([Segment { bytes, path, .. }, _]) = listing.segments.array_windows().find(is_gap) else {
            return Ok(());
        };
        Err(LogError::Corrupt {
            file: path.clone(),
            offset: bytes.end.max(first),
            height: None,
            reason: Damage::Truncated,
        })
    }

    /// Checks that the last file is still there. Through an open handle it would read well, and be gone at the next
    /// start.
    pub(super) fn check_last(&self) -> Result<(), LogError> {
        let listing = self.read();
        let Some(Segment { path, .. }) = listing.segments.last() else { return Ok(()) };
        fs::metadata(path).map(drop).map_err(|error| LogError::io(path, error))
    }

    /// Opens every segment if all can stay open, so that their blocks can be rescued after the files are removed.
    pub(super) fn keep_open(&self) {
        let ranges = self.ranges();
        if ranges.len() <= MOST_OPEN {
            // A failure is reported by the read that needs the file.
            ranges.iter().for_each(|bytes| drop(self.locate(bytes.start)));
        }
    }

    /// The files of all segments but the last.
    pub(super) fn closed_files(&self) -> Vec<HeldFile> {
        let listing = self.read();
        let Some((_, closed)) = listing.segments.split_last() else { return Vec::new() };
        let first = listing.base.as_ref().map_or(0, |base| base.block.offset);

        let held = |Segment { bytes, path, position, file, .. }: &Segment| {
            // Fetching older blocks replaces the files below the base.
            if bytes.start < first {
                return HeldFile { path: path.clone(), min_len: 1, handle: None };
            }
            HeldFile {
                path: path.clone(),
                min_len: position + (bytes.end - bytes.start),
                handle: file.as_ref().and_then(|file| file.metadata().ok()),
            }
        };
        closed.iter().filter(|segment| !segment.bytes.is_empty()).map(held).collect()
    }

    /// The open file that has an offset, the position in it, and how many bytes lie before the next segment.
    pub(super) fn locate(&self, offset: u64) -> io::Result<(Arc<File>, u64, u64)> {
        let place = |listing: &Listing, number: usize, file: Arc<File>| {
            let Segment { bytes, position, .. } = &listing.segments[number];
            let next = listing.segments.get(number + 1).map_or(u64::MAX, |next| next.bytes.start);
            let within = offset.checked_sub(bytes.start).ok_or(io::ErrorKind::UnexpectedEof)?;
            Ok((file, position + within, next - offset))
        };
        let listing = self.read();
        let number = listing.number_at(offset);
        if let Some(file) = listing.segments[number].file.clone() {
            return place(&listing, number, file);
        }
        drop(listing);
        let mut listing = self.write();
        let number = listing.number_at(offset);
        // Before the others are closed: if the files are gone, their handles are all that is left of them.
        let file = Arc::new(File::open(&listing.segments[number].path)?);
        if listing.segments.iter().filter(|segment| segment.file.is_some()).count() >= MOST_OPEN {
            listing.segments.iter_mut().for_each(|segment| segment.file = None);
        }
        listing.segments[number].file = Some(Arc::clone(&file));
        place(&listing, number, file)
    }

    /// Reads bytes of one record. No record spans two files.
    pub(super) fn read_at(&self, buffer: &mut [u8], offset: u64) -> Result<(), LogError> {
        let read = self.locate(offset).and_then(|(file, position, _)| file.read_exact_at(buffer, position));
        read.map_err(|error| match error.kind() {
            _ if self.base().is_some_and(|base| offset < base.block.offset) => {
                LogError::NoSuchOffset { offset }
            }
            io::ErrorKind::UnexpectedEof => self.corrupt(offset, None, Damage::Truncated),
            _ => LogError::io(&self.at(offset).path, error),
        })
    }

    pub(super) fn corrupt(&self, offset: u64, height: Option<Height>, reason: Damage) -> LogError {
        LogError::Corrupt { file: self.at(offset).path, offset, height, reason }
    }
}

/// Reads a log from an offset on, from one file into the next.
#[derive(Debug)]
pub(super) struct BytesFrom {
    pub(super) segments: Arc<Segments>,
    pub(super) offset: u64,
}

impl Read for BytesFrom {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let (file, position, left) = self.segments.locate(self.offset)?;
        let len = left.min(buffer.len() as u64) as usize;
        let read = file.read_at(&mut buffer[..len], position)?;
        self.offset += read as u64;
        Ok(read)
    }
}
