//! Reads a Raft log without its lock, and accepts what opening it would recover from.
//!
//! `raft_log` cannot do this: even its dump takes the lock and opens the files for writing.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read};
use std::path::{Path, PathBuf};

use raft_log::chunked_wal::Config;
use raft_log::codeq::Decode;
use raft_log::{RaftLogAction, RaftLogRecord, WALRecord};

use crate::raft::log::record::{RecordPosition, damaged};
use crate::raft::log::types::LogTypes;
use crate::raft::log::{format, torn_tail};
use crate::raft::types::Payload;

/// The state that the records of a log lead to.
#[derive(Debug, Default)]
pub(in crate::raft) struct LogSummary {
    pub(in crate::raft) has_vote: bool,
    /// The index of the last entry, purged or not.
    pub(in crate::raft) last: Option<u64>,
    /// The index of the last purged entry.
    pub(in crate::raft) purged: Option<u64>,
}

impl LogSummary {
    fn apply(&mut self, record: &RaftLogRecord<LogTypes>) {
        let index = |position: &RecordPosition| position.0.index;
        match record {
            WALRecord::Checkpoint(state) => {
                self.has_vote = state.vote().is_some();
                self.last = state.last().map(index);
                self.purged = state.purged().map(index);
            }
            WALRecord::Action(RaftLogAction::SaveVote(_)) => self.has_vote = true,
            WALRecord::Action(RaftLogAction::Append(position, _)) => self.last = Some(index(position)),
            WALRecord::Action(RaftLogAction::Commit(_)) => {}
            WALRecord::Action(RaftLogAction::TruncateAfter(kept)) => {
                self.last = self.last.min(kept.as_ref().map(index));
            }
            WALRecord::Action(RaftLogAction::PurgeUpto(position)) => {
                self.purged = self.purged.max(Some(index(position)));
                self.last = self.last.max(self.purged);
            }
        }
    }
}

/// Checks every record of the log in `dir`, and passes each entry to `visit`. A missing log is an empty one.
///
/// # Errors
/// `InvalidData` for damage or a newer format; any I/O error.
pub(in crate::raft) fn read(dir: &Path, mut visit: impl FnMut(&Payload)) -> io::Result<LogSummary> {
    format::check(dir)?;
    let files = files_in(dir)?;

    let mut summary = LogSummary::default();
    let mut last_before_gap = None;
    let mut next_offset = 0;
    for (number, (offset, path)) in files.iter().enumerate() {
        let is_newest = number + 1 == files.len();
        let mut follows_gap = *offset != next_offset;
        let len = read_file(path, is_newest, |record| {
            summary.apply(record);
            // A file begins with the state that the earlier ones led to.
            if std::mem::take(&mut follows_gap) {
                last_before_gap = summary.last;
            }
            if let WALRecord::Action(RaftLogAction::Append(_, entry)) = record {
                visit(&entry.payload);
            }
        });
        next_offset = offset.saturating_add(len.map_err(|error| with_path(path, &error))?);
    }

    match last_before_gap {
        Some(index) if last_before_gap > summary.purged => {
            Err(with_path(dir, &damaged(&format!("the file with entry {index} is missing or truncated"))))
        }
        _ => Ok(summary),
    }
}

/// The files of a log with their offsets, ascending.
fn files_in(dir: &Path) -> io::Result<Vec<(u64, PathBuf)>> {
    let entries = match fs::read_dir(dir) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries.map_err(|error| with_path(dir, &error))?,
    };

    let mut files = Vec::new();
    for entry in entries {
        let entry = entry?;
        if let Ok(offset) = Config::parse_chunk_file_name(&entry.file_name().to_string_lossy()) {
            files.push((offset, entry.path()));
        }
    }
    files.sort_unstable();
    Ok(files)
}

/// Passes the records of one file to `visit`, and returns its length. Only the newest file may have a torn tail.
fn read_file(
    path: &Path,
    is_newest: bool,
    mut visit: impl FnMut(&RaftLogRecord<LogTypes>),
) -> io::Result<u64> {
    let mut file = File::open(path)?;
    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes)?;

    let mut rest = &bytes[..];
    while !rest.is_empty() {
        let start = bytes.len() - rest.len();
        match RaftLogRecord::decode(&mut rest) {
            Ok(record) => visit(&record),
            Err(error) => {
                let is_torn = error.kind() == ErrorKind::UnexpectedEof
                    || bytes[start..].iter().all(|&byte| byte == 0)
                    || torn_tail::has_hole(&file, start as u64)?;
                if is_newest && is_torn {
                    break;
                }
                return Err(io::Error::new(
                    ErrorKind::InvalidData,
                    format!("bad record at byte {start}: {error}"),
                ));
            }
        }
    }
    Ok(bytes.len() as u64)
}

fn with_path(path: &Path, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}
