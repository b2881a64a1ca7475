//! Checks that a replica's files are still where its next start will look for them.
//!
//! Writes through an open handle succeed after the file is removed, replaced or shortened, and are lost when the
//! process ends. The check writes nothing, so it also works on a full disk. A fault ends when its cause does.

use std::collections::BTreeMap;
use std::fs::{self, File, Metadata};
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use rustix::fs::{Access, AtFlags, CWD, accessat};
use rustix::io::Errno;
use tensor_chain::dir::{FORMAT_FILE, IDENTITY_FILE};
use tensor_chain::hash::{Hash, sha256};
use tensor_chain::log::HeldFile;
use tensor_chain::replicated::ReplicatedChain;

use crate::raft::counters::{Counters, Stall};
use crate::raft::log::store::Hold;
use crate::raft::runtime::blocking::blocking;

/// The subdirectories in which a replica creates files.
const SUBDIRECTORIES: [&str; 3] = ["raft", "snapshot", "index"];
/// Files that a replica replaces as a whole.
const REWRITTEN_FILES: [&str; 2] = [FORMAT_FILE, "REPLICATED"];
/// Files that never change. Not every replica has all of them.
const CONSTANT_FILES: [&str; 3] = [IDENTITY_FILE, "cluster", "raft/FORMAT"];
/// Bytes at the end of a file that a [`Fingerprint`] covers. The constant files are shorter.
const FINGERPRINT_BYTES: u64 = 512;

/// Describes a file that the program around a replica keeps beside it; `None` once that is closed.
pub(in crate::raft) type FileSource = Box<dyn Fn() -> Option<HeldFile> + Send + Sync>;

/// What is wrong with a file.
#[derive(Debug, thiserror::Error)]
enum Fault {
    #[error("{} has been removed", .0.display())]
    Removed(PathBuf),
    #[error("{} has been replaced", .0.display())]
    Replaced(PathBuf),
    #[error("{} has been shortened", .0.display())]
    Shortened(PathBuf),
    #[error("{} has been overwritten", .0.display())]
    Overwritten(PathBuf),
    #[error("cannot use {}: {}", .0.display(), .1)]
    Unusable(PathBuf, io::Error),
}

impl Fault {
    fn of_io(path: &Path, error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::NotFound => Self::Removed(path.to_owned()),
            io::ErrorKind::UnexpectedEof => Self::Shortened(path.to_owned()),
            _ => Self::Unusable(path.to_owned(), error),
        }
    }
}

/// Whether the process lacks descriptors or memory, which says nothing about the file.
fn is_exhaustion(error: &io::Error) -> bool {
    matches!(Errno::from_io_error(error), Some(Errno::MFILE | Errno::NFILE | Errno::NOMEM))
}

/// Sets and clears [`Counters::storage_fault`].
pub(in crate::raft) struct StorageCheck {
    dir: PathBuf,
    chain: Arc<ReplicatedChain>,
    log: Hold,
    counters: Arc<Counters>,
    constant_files: Vec<(PathBuf, Fingerprint)>,
    /// The files of the Raft log at the last check. The lock also keeps two checks apart.
    log_files: Mutex<BTreeMap<PathBuf, Fingerprint>>,
    pub(in crate::raft) other_file: OnceLock<FileSource>,
    /// Why the scrubber keeps failing.
    pub(super) scrub_failure: Stall,
}

impl StorageCheck {
    /// Takes note of the files of a replica that has just been opened.
    pub(in crate::raft) fn new(
        dir: &Path,
        chain: Arc<ReplicatedChain>,
        log: Hold,
        counters: Arc<Counters>,
    ) -> Self {
        let noted = |path: PathBuf| Fingerprint::take(&path).ok().map(|fingerprint| (path, fingerprint));
        Self {
            dir: dir.to_owned(),
            constant_files: CONSTANT_FILES.iter().map(|name| dir.join(name)).filter_map(noted).collect(),
            log_files: Mutex::new(log_paths(&log).into_iter().filter_map(noted).collect()),
            chain,
            log,
            counters,
            other_file: OnceLock::new(),
            scrub_failure: Stall::default(),
        }
    }

    /// Checks periodically, until the task is aborted.
    pub(in crate::raft) async fn run(self: Arc<Self>, every: Duration) {
        loop {
            tokio::time::sleep(every).await;
            self.check().await;
        }
    }

    /// Checks now, and returns the fault.
    pub(in crate::raft) async fn check(self: &Arc<Self>) -> Option<String> {
        let check = Arc::clone(self);
        let span = tracing::Span::current();
        // This fails only when the runtime shuts down.
        let _ = blocking(move || span.in_scope(|| check.update())).await;
        self.counters.storage_fault.get()
    }

