//! `--out` of the commands that choose rows: a copy of those in one file, or in a folder of shards.

use std::path::{Path, PathBuf};

use tensor_datasets::files::Reading;
use tensor_datasets::tasks::corpus::{Corpus, CorpusError, FilteredCorpus, NumberedCorpus};
use tensor_kernels::Control;

use super::copy;
use super::destination::Destination;
use super::input::Input;
use super::results::Results;
use super::shards::{self, NUMBERING_SHARE, ShardFolder, names_a_folder};
use crate::config::Config;
use crate::exit::{Exit, Failure};

/// Where the rows go that are kept.
pub(super) enum KeptRows {
    Nowhere,
    File(Destination),
    Shards(ShardFolder),
}

impl KeptRows {
    /// A folder needs the `corpus`, and must not hold the `other_outputs`.
    pub(super) fn open(
        config: &Config,
        out: Option<&Path>,
        (inputs, corpus): (&[&Path], Option<&Corpus>),
        other_outputs: &[(&str, &Option<PathBuf>)],
    ) -> Result<Self, Failure> {
        let Some(path) = out else { return Ok(Self::Nowhere) };
        if let Some(corpus) = corpus.filter(|_| names_a_folder(path)) {
            return ShardFolder::open("--out", path, corpus, other_outputs).map(Self::Shards);
        }

        let opened = Destination::out(config, path, &copy::formats(), inputs);
        opened.map(Self::File).map_err(|failure| match failure.message() {
            Some(message) if path.extension().is_none() => {
                let message = format!("{message}; for a folder of shards, write {}/", path.display());
                Failure::new(failure.exit(), message)
            }
            _ => failure,
        })
    }

    pub(super) const fn file(&self) -> Option<&Destination> {
        if let Self::File(out) = self { Some(out) } else { None }
    }

    pub(super) fn is_piped(&self) -> bool {
        self.file().is_some_and(Destination::is_piped)
    }

    pub(super) fn name(&self) -> Option<String> {
        match self {
            Self::Nowhere => None,
            Self::File(out) => Some(out.name()),
            Self::Shards(folder) => Some(folder.name()),
        }
    }

    /// Refuses a file that the input cannot be copied to.
    pub(super) fn check_format(&self, input: &Input) -> Result<(), Failure> {
        self.file().map_or(Ok(()), |out| copy::check_format(input, out))
    }

    /// The same for shards that stream.
    pub(super) fn check_streamable(&self, corpus: &Corpus) -> Result<(), Failure> {
        let Some(out) = self.file() else { return Ok(()) };
        out.check_format(&corpus.formats())?;
        corpus.check_copy(out.format()).map_err(|error| self.failure(error))
    }

    /// Writes the rows of a loaded input's files that stay. If it is also given as a `corpus`, returns its numbering.
    pub(super) fn write_loaded<'c>(
        &self,
        config: &Config,
        (input, corpus): (&Input, Option<&'c Corpus>),
        stays: &[bool],
        reading: &Reading,
    ) -> Result<Option<NumberedCorpus<'c>>, Failure> {
        let control = &reading.control;
        // The footers of Parquet have the numbers of rows.
        let share = if input.describe().format == "parquet" { 0.0 } else { NUMBERING_SHARE };
        let numbered = corpus.map(|corpus| corpus.number_rows(stays.len(), &control.part(share)));
        let numbered = numbered.transpose().map_err(|error| self.failure(error))?;

        if let Self::File(out) = self {
            allow_closed_pipe(copy::write_under(reading, config, input, stays, out))?;
        } else if let (Self::Shards(shards), Some(numbered)) = (self, &numbered) {
            let written = numbered.write_shards(&|row| stays[row], &shards.folder, control);
            input.add_warnings(config, written.map_err(|error| self.failure(error))?);
        }
        Ok(numbered)
    }

    /// Returns the warnings.
    pub(super) fn write_streamed(
        &self,
        corpus: &Corpus,
        found: &FilteredCorpus<'_>,
        control: &Control,
    ) -> Result<Vec<String>, Failure> {
        let written = match self {
            Self::Nowhere => Ok(Vec::new()),
            Self::File(out) => out.write_corpus(corpus, found, control),
            Self::Shards(shards) => found.write_shards(&shards.folder, control),
        };
        allow_closed_pipe(written.map_err(|error| self.failure(error)))
    }

    fn failure(&self, error: CorpusError) -> Failure {
        match (self, error) {
            (Self::File(out), CorpusError::Output(error)) => out.failure(error),
            (_, error) => shards::failure(error, "--out", Path::new(&self.name().unwrap_or_default())),
        }
    }

    /// See [`Results::commit_last`].
    pub(super) fn commit_after(self, results: &mut Results<'_>) -> Result<(), Failure> {
        match self {
            Self::Nowhere => Ok(()),
            Self::File(out) => results.commit_last(out),
            Self::Shards(folder) => folder.commit_after(results),
        }
    }
}

/// A reader that closes stdout ends the command with success, so the other files must still be completed.
fn allow_closed_pipe<T: Default>(written: Result<T, Failure>) -> Result<T, Failure> {
    match written {
        Err(failure) if failure.exit() == Exit::Ok => Ok(T::default()),
        other => other,
    }
}
