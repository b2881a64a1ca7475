//! The folder for the written shards, which appears all at once or not at all.
//!
//! Shards are written below a hidden staging folder, synced, and renamed last. The staging folder holds a locked file,
//! by which a later run tells what a killed process has left from the work of a live one.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use tempfile::TempDir;
use tensor_kernels::internal::files::{Directory, ignore_unsupported};

use super::Corpus;
use super::CorpusError::{self, Output, Usage};

/// The entries of a staging folder.
const LOCK: &str = "lock";
const SHARDS: &str = "shards";

/// Dropping it removes all that was written.
#[derive(Debug)]
pub struct OutputFolder {
    /// Absolute, and without links.
    target: PathBuf,
    /// Declared before the folder, since Windows removes no open file.
    _lock: File,
    staging: TempDir,
}

impl OutputFolder {
    /// Refuses a target that has files or overlaps the input, and creates the staging folder beside it.
    pub fn create(target: &Path, corpus: &Corpus) -> Result<Self, CorpusError> {
        let target = resolve(target).map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => Usage("its parent folder does not exist".to_owned()),
            _ => Output(error),
        })?;
        check_apart(&target, corpus)?;
        let (Some(parent), Some(name)) = (target.parent(), target.file_name()) else {
            return Err(irreplaceable("the root of a volume"));
        };
        check_replaceable(&target, parent)?;

        let mut prefix = OsString::from(".");
        prefix.push(name);
        prefix.push(".unfinished-");
        remove_abandoned(parent, &prefix);
        let staging = tempfile::Builder::new().prefix(&prefix).tempdir_in(parent).map_err(Output)?;
        let lock = prepare(staging.path(), &target).map_err(Output)?;
        Ok(Self { target, _lock: lock, staging })
    }

    /// What must be removed if the process exits without dropping this.
    #[must_use]
    pub fn staging_path(&self) -> &Path {
        self.staging.path()
    }

    /// Whether a path is the target or lies in it. Neither need exist.
    #[must_use]
    pub fn contains(&self, path: &Path) -> bool {
        let nearest = path.ancestors().find_map(|ancestor| resolve(ancestor).ok());
        nearest.is_some_and(|path| path.starts_with(&self.target))
    }

    /// The caller syncs the file.
    pub(super) fn create_file(&self, name: &Path) -> io::Result<File> {
        // One level at a time, which cannot bring back a staging folder that Ctrl-C has just removed.
        let mut path = self.staging.path().join(SHARDS);
        for folder in name.parent().into_iter().flatten() {
            path.push(folder);
            match fs::create_dir(&path) {
                Err(error) if error.kind() != io::ErrorKind::AlreadyExists => return Err(error),
                _ => {}
            }
        }
        File::create_new(path.join(name.file_name().unwrap_or_default()))
    }

    /// Gives the folder its name. This fails if the target has got files meanwhile.
    pub fn commit(self) -> Result<(), CorpusError> {
        let shards = self.staging.path().join(SHARDS);
        sync_tree(&shards).map_err(Output)?;

        // Windows renames nothing onto a folder, not even onto an empty one.
        match fs::remove_dir(&self.target) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(Output(error)),
            _ => {}
        }
        fs::rename(&shards, &self.target).map_err(Output)?;
        self.target.parent().map_or(Ok(()), sync_folder).map_err(Output)
    }
}

/// The canonical form of a path whose last part need not exist.
fn resolve(path: &Path) -> io::Result<PathBuf> {
    fs::canonicalize(path).or_else(|error| {
        let path = std::path::absolute(path)?;
        match (path.parent(), path.file_name()) {
            (Some(parent), Some(name)) => Ok(fs::canonicalize(parent)?.join(name)),
            _ => Err(error),
        }
    })
}

/// Shards within an input folder would be read as a part of it the next time.
fn check_apart(target: &Path, corpus: &Corpus) -> Result<(), CorpusError> {
    let mut inputs: Vec<&Path> = corpus.files().collect();
    for folder in &corpus.listing.folders {
        // Any folder on the way to a shard may be a link.
        let on_the_way = corpus.files().flat_map(Path::ancestors);
        inputs.extend(on_the_way.filter(|path| path.starts_with(folder)));
    }
    inputs.sort_unstable();
    inputs.dedup();

    for input in inputs {
        let relation = match fs::canonicalize(input) {
            Ok(real) if real == target => "is",
            Ok(real) if real.starts_with(target) => "contains",
            Ok(real) if target.starts_with(&real) => "lies in",
            _ => continue,
        };
        return Err(Usage(format!("this {relation} the input {}; choose another folder", input.display())));
    }
    Ok(())
}

fn check_replaceable(target: &Path, parent: &Path) -> Result<(), CorpusError> {
    let existing = match fs::symlink_metadata(target) {
        Ok(existing) => existing,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(Output(error)),
    };
    if !existing.is_dir() {
        return Err(Usage("this exists and is not a folder".to_owned()));
    }
    if fs::canonicalize(".").is_ok_and(|current| current == target) {
        return Err(irreplaceable("the current folder"));
    }
    if device(target) != device(parent) {
        return Err(irreplaceable("a mount point"));
    }
    if fs::read_dir(target).map_err(Output)?.next().is_some() {
        return Err(Usage("the folder is not empty; remove it, or choose another".to_owned()));
    }
    Ok(())
}

fn irreplaceable(what: &str) -> CorpusError {
    Usage(format!("{what} cannot be replaced by the finished output; name a new folder in it"))
}

#[cfg(unix)]
fn device(path: &Path) -> Option<u64> {
    Some(std::os::unix::fs::MetadataExt::dev(&path.metadata().ok()?))
}

#[cfg(not(unix))]
fn device(_: &Path) -> Option<u64> {
    None
}

/// Fills a new staging folder, and returns its lock.
fn prepare(staging: &Path, target: &Path) -> io::Result<File> {
    let lock = File::create_new(staging.join(LOCK))?;
    // On a volume without locks, no other run gets this one either, and so none removes the folder.
    let _ = lock.try_lock();

    let shards = staging.join(SHARDS);
    fs::create_dir(&shards)?;
    if let Ok(existing) = fs::metadata(target) {
        // A private folder stays private.
        fs::set_permissions(&shards, existing.permissions())?;
    }
    Ok(lock)
}

/// Removes the staging folders of killed runs for the same target. One that stays does no harm to this run.
fn remove_abandoned(parent: &Path, prefix: &OsString) {
    for entry in fs::read_dir(parent).into_iter().flatten().flatten() {
        if !entry.file_name().as_encoded_bytes().starts_with(prefix.as_encoded_bytes()) {
            continue;
        }
        let lock = File::options().write(true).open(entry.path().join(LOCK));
        if lock.is_ok_and(|lock| lock.try_lock().is_ok()) {
            let _ = fs::remove_dir_all(entry.path());
        }
    }
}

fn sync_tree(folder: &Path) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            sync_tree(&entry.path())?;
        }
    }
    sync_folder(folder)
}

fn sync_folder(folder: &Path) -> io::Result<()> {
    ignore_unsupported(Directory::open(folder)?.sync())
}
