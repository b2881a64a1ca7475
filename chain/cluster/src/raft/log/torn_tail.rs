//! Recovery from a torn write at the end of the Raft log after a power loss.
//!
//! A disk writes sectors in any order, so an unsynced write can have its end on disk and a hole in the
//! middle. `raft_log` drops a truncated or missing record and reports anything else as corruption. A torn
//! write can be told from corruption because an unwritten sector is all zeros. The first such sector lies in
//! the first bad record, and nothing after it was acknowledged, since a sync covers all earlier writes. Zeros
//! elsewhere may be user data, so a bad record counts as torn only if it contains a whole zero sector itself.
//!
//! If a record starts a few bytes before the end of a sector, those bytes can also be zero in a valid vote.
//! They count as lost if some other value in their place makes the record's checksum match.

use std::fs::{File, OpenOptions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::FileExt;
use std::sync::Arc;

use raft_log::codeq::{Decode, Span};
use raft_log::{ChunkId, Config, Dump, DumpApi, RaftLogRecord};

use crate::raft::log::record::{HEAD_BYTES, Head};
use crate::raft::log::types::LogTypes;

/// What a disk writes whole or not at all.
const SECTOR: usize = 512;
/// What the library writes first, a number with its highest byte first.
const KIND_BYTES: usize = 4;
/// Kinds of records that may begin a write: a vote is 0, then an entry, what is committed, a truncation and a purge.
const KINDS: u8 = 5;
/// Zeros that an entry begins with: of its kind. A vote may have those of its term besides.
const ZEROS_OF_AN_ENTRY: usize = KIND_BYTES - 1;
const ZEROS_OF_A_VOTE: usize = KIND_BYTES + 7;
/// What the library writes before the payload of an entry, kind and place, and behind it, a checksum.
const BEFORE_PAYLOAD: usize = KIND_BYTES + 16;
const AFTER_PAYLOAD: usize = 8;
/// Most bytes of a record that is no entry's: a vote, a place, the state.
const SMALL_RECORD: usize = 128;

/// Takes a torn tail away from a log that could not be opened. Whether there was one.
///
/// # Errors
/// A medium that fails.
pub(in crate::raft) fn cut(config: &Arc<Config>) -> io::Result<bool> {
    let mut newest = None;
    let mut bad: Option<(ChunkId, u64)> = None;
    let mut end = 0;
    Dump::<LogTypes>::new(Arc::clone(config))?.write_with(|chunk, _, record| {
        if newest != Some(chunk) {
            (newest, end) = (Some(chunk), 0);
        }
        match record {
            Ok((segment, _)) => end = segment.end().0,
            Err(error) if matches!(error.kind(), ErrorKind::InvalidData | ErrorKind::UnexpectedEof) => {
                bad = bad.or(Some((chunk, end)));
            }
            // Sound entries may be where a medium cannot be read.
            Err(error) => return Err(error),
        }
        Ok(())
    })?;
    // What lies in front of another file was synced before that was begun.
    let Some((chunk, start)) = bad.filter(|(chunk, _)| newest == Some(*chunk)) else { return Ok(false) };
    let file = OpenOptions::new().read(true).write(true).open(config.wal.chunk_path(chunk))?;
    if !has_hole(&file, start)? {
        return Ok(false);
    }
    file.set_len(start)?;
    file.sync_all()?;
    Ok(true)
}

/// Whether a sector was never written, of those in which the record is that begins here.
pub(super) fn has_hole(file: &File, start: u64) -> io::Result<bool> {
    let (record, zeros) = match entry_len(file, start)? {
        Some(entry) => (entry, ZEROS_OF_AN_ENTRY),
        None => (SMALL_RECORD, ZEROS_OF_A_VOTE),
    };
    let len = file.metadata()?.len();
    let end = len.min(start + record as u64);
    let (mut at, mut sector) = (start, [0; SECTOR]);
    while at < end {
        let piece = (SECTOR as u64 - at % SECTOR as u64).min(len - at) as usize;
        file.read_exact_at(&mut sector[..piece], at)?;
        let is_empty = sector[..piece].iter().all(|&byte| byte == 0);
        if is_empty && (at > start || piece > zeros || lacks_its_start(file, start, piece, end)?) {
            return Ok(true);
        }
        at += piece as u64;
    }
    Ok(false)
}

/// Whether the record that begins here is valid except for `zeros` bytes, which are too few to tell.
///
/// Terms above 65,535 (for a truncation 255) are not found where more bytes are gone: with all of them free some would
/// fit any checksum.
fn lacks_its_start(file: &File, start: u64, zeros: usize, end: u64) -> io::Result<bool> {
    let Some(of_term) = zeros.checked_sub(KIND_BYTES) else { return Ok(false) };
    let of_term = of_term.min(2);
    let mut record = vec![0; (end - start) as usize];
    file.read_exact_at(&mut record, start)?;
    for kind in 0..KINDS {
        record[KIND_BYTES - 1] = kind;
        for term in 0..1_u32 << (8 * of_term) {
            record[KIND_BYTES..][..of_term].copy_from_slice(&term.to_le_bytes()[..of_term]);
            if RaftLogRecord::<LogTypes>::decode(&record[..]).is_ok() {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

/// Length of the entry that begins here, as its head says; `None` where there is no sound head.
fn entry_len(file: &File, start: u64) -> io::Result<Option<usize>> {
    let mut head = [0; HEAD_BYTES];
    let head = match file.read_exact_at(&mut head, start + BEFORE_PAYLOAD as u64) {
        Ok(()) => Head::read(&head)?,
        Err(error) if error.kind() == ErrorKind::UnexpectedEof => None,
        Err(error) => return Err(error),
    };
    Ok(head.map(|head| BEFORE_PAYLOAD + HEAD_BYTES + head.len + AFTER_PAYLOAD))
}
