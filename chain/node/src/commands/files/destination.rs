//! An output file: checked before any work is done, and replaced atomically when the result is complete.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use tensor_chain::atomic_io::AtomicWriter;
use tensor_datasets::files::write::FileFormat;

use crate::exit::{Exit, Failure};
use crate::home;
use crate::interrupt::InTheMaking;

/// A file that is being written under a temporary name. An error or Ctrl-C removes it and leaves the target unchanged.
pub(in crate::commands) struct Destination {
    /// The path as the user gave it.
    path: PathBuf,
    /// The absolute path without symbolic links: a link stays, and the file that it points to is replaced.
    target: PathBuf,
    format: FileFormat,
    writer: AtomicWriter,
    temporary: InTheMaking,
}

impl Destination {
    /// Checks the path that `flag` names and creates the temporary file.
    pub(in crate::commands) fn open(
        flag: &str,
        path: &Path,
        formats: &[FileFormat],
        inputs: &[&Path],
    ) -> Result<Self, Failure> {
        let refuse = |reason: &str| Failure::new(Exit::Usage, format!("{flag} {}: {reason}", path.display()));
        let format = FileFormat::of(path).filter(|format| formats.contains(format)).ok_or_else(|| {
            let names: Vec<_> = formats.iter().map(|format| format!(".{}", format.extension())).collect();
            refuse(&format!("the extension selects the format; use {}", names.join(" or ")))
        })?;
        let target = resolve(&home::expand(path)?).map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => refuse("its directory does not exist"),
            _ => Failure::of_file(path, &error.into()),
        })?;
        let existing = fs::metadata(&target).ok();
        if existing.as_ref().is_some_and(|existing| !existing.is_file()) {
            return Err(refuse("this is not a regular file"));
        }
        if inputs.iter().any(|input| is_part_of(&target, input)) {
            return Err(refuse("this would overwrite or change an input; choose another path"));
        }
        let failed = |error| Failure::of_file(path, &error);
        let create = || {
            let mut writer = AtomicWriter::new(&target)?;
            writer.settle().map(Path::to_owned).map(|temporary| (writer, temporary))
        };
        let (writer, temporary) = InTheMaking::create(create).map_err(failed)?;
        if let Some(existing) = existing {
            // A private file stays private.
            fs::set_permissions(temporary.path(), existing.permissions())
                .map_err(|error| failed(error.into()))?;
        }
        Ok(Self { path: path.to_owned(), target, format, writer, temporary })
    }

    pub(in crate::commands) const fn format(&self) -> FileFormat {
        self.format
    }

    pub(in crate::commands) fn is_same_file(&self, other: &Self) -> bool {
        self.target == other.target
    }

    /// Calls `write` with the empty temporary file. It gets a handle of its own because a `.npz` writer has to seek.
    pub(in crate::commands) fn write<T>(
        &self,
        write: impl FnOnce(File) -> io::Result<T>,
    ) -> Result<T, Failure> {
        File::options()
            .write(true)
            .open(self.temporary.path())
            .and_then(write)
            .map_err(|error| self.failure(error))
    }

    /// A write error, with the name of the file and the exit code for its cause.
    pub(in crate::commands) fn failure(&self, error: io::Error) -> Failure {
        Failure::of_file(&self.path, &error.into())
    }

    /// Syncs the file and renames it to its final name, which is returned.
    pub(in crate::commands) fn commit(self) -> Result<String, Failure> {
        self.writer.commit().map_err(|error| Failure::of_file(&self.path, &error))?;
        Ok(self.path.display().to_string())
    }
}

/// The canonical path of a file that may not exist yet.
fn resolve(path: &Path) -> io::Result<PathBuf> {
    fs::canonicalize(path).or_else(|error| {
        let path = std::path::absolute(path)?;
        match (path.parent(), path.file_name()) {
            (Some(dir), Some(name)) => Ok(fs::canonicalize(dir)?.join(name)),
            _ => Err(error),
        }
    })
}

/// Whether `target` is the input file under any name, or lies in an input directory of Parquet parts.
fn is_part_of(target: &Path, input: &Path) -> bool {
    let identity = |path: &Path| fs::metadata(path).ok().map(|file| (file.dev(), file.ino()));
    identity(input).is_some_and(|input| target.ancestors().any(|path| identity(path) == Some(input)))
}
