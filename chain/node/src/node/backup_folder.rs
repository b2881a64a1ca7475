//! A folder of incremental backups, which `snapshot save` adds to.
//!
//! ```text
//! <time>.snapshot        one backup: a snapshot file without its blocks and its base
//! blocks*.log, base-*    those of shard 0, for all backups; each file is written once
//! shards/N/              those of the other shards
//! ARCHIVE                an empty file, if `prune --archive` has added to the folder
//! ```

use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::num::NonZeroUsize;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use chrono::{DateTime, SecondsFormat, Utc};
use tensor_chain::atomic_io::{AtomicWriter, sweep_orphans, sync_dir};
use tensor_chain::dir::FORMAT_FILE;
use tensor_chain::log::{HeldLog, LOG_FILE_NAME, PartialLog};
use tensor_chain::replicated::SnapshotTip;
use tensor_chain::{Height, LogCopy};
use tensor_server::upstream::shard_files;
use tensor_shards::groups::shard_dir;
use tensor_shards::map::{MAX_SHARDS, ROOT, ShardId};
use tensor_tools::interrupt::InTheMaking;

use super::crdt_files::SnapshotFile;
use super::restore::of_snapshot;
use super::snapshot_check::check_state;
use crate::exit::{Exit, Failure};

const EXTENSION: &str = "snapshot";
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

    /// Keeps [`keep`](Self::keep) from ever removing blocks here.
    pub(crate) fn mark_as_archive(&self) -> Result<(), Failure> {
        File::create(self.dir.join(ARCHIVE_MARK)).map(drop).map_err(|error| failed(self.dir, error))
    }

    /// What it has of each shard.
    pub(crate) fn held(&self) -> Result<Vec<HeldLog>, Failure> {
        let has = |shard: &ShardId| shard_dir(self.dir, *shard).join(LOG_FILE_NAME).exists();
        let count = (0..MAX_SHARDS).rfind(has).map_or(0, |last| last + 1);
        (0..count).map(|shard| Ok(LogCopy::open(&shard_dir(self.dir, shard))?.held())).collect()
    }

    /// The name for a backup that is taken now. It sorts after all others, whatever the clock says.
    pub(crate) fn next_backup(&self) -> PathBuf {
        let name = |time: DateTime<Utc>| time.to_rfc3339_opts(SecondsFormat::Millis, true).replace(':', "");
        let now = self.dir.join(format!("{}.{EXTENSION}", name(std::time::SystemTime::now().into())));
        let after =
            |last: PathBuf| PathBuf::from(format!("{}_.{EXTENSION}", last.with_extension("").display()));
        backups_in(self.dir).pop().filter(|last| *last >= now).map_or(now, after)
    }

    /// Verifies and takes the new blocks of a download, then writes the rest of it as a backup. Returns the tip of shard 0.
    pub(crate) fn add(&self, download: &SnapshotFile<'_>, backup: &Path) -> Result<SnapshotTip, Failure> {
        let exports = exports(download)?;
        // Shard 0 first, which tells whether it is the same cluster.
        for export in exports.iter().rev() {
            let copy = LogCopy::open(&shard_dir(self.dir, export.shard))?;
            copy.extend_from((download.path, export.blocks), export.tip.marker())?;
        }
        let mut file = AtomicWriter::private(backup).map_err(|error| Failure::of_file(backup, &error))?;
        repack(
            download,
            self.dir,
            |export| HeldLog { base: export.base(), len: export.tip.log_len },
            &mut file,
        )?;
        file.commit().map_err(|error| Failure::of_file(backup, &error))?;
        Ok(exports[exports.len() - 1].tip)
    }

    /// Removes all backups but the newest, and the blocks that only those needed. Returns how many it removed.
    pub(crate) fn keep(&self, newest: NonZeroUsize) -> Result<usize, Failure> {
        if self.dir.join(ARCHIVE_MARK).exists() {
            let why =
                format!("{} is an archive, which has the only copy of pruned blocks", self.dir.display());
            return Err(Failure::new(Exit::Failed, why));
        }
        let backups = backups_in(self.dir);
        let (old, kept) = backups.split_at(backups.len().saturating_sub(newest.get()));
        let mut bases = std::collections::BTreeMap::new();
        for backup in kept {
            for export in exports(&SnapshotFile::open(backup)?)? {
                bases
                    .entry(export.shard)
                    .and_modify(|base| *base = export.base().min(*base))
                    .or_insert(export.base());
            }
        }
        old.iter().try_for_each(|backup| fs::remove_file(backup).map_err(|error| failed(backup, error)))?;
        sync_dir(self.dir).map_err(|error| Failure::of_file(self.dir, &error))?;
        for (shard, base) in bases {
            LogCopy::open(&shard_dir(self.dir, shard))?.forget_below(base)?;
        }
        Ok(old.len())
    }
}

