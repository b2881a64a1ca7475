//! Reads a log file sequentially, without writing, and tells a torn tail from corruption.
//!
//! Each block is synced before the next is written, so a crash can leave only the last block incomplete. Invalid data
//! is therefore corruption if a valid frame header follows anywhere after it, and a torn tail otherwise. If there is a
//! clean-shutdown marker, all invalid data is corruption.

use std::fs::File;
use std::io::{self, BufReader, Read, Seek, SeekFrom};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::base::Base;
use super::frame::{
    CRC_BYTES, FILE_PREFIX_BYTES, FRAME_HEADER_BYTES, FRAME_MAGIC, FrameHeader, VERSION, parse_file_prefix,
    start_of_part,
};
use super::packed::{PREFIX_BYTES, PartialLog};
use super::segments::{BytesFrom, Segment, Segments, segments_in};
use super::{BlockBytes, CleanMarker, Damage, Frame, LogError, synced};
use crate::primitives::ids::Height;
use crate::primitives::platform::{self, FileExt};

/// Bytes that are read at a time.
const READ_BYTES: usize = 1 << 18;
/// Bytes that are searched for a frame at a time.
const SEARCH_BYTES: usize = 1 << 18;

/// Name of the log file in its directory.
pub const FILE_NAME: &str = "blocks.log";

/// A log opened read-only. Takes no lock.
#[derive(Debug)]
pub struct LogReader {
    pub(super) segments: Arc<Segments>,
    path: PathBuf,
    params: Vec<u8>,
    start: u64,
    end: u64,
    marker: Option<CleanMarker>,
    /// Bytes that are durable for certain, where blocks are not synced one by one. Up to there all must be sound, and
    /// from the first frame behind it that is not, everything is tail.
    synced: Option<u64>,
}

/// A torn tail: the bytes after the last valid block of a log that was not closed cleanly.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Tail {
    /// Offset at which the last valid block ends.
    pub offset: u64,
    /// Number of bytes after that offset.
    pub bytes: u64,
}

impl LogReader {
    /// Opens the log in a directory. Data appended later is not read.
    ///
    /// # Errors
    /// The file header or marker is corrupt, there is a marker but no log, the format version is unsupported, or an I/O
    /// error occurs.
    pub fn open_read_only(dir: impl AsRef<Path>) -> Result<Self, LogError> {
        let dir = dir.as_ref();
        let path = dir.join(FILE_NAME);
        let (marker, synced) = (CleanMarker::read(dir)?, synced::read(dir)?);
        let file = File::open(&path).map_err(|error| match marker {
            Some(CleanMarker { tip, .. }) if error.kind() == io::ErrorKind::NotFound => LogError::Corrupt {
                file: path.clone(),
                offset: 0,
                height: Some(Height::GENESIS),
                reason: Damage::Lost { tip },
            },
            _ => LogError::io(&path, error),
        })?;
        let params = read_params(&file, &path, 0)?;
        let segments = Segments::of_dir(dir)?;
        segments.check_gaps()?;
        let end = segments.at(u64::MAX).bytes.end;
        // A concurrent writer removes the marker before it appends. If the marker has changed, it says nothing of
        // `end`.
        let marker = if marker.is_some() && CleanMarker::read(dir)? == marker { marker } else { None };
        let start = (FILE_PREFIX_BYTES + params.len() + CRC_BYTES) as u64;
        Ok(Self { segments: Arc::new(segments), path, params, start, end, marker, synced })
    }

    /// Opens the [packed](super::packed) log that a snapshot file has from byte `position` on. It must be sound, and
    /// end as `expected` says.
    pub(crate) fn open_within(path: &Path, position: u64, expected: CleanMarker) -> Result<Self, LogError> {
        let failed = |error| LogError::io(path, error);
        let mut file = File::open(path).map_err(failed)?;
        let partial =
            file.seek(SeekFrom::Start(position)).and_then(|_| PartialLog::read(&file)).map_err(failed)?;
        let header = position + partial.map_or(0, |_| PREFIX_BYTES);
        let (params, end) = (read_params(&file, path, header)?, expected.log_len);
        let start = (FILE_PREFIX_BYTES + params.len() + CRC_BYTES) as u64;
        let (from, blocks) =
            partial.map_or((0, header), |log| (log.from, header.saturating_add(log.skipped)));
        let base = (header + start < blocks).then(|| Base::open_within(path, Some(header + start..blocks)));
        let base = base.transpose()?.map(Arc::new);
        let segments = vec![Segment::new(from..end, Height::GENESIS, path.to_owned(), blocks)];
        let (segments, marker) = (Arc::new(Segments::new(segments, base)), Some(expected));
        Ok(Self { segments, path: path.to_owned(), params, start: start.min(end), end, marker, synced: None })
    }

