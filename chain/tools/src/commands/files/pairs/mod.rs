//! `pairs`: all pairs of rows within a threshold, or the `groups` that they form.
//!
//! A large corpus is compared with a small file by `streaming`. All else is `loaded`. Both write the same `outputs`.

mod args;
mod groups;
mod loaded;
mod outputs;
mod streaming;

use std::path::Path;

use tensor_datasets::files::write::{Column, ColumnType};
use tensor_datasets::tasks::corpus::{Corpus, CorpusError};
use tensor_kernels::Kernels;

pub use self::args::PairsArgs;
use self::outputs::Outputs;
use super::comparison::{Criteria, MetricArg};
use super::loading::{ADVICE_TO_SPLIT, Loading};
use super::shards;
use crate::config::Config;
use crate::exit::Failure;
use crate::resources::ResourceRequest;
use crate::{device, home, notice};

const COLUMNS: [Column; 3] = [
    Column::new("left", ColumnType::Integer),
    Column::new("right", ColumnType::Integer),
    Column::new("score", ColumnType::Float),
];
/// The further columns of the left and the right rows.
const IDS: [&str; 2] = ["left_id", "right_id"];
const TEXTS: [&str; 2] = ["left_text", "right_text"];

/// A command line whose flags have been checked.
struct Job<'a> {
    config: &'a Config,
    args: &'a PairsArgs,
    kernels: Kernels,
    criteria: Criteria,
}

pub(super) fn run(config: &Config, args: &PairsArgs) -> Result<(), Failure> {
    let metric = super::declared_metric::confirm(args.metric, &args.file)?;
    let metric = MetricArg::choose(metric, &args.input, &args.sets)?;
    metric.check(args.threshold)?;
    let criteria = Criteria { metric, threshold: Some(args.threshold), recall: args.recall.target()? };
    let job = Job { config, args, kernels: device::open(config)?, criteria };

    let mut plan = streaming::Plan::new(&job);
    let mut corpus = None;
    if plan.is_ok() || args.shard_folder().is_some() {
        match job.open_corpus()? {
            Ok(opened) => corpus = Some(opened),
            Err(error) => plan = Err(job.reason_to_use_memory(error)?),
        }
    }
    let mut outputs = Outputs::open(&job, corpus.as_ref())?;

    if let (Ok(streamed), Some(corpus)) = (&plan, &corpus) {
        match streamed.run(&job, corpus, outputs)? {
            None => return Ok(()),
            Some((error, unused)) => {
                plan = Err(job.reason_to_use_memory(error)?);
                outputs = unused;
            }
        }
    }

    let explanation = format!("the comparison runs in memory, because {}", plan.err().unwrap_or_default());
    if let Some(flag) = args.flag_for_streaming() {
        notice::warning(config, format_args!("{flag} does not apply: {explanation}"));
    }
    let might_stream = args.other.is_some() && args.sets.shingles.is_some();
    loaded::run(&job, corpus.as_ref(), outputs).map_err(|failure| match failure.message() {
        Some(message) if might_stream && message.contains(ADVICE_TO_SPLIT) => {
            Failure::new(failure.exit(), format!("{message}; {explanation}"))
        }
        _ => failure,
    })
}

impl Job<'_> {
    fn loading(&self) -> Loading<'_> {
        let args = self.args;
        let loading = Loading::new(&args.input, &args.file, &args.block.block);
        let second = args.other.as_deref().map(|path| (path, &args.differences));
        let shingles_long_texts =
            args.groups && args.input.leaves_score_open() && self.criteria.metric.suits_either_score();
        Loading {
            second,
            shingles_long_texts,
            escapes_texts: !args.groups,
            ..loading.with_sets(&args.sets, self.criteria.metric)
        }
    }

    /// The first file as shards.
    fn open_corpus(&self) -> Result<Result<Corpus, CorpusError>, Failure> {
        let Self { config, args, .. } = self;
        let out = args.unmatched_left.as_deref().or(args.out.as_deref()).filter(|out| *out != Path::new("-"));
        let out = out.map(home::expand).transpose()?;
        let scratch = shards::scratch_folder(args.scratch.as_deref())?;
        let inputs = std::slice::from_ref(&args.file);
        let request = ResourceRequest {
            inputs,
            out: out.as_deref(),
            budget: args.memory,
            scratch: scratch.as_deref(),
            threads: config.threads,
        };

        let (resources, warnings) = request.resolve();
        if args.flag_for_streaming().is_some() {
            warnings.into_iter().for_each(|warning| notice::warning(config, warning));
        }
        Ok(Corpus::open(inputs, &args.input.vectors.options().dialect, resources))
    }

    /// Decides whether the work can still be done in memory after this error.
    fn reason_to_use_memory(&self, error: CorpusError) -> Result<String, Failure> {
        match error {
            CorpusError::CannotStream(reason) if self.args.shard_folder().is_none() => Ok(reason),
            // The user did not ask for streaming, and the work may fit in memory.
            CorpusError::Scratch { .. } if self.args.flag_for_streaming().is_none() => {
                notice::warning(self.config, format_args!("{error}; comparing in memory instead"));
                Ok("the scratch folder cannot be used".to_owned())
            }
            error => Err(self.failure(error)),
        }
    }

    fn failure(&self, error: CorpusError) -> Failure {
        shards::failure(
            error,
            "--unmatched-left",
            self.args.unmatched_left.as_deref().unwrap_or(&self.args.file),
        )
    }
}
