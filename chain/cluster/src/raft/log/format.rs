//! The format version of the Raft log, stored in the file `FORMAT` in the log's directory.
//!
//! A log without that file is version 1. The file is written atomically, so a crash leaves it either absent or
//! complete, and a log with any other content in it is refused before recovery can change its records.

use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::path::Path;

use tensor_chain::atomic_io::{atomic_write, sweep_orphans};

const FILE_NAME: &str = "FORMAT";
/// The file holds this prefix, the version in decimal and a newline.
const PREFIX: &str = "tensor-chain raft log, format ";
/// The version that this build reads and writes.
const VERSION: u32 = 1;
/// Longer than any valid content.
const MAX_BYTES: u64 = 128;

/// Checks that this build can read the log in `dir`, and returns whether its version is recorded.
///
/// # Errors
/// `InvalidData` for a newer version or a damaged file; any I/O error.
pub(super) fn check(dir: &Path) -> io::Result<bool> {
    let path = dir.join(FILE_NAME);
    let text = match read(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(false),
        text => text?,
    };
    if text == content() {
        return Ok(true);
    }
    let reason = match newer_version(&text) {
        Some(version) => format!(
            "format version {version} is newer than version {VERSION}, which this program reads: upgrade tensorchain"
        ),
        None => format!("damaged: expected {:?}, found {text:?}", content()),
    };
    Err(io::Error::new(ErrorKind::InvalidData, format!("{}: {reason}", path.display())))
}

/// Whether a later release has written the log in `dir`.
pub(super) fn is_newer(dir: &Path) -> bool {
    read(&dir.join(FILE_NAME)).is_ok_and(|text| newer_version(&text).is_some())
}

fn read(path: &Path) -> io::Result<String> {
    let mut bytes = Vec::new();
    File::open(path)?.take(MAX_BYTES).read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy_owned(bytes))
}

fn newer_version(text: &str) -> Option<u32> {
    let version = text.strip_prefix(PREFIX)?.lines().next()?.parse().ok()?;
    (version > VERSION).then_some(version)
}

/// Records the version durably. The caller must hold the log's directory lock.
pub(super) fn record(dir: &Path) -> io::Result<()> {
    // A crash during an earlier attempt may have left its temporary file.
    sweep_orphans(dir).map_err(io::Error::other)?;
    atomic_write(dir.join(FILE_NAME), content().as_bytes()).map_err(io::Error::other)
}

fn content() -> String {
    format!("{PREFIX}{VERSION}\n")
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::fs;
    use std::path::PathBuf;
    use std::sync::Arc;

    use openraft::storage::{RaftLogStorage, RaftLogStorageExt};
    use tempfile::TempDir;
    use tensor_chain::replicated::LogPosition;

    use super::*;
    use crate::raft::error::FirstFailure;
    use crate::raft::log::store::LogStore;
    use crate::raft::types::{Entry, Payload, log_id};

    const VERSION_1: &str = "tensor-chain raft log, format 1\n";

    fn open(dir: &Path) -> io::Result<LogStore> {
        LogStore::open(dir, Arc::default(), FirstFailure::default())
    }

    /// A closed log with the entries 0 to 2, and the path of its version file.
    async fn closed_log() -> (TempDir, PathBuf) {
        let dir = tempfile::tempdir().unwrap();
        let entry = |index| Entry { log_id: log_id(LogPosition { term: 1, index }), payload: Payload::Blank };
        open(dir.path()).unwrap().blocking_append((0..3).map(entry)).await.unwrap();
        let file = dir.path().join("FORMAT");
        (dir, file)
    }

    fn files(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
        let paths = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
        paths.map(|path| (path.clone(), fs::read(path).unwrap())).collect()
    }

    #[tokio::test]
    async fn a_log_without_a_version_opens_as_version_1_even_after_a_crash_while_recording_it() {
        let (dir, file) = closed_log().await;
        assert_eq!(fs::read_to_string(&file).unwrap(), VERSION_1);
        fs::remove_file(&file).unwrap();
        let temporary = dir.path().join(".FORMAT.tmp.67e55044-10b1-426f-9247-bb680e5fe0c8");
        fs::write(&temporary, "tensor-ch").unwrap();

        let state = open(dir.path()).unwrap().get_log_state().await.unwrap();
        assert_eq!(state.last_log_id.map(|id| id.index()), Some(2));
        assert_eq!(fs::read_to_string(&file).unwrap(), VERSION_1);
        assert!(!temporary.exists());
    }

    #[tokio::test]
    async fn a_newer_version_is_refused_by_name_and_left_unchanged() {
        let (dir, file) = closed_log().await;
        fs::write(&file, "tensor-chain raft log, format 12\n").unwrap();
        // Recovery would truncate this record as a torn tail.
        let is_log = |path: &PathBuf| path.extension().is_some_and(|extension| extension == "wal");
        let (log, bytes) = files(dir.path()).into_iter().find(|(path, _)| is_log(path)).unwrap();
        fs::write(log, &bytes[..bytes.len() - 3]).unwrap();
        let before = files(dir.path());

        let error = open(dir.path()).unwrap_err();
        let expected =
            "format version 12 is newer than version 1, which this program reads: upgrade tensorchain";
        assert_eq!(error.to_string(), format!("{}: {expected}", file.display()));
        assert_eq!(files(dir.path()), before);
    }

    #[tokio::test]
    async fn a_damaged_version_file_is_refused_and_named() {
        let (dir, file) = closed_log().await;
        let valid = VERSION_1.as_bytes();
        let flipped = (0..valid.len() * 8).map(|bit| {
            let mut bytes = valid.to_vec();
            bytes[bit / 8] ^= 1 << (bit % 8);
            bytes
        });
        let truncated = (0..valid.len()).map(|len| valid[..len].to_vec());
        for bytes in flipped.chain(truncated).chain([valid.repeat(1_000)]) {
            fs::write(&file, &bytes).unwrap();
            let error = check(dir.path()).unwrap_err();
            assert_eq!(error.kind(), ErrorKind::InvalidData, "{bytes:?}");
            assert!(error.to_string().starts_with(file.to_str().unwrap()), "{error}");
        }
    }
}
