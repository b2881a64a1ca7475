//! The on-disk block log: one `fdatasync` per block, unless the caller defers it.
//!
//! A failed write or sync poisons the log. A retried sync can report success even though the data is lost, so nothing
//! is retried: the log must be reopened from what is really on disk. The exception is a write that meets a full disk
//! and leaves nothing behind.

use std::fmt::Debug;
use std::fs::{File, Metadata, OpenOptions};
use std::io::{self, Read, Write};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::frame::{
    FRAME_HEADER_BYTES, FrameHeader, MAX_PARAMS_BYTES, MAX_PAYLOAD_BYTES, file_header, start_of_part,
};
use super::reader::{FILE_NAME, LogReader, Tail};
use super::segments::{Segment, Segments, write_segments};
use super::{
    Base, BlockBytes, BlockLog, CleanMarker, Damage, DamagedRecords, Frame, LogError, Poison, synced,
};
use crate::primitives::atomic_io::AtomicWriter;
use crate::primitives::ids::{BlockHash, Height};
use crate::primitives::platform::FileExt;

/// Blocks whose sync is put off go to the disk in pieces of this length. Megabytes at once would hold up the syncs of a
/// Raft log beside it, for which clients wait.
const WRITEBACK_BYTES: u64 = 256 << 10;

/// A longer block is sooner written by a call of its own than copied behind its header.
const MOST_COPIED_BYTES: usize = 16 << 10;

/// A [`BlockLog`] stored in a directory. The caller must hold the directory's lock.
#[derive(Debug)]
pub struct FileLog {
    pub(super) segments: Arc<Segments>,
    pub(super) dir: PathBuf,
    params: Vec<u8>,
    start: u64,
    /// Otherwise it is noted beside the log how far it is.
    synced_always: bool,
    pub(super) end: AtomicU64,
    pub(super) blocks: AtomicU64,
    pub(super) writer: Mutex<WriterState>,
    /// The offset up to which the log is synced. The lock is held during a sync, and appends do not take it.
    synced_to: Mutex<Option<u64>>,
    damaged: DamagedRecords,
}

/// What only the one who appends needs.
#[derive(Debug)]
pub(super) struct WriterState {
    /// The file of the last segment. Replaced in tests that let it fail.
    pub(super) medium: Arc<dyn Medium>,
    pub(super) segment: Segment,
    pub(super) poison: Option<Poison>,
    marker: Option<CleanMarker>,
    /// Reused, so that a block costs no allocation.
    frame: Vec<u8>,
}

/// An incomplete write that a crash left after the last block, and that was truncated on open.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TornTail {
    /// Offset at which the log was truncated.
    pub offset: u64,
    /// Number of bytes removed.
    pub bytes: u64,
    /// The file that holds a copy of them.
    pub saved_to: PathBuf,
}

/// The file operations of a log, so that tests can let each of them fail.
pub(super) trait Medium: Debug + Send + Sync {
    fn write_all_at(&self, bytes: &[u8], offset: u64) -> io::Result<()>;
    fn sync_data(&self) -> io::Result<()>;
    fn set_len(&self, len: u64) -> io::Result<()>;
    /// Has bytes that were just written set out for the disk, without waiting. A hint, which promises nothing.
    fn begin_writeback(&self, _bytes: Range<u64>) {}
    /// That of the open file, if this is one.
    fn metadata(&self) -> Option<Metadata> {
        None
    }
}

impl Medium for File {
    fn write_all_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        FileExt::write_all_at(self, bytes, offset)
    }

    fn sync_data(&self) -> io::Result<()> {
        Self::sync_data(self)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        Self::set_len(self, len)
    }

    fn metadata(&self) -> Option<Metadata> {
        Self::metadata(self).ok()
    }

    /// Told that pages are not needed, Linux begins to write those that are dirty, and keeps them. It drops the few
    /// that a sync has written already.
    #[cfg(target_os = "linux")]
    fn begin_writeback(&self, bytes: Range<u64>) {
        if let Some(len) = std::num::NonZeroU64::new(bytes.end - bytes.start) {
            // A write that fails is reported by the next sync.
            let _ = rustix::fs::fadvise(self, bytes.start, Some(len), rustix::fs::Advice::DontNeed);
        }
    }
}

