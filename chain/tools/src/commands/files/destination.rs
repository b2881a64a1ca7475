//! An output file: checked before any work is done, and replaced atomically when the result is complete. Or stdout.

use std::collections::HashSet;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use tensor_datasets::files::write::FileFormat;
use tensor_datasets::files::{Compression, Reading, Table, files_of};
use tensor_datasets::tasks::corpus::{Corpus, CorpusError, FilteredCorpus, OutputFile};
use tensor_kernels::Control;

use super::compressing::Compressing;
use crate::config::{Config, Format};
use crate::exit::{Exit, Failure, OutputError};
use crate::platform::identity;
use crate::staged::Staged;
use crate::{home, output};

/// The formats that are read and written with `.gz` or `.zst` after their extension.
const TEXT_FORMATS: [FileFormat; 4] =
    [FileFormat::Csv, FileFormat::Tsv, FileFormat::JsonLines, FileFormat::Lines];

/// Where a result goes.
pub struct Destination {
    flag: &'static str,
    /// The path as the user gave it.
    path: PathBuf,
    format: FileFormat,
    /// `None` for stdout.
    file: Option<Staged>,
    compressing: Compressing,
}

impl Destination {
    /// Checks the path that `flag` names and creates the temporary file.
    pub fn open(
        flag: &'static str,
        path: &Path,
        formats: &[FileFormat],
        inputs: &[&Path],
    ) -> Result<Self, Failure> {
        let is_compressed = Compression::of_path(path) != Compression::None;
        let plain = if is_compressed { &path.with_extension("") } else { path };
        let extension = plain.extension().unwrap_or_default().to_ascii_lowercase();
        let is_named = |format: &FileFormat| {
            extension == format.extension() || (*format == FileFormat::Arrow && extension == "feather")
        };
        let format =
            formats.iter().copied().find(is_named).ok_or_else(|| wrong_format(flag, path, formats))?;
        if is_compressed && !TEXT_FORMATS.contains(&format) {
            let message = format!(
                "{flag} {}: only text formats are written compressed; use {}",
                path.display(),
                plain.display()
            );
            return Err(Failure::new(Exit::Usage, message));
        }

        Self::create(flag, path, format, inputs)
    }

    /// `--out`, for which `-` is stdout: CSV, or JSON Lines with `--output json`.
    pub(super) fn out(
        config: &Config,
        path: &Path,
        formats: &[FileFormat],
        inputs: &[&Path],
    ) -> Result<Self, Failure> {
        if path != Path::new("-") {
            return Self::open("--out", path, formats, inputs);
        }
        let format = if config.output == Format::Json { FileFormat::JsonLines } else { FileFormat::Csv };
        Ok(Self {
            flag: "--out",
            path: "standard output".into(),
            format,
            file: None,
            compressing: Compressing::default(),
        })
    }

    /// `--report`.
    pub(super) fn report(path: &Path, inputs: &[&Path]) -> Result<Self, Failure> {
        match path.extension().unwrap_or_default().to_ascii_lowercase().to_str() {
            Some("html" | "htm") => Self::create("--report", path, FileFormat::Lines, inputs),
            _ => Err(Failure::new(Exit::Usage, format!("--report {}: name a .html file", path.display()))),
        }
    }

    fn create(
        flag: &'static str,
        path: &Path,
        format: FileFormat,
        inputs: &[&Path],
    ) -> Result<Self, Failure> {
        let target = checked_target(flag, path, inputs)?;
        let file = Staged::new(target).map_err(|error| Failure::of_file(path, &error.into()))?;
        Ok(Self {
            flag,
            path: path.to_owned(),
            format,
            file: Some(file),
            compressing: Compressing::default(),
        })
    }

    pub const fn format(&self) -> FileFormat {
        self.format
    }

    /// Refuses a format that turns out not to suit the input.
    pub(super) fn check_format(&self, formats: &[FileFormat]) -> Result<(), Failure> {
        if formats.contains(&self.format) {
            Ok(())
        } else {
            Err(wrong_format(self.flag, &self.path, formats))
        }
    }

    pub(super) const fn is_piped(&self) -> bool {
        self.file.is_none()
    }

    /// Refuses two outputs that are one file.
    pub(super) fn check_distinct(a: Option<&Self>, b: Option<&Self>) -> Result<(), Failure> {
        let target = |out: &Self| out.file.as_ref().map(|file| file.target().to_owned());
        match a.zip(b).filter(|(a, b)| target(a) == target(b)) {
            Some((a, b)) => {
                Err(Failure::new(Exit::Usage, format!("{} and {} name the same file", a.flag, b.flag)))
            }
            None => Ok(()),
        }
    }

    /// Calls `write` with the empty temporary file. It gets a handle of its own because a `.npz` writer has to seek.
    ///
    /// For a name that ends in `.gz` or `.zst` the handle is a pipe, which must be closed before the commit.
    pub fn write<T>(&self, write: impl FnOnce(File) -> io::Result<T>) -> Result<T, Failure> {
        self.handle().and_then(write).map_err(|error| self.failure(error))
    }

    fn compression(&self) -> Compression {
        Compression::of_path(&self.path)
    }

    fn handle(&self) -> io::Result<File> {
        let file = self.raw_handle()?;
        match self.compression() {
            Compression::None => Ok(file),
            compression => self.compressing.start(compression, file),
        }
    }

