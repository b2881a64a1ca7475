//! A folder of incremental backups, which `snapshot save` adds to.
//!
//! ```text
//! <time>.snapshot        one backup: a snapshot file without its blocks and its base
//! <time>.partial         an empty file, if the node that gave that backup had lost its CRDT store
//! blocks*.log, base-*    those of shard 0, for all backups
//! shards/N/              those of the other shards
//! ARCHIVE                an empty file, if `prune --archive` has added to the folder
//! ```

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, BufReader, Read, Seek, SeekFrom, Write};
use std::num::NonZeroUsize;
use std::ops::Range;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use chrono::{DateTime, SecondsFormat, Utc};
use tensor_chain::atomic_io::{AtomicWriter, atomic_write, sweep_orphans, sync_dir};
use tensor_chain::dir::FORMAT_FILE;
use tensor_chain::log::{HeldLog, LOG_FILE_NAME, PartialLog};
use tensor_chain::replicated::{Horizon, SnapshotTip};
use tensor_chain::{Height, LogCopy};
use tensor_server::upstream::shard_files;
use tensor_shards::groups::shard_dir;
use tensor_shards::map::{MAX_SHARDS, ROOT, ShardId};

use super::crdt_files::SnapshotFile;
use super::restore::of_snapshot;
use super::snapshot_check::check_state;
use crate::exit::{Exit, Failure};

const EXTENSION: &str = "snapshot";
const PARTIAL_EXTENSION: &str = "partial";
const ARCHIVE_MARK: &str = "ARCHIVE";

/// A folder that this process alone changes.
pub(crate) struct BackupFolder<'p> {
    dir: &'p Path,
    _lock: File,
}

/// One shard of a snapshot file.
struct Export {
    shard: ShardId,
    /// Where it starts, with the CRDT store for shard 0, and where its log does.
    start: u64,
    blocks: u64,
    tip: SnapshotTip,
    partial: Option<PartialLog>,
}

impl Export {
    fn base(&self) -> Height {
        self.partial.map_or(Height::GENESIS, |log| log.base)
    }
}

impl<'p> BackupFolder<'p> {
    /// Creates the folder if need be, and locks it.
    pub(crate) fn open(dir: &'p Path) -> Result<Self, Failure> {
        let refused = |why| Failure::new(Exit::Failed, format!("{} {why}", dir.display()));
        if dir.join(FORMAT_FILE).exists() {
            return Err(refused("is a data directory; backups need a folder of their own"));
        }
        let lock =
            fs::DirBuilder::new().recursive(true).mode(0o700).create(dir).and_then(|()| File::open(dir));
        let lock = lock.map_err(|error| failed(dir, error))?;
        if let Err(fs::TryLockError::WouldBlock) = lock.try_lock() {
            return Err(refused("is in use by another command"));
        }
        for dir in (0..MAX_SHARDS).map(|shard| shard_dir(dir, shard)).filter(|dir| dir.is_dir()) {
            sweep_orphans(&dir).map_err(|error| Failure::of_file(&dir, &error))?;
        }
        Ok(Self { dir, _lock: lock })
    }

    /// Keeps [`keep`](Self::keep) from ever removing blocks here. Returns whether that is new.
    pub(crate) fn mark_as_archive(&self) -> Result<bool, Failure> {
        let mark = self.dir.join(ARCHIVE_MARK);
        let is_new = !mark.exists();
        atomic_write(&mark, &[]).map(|()| is_new).map_err(|error| Failure::of_file(&mark, &error))
    }

    /// Takes that back, after a pruning that was refused.
    pub(crate) fn unmark(&self) -> Result<(), Failure> {
        fs::remove_file(self.dir.join(ARCHIVE_MARK)).map_err(|error| failed(self.dir, error))
    }

    fn log(&self, shard: ShardId) -> LogCopy {
        LogCopy::at(&shard_dir(self.dir, shard))
    }