    /// Opens the log of one backup in a folder: from the base of a height, or from genesis if that is 0, up to
    /// `expected`. Damage to what only other backups need does not affect it.
    pub(crate) fn open_backup(dir: &Path, base: Height, expected: CleanMarker) -> Result<Self, LogError> {
        let (path, end) = (dir.join(FILE_NAME), expected.log_len);
        let base = (base > Height::GENESIS).then(|| Base::open(&Base::path_in(dir, base))).transpose()?;
        let params = match &base {
            Some(base) => base.params.clone(),
            None => read_params(&File::open(&path).map_err(|error| LogError::io(&path, error))?, &path, 0)?,
        };
        let start = ((FILE_PREFIX_BYTES + params.len() + CRC_BYTES) as u64).min(end);
        let segments = Arc::new(Segments::between(dir, base.map(Arc::new), end)?);
        Ok(Self { segments, path, params, start, end, marker: Some(expected), synced: None })
    }

    /// This log with the blocks below its base from an archive: from genesis, or else from the archive's earliest base
    /// that no gap follows.
    pub(crate) fn after_archive(self, dir: &Path, archive: &Path) -> Result<Self, LogError> {
        let Some(own) = self.base() else { return Ok(self) };
        let mut segments = segments_in(archive)?;
        segments.retain(|segment| segment.bytes.start < own.block.offset);
        segments.iter_mut().for_each(|segment| segment.bytes.end = segment.bytes.end.min(own.block.offset));
        segments.extend(segments_in(dir)?);
        let mut joined = Segments::new(segments.clone(), None);
        for height in Base::heights_in(archive)?.into_iter().filter(|height| *height < own.height()) {
            if joined.check_gaps().is_err() {
                let base = Base::open(&Base::path_in(archive, height))?;
                joined = Segments::new(segments.clone(), Some(Arc::new(base)));
            }
        }
        joined.check_gaps()?;
        Ok(Self { segments: Arc::new(joined), ..self })
    }

    /// Where the segment with an offset starts.
    pub(crate) fn segment_start(&self, offset: u64) -> u64 {
        self.segments.at(offset).bytes.start
    }

    /// Its bytes from an offset on, unchecked.
    pub(crate) fn bytes_from(&self, offset: u64) -> impl Read + Send + use<> {
        BytesFrom { segments: Arc::clone(&self.segments), offset }
    }

    /// The parameters that the log was created with.
    #[must_use]
    pub fn params(&self) -> &[u8] {
        &self.params
    }

    /// The clean-shutdown marker, if the log was closed and nothing has been appended since.
    #[must_use]
    pub const fn marker(&self) -> Option<&CleanMarker> {
        self.marker.as_ref()
    }

    /// Whether blocks are synced one by one.
    pub(super) const fn is_synced_always(&self) -> bool {
        self.synced.is_none()
    }

    /// Offset of the first block, even if there is none yet.
    #[must_use]
    pub const fn start(&self) -> u64 {
        self.start
    }

    /// Where the log ended when it was opened.
    pub(crate) const fn end(&self) -> u64 {
        self.end
    }

    /// Waits until the blocks are on disk: a concurrent writer's last block can be read before it is synced. This is
    /// not needed after a clean shutdown, or for a cluster's blocks, which a quorum has stored.
    pub(crate) fn sync(&self) -> Result<(), LogError> {
        if self.marker.is_some() || !self.is_synced_always() {
            return Ok(());
        }
        let last = self.segments.at(self.end).path;
        match self.segments.locate(self.end).and_then(|(file, ..)| platform::sync_reader(&file, &last)) {
            // Read-only file systems have nothing to sync, and some say so with an error.
            Err(error)
                if matches!(
                    error.kind(),
                    io::ErrorKind::ReadOnlyFilesystem | io::ErrorKind::InvalidInput
                ) =>
            {
                Ok(())
            }
            synced => synced.map_err(|source| LogError::Fsync { file: self.path.clone(), source }),
        }
    }

