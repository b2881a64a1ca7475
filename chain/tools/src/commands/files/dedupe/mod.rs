//! `dedupe`: the input without its near-duplicates, and the list of those.
//!
//! Shingles of JSON Lines, Parquet and Arrow are compared by `streaming`. All else is `loaded` as one table, in memory or in a
//! scratch file. Both write the same `outputs`, and the same `listing` of the dropped rows.

mod args;
mod listing;
mod loaded;
mod outputs;
mod streaming;

use tensor_datasets::tasks::corpus::{Corpus, CorpusError};
use tensor_kernels::Kernels;

pub use self::args::DedupeArgs;
pub(super) use self::loaded::write_report;
use self::outputs::Outputs;
use super::comparison::{Criteria, MetricArg};
use super::loading::Loading;
use super::shards::{self, Monitor};
use crate::config::Config;
use crate::exit::{Exit, Failure};
use crate::resources::ResourceRequest;
use crate::{device, home, notice};

/// A command line whose flags have been checked.
struct Job<'a> {
    config: &'a Config,
    args: &'a DedupeArgs,
    kernels: Kernels,
    criteria: Criteria,
}

pub(super) fn run(config: &Config, args: &DedupeArgs) -> Result<(), Failure> {
    let metric = super::declared_metric::confirm(args.metric, &args.files[0])?;
    let metric = MetricArg::choose(metric, &args.input, &args.sets)?;
    metric.check(args.threshold)?;
    if args.input.reads_words() && metric != MetricArg::L2 && args.threshold.to_f64() <= 0.0 {
        let message = format!(
            "--threshold {}: any two texts reach it, so nearly all would be dropped; choose one above 0, such as 0.8",
            args.threshold
        );
        return Err(Failure::new(Exit::Usage, message));
    }
    let criteria = Criteria { metric, threshold: Some(args.threshold), recall: args.recall.target()? };
    let job = Job { config, args, kernels: device::open(config)?, criteria };

    // Files are checked before the input is touched, but a folder is checked against the list of shards.
    let files = if args.writes_shards() { None } else { Some(Outputs::open(&job, None)?) };
    let open_outputs = |corpus: Option<&Corpus>| match files {
        Some(files) => Ok(files),
        None => Outputs::open(&job, corpus),
    };

    let options = streaming::options(&job);
    if let Err(reason) = options
        && args.flag_for_shards().is_none()
    {
        return loaded::run(&job, None, open_outputs(None)?, reason);
    }

    let corpus = match job.open_corpus()? {
        Ok(corpus) => corpus,
        Err(reason) => return loaded::run(&job, None, open_outputs(None)?, &reason),
    };
    let outputs = open_outputs(Some(&corpus))?;
    let options = match options {
        Ok(options) => options,
        Err(reason) => return loaded::run(&job, Some(&corpus), outputs, reason),
    };

    outputs.kept.check_streamable(&job, &corpus)?;
    let monitor = Monitor::new(config, "deduplicating", job.loading().name());
    let reason = match streaming::find_duplicates(&corpus, &options, &monitor) {
        Ok(found) => return streaming::write(&job, &corpus, &found, outputs, monitor),
        Err(error) => job.reason_to_use_memory(error)?,
    };
    drop(monitor);
    loaded::run(&job, Some(&corpus), outputs, &reason)
}

impl Job<'_> {
    fn loading(&self) -> Loading<'_> {
        let args = self.args;
        let loading = Loading::new(&args.input, &args.files[0], &args.block.block);
        let shingles_long_texts = args.input.leaves_score_open() && self.criteria.metric.suits_either_score();
        Loading {
            more_paths: &args.files[1..],
            shingles_long_texts,
            escapes_texts: false,
            weighs_columns: false,
            ..loading.with_sets(&args.sets, self.criteria.metric)
        }
    }

    /// Whether the rows are numbers, which may turn out to be sparse, and the metric suits dense ones.
    fn compares_vectors(&self) -> bool {
        let loading = self.loading();
        self.args.input.texts(loading.terms).is_none()
            && loading.bits.is_none()
            && self.criteria.metric != MetricArg::Jaccard
    }

    /// Calls `resolve` with what the flags say about memory and scratch space.
    fn with_request<T>(&self, resolve: impl FnOnce(ResourceRequest<'_>) -> T) -> Result<T, Failure> {
        let Self { config, args, .. } = self;
        let out = home::expand(&args.out)?;
        let scratch = shards::scratch_folder(args.scratch.as_deref())?;
        Ok(resolve(ResourceRequest {
            inputs: &args.files,
            out: (!args.prints_kept_rows()).then_some(&out),
            budget: args.memory,
            scratch: scratch.as_deref(),
            threads: config.threads,
        }))
    }

    /// The input as shards, or the reason why it cannot be streamed.
    fn open_corpus(&self) -> Result<Result<Corpus, String>, Failure> {
        let Self { config, args, .. } = self;
        let (resources, warnings) = self.with_request(|request| request.resolve())?;
        let plan = format!(
            "budget: {} MiB; scratch folder: {}",
            resources.budget >> 20,
            resources.scratch.display()
        );

        let corpus = match Corpus::open(&args.files, &args.input.vectors.options().dialect, resources) {
            Ok(corpus) => corpus,
            Err(error) => return self.reason_to_use_memory(error).map(Err),
        };
        // Vectors have a plan of their own.
        if !self.compares_vectors() {
            notice::detail(config, plan);
            for warning in warnings {
                notice::warning(config, warning);
            }
        }
        Ok(Ok(corpus))
    }

    /// Decides whether the work can still be done in memory after this error.
    fn reason_to_use_memory(&self, error: CorpusError) -> Result<String, Failure> {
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

    fn failure(&self, error: CorpusError) -> Failure {
        match error {
            CorpusError::CannotStream(reason) => {
                let flag = self.args.flag_for_shards().unwrap_or("streaming");
                Failure::new(Exit::Usage, format!("{flag} needs shards as its input, but {reason}"))
            }
            error => shards::failure(error, "--out", &self.args.out),
        }
    }
}
