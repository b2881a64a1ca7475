//! Single records of a log file, exactly as they are stored: the file header at offset 0, and the frames after it.
//!
//! All replicas of a chain have the same bytes at the same offsets, so a record can be copied from one to another.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::fs::{File, OpenOptions};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::frame::{
    CRC_BYTES, FILE_PREFIX_BYTES, FRAME_HEADER_BYTES, FrameHeader, file_header, parse_file_prefix,
};
use super::segments::{Segment, Segments};
use super::{Base, CleanMarker, Damage, FileLog, Frame, LogError, synced};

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

    /// Those of an open log, whose files may change.
    pub(crate) fn of(log: &FileLog) -> Result<Self, LogError> {
        log.segments.check_last()?;
        Ok(Self { segments: Arc::clone(&log.segments) })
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
