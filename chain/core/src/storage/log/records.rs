//! Single records of a log file, exactly as they are stored: the file header at offset 0, and the frames after it.
//!
//! All replicas of a chain have the same bytes at the same offsets, so a record can be copied from one to another.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::fs::{File, OpenOptions};
use std::ops::Range;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::frame::{
    CRC_BYTES, FILE_PREFIX_BYTES, FRAME_HEADER_BYTES, FrameHeader, file_header, parse_file_prefix,
};
use super::segments::{Segment, Segments, segments_in, write_segments};
use super::{Base, CleanMarker, Damage, FileLog, Frame, LogError, synced};
use crate::primitives::platform::FileExt;

/// More damaged records than this are noted only once others have been repaired.
const MAX_NOTED: usize = 1_024;

/// The records that a log has failed to read, by offset, each with the error.
#[doc(hidden)]
#[derive(Debug, Default)]
pub struct DamagedRecords(Mutex<BTreeMap<u64, String>>);

impl DamagedRecords {
    pub(crate) fn note(&self, offset: u64, error: &dyn Display) {
        let mut noted = self.lock();
        if noted.len() < MAX_NOTED {
            noted.entry(offset).or_insert_with(|| error.to_string());
        }
    }

    pub(crate) fn forget(&self, offset: u64) {
        self.lock().remove(&offset);
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, String>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// What a record holds, if its checksums are right for this offset: the chain's parameters, or a block.
pub(crate) fn content_of(record: &[u8], offset: u64) -> Option<&[u8]> {
    if offset == 0 {
        let params = record.get(FILE_PREFIX_BYTES..record.len().checked_sub(CRC_BYTES)?)?;
        return (file_header(params) == record).then_some(params);
    }
    let (header, payload) = record.split_first_chunk()?;
    FrameHeader::parse(header, offset)?.fits(payload).then_some(payload)
}

/// The record at offset 0 of a chain with these parameters.
pub(crate) fn first_record(params: &[u8]) -> Vec<u8> {
    file_header(params)
}

/// The record of a frame.
pub(crate) fn record_of(frame: &Frame) -> Vec<u8> {
    [&FrameHeader::new(frame.height, &frame.payload).to_bytes(frame.offset)[..], &frame.payload].concat()
}

/// How much of a closed log must be sound, and its marker if it was closed cleanly.
pub(crate) fn durable_part(dir: &Path) -> Result<(u64, Option<CleanMarker>), LogError> {
    let marker = CleanMarker::read(dir)?;
    let len = marker.map_or_else(|| synced::read(dir), |marker| Ok(Some(marker.log_len)))?;
    Ok((len.unwrap_or(0), marker))
}

/// A log, read and overwritten one record at a time.
#[derive(Debug)]
pub(crate) struct Records {
    segments: Arc<Segments>,
}

impl Records {
    pub(crate) fn open(dir: &Path) -> Result<Self, LogError> {
        Ok(Self { segments: Arc::new(Segments::of_dir(dir)?) })
    }

    /// Those in the segments of a folder, whatever state its bases are in.
    pub(crate) fn of_segments(dir: &Path) -> Result<Self, LogError> {
        Ok(Self { segments: Arc::new(Segments::new(segments_in(dir)?, None)) })
    }

    /// The offsets of each segment, ascending.
    pub(crate) fn ranges(&self) -> Vec<Range<u64>> {
        self.segments.ranges()
    }

    /// Whether a segment has a byte at this offset, damaged or not.
    pub(crate) fn covers(&self, offset: u64) -> bool {
        self.segments.at(offset).bytes.contains(&offset)
    }

    /// The frames that start within a range of offsets. It stops after an error.
    pub(crate) fn frames(&self, mut offsets: Range<u64>) -> impl Iterator<Item = Result<Frame, LogError>> {
        std::iter::from_fn(move || {
            let offset = (!offsets.is_empty()).then_some(offsets.start)?;
            let frame = self.read(offset).and_then(|mut record| {
                let header = record.first_chunk().and_then(|header| FrameHeader::parse(header, offset));
                let header = header.ok_or(LogError::NoSuchOffset { offset })?;
                record.drain(..FRAME_HEADER_BYTES);
                Ok(Frame { offset, end: offset + header.frame_len(), height: header.height, payload: record })
            });
            offsets.start = frame.as_ref().map_or(offsets.end, |frame| frame.end);
            Some(frame)
        })
    }

    /// Makes the segment that has the block of a base unnecessary, if it starts before that block: copies its part from
    /// there on into a new one, and reads that back from the disk.
    pub(crate) fn split_at(&self, dir: &Path, base: &Base) -> Result<(), LogError> {
        let (first, boundary) = (base.block.offset, self.segments.at(base.block.offset).bytes);
        if boundary.start >= first || boundary.end <= first {
            return Ok(());
        }
        let kept = [Ok(base.block.clone())].into_iter().chain(self.frames(base.block.end..boundary.end));
        write_segments(dir, &base.params, kept)?;
        let mut segments = segments_in(dir)?;
        segments.retain(|segment| segment.bytes.start >= first);
        if segments.is_empty() {
            return Err(self.segments.corrupt(first, Some(base.height()), Damage::Truncated));
        }
        let written = Self { segments: Arc::new(Segments::new(segments, None)) };
        written.evict(first, boundary.end - first);
        written.frames(first..boundary.end).try_for_each(|frame| frame.map(drop))
    }

    /// Those of an open log, whose files may change.
    pub(crate) fn of(log: &FileLog) -> Result<Self, LogError> {
        log.segments.check_last()?;
        Ok(Self::through_handles(log))
    }

    /// Like [`of`](Self::of), also if the log's files have been removed.
    pub(crate) fn through_handles(log: &FileLog) -> Self {
        Self { segments: Arc::clone(&log.segments) }
    }

    pub(crate) fn base(&self) -> Option<Arc<Base>> {
        self.segments.base()
    }

    /// The record at an offset, with its checksums verified.
    pub(crate) fn read(&self, offset: u64) -> Result<Vec<u8>, LogError> {
        let (len, height, reason) = if offset == 0 {
            let mut prefix = [0; FILE_PREFIX_BYTES];
            self.segments.read_at(&mut prefix, 0)?;
            let len = parse_file_prefix(&prefix).map(|(_, len)| FILE_PREFIX_BYTES + len + CRC_BYTES);
            (len, None, Damage::FileHeader)
        } else {
            let mut header = [0; FRAME_HEADER_BYTES];
            self.segments.read_at(&mut header, offset)?;
            match FrameHeader::parse(&header, offset) {
                Some(header) => {
                    (Some(FRAME_HEADER_BYTES + header.payload_len), Some(header.height), Damage::Payload)
                }
                None => (None, None, Damage::FrameHeader),
            }
        };
        let corrupt = || self.segments.corrupt(offset, height, reason);
        let mut record = vec![0; len.ok_or_else(corrupt)?];
        self.segments.read_at(&mut record, offset)?;
        content_of(&record, offset).ok_or_else(corrupt)?;
        Ok(record)
    }

    /// Whether the damaged frame at an offset still has the header or the payload of `record`.
    pub(crate) fn has_half_of(&self, offset: u64, record: &[u8]) -> bool {
        let mut here = vec![0; record.len()];
        let read = self.segments.read_at(&mut here, offset).ok();
        let halves = read.and(here.split_at_checked(FRAME_HEADER_BYTES));
        halves.is_some_and(|(header, payload)| record.starts_with(header) || record.ends_with(payload))
    }

    /// Puts a record back in its place, durably. Only bytes that were damaged change, so a crash leaves the file no
    /// worse than it was.
    pub(crate) fn restore(&self, offset: u64, record: &[u8]) -> Result<(), LogError> {
        let Segment { path, bytes, position, .. } = self.segments.at(offset);
        let failed = |error| LogError::io(&path, error);
        let file = OpenOptions::new().write(true).open(&path).map_err(failed)?;
        file.write_all_at(record, position + offset - bytes.start).map_err(failed)?;
        file.sync_data().map_err(|source| LogError::Fsync { file: path, source })
    }

    /// As [`evict`] for bytes of the log, as far as they are in one segment.
    pub(crate) fn evict(&self, offset: u64, len: u64) {
        if let Ok((file, position, _)) = self.segments.locate(offset) {
            evict(&file, position, len);
        }
    }
}

/// Asks that the next read of these bytes comes from the disk: the page cache would hide its damage.
#[cfg_attr(not(target_os = "linux"), expect(unused_variables, reason = "only Linux takes the hint"))]
pub(super) fn evict(file: &File, position: u64, len: u64) {
    // Only whole pages are dropped, and a large one may start well before the position.
    #[cfg(target_os = "linux")]
    {
        let before = position % (2 << 20);
        let len = std::num::NonZeroU64::new((before + len).next_multiple_of(2 << 20));
        let _ = rustix::fs::fadvise(file, position - before, len, rustix::fs::Advice::DontNeed);
    }
}

/// The frames in bytes of a log that start at `offset`; `None` if one is damaged or incomplete.
pub(crate) fn frames_in(mut bytes: &[u8], mut offset: u64) -> Option<Vec<Frame>> {
    let mut frames = Vec::new();
    while !bytes.is_empty() {
        let (header, rest) = bytes.split_first_chunk()?;
        let header = FrameHeader::parse(header, offset)?;
        let (payload, rest) =
            rest.split_at_checked(header.payload_len).filter(|(payload, _)| header.fits(payload))?;
        let end = offset + header.frame_len();
        frames.push(Frame { offset, end, height: header.height, payload: payload.to_vec() });
        (bytes, offset) = (rest, end);
    }
    Some(frames)
}
