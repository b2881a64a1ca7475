//! The files and the folder that `dedupe` writes. They are checked before any work is done.

use std::path::Path;

use tensor_datasets::files::write::FileFormat;
use tensor_datasets::tasks::corpus::Corpus;

use super::Job;
use crate::commands::files::copy;
use crate::commands::files::destination::Destination;
use crate::commands::files::results::Results;
use crate::commands::files::shards::ShardFolder;
use crate::exit::{Exit, Failure};

pub(super) struct Outputs {
    pub(super) kept: KeptRows,
    pub(super) removed: Option<Destination>,
    pub(super) report: Option<Destination>,
}

/// Where the rows go that are kept.
pub(super) enum KeptRows {
    File(Destination),
    Shards(ShardFolder),
}

impl Outputs {
    /// `--out DIR/` needs the `corpus`.
    pub(super) fn open(job: &Job<'_>, corpus: Option<&Corpus>) -> Result<Self, Failure> {
        let args = job.args;
        let inputs = job.loading().paths();
        let kept = match corpus {
            Some(corpus) if args.writes_shards() => {
                let others = [("--removed", &args.removed), ("--report", &args.report)];
                KeptRows::Shards(ShardFolder::open("--out", &args.out, corpus, &others)?)
            }
            _ => KeptRows::open_file(job, &inputs)?,
        };

        let open = |path| Destination::open("--removed", path, FileFormat::TABLES, &inputs);
        let removed = args.removed.as_deref().map(open).transpose()?;
        if let KeptRows::File(out) = &kept {
            Destination::check_distinct(Some(out), removed.as_ref())?;
        }

        let report = args.report.as_deref().map(|path| Destination::report(path, &inputs)).transpose()?;
        Ok(Self { kept, removed, report })
    }

    /// Refuses a `--removed` whose format cannot hold so many rows.
    pub(super) fn check_dropped_rows(&self, count: usize) -> Result<(), Failure> {
        let Some(removed) = &self.removed else { return Ok(()) };
        removed.format().check_rows(count).map_err(|error| removed.failure(error))
    }
}

impl KeptRows {
    fn open_file(job: &Job<'_>, inputs: &[&Path]) -> Result<Self, Failure> {
        let path = &job.args.out;
        let opened = Destination::out(job.config, path, &copy::formats(), inputs);
        opened.map(Self::File).map_err(|failure| match failure.message() {
            Some(message) if path.extension().is_none() => Failure::new(
                failure.exit(),
                format!("{message}; for a folder of shards, write {}/", path.display()),
            ),
            _ => failure,
        })
    }

    /// Refuses a file that the shards cannot be copied to.
    pub(super) fn check_streamable(&self, job: &Job<'_>, corpus: &Corpus) -> Result<(), Failure> {
        let Self::File(out) = self else { return Ok(()) };
        out.check_format(&corpus.formats())?;
        corpus.check_copy(out.format()).map_err(|error| job.failure(error))
    }

    pub(super) fn name(&self) -> String {
        match self {
            Self::File(out) => out.name(),
            Self::Shards(folder) => folder.name(),
        }
    }

    /// See [`Results::commit_last`].
    pub(super) fn commit_after(self, results: &mut Results<'_>) -> Result<(), Failure> {
        match self {
            Self::File(out) => results.commit_last(out),
            Self::Shards(folder) => folder.commit_after(results),
        }
    }
}

/// A reader that closes stdout ends the command with success, so the other files must still be completed.
pub(super) fn allow_closed_pipe<T: Default>(written: Result<T, Failure>) -> Result<T, Failure> {
    match written {
        Err(failure) if failure.exit() == Exit::Ok => Ok(T::default()),
        other => other,
    }
}