    /// Leaves the compression to the caller.
    fn raw_handle(&self) -> io::Result<File> {
        self.file.as_ref().map_or_else(output::file, Staged::reopen)
    }

    /// Writes the kept rows of a corpus, and returns the warnings.
    pub fn write_corpus(
        &self,
        corpus: &Corpus,
        found: &FilteredCorpus<'_>,
        control: &Control,
    ) -> Result<Vec<String>, CorpusError> {
        let is_compressed = self.compression() != Compression::None;
        if is_compressed && self.format == FileFormat::JsonLines && corpus.has_only_lines() {
            // This compresses on all threads.
            let file = self.raw_handle().map_err(CorpusError::Output)?;
            return found.write_compressed_lines(file, self.compression(), control).map(|()| Vec::new());
        }

        let file = self.handle().map_err(CorpusError::Output)?;
        let is_new = !self.is_piped() && !is_compressed;
        let written = found.write_file(OutputFile { file, format: self.format, is_new }, control);
        // If the compression has failed, the writer has only seen a broken pipe.
        self.compressing.finish().map_err(CorpusError::Output)?;
        written
    }

    /// Writes the rows of a table that stay, and returns the warnings. After a cancellation, rows are missing.
    pub fn write_table(
        &self,
        table: &Table,
        stays: &[bool],
        reading: &Reading,
    ) -> Result<Vec<String>, Failure> {
        let control = &reading.control;
        control.begin(stays.len() as u64);
        let keep = |row: usize| {
            control.advance(1);
            stays[row] && !control.is_cancelled()
        };
        self.write(|file| table.copy_within(&keep, file, self.format, reading))
    }

    pub(super) fn write_text(&self, text: &str) -> Result<(), Failure> {
        self.write(|mut file| file.write_all(text.as_bytes()))
    }

    /// A write error, with the name of the file and the exit code for its cause.
    pub fn failure(&self, error: io::Error) -> Failure {
        match error.kind() {
            io::ErrorKind::BrokenPipe if self.is_piped() => OutputError::ReaderGone.into(),
            io::ErrorKind::BrokenPipe if let Err(cause) = self.finish() => cause,
            _ => Failure::of_file(&self.path, &error.into()),
        }
    }

    pub(super) fn name(&self) -> String {
        self.path.display().to_string()
    }

    /// Waits for the end of the compression, if there is one. The handle of [`write`](Self::write) must be closed.
    pub(super) fn finish(&self) -> Result<(), Failure> {
        self.compressing.finish().map_err(|error| Failure::of_file(&self.path, &error.into()))
    }

    /// Syncs the file and renames it to its final name, which is returned.
    pub fn commit(self) -> Result<String, Failure> {
        self.finish()?;
        let name = self.name();
        if let Some(file) = self.file {
            file.commit().map_err(|error| Failure::of_file(&self.path, &error))?;
        }
        Ok(name)
    }
}

/// The absolute path, without symbolic links, of a file that `flag` may write.
pub(super) fn checked_target(flag: &str, path: &Path, inputs: &[&Path]) -> Result<PathBuf, Failure> {
    let refuse = |reason: &str| Failure::new(Exit::Usage, format!("{flag} {}: {reason}", path.display()));
    let target = resolve(&home::expand(path)?).map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => refuse("its directory does not exist"),
        _ => Failure::of_file(path, &error.into()),
    })?;
    if fs::metadata(&target).is_ok_and(|existing| !existing.is_file()) {
        return Err(refuse("this is not a regular file"));
    }
    if inputs.iter().any(|input| is_part_of(&target, input)) {
        return Err(refuse("this would overwrite or change an input; choose another path"));
    }
    Ok(target)
}

/// A file that is part of both inputs, under any name.
pub fn shared_file(first: &[PathBuf], second: &[PathBuf]) -> Option<PathBuf> {
    let files = |paths: &[PathBuf]| {
        let parts = |path: &PathBuf| {
            let listed = files_of(path).unwrap_or_default().paths;
            if listed.is_empty() { vec![path.clone()] } else { listed }
        };
        Vec::from_iter(paths.iter().flat_map(parts))
    };
    let others: HashSet<_> = files(second).iter().filter_map(|file| identity(file)).collect();
    if others.is_empty() {
        return None;
    }
    files(first).into_iter().find(|file| identity(file).is_some_and(|own| others.contains(&own)))
}

fn wrong_format(flag: &str, path: &Path, formats: &[FileFormat]) -> Failure {
    let names: Vec<_> = formats.iter().map(|format| format!(".{}", format.extension())).collect();
    let message =
        format!("{flag} {}: the extension selects the format; use {}", path.display(), names.join(" or "));
    Failure::new(Exit::Usage, message)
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

/// Whether `target` is a file of the input under any name, or lies in an input directory.
fn is_part_of(target: &Path, input: &Path) -> bool {
    let around: Vec<_> = target.ancestors().filter_map(identity).collect();
    // An input that cannot be listed is refused when it is read, before any output is renamed.
    let parts = files_of(input).unwrap_or_default().paths;
    parts.iter().map(PathBuf::as_path).chain([input]).filter_map(identity).any(|part| around.contains(&part))
}