    /// What it has sound of each shard, from its highest base on.
    pub(crate) fn held(&self) -> Vec<HeldLog> {
        let has = |shard: &ShardId| shard_dir(self.dir, *shard).join(LOG_FILE_NAME).exists();
        let count = (0..MAX_SHARDS).rfind(has).map_or(0, |last| last + 1);
        (0..count).map(|shard| self.log(shard)).map(|log| log.held_on(log.last_base())).collect()
    }

    /// The same from the bases of a download on, if one of those is lower than was assumed for it. That is so after a
    /// restore from before a pruning, and at a node that has not pruned yet.
    pub(crate) fn held_for(
        &self,
        download: &SnapshotFile<'_>,
        assumed: &[HeldLog],
    ) -> Result<Option<Vec<HeldLog>>, Failure> {
        let mut held = assumed.to_vec();
        for export in exports(download)? {
            if let Some(held) =
                held.get_mut(usize::from(export.shard)).filter(|held| export.base() < held.base)
            {
                *held = self.log(export.shard).held_on(export.base());
            }
        }
        Ok((held != assumed).then_some(held))
    }

    /// The name for a backup that is taken now. It sorts after all others, whatever the clock says.
    pub(crate) fn next_backup(&self) -> PathBuf {
        let name = |time: DateTime<Utc>| time.to_rfc3339_opts(SecondsFormat::Millis, true).replace(':', "");
        let now = self.dir.join(format!("{}.{EXTENSION}", name(std::time::SystemTime::now().into())));
        let after =
            |last: PathBuf| PathBuf::from(format!("{}_.{EXTENSION}", last.with_extension("").display()));
        backups_in(self.dir).pop().filter(|last| *last >= now).map_or(now, after)
    }

    /// Verifies and takes the blocks of a download, reads back all that it relies on, and then writes the rest of it as
    /// a backup. Returns the tip of shard 0.
    pub(crate) fn add(&self, download: &SnapshotFile<'_>, backup: &Path) -> Result<SnapshotTip, Failure> {
        let shards = exports(download)?;
        // Shard 0 first, which tells whether it is the same cluster.
        for export in shards.iter().rev() {
            let (log, end) = (self.log(export.shard), export.tip.marker());
            log.extend_from((download.path, export.blocks), export.base(), end)?;
            log.check(export.base(), end)?;
        }
        let not_written = |error| Failure::of_file(backup, &error);
        let mut file = AtomicWriter::private(backup).map_err(not_written)?;
        self.write_without_logs(download.path, &shards, &mut file)?;
        exports(&SnapshotFile::open(file.settle().map_err(not_written)?)?)?;
        file.commit().map_err(not_written)?;
        Ok(shards[shards.len() - 1].tip)
    }

    /// Writes a snapshot file again, with references to this folder in the place of its logs.
    fn write_without_logs(
        &self,
        file: &Path,
        exports: &[Export],
        out: &mut impl Write,
    ) -> Result<(), Failure> {
        let (mut lens, mut parts) = (Vec::new(), Vec::new());
        for export in exports {
            let (len, log) = self.log(export.shard).reference(export.base(), export.tip.marker())?;
            let state = open_at(file, export.start).map_err(|error| failed(file, error))?;
            lens.push(export.blocks - export.start + len);
            parts.push(state.take(export.blocks - export.start).chain(log));
        }
        lens.pop();
        let header = if lens.is_empty() { Vec::new() } else { shard_files::header(&lens) };
        let written = out
            .write_all(&header)
            .and_then(|()| parts.iter_mut().try_for_each(|part| io::copy(part, out).map(drop)));
        written.map_err(|error| failed(self.dir, error))
    }