    /// Path of the log file.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Iterates over all blocks, verifying every byte. A pruned log starts at its horizon.
    #[must_use]
    pub fn frames(&self) -> Frames<'_> {
        let first = self.base().map(|base| (base.block.offset, base.height()));
        let (offset, height) = first.unwrap_or((self.start, Height::GENESIS));
        self.frames_at(offset.min(self.end.max(self.start)), height)
    }

    /// The blocks from the start of the segment that has a height; for one above the tip, that has the last block.
    pub(crate) fn frames_near(&self, height: Height) -> Frames<'_> {
        let segment = match self.segments.with(height) {
            last if last.bytes.is_empty() => self.segments.at(last.bytes.start.saturating_sub(1)),
            segment => segment,
        };
        match segment.bytes.start > self.base().map_or(0, |base| base.block.offset) {
            true => self.frames_at(segment.bytes.start, segment.height),
            false => self.frames(),
        }
    }

    /// Verifies the last segment. Returns where its blocks end, the next height, and any torn tail.
    pub(super) fn find_end(&self) -> Result<(u64, Height, Option<Tail>), LogError> {
        let mut frames = self.frames_near(Height(u64::MAX));
        frames.try_for_each(|frame| frame.map(drop))?;
        Ok((frames.offset, frames.height, frames.tail))
    }

    /// The blocks from an offset on, where one must start or the log end. What lies before it is not read: it need not
    /// be there.
    #[must_use]
    pub(crate) fn frames_from(&self, offset: u64) -> Frames<'_> {
        let offset = offset.clamp(self.start, self.end.max(self.start));
        let mut header = [0; FRAME_HEADER_BYTES];
        // What cannot be read is read again as the first frame, and named.
        let read = self.segments.read_at(&mut header, offset).ok();
        let first = read.and_then(|()| FrameHeader::parse(&header, offset));
        let after_last = || self.marker.filter(|marker| marker.log_len == offset)?.tip.next();
        self.frames_at(offset, first.map(|first| first.height).or_else(after_last).unwrap_or(Height::GENESIS))
    }

    fn frames_at(&self, offset: u64, height: Height) -> Frames<'_> {
        let from = BytesFrom { segments: Arc::clone(&self.segments), offset };
        let input = BufReader::with_capacity(READ_BYTES, from);
        Frames { log: self, input, offset, height, tail: None, done: false }
    }

    fn corrupt(&self, offset: u64, height: Option<Height>, reason: Damage) -> LogError {
        self.segments.corrupt(offset, height, reason)
    }

    fn io(&self, error: io::Error) -> LogError {
        LogError::io(&self.path, error)
    }
}

impl BlockBytes for LogReader {
    fn read_part(&self, offset: u64, range: Range<u32>) -> Result<Vec<u8>, LogError> {
        let start = start_of_part(self.start..self.end, offset, &range);
        let start = start.ok_or(LogError::NoSuchOffset { offset })?;
        let mut bytes = vec![0; range.len()];
        self.segments.read_at(&mut bytes, start).map(|()| bytes)
    }

    fn base(&self) -> Option<Arc<Base>> {
        self.segments.base()
    }
}

/// Reads exactly the file header, unchecked.
pub(super) fn read_header(mut log: impl Read) -> io::Result<Vec<u8>> {
    let mut prefix = [0; FILE_PREFIX_BYTES];
    log.read_exact(&mut prefix)?;
    let (_, len) = parse_file_prefix(&prefix).ok_or(io::ErrorKind::InvalidData)?;
    let mut header = prefix.to_vec();
    log.take((len + CRC_BYTES) as u64).read_to_end(&mut header).map(|_| header)
}

fn read_params(file: &File, path: &Path, base: u64) -> Result<Vec<u8>, LogError> {
    let corrupt =
        || LogError::Corrupt { file: path.to_owned(), offset: 0, height: None, reason: Damage::FileHeader };
    let read = |buffer: &mut [u8], offset: u64| {
        file.read_exact_at(buffer, base + offset).map_err(|error| match error.kind() {
            io::ErrorKind::UnexpectedEof => corrupt(),
            _ => LogError::io(path, error),
        })
    };
    let mut prefix = [0; FILE_PREFIX_BYTES];
    read(&mut prefix, 0)?;
    let (version, len) = parse_file_prefix(&prefix).ok_or_else(corrupt)?;
    let mut rest = vec![0; len + CRC_BYTES];
    read(&mut rest, FILE_PREFIX_BYTES as u64)?;
    let (params, crc) = rest.split_at(len);
    if crc32c::crc32c_append(crc32c::crc32c(&prefix), params).to_le_bytes() != crc {
        return Err(corrupt());
    }
    if version != VERSION {
        return Err(LogError::UnknownVersion { file: path.to_owned(), got: version, expected: VERSION });
    }
    rest.truncate(len);
    Ok(rest)
}

/// An iterator over the blocks of a log file. Stops after the first error. At the end, [`tail`](Self::tail) reports any
/// torn tail.
#[derive(Debug)]
pub struct Frames<'r> {
    log: &'r LogReader,
    input: BufReader<BytesFrom>,
    offset: u64,
    height: Height,
    tail: Option<Tail>,
    done: bool,
}