impl FileLog {
    /// Creates an empty log in a directory.
    ///
    /// # Errors
    /// A log already exists, the parameters exceed [`MAX_PARAMS_BYTES`], or an I/O error occurs.
    pub fn create(dir: impl AsRef<Path>, params: &[u8]) -> Result<Self, LogError> {
        Self::create_with(dir, params, std::iter::empty())
    }

    /// Atomically creates a log with the given blocks in a directory, with one sync at the end.
    ///
    /// # Errors
    /// `frames` yields an error, or its heights are not consecutive from genesis. Otherwise the same as
    /// [`create`](Self::create).
    pub fn create_with(
        dir: impl AsRef<Path>,
        params: &[u8],
        frames: impl IntoIterator<Item = Result<Frame, LogError>>,
    ) -> Result<Self, LogError> {
        let dir = dir.as_ref();
        let path = dir.join(FILE_NAME);
        if path.exists() {
            let source = io::ErrorKind::AlreadyExists.into();
            return Err(LogError::Io { file: path, source });
        }
        if params.len() > MAX_PARAMS_BYTES {
            return Err(LogError::PayloadTooLarge { got: params.len() });
        }
        let mut writer = AtomicWriter::for_data(&path).map_err(|error| LogError::atomic(&path, error))?;
        let mut write = |bytes: &[u8]| writer.write_all(bytes).map_err(|error| LogError::io(&path, error));
        let header = file_header(params);
        write(&header)?;
        let (mut offset, mut expected) = (header.len() as u64, Height::GENESIS);
        for frame in frames {
            let Frame { height, payload, .. } = frame?;
            check_block(height, expected, &payload)?;
            let header = FrameHeader::new(height, &payload);
            write(&header.to_bytes(offset))?;
            write(&payload)?;
            offset += header.frame_len();
            expected = Height(expected.0 + 1);
        }
        writer.commit().map_err(|error| LogError::atomic(&path, error))?;
        let (log, _) = Self::open(dir)?;
        Ok(log)
    }

    /// Opens the log in a directory and verifies every byte of its last segment. A torn tail is copied to
    /// `blocks.log.torn-<offset>`, truncated, logged as a warning and returned.
    ///
    /// # Errors
    /// The log is corrupt or has an unsupported format version, or an I/O error occurs.
    pub fn open(dir: impl AsRef<Path>) -> Result<(Self, Option<TornTail>), LogError> {
        let dir = dir.as_ref();
        let reader = LogReader::open_read_only(dir)?;
        if let Some(base) = reader.base().filter(|base| reader.segments.at(base.block.offset).position > 0) {
            write_segments::<LogError>(dir, reader.params(), [Ok(base.block.clone())])?;
            return Self::open(dir);
        }
        let Segment { path, bytes, .. } = reader.segments.at(u64::MAX);
        let fail = |error| LogError::io(&path, error);
        let medium = OpenOptions::new().read(true).write(true).open(&path).map_err(fail)?;
        let (end, next_height, tail) = reader.find_end()?;
        let torn = tail.map(|tail| save_tail(&reader, tail)).transpose()?;
        if torn.is_some() {
            medium.set_len(end - bytes.start).map_err(fail)?;
        }
        if reader.marker().is_none() {
            // A process that was killed may have left blocks that are read as if they were on disk.
            medium.sync_all().map_err(|source| LogError::Fsync { file: path.clone(), source })?;
        }
        Ok((Self::over(medium, dir, &reader, end, next_height), torn))
    }

    /// The log whose last segment is `file`, and whose blocks `reader` has verified up to the offset `end`.
    pub(super) fn over(file: File, dir: &Path, reader: &LogReader, end: u64, next_height: Height) -> Self {
        let marker = reader.marker().copied();
        let medium = Arc::new(file);
        let segment = reader.segments.at(u64::MAX);
        Self {
            segments: Arc::clone(&reader.segments),
            dir: dir.to_owned(),
            params: reader.params().to_vec(),
            start: reader.start(),
            synced_always: reader.is_synced_always(),
            end: AtomicU64::new(end),
            blocks: AtomicU64::new(next_height.0),
            writer: Mutex::new(WriterState { medium, segment, poison: None, marker, frame: Vec::new() }),
            synced_to: Mutex::default(),
            damaged: DamagedRecords::default(),
        }
    }

    /// The clean-shutdown marker, if the log was closed and nothing has been appended since.
    #[must_use]
    pub fn marker(&self) -> Option<CleanMarker> {
        self.writer.lock().unwrap_or_else(PoisonError::into_inner).marker
    }
}