    /// Reads backups back, and returns the lowest base that they need in each shard.
    fn check(&self, backups: &[PathBuf]) -> Result<BTreeMap<ShardId, Height>, Failure> {
        let mut sound = BTreeMap::<(ShardId, Height), u64>::new();
        let mut check = |backup: &Path| -> Result<(), Failure> {
            for export in exports(&SnapshotFile::open(backup)?)? {
                let sound_len = sound.entry((export.shard, export.base())).or_default();
                if *sound_len < export.tip.log_len {
                    self.log(export.shard).check(export.base(), export.tip.marker())?;
                    *sound_len = export.tip.log_len;
                }
            }
            Ok(())
        };
        // The newest first: it has all blocks of the older ones with the same base.
        for backup in backups.iter().rev() {
            check(backup).map_err(|failure| {
                let message = format!(
                    "nothing was removed, because {} cannot be restored: {}. Save to this folder again, which \
                     replaces damaged blocks that the cluster still has, or else delete that backup's file",
                    backup.display(),
                    failure.message().unwrap_or_default()
                );
                Failure::new(Exit::Mismatch, message)
            })?;
        }
        // In descending order, so that the lowest base of a shard is the one that stays.
        Ok(sound.into_keys().rev().collect())
    }

    /// Removes all backups but the newest, and the blocks that only those needed, once the others have been read back.
    /// Returns how many it removed.
    pub(crate) fn keep(&self, newest: NonZeroUsize) -> Result<usize, Failure> {
        if self.dir.join(ARCHIVE_MARK).exists() {
            let why =
                format!("{} is an archive, which has the only copy of pruned blocks", self.dir.display());
            return Err(Failure::new(Exit::Failed, why));
        }
        let backups = backups_in(self.dir);
        let (old, kept) = backups.split_at(backups.len().saturating_sub(newest.get()));
        let bases = self.check(kept)?;
        if !kept.iter().any(|backup| is_complete(backup)) && old.iter().any(|backup| is_complete(backup)) {
            let why = "nothing was removed, because only the older backups have the whole history. Save again once a \
                       node has fetched it, or once it has been pruned";
            return Err(Failure::new(Exit::Failed, why));
        }
        let are_all_partial = |backups: &[PathBuf]| backups.iter().all(|backup| is_marked_as_partial(backup));
        if are_all_partial(kept) && !are_all_partial(old) {
            let why = "nothing was removed, because only the older backups have the whole CRDT store. Save again once \
                       a node has copied it";
            return Err(Failure::new(Exit::Failed, why));
        }

        let marks = old.iter().map(|backup| backup.with_extension(PARTIAL_EXTENSION));
        for file in old.iter().cloned().chain(marks.filter(|mark| mark.exists())) {
            fs::remove_file(&file).map_err(|error| failed(&file, error))?;
        }
        sync_dir(self.dir).map_err(|error| Failure::of_file(self.dir, &error))?;
        for (shard, base) in bases {
            self.log(shard).forget_below(base)?;
        }
        Ok(old.len())
    }
}

/// A path that is to be restored or verified. While this lives, nobody changes the folder of backups that it is in.
pub(crate) struct Chosen {
    pub(crate) path: PathBuf,
    /// The number of older backups that were passed over.
    pub(crate) older: usize,
    _lock: Option<File>,
}

/// Chooses the newest backup of a folder. Any other path stands for itself.
pub(crate) fn choose(path: &Path) -> Result<Chosen, Failure> {
    let dir = if path.is_dir() { Some(path.to_owned()) } else { folder_of(path) };
    let Some(dir) = dir.filter(|dir| !dir.join(FORMAT_FILE).exists() && !backups_in(dir).is_empty()) else {
        return Ok(Chosen { path: path.to_owned(), older: 0, _lock: None });
    };
    let lock = File::open(&dir).and_then(|folder| folder.lock_shared().map(|()| folder));
    let lock = lock.map_err(|error| failed(&dir, error))?;

    let mut backups = backups_in(path);
    let path = backups.pop().unwrap_or_else(|| path.to_owned());
    Ok(Chosen { path, older: backups.len(), _lock: Some(lock) })
}