impl Frames<'_> {
    /// The torn tail, if any. Available once the iterator has ended.
    #[must_use]
    pub const fn tail(&self) -> Option<Tail> {
        self.tail
    }

    /// Height that the next block must have: the number of blocks read so far.
    #[must_use]
    pub const fn next_height(&self) -> Height {
        self.height
    }

    fn read_frame(&mut self) -> Result<Option<Frame>, LogError> {
        let (offset, height, left) = (self.offset, self.height, self.log.end - self.offset);
        if left == 0 {
            return self.check_end().map(|()| None);
        }
        if left < FRAME_HEADER_BYTES as u64 {
            return self.bad_piece(Damage::Truncated, self.log.end);
        }
        let mut header = [0; FRAME_HEADER_BYTES];
        self.input.read_exact(&mut header).map_err(|error| self.log.io(error))?;
        let Some(header) = FrameHeader::parse(&header, offset) else {
            return self.bad_piece(Damage::FrameHeader, offset + 1);
        };
        if header.height != height {
            let reason = Damage::HeightOutOfOrder { got: header.height };
            return Err(self.log.corrupt(offset, Some(height), reason));
        }
        if header.frame_len() > left {
            return self.bad_piece(Damage::Truncated, self.log.end);
        }
        let mut payload = vec![0; header.payload_len];
        self.input.read_exact(&mut payload).map_err(|error| self.log.io(error))?;
        let end = offset + header.frame_len();
        if !header.fits(&payload) {
            return self.bad_piece(Damage::Payload, end);
        }
        self.offset = end;
        self.height = Height(height.0 + 1); // a file has fewer frames than u64 numbers
        Ok(Some(Frame { offset, end, height, payload }))
    }

    /// The file ends where a block ends: is it the end with which it was closed?
    fn check_end(&self) -> Result<(), LogError> {
        if let Some(expected) = self.log.synced.filter(|&synced| self.log.end < synced) {
            let reason = Damage::Length { got: self.log.end, expected };
            return Err(self.log.corrupt(self.log.end, self.height.previous(), reason));
        }
        let Some(marker) = self.log.marker else { return Ok(()) };
        let tip = self.height.previous();
        if marker.log_len != self.log.end {
            let reason = Damage::Length { got: self.log.end, expected: marker.log_len };
            return Err(self.log.corrupt(self.log.end.min(marker.log_len), tip, reason));
        }
        if tip != Some(marker.tip) {
            return Err(self.log.corrupt(self.log.end, tip, Damage::Tip));
        }
        Ok(())
    }

    /// Decides whether what starts here is a torn tail, given where later frames could start.
    fn bad_piece(&mut self, reason: Damage, search_from: u64) -> Result<Option<Frame>, LogError> {
        let is_tail = match (self.log.marker, self.log.synced) {
            // A segment is synced before the next one begins.
            _ if self.offset < self.log.segments.at(u64::MAX).bytes.start => false,
            (Some(_), _) => false,
            (None, Some(synced)) => self.offset >= synced,
            (None, None) => !self.finds_frame(search_from)?,
        };
        if !is_tail {
            return Err(self.log.corrupt(self.offset, Some(self.height), reason));
        }
        self.tail = Some(Tail { offset: self.offset, bytes: self.log.end - self.offset });
        Ok(None)
    }

    /// Whether a valid frame header with a plausible height occurs at or after `from`.
    fn finds_frame(&self, from: u64) -> Result<bool, LogError> {
        let LogReader { segments, end, .. } = self.log;
        let highest = self.height.0.saturating_add((end - self.offset) / FRAME_HEADER_BYTES as u64);
        let is_frame = |(offset, bytes): (u64, &[u8])| {
            let header = bytes.first_chunk().filter(|header| header.starts_with(&FRAME_MAGIC));
            let header = header.and_then(|header| FrameHeader::parse(header, offset));
            header.is_some_and(|header| (self.height.0..=highest).contains(&header.height.0))
        };
        let mut chunk = vec![0; SEARCH_BYTES];
        let mut offset = from;
        while end.saturating_sub(offset) >= FRAME_HEADER_BYTES as u64 {
            let len = (end - offset).min(SEARCH_BYTES as u64);
            let read = &mut chunk[..len as usize]; // at most SEARCH_BYTES
            segments.read_at(read, offset)?;
            if (offset..).zip(read.windows(FRAME_HEADER_BYTES)).any(is_frame) {
                return Ok(true);
            }
            // The next chunk starts where the last header that fits this one did not.
            offset += len - (FRAME_HEADER_BYTES as u64 - 1);
        }
        Ok(false)
    }
}

impl Iterator for Frames<'_> {
    type Item = Result<Frame, LogError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.done {
            return None;
        }
        let frame = self.read_frame().transpose();
        self.done = !matches!(frame, Some(Ok(_)));
        frame
    }
}