/// A backup of a folder as one whole snapshot file, which is removed with this.
pub(crate) struct Joined {
    path: PathBuf,
    _file: AtomicWriter,
    _in_the_making: InTheMaking,
    /// A `save` would take the file for what a crash has left.
    _folder: File,
}

impl Joined {
    pub(crate) fn path(&self) -> &Path {
        &self.path
    }
}

/// Joins the newest backup of a folder, or the backup that is named, with its blocks. `None` for any other path. The file
/// is made in the folder, or in the directory for temporary files if that is read-only.
pub(crate) fn join(path: &Path) -> Result<Option<Joined>, Failure> {
    let backup = if path.is_dir() && !path.join(FORMAT_FILE).exists() {
        backups_in(path).pop()
    } else {
        Some(path.to_owned())
    };
    let Some(backup) =
        backup.filter(|backup| backup.is_file() && backup.with_file_name(LOG_FILE_NAME).exists())
    else {
        return Ok(None);
    };
    let (snapshot, dir) = (SnapshotFile::open(&backup)?, backup.with_file_name("."));
    if exports(&snapshot)?.iter().all(|export| export.partial.is_none_or(PartialLog::has_base)) {
        return Ok(None);
    }
    let folder = File::open(&dir).and_then(|folder| folder.lock_shared().map(|()| folder));
    let folder = folder.map_err(|error| failed(&dir, error))?;
    let file = AtomicWriter::private(dir.join("joined"))
        .or_else(|_| AtomicWriter::private(std::env::temp_dir().join("joined")));
    let mut file = file.map_err(|error| Failure::of_file(&dir, &error))?;
    let path = file.settle().map_err(|error| Failure::of_file(&dir, &error))?.to_owned();
    let in_the_making = InTheMaking::new(&path);
    repack(&snapshot, &dir, |_| HeldLog::default(), &mut file)?;
    file.flush().map_err(|error| failed(&path, error))?;
    Ok(Some(Joined { path, _file: file, _in_the_making: in_the_making, _folder: folder }))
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

/// Writes a snapshot file again, with the logs of a folder as far as they are not `held`.
fn repack(
    file: &SnapshotFile<'_>,
    dir: &Path,
    held: impl Fn(&Export) -> HeldLog,
    out: &mut impl Write,
) -> Result<(), Failure> {
    let (mut lens, mut parts) = (Vec::new(), Vec::new());
    for export in exports(file)? {
        let (len, log) = LogCopy::open(&shard_dir(dir, export.shard))?.pack(
            export.base(),
            held(&export),
            export.tip.log_len,
        )?;
        let state = open_at(file.path, export.start).map_err(|error| failed(file.path, error))?;
        lens.push(export.blocks - export.start + len);
        parts.push(state.take(export.blocks - export.start).chain(log));
    }
    lens.pop();
    let header = if lens.is_empty() { Vec::new() } else { shard_files::header(&lens) };
    let written = out
        .write_all(&header)
        .and_then(|()| parts.iter_mut().try_for_each(|part| io::copy(part, out).map(drop)));
    written.map_err(|error| failed(dir, error))
}

fn open_at(path: &Path, position: u64) -> io::Result<File> {
    let mut file = File::open(path)?;
    file.seek(SeekFrom::Start(position)).map(|_| file)
}

fn failed(path: &Path, error: io::Error) -> Failure {
    Failure::of_file(path, &error.into())
}