    fn update(&self) {
        let mut log_files = self.log_files.lock().unwrap_or_else(PoisonError::into_inner);
        // A file may be pruned, purged or compacted just after it was listed. The next listing no longer has it.
        let first = self.inspect(&mut log_files).err().map(|fault| fault.to_string());
        let fault = match first {
            None => self.scrub_failure.get(),
            Some(first) => match self.inspect(&mut log_files) {
                Err(Fault::Unusable(_, error)) if is_exhaustion(&error) => return,
                Err(second) if second.to_string() == first => Some(first),
                _ => return,
            },
        };

        if self.counters.storage_fault.set(fault.clone()) == fault {
            return;
        }
        match fault {
            Some(fault) => tracing::error!(
                fault,
                "STORAGE FAULT: this node refuses writes; before you stop it, save its data with \
                 `tensorchain snapshot save FILE --stale`"
            ),
            None => tracing::warn!("the storage fault has ended; this node accepts writes again"),
        }
    }

    /// Whether files fail to open because the process is at one of its limits.
    pub(super) fn is_exhausted(&self) -> bool {
        File::open(&self.dir).is_err_and(|error| is_exhaustion(&error))
    }

    /// Finds the first fault. The checks that need a file descriptor come last.
    fn inspect(&self, log_files: &mut BTreeMap<PathBuf, Fingerprint>) -> Result<(), Fault> {
        let full_access = Access::READ_OK | Access::WRITE_OK | Access::EXEC_OK;
        check_access(&self.dir, full_access)?;
        for name in SUBDIRECTORIES {
            check_access(&self.dir.join(name), full_access)?;
        }
        for name in REWRITTEN_FILES {
            check_access(&self.dir.join(name), Access::READ_OK)?;
        }

        self.chain.held_files().iter().try_for_each(check_held)?;
        if let Some(file) = self.other_file.get().and_then(|source| source()) {
            check_held(&file)?;
            check_access(file.path.parent().unwrap_or(&self.dir), full_access)?;
        }

        if self.chain.has_unknown_format() {
            return Err(Fault::Overwritten(self.dir.join(FORMAT_FILE)));
        }
        for (path, fingerprint) in &self.constant_files {
            fingerprint.check_content(path)?;
        }
        self.inspect_log(log_files)
    }

    /// The Raft log shows neither its handles nor how much it has written. But its files only grow, so each must still
    /// have what it had at the last check.
    fn inspect_log(&self, known: &mut BTreeMap<PathBuf, Fingerprint>) -> Result<(), Fault> {
        let mut current = BTreeMap::new();
        for path in log_paths(&self.log) {
            let now = Fingerprint::take(&path).map_err(|error| Fault::of_io(&path, error))?;
            if let Some(earlier) = known.get(&path) {
                if !is_same_file(&earlier.metadata, &now.metadata) {
                    return Err(Fault::Replaced(path));
                }
                earlier.check_content(&path)?;
            }
            current.insert(path, now);
        }

        *known = current;
        Ok(())
    }
}

/// The files that the Raft log has not purged; none once it is closed.
fn log_paths(hold: &Hold) -> Vec<PathBuf> {
    let Some(log) = hold.log.upgrade() else { return Vec::new() };
    let log = log.lock().unwrap_or_else(PoisonError::into_inner);
    let stat = log.stat();
    let chunks = stat.closed_chunks.iter().chain([&stat.open_chunk]);
    chunks.map(|chunk| log.config().wal.chunk_path(chunk.chunk_id).into()).collect()
}

fn check_access(path: &Path, access: Access) -> Result<(), Fault> {
    accessat(CWD, path, access, AtFlags::EACCESS).map_err(|errno| Fault::of_io(path, errno.into()))
}

fn check_held(HeldFile { path, min_len, handle }: &HeldFile) -> Result<(), Fault> {
    let found = fs::metadata(path).map_err(|error| Fault::of_io(path, error))?;
    if handle.as_ref().is_some_and(|handle| !is_same_file(handle, &found)) {
        return Err(Fault::Replaced(path.clone()));
    }
    if found.len() < *min_len {
        return Err(Fault::Shortened(path.clone()));
    }
    check_access(path, Access::READ_OK)
}

fn is_same_file(one: &Metadata, other: &Metadata) -> bool {
    one.dev() == other.dev() && one.ino() == other.ino()
}

/// A file's length and last bytes at one time. The length alone would miss a file that was cut and has grown again.
struct Fingerprint {
    metadata: Metadata,
    tail: Hash,
}

impl Fingerprint {
    fn take(path: &Path) -> io::Result<Self> {
        let metadata = fs::metadata(path)?;
        Ok(Self { tail: hash_before(path, metadata.len())?, metadata })
    }

    fn check_content(&self, path: &Path) -> Result<(), Fault> {
        match hash_before(path, self.metadata.len()) {
            Ok(tail) if tail == self.tail => Ok(()),
            Ok(_) => Err(Fault::Overwritten(path.to_owned())),
            Err(error) => Err(Fault::of_io(path, error)),
        }
    }
}

fn hash_before(path: &Path, end: u64) -> io::Result<Hash> {
    let len = end.min(FINGERPRINT_BYTES);
    let mut bytes = vec![0; len as usize];
    File::open(path)?.read_exact_at(&mut bytes, end - len)?;
    Ok(sha256(&[&bytes]))
}
