//! Recovery from a power loss while purged files of the Raft log were being removed.
//!
//! `raft_log` removes several files and then syncs the directory once, so any of them may come back. It refuses a log
//! with a gap between its files. The purge was synced first, and each file begins with the state that the earlier ones
//! led to. So the files after a gap show whether anything before it is still needed.

use std::sync::Arc;
use std::{fs, io};

use raft_log::{Config, Dump, DumpApi, RaftLogAction, WALRecord};

use crate::raft::log::types::LogTypes;

/// Removes the files before the last gap, if every entry up to its end is purged. Returns whether it did.
///
/// # Errors
/// An I/O error occurs.
pub(super) fn remove_before_gap(config: &Arc<Config>) -> io::Result<bool> {
    // Each file, with the last entry before it.
    let mut files = Vec::new();
    let mut purged = None;
    // It holds the directory's lock.
    let dump = Dump::<LogTypes>::new(Arc::clone(config))?;
    dump.write_with(|file, nth, record| {
        match record {
            Ok((_, WALRecord::Checkpoint(state))) if nth == 0 => {
                files.push((file, state.last().copied()));
                purged = state.purged().copied();
            }
            Ok((_, WALRecord::Action(RaftLogAction::PurgeUpto(last)))) => purged = Some(last),
            // Opening the log reports a bad record.
            _ => {}
        }
        Ok(())
    })?;
    while let (Some((file, last_before)), Some(&(previous, _))) = (files.pop(), files.last()) {
        if fs::metadata(config.wal.chunk_path(previous))?.len() == file.offset() - previous.offset() {
            continue;
        }
        if purged.is_none() || last_before > purged {
            break;
        }
        files.iter().try_for_each(|&(file, _)| fs::remove_file(config.wal.chunk_path(file)))?;
        config.wal.sync_dir()?;
        tracing::warn!(
            dir = config.wal.dir,
            files = files.len(),
            "finished an interrupted purge of the Raft log"
        );
        return Ok(true);
    }
    Ok(false)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::ffi::OsString;
    use std::path::Path;

    use openraft::RaftLogReader;
    use openraft::storage::{RaftLogStorage, RaftLogStorageExt};
    use tensor_chain::replicated::LogPosition;

    use super::*;
    use crate::raft::error::FirstFailure;
    use crate::raft::log::store::LogStore;
    use crate::raft::types::{Entry, Payload, log_id};

    fn open(dir: &Path) -> io::Result<LogStore> {
        LogStore::open(dir, Arc::default(), FirstFailure::default())
    }

    fn files_in(dir: &Path) -> BTreeMap<OsString, Vec<u8>> {
        let paths = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
        let paths = paths.filter(|path| path.extension().is_some_and(|extension| extension == "wal"));
        paths.map(|path| (path.file_name().unwrap().to_owned(), fs::read(path).unwrap())).collect()
    }

    #[tokio::test]
    #[ignore = "slow tier"]
    async fn any_purged_files_may_come_back_but_a_gap_in_the_others_is_damage() {
        let id = |index| log_id(LogPosition { term: 1, index });
        let dir = tempfile::tempdir().unwrap();
        let mut store = open(dir.path()).unwrap();
        // File n holds entry n.
        for index in 0..5 {
            store.blocking_append([Entry { log_id: id(index), payload: Payload::Blank }]).await.unwrap();
            store.save_committed(Some(id(index))).await.unwrap();
            store.hold().end_file().unwrap();
        }
        store.hold().remove_purged_files().unwrap();
        let mut files = files_in(dir.path());
        store.purge(id(3)).await.unwrap();
        store.hold().remove_purged_files().unwrap();
        drop(store);
        files.extend(files_in(dir.path()));
        assert_eq!((files.len(), files_in(dir.path()).len()), (6, 2));

        let without = |missing: u32| {
            let image = tempfile::tempdir().unwrap();
            for (_, (name, bytes)) in files.iter().enumerate().filter(|(nth, _)| missing & (1 << nth) == 0) {
                fs::write(image.path().join(name), bytes).unwrap();
            }
            image
        };
        for missing in 0..0b1_0000 {
            let image = without(missing);
            let mut store = open(image.path()).unwrap_or_else(|error| panic!("{missing:04b}: {error}"));
            let entries = store.try_get_log_entries(..).await.unwrap();
            assert_eq!(entries.iter().map(|entry| entry.log_id).collect::<Vec<_>>(), [id(4)]);
            assert_eq!(store.read_committed().await.unwrap(), Some(id(4)));
        }
        for missing in [0b1_0000, 0b1_1000, 0b1_0010] {
            let image = without(missing);
            let before = files_in(image.path());
            assert!(open(image.path()).is_err_and(|error| error.to_string().contains("Gap")), "{missing:b}");
            assert!(files_in(image.path()) == before, "{missing:b}");
        }
    }
}