/// Copies a torn tail to a file of its own, durably.
fn save_tail(log: &LogReader, tail: Tail) -> Result<TornTail, LogError> {
    let (path, saved_to) = (log.path(), free_name(log.path(), tail.offset));
    let save = || {
        let mut copy = AtomicWriter::for_data(&saved_to)?;
        io::copy(&mut log.bytes_from(tail.offset).take(tail.bytes), &mut copy)?;
        copy.commit()
    };
    save().map_err(|error| LogError::atomic(&saved_to, error))?;
    tracing::warn!(
        log = %path.display(), offset = tail.offset, bytes = tail.bytes, saved_to = %saved_to.display(),
        "TORN TAIL: the log was not closed cleanly and ended in an incomplete block, which was truncated"
    );
    Ok(TornTail { offset: tail.offset, bytes: tail.bytes, saved_to })
}

/// `<log>.torn-<offset>`, with a number behind it where an earlier crash left one there.
fn free_name(path: &Path, offset: u64) -> PathBuf {
    let plain = format!("{}.torn-{offset}", path.display());
    let numbered = (2..).map(|number: u64| format!("{plain}.{number}"));
    let mut names = std::iter::once(plain.clone()).chain(numbered).map(PathBuf::from);
    names.find(|name| !name.exists()).unwrap_or_else(|| plain.into())
}

fn check_block(height: Height, expected: Height, payload: &[u8]) -> Result<(), LogError> {
    if height != expected {
        return Err(LogError::HeightOutOfOrder { got: height, expected });
    }
    if payload.len() > MAX_PAYLOAD_BYTES {
        return Err(LogError::PayloadTooLarge { got: payload.len() });
    }
    Ok(())
}

impl FileLog {
    fn write_frame(&self, height: Height, payload: &[u8], state: &mut WriterState) -> Result<u64, LogError> {
        let offset = self.end();
        let position = offset - state.segment.bytes.start;
        self.remove_marker(state)?;
        state.frame.clear();
        state.frame.extend_from_slice(&FrameHeader::new(height, payload).to_bytes(offset));
        let written = if payload.len() <= MOST_COPIED_BYTES {
            state.frame.extend_from_slice(payload);
            state.medium.write_all_at(&state.frame, position)
        } else {
            let header = state.medium.write_all_at(&state.frame, position);
            header.and_then(|()| state.medium.write_all_at(payload, position + FRAME_HEADER_BYTES as u64))
        };
        if let Err(error) = written {
            // Best effort: should this fail too, the next opening takes the partial frame for a torn tail.
            let _ = state.medium.set_len(position);
            return Err(LogError::io(&state.segment.path, error));
        }
        Ok(offset)
    }

    /// Durably removes what a failed write has left after the last block.
    fn undo_write(&self, state: &WriterState) -> io::Result<()> {
        state.medium.set_len(self.end() - state.segment.bytes.start)?;
        state.medium.sync_data()
    }

    /// Comes before any change of where the log ends.
    pub(super) fn remove_marker(&self, state: &mut WriterState) -> Result<(), LogError> {
        if state.marker.is_some() {
            CleanMarker::remove(&self.dir)?;
            state.marker = None;
        }
        Ok(())
    }

    fn sync_file(&self, medium: &dyn Medium) -> Result<(), LogError> {
        medium.sync_data().map_err(|source| LogError::Fsync { file: self.segments.at(u64::MAX).path, source })
    }

    /// Appends a block, which becomes part of the log when it has been written and, where that is asked, synced.
    fn append_block(&self, height: Height, payload: &[u8], synced: bool) -> Result<u64, LogError> {
        let mut state = self.writing()?;
        check_block(height, Height(self.blocks.load(Ordering::Acquire)), payload)?;
        let written = self.write_frame(height, payload, &mut state).and_then(|offset| {
            if synced {
                self.sync_file(&*state.medium)?;
            }
            Ok(offset)
        });
        let offset = written.inspect_err(|error| {
            // A log with deferred syncs has them on another thread, whose failure a sync here could hide.
            let is_undone =
                synced && matches!(error, LogError::NoSpace { .. }) && self.undo_write(&state).is_ok();
            if !is_undone {
                state.poison = Some(error.into());
            }
        })?;

        let end = offset + (FRAME_HEADER_BYTES + payload.len()) as u64;
        if !synced {
            let piece =
                |offset: u64| (offset - state.segment.bytes.start) / WRITEBACK_BYTES * WRITEBACK_BYTES;
            state.medium.begin_writeback(piece(offset)..piece(end));
        }
        self.end.store(end, Ordering::Release);
        self.blocks.store(height.0 + 1, Ordering::Release);
        Ok(offset)
    }