/// The folder of a file, if that has blocks which a backup could refer to.
pub(super) fn folder_of(file: &Path) -> Option<PathBuf> {
    let dir = file.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."));
    dir.join(LOG_FILE_NAME).exists().then(|| dir.to_owned())
}

/// The heights at or above the horizon that a snapshot file lacks, for each shard in which it is partial.
pub(crate) fn missing_heights(file: &SnapshotFile<'_>) -> Result<Vec<(ShardId, Range<u64>)>, Failure> {
    let missing = |export: Export| {
        let state = open_at(file.path, if export.shard == ROOT { file.ledger_offset } else { export.start })?;
        let horizon = Horizon::in_snapshot(BufReader::new(state))?.map_or(0, |horizon| horizon.height.0);
        Ok((horizon < export.base().0).then_some((export.shard, horizon..export.base().0)))
    };
    let missing = exports(file)?.into_iter().map(missing).filter_map(Result::transpose);
    missing.collect::<Result<_, _>>().map_err(|error| of_snapshot(file.path, error))
}

/// Whether a file is a snapshot that was saved with the whole history from its horizon on.
pub(crate) fn is_complete(file: &Path) -> bool {
    SnapshotFile::open(file).and_then(|file| missing_heights(&file)).is_ok_and(|missing| missing.is_empty())
}

/// Records that a backup of a folder, which is about to be written, may lack CRDT keys.
pub(crate) fn mark_as_partial(backup: &Path) -> Result<(), Failure> {
    let mark = backup.with_extension(PARTIAL_EXTENSION);
    atomic_write(&mark, &[]).map_err(|error| Failure::of_file(&mark, &error))
}

pub(crate) fn is_marked_as_partial(backup: &Path) -> bool {
    backup.with_extension(PARTIAL_EXTENSION).exists()
}

/// The last block of each shard in a snapshot file.
pub(crate) fn tips(file: &SnapshotFile<'_>) -> Result<BTreeMap<ShardId, SnapshotTip>, Failure> {
    Ok(exports(file)?.into_iter().map(|export| (export.shard, export.tip)).collect())
}

/// The backups of a folder, oldest first.
fn backups_in(dir: &Path) -> Vec<PathBuf> {
    let is_backup = |path: &PathBuf| {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let time = name.strip_suffix(EXTENSION).map(|time| time.trim_end_matches(['.', '_']));
        time.is_some_and(|time| chrono::NaiveDateTime::parse_from_str(time, "%Y-%m-%dT%H%M%S%.3fZ").is_ok())
    };
    let mut backups: Vec<_> = fs::read_dir(dir)
        .into_iter()
        .flatten()
        .flatten()
        .map(|entry| entry.path())
        .filter(is_backup)
        .collect();
    backups.sort();
    backups
}

/// The shards of a file in their order, which has shard 0 last. Their states are verified.
fn exports(file: &SnapshotFile<'_>) -> Result<Vec<Export>, Failure> {
    let others =
        file.shards.iter().map(|section| (section.shard, section.offset, section.offset, Some(section.len)));
    let root = (ROOT, file.shards.last().map_or(0, |last| last.offset + last.len), file.ledger_offset, None);
    let export = |(shard, start, state, len)| {
        let (blocks, tip) = check_state(file.path, state, len)?;
        Ok(Export { shard, start, blocks, tip, partial: PartialLog::read(open_at(file.path, blocks)?)? })
    };
    others.chain([root]).map(export).collect::<Result<_, _>>().map_err(|error| of_snapshot(file.path, error))
}

pub(super) fn open_at(path: &Path, position: u64) -> io::Result<File> {
    let mut file = File::open(path)?;
    file.seek(SeekFrom::Start(position)).map(|_| file)
}

fn failed(path: &Path, error: io::Error) -> Failure {
    Failure::of_file(path, &error.into())
}
