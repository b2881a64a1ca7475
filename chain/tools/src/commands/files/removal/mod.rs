//! What `dedupe` and `decontaminate` share: they drop rows, write the others, and list those that they dropped.
//!
//! A result is `streamed` from shards, or that of an input that is `loaded` as one table. Both write the same
//! `outputs`, and the same `listing`.

mod args;
mod listing;
mod loaded;
mod outputs;
mod streamed;

use std::fmt::Display;
use std::path::{Path, PathBuf};

use tensor_datasets::files::Dialect;
use tensor_datasets::tasks::corpus::{Corpus, CorpusError, Labels, ScanOptions};
use tensor_kernels::internal::allocator;

pub(super) use self::args::RemovalArgs;
pub(super) use self::listing::{Partner, PlainComparison};
pub(super) use self::loaded::{LoadedResult, Source};
pub(super) use self::outputs::Outputs;
pub(super) use self::streamed::StreamedResult;
use super::destination::shared_file;
use super::loading::name_of;
use super::results::PREVIEW_ROWS;
use super::shards;
use crate::config::{Config, Format};
use crate::exit::{Exit, Failure};
use crate::resources::ResourceRequest;
use crate::{home, notice};

/// A command line that drops rows.
pub(super) struct Removal<'a> {
    pub(super) config: &'a Config,
    pub(super) args: &'a RemovalArgs,
    /// The older corpus, or the test items.
    pub(super) against: &'a [PathBuf],
    pub(super) dialect: Dialect,
    pub(super) partner: Partner,
    /// Whether the rows are texts. Vectors plan their own memory.
    pub(super) has_texts: bool,
}

/// A job that is ready to read its input.
pub(super) struct Opened {
    pub(super) outputs: Outputs,
    /// The input as shards, if it streams or a flag needs them.
    pub(super) corpus: Option<Corpus>,
    /// Why it does not stream.
    pub(super) obstacle: Option<String>,
}

impl Removal<'_> {
    /// Checks the outputs. The flags may already hold an `obstacle` to streaming.
    pub(super) fn open(&self, obstacle: Option<&str>) -> Result<Opened, Failure> {
        if let Some(file) = shared_file(&self.args.files, self.against) {
            let message =
                format!("--against: {} is also an input, so all its rows would be dropped", file.display());
            return Err(Failure::new(Exit::Usage, message));
        }
        // Files are checked before the input is touched, but a folder is checked against the list of shards.
        let files = if self.args.writes_shards() { None } else { Some(Outputs::open(self, None)?) };

        let mut obstacle = obstacle.map(str::to_owned);
        let mut corpus = None;
        if obstacle.is_none() || self.args.flag_for_shards().is_some() {
            match self.open_corpus()? {
                Ok(opened) => corpus = Some(opened),
                Err(error) => obstacle = Some(self.reason_to_use_memory(error)?),
            }
        }
        let outputs = files.map_or_else(|| Outputs::open(self, corpus.as_ref()), Ok)?;
        Ok(Opened { outputs, corpus, obstacle })
    }

    pub(super) fn name(&self) -> PathBuf {
        name_of(&self.args.files[0], self.args.files.len() - 1)
    }

    pub(super) fn name_of_against(&self) -> PathBuf {
        self.against.first().map(|first| name_of(first, self.against.len() - 1)).unwrap_or_default()
    }

    /// Adds which rows of a stream the list needs to label.
    pub(super) fn with_labels(&self, mut options: ScanOptions) -> ScanOptions {
        let Self { config, args, .. } = self;
        options.labels = if args.removed_no_texts { Labels::Ids } else { Labels::IdsAndTexts };
        let lists_all = args.removed.is_some() || (config.output == Format::Json && !args.prints_kept_rows());
        options.labeled_rows = (!lists_all).then_some(PREVIEW_ROWS);
        options
    }

    /// Calls `resolve` with what the flags say about memory and scratch space.
    pub(super) fn with_request<T>(
        &self,
        resolve: impl FnOnce(ResourceRequest<'_>) -> T,
    ) -> Result<T, Failure> {
        let Self { config, args, .. } = self;
        let out = args.out.as_deref().filter(|_| !args.prints_kept_rows()).map(home::expand).transpose()?;
        let scratch = shards::scratch_folder(args.scratch.as_deref())?;
        if args.memory.is_some() && !self.has_texts {
            allocator::return_large_blocks();
        }
        Ok(resolve(ResourceRequest {
            inputs: &[&*args.files, self.against].concat(),
            out: out.as_deref(),
            budget: args.memory,
            scratch: scratch.as_deref(),
            threads: config.threads,
        }))
    }

    fn open_corpus(&self) -> Result<Result<Corpus, CorpusError>, Failure> {
        let (resources, warnings) = self.with_request(|request| request.resolve())?;
        let plan = format!(
            "budget: {} MiB; scratch folder: {}",
            resources.budget >> 20,
            resources.scratch.display()
        );

        let corpus = Corpus::open(&self.args.files, &self.dialect, resources);
        if corpus.is_ok() && self.has_texts {
            notice::detail(self.config, plan);
            for warning in warnings {
                notice::warning(self.config, warning);
            }
        }
        Ok(corpus)
    }

    /// The files of `--against` as shards, or the reason why they cannot be streamed.
    pub(super) fn open_older(&self) -> Result<Result<Corpus, String>, Failure> {
        let (resources, _) = self.with_request(|request| request.resolve())?;
        match Corpus::open(self.against, &self.dialect, resources) {
            Ok(corpus) => Ok(Ok(corpus)),
            Err(CorpusError::CannotStream(reason)) => Ok(Err(format!("in --against, {reason}"))),
            Err(error) => Err(self.failure(error)),
        }
    }

    /// Decides whether the work can still be done in memory after this error.
    pub(super) fn reason_to_use_memory(&self, error: CorpusError) -> Result<String, Failure> {
        let needs_shards = self.args.flag_for_shards().is_some();
        match error {
            CorpusError::CannotStream(reason) if !needs_shards => Ok(reason),
            // The user did not ask for streaming, and the work may fit in memory.
            CorpusError::Scratch { .. } if !needs_shards && self.args.flag_for_streaming().is_none() => {
                notice::warning(self.config, format_args!("{error}; comparing in memory instead"));
                Ok("the scratch folder cannot be used; --scratch names another".to_owned())
            }
            error => Err(self.failure(error)),
        }
    }

    /// Warns that a budget does not apply, for this `reason` to use memory.
    pub(super) fn warn_of_unused_flag(&self, reason: impl Display) {
        if let Some(flag) = self.args.flag_for_streaming() {
            let warning =
                format_args!("{flag} does not apply: the comparison runs in memory, because {reason}");
            notice::warning(self.config, warning);
        }
    }

    pub(super) fn failure(&self, error: CorpusError) -> Failure {
        match error {
            CorpusError::CannotStream(reason) => {
                let flag = self.args.flag_for_shards().unwrap_or("streaming");
                Failure::new(Exit::Usage, format!("{flag} needs shards as its input, but {reason}"))
            }
            error => shards::failure(error, "--out", self.args.out.as_deref().unwrap_or(Path::new(""))),
        }
    }
}