    /// The right to write, unless an earlier write failed.
    pub(super) fn writing(&self) -> Result<MutexGuard<'_, WriterState>, LogError> {
        let state = self.writer.lock().unwrap_or_else(PoisonError::into_inner);
        match state.poison {
            Some(by) => Err(LogError::Poisoned { file: state.segment.path.clone(), by }),
            None => Ok(state),
        }
    }

    /// Whether it refuses all writes. False while one is in progress.
    pub(crate) fn is_poisoned(&self) -> bool {
        self.writer.try_lock().is_ok_and(|state| state.poison.is_some())
    }

    /// Notes a record for repair, unless it has been pruned.
    pub(crate) fn note(&self, offset: u64, error: &LogError) {
        if !matches!(error, LogError::NoSuchOffset { .. }) {
            self.damaged.note(offset, error);
        }
    }

    /// The frame at an offset that is `left` bytes before the end.
    fn read_frame(&self, offset: u64, left: u64) -> Result<Frame, LogError> {
        let mut header = [0; FRAME_HEADER_BYTES];
        self.segments.read_at(&mut header, offset)?;
        let header = FrameHeader::parse(&header, offset).filter(|header| header.frame_len() <= left);
        let header = header.ok_or_else(|| self.segments.corrupt(offset, None, Damage::FrameHeader))?;
        let mut payload = vec![0; header.payload_len];
        self.segments.read_at(&mut payload, offset + FRAME_HEADER_BYTES as u64)?;
        if !header.fits(&payload) {
            return Err(self.segments.corrupt(offset, Some(header.height), Damage::Payload));
        }
        Ok(Frame { offset, end: offset + header.frame_len(), height: header.height, payload })
    }
}

impl BlockBytes for FileLog {
    fn read_part(&self, offset: u64, range: Range<u32>) -> Result<Vec<u8>, LogError> {
        let start = start_of_part(self.start..self.end(), offset, &range);
        let start = start.ok_or(LogError::NoSuchOffset { offset })?;
        let mut bytes = vec![0; range.len()];
        self.segments.read_at(&mut bytes, start).inspect_err(|error| self.note(offset, error))?;
        Ok(bytes)
    }

    fn damaged(&self) -> Option<&DamagedRecords> {
        Some(&self.damaged)
    }

    fn base(&self) -> Option<Arc<Base>> {
        self.segments.base()
    }

    fn files(&self) -> Option<&FileLog> {
        Some(self)
    }
}

impl BlockLog for FileLog {
    fn params(&self) -> &[u8] {
        &self.params
    }

    fn append(&self, height: Height, payload: &[u8]) -> Result<u64, LogError> {
        self.append_block(height, payload, true)
    }

    fn append_unsynced(&self, height: Height, payload: &[u8]) -> Result<u64, LogError> {
        self.append_block(height, payload, false)
    }

    fn sync(&self) -> Result<(), LogError> {
        // One at a time: the note must never say less than an earlier one.
        let mut synced_to = self.synced_to.lock().unwrap_or_else(PoisonError::into_inner);
        // Concurrent appends are not blocked, and are not counted as durable.
        let (medium, len) = self.writing().map(|state| (Arc::clone(&state.medium), self.end()))?;
        if *synced_to == Some(len) {
            return Ok(());
        }
        let synced = self.sync_file(&*medium).and_then(|()| match self.synced_always {
            true => Ok(()),
            false => synced::write(&self.dir, len),
        });
        synced.inspect_err(|error| {
            // Without room for the note, the blocks are synced and the earlier note is still true.
            if !matches!(error, LogError::NoSpace { .. }) {
                self.writer.lock().unwrap_or_else(PoisonError::into_inner).poison = Some(error.into());
            }
        })?;
        *synced_to = Some(len);
        Ok(())
    }

    fn read(&self, offset: u64) -> Result<Frame, LogError> {
        let left = self.end().saturating_sub(offset);
        if offset < self.start || left == 0 {
            return Err(LogError::NoSuchOffset { offset });
        }
        self.read_frame(offset, left).inspect_err(|error| self.note(offset, error))
    }

    fn start(&self) -> u64 {
        self.start
    }

