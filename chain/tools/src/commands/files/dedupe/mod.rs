//! `dedupe`: the input without its equal rows or near-duplicates, and the list of those.
//!
//! Equal texts and shingles of JSON Lines, Parquet and Arrow are compared by `streaming`. All else is `loaded` as one
//! table, in memory or in a scratch file, and then `compared`.

mod args;
mod compared;
mod loaded;
mod streaming;

use tensor_datasets::files::Narrowing;
use tensor_kernels::{Kernels, Threshold};

pub use self::args::DedupeArgs;
use super::comparison::{Criteria, MetricArg};
use super::flags::SecondArgs;
use super::loading::Loading;
use super::removal::{Opened, Partner, Removal};
use crate::config::Config;
use crate::device;
use crate::exit::{Exit, Failure};

/// A command line whose flags have been checked.
struct Job<'a> {
    config: &'a Config,
    args: &'a DedupeArgs,
    removal: Removal<'a>,
    differences: SecondArgs,
    kernels: Kernels,
    /// `None` if only equal rows are duplicates.
    near: Option<(Criteria, Threshold)>,
}

pub(super) fn run(config: &Config, args: &DedupeArgs) -> Result<(), Failure> {
    let near = match args.threshold {
        Some(threshold) => Some((criteria(args, threshold)?, threshold)),
        None => args.check_without_threshold().map(|()| None)?,
    };
    let removal = Removal {
        config,
        args: &args.removal,
        against: &args.against,
        dialect: args.input.vectors.options().dialect,
        partner: match (args.removed_nearest, &*args.against) {
            (true, _) => Partner::KeptAndNearest,
            (false, []) => Partner::Kept,
            (false, _) => Partner::KeptOrOlder,
        },
        has_texts: args.input.reads_words(),
    };
    let job =
        Job { config, args, removal, differences: args.differences(), kernels: device::open(config)?, near };

    let Opened { mut outputs, corpus, mut obstacle } = job.removal.open(streaming::obstacle(&job))?;
    if let (Some(corpus), None) = (&corpus, &obstacle) {
        let Some((reason, unused)) = streaming::run(&job, corpus, outputs)? else { return Ok(()) };
        obstacle = Some(reason);
        outputs = unused;
    }
    loaded::run(&job, corpus.as_ref(), outputs, &obstacle.unwrap_or_default())
}

fn criteria(args: &DedupeArgs, threshold: Threshold) -> Result<Criteria, Failure> {
    let metric = super::declared_metric::confirm(args.metric, &args.removal.files[0])?;
    let metric = MetricArg::choose(metric, &args.input, &args.sets)?;
    metric.check(threshold)?;
    if args.input.reads_words() && metric != MetricArg::L2 && threshold.to_f64() <= 0.0 {
        let message = format!(
            "--threshold {threshold}: any two texts reach it, so nearly all would be dropped; choose one above 0, such \
             as 0.8"
        );
        return Err(Failure::new(Exit::Usage, message));
    }
    Ok(Criteria { metric, threshold: Some(threshold), recall: args.recall.target()? })
}

impl Job<'_> {
    fn metric(&self) -> Option<MetricArg> {
        self.near.map(|(criteria, _)| criteria.metric)
    }

    fn loading(&self) -> Loading<'_> {
        let args = self.args;
        let files = &args.removal.files;
        let loading = Loading {
            more_paths: &files[1..],
            second: args.against.first().map(|path| (&**path, &self.differences)),
            against: &args.against,
            escapes_texts: false,
            weighs_columns: false,
            ..Loading::new(&args.input, &files[0], &args.block.block)
        };
        match self.metric() {
            Some(metric) => Loading {
                shingles_long_texts: args.input.leaves_score_open() && metric.suits_either_score(),
                ..loading.with_sets(&args.sets, metric)
            },
            None => Loading { keeps_texts_plain: true, narrowing: Narrowing::KeepAll, ..loading },
        }
    }

    /// Whether the rows are numbers, which may turn out to be sparse, and the metric suits dense ones.
    fn compares_vectors(&self) -> bool {
        !self.args.input.reads_words()
            && self.loading().bits.is_none()
            && self.metric() != Some(MetricArg::Jaccard)
    }
}