    fn end(&self) -> u64 {
        self.end.load(Ordering::Acquire)
    }

    fn tip(&self) -> Option<Height> {
        Height(self.blocks.load(Ordering::Acquire)).previous()
    }

    /// Writes the `CLEAN` marker, unless the log has no blocks.
    fn close(&self, tip_hash: BlockHash) -> Result<(), LogError> {
        let mut state = self.writing()?;
        let Some(tip) = self.tip() else { return Ok(()) };
        let marker = CleanMarker { log_len: self.end(), tip, tip_hash };
        if state.marker != Some(marker) {
            marker.write(&self.dir).inspect_err(|error| state.poison = Some(error.into()))?;
            state.marker = Some(marker);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::fs;

    use super::*;
    use crate::storage::log::Scan;

    const TIP_HASH: BlockHash = BlockHash([7; 32]);

    #[test]
    fn blocks_come_back_after_reopening() {
        let dir = tempfile::tempdir().unwrap();
        let log = FileLog::create(dir.path(), b"params").unwrap();
        assert_eq!((log.params(), log.tip(), log.end()), (b"params".as_slice(), None, log.start()));
        for height in 0..20_u8 {
            let offset = log.append(Height(height.into()), &vec![height; 100 * usize::from(height)]).unwrap();
            assert_eq!(log.read(offset).unwrap().payload.len(), 100 * usize::from(height));
            assert_eq!(log.read_part(offset, 0..u32::from(height)).unwrap(), vec![height; height.into()]);
            let beyond = u32::from(height) * 100 + 1;
            for range in [0..beyond, beyond..beyond + 1, Range { start: 2, end: 1 }, 0..u32::MAX] {
                assert_matches!(log.read_part(offset, range), Err(LogError::NoSuchOffset { .. }));
            }
        }
        assert!(log.read_part(u64::MAX, 0..1).is_err() && log.read_part(0, 0..1).is_err());
        drop(log);

        let (log, torn) = FileLog::open(dir.path()).unwrap();
        assert_eq!((torn, log.tip(), log.params()), (None, Some(Height(19)), b"params".as_slice()));
        for (height, frame) in (0..20_u8).zip(Scan::new(&log, log.start())) {
            let frame = frame.unwrap();
            assert_eq!(frame.height, Height(height.into()));
            assert_eq!(frame.payload, vec![height; 100 * usize::from(height)]);
        }
        log.append(Height(20), b"next").unwrap();
        assert_matches!(log.append(Height(20), b"again"), Err(LogError::HeightOutOfOrder { .. }));
        assert_matches!(log.read(0), Err(LogError::NoSuchOffset { .. }));
        assert_matches!(log.read(log.end()), Err(LogError::NoSuchOffset { .. }));
    }

    #[test]
    fn a_copy_holds_the_same_blocks() {
        let (dir, copy) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let log = FileLog::create(dir.path(), b"params").unwrap();
        for height in 0..5 {
            log.append(Height(height), &height.to_le_bytes()).unwrap();
        }
        FileLog::create_with(copy.path(), log.params(), Scan::new(&log, log.start())).unwrap();
        let bytes = |dir: &Path| fs::read(dir.join(FILE_NAME)).unwrap();
        assert_eq!(bytes(dir.path()), bytes(copy.path()));
        assert_matches!(FileLog::create(copy.path(), b""), Err(LogError::Io { .. }), "nothing is replaced");
    }

    #[test]
    fn the_marker_stands_from_close_to_the_next_append() {
        let dir = tempfile::tempdir().unwrap();
        let log = FileLog::create(dir.path(), b"").unwrap();
        log.close(TIP_HASH).unwrap();
        assert_eq!(log.marker(), None, "nothing to mark");
        log.append(Height(0), b"genesis").unwrap();
        log.close(TIP_HASH).unwrap();
        let marker = CleanMarker { log_len: log.end(), tip: Height(0), tip_hash: TIP_HASH };
        drop(log);

        let (log, _) = FileLog::open(dir.path()).unwrap();
        log.read(log.start()).unwrap();
        assert_eq!(log.marker(), Some(marker));
        assert_eq!(CleanMarker::read(dir.path()).unwrap(), Some(marker), "opening and reading leave it");
        log.append(Height(1), b"next").unwrap();
        assert_eq!(log.marker(), None);
        assert_eq!(CleanMarker::read(dir.path()).unwrap(), None);
    }
}
