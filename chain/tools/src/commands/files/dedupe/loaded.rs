//! `dedupe` on an input that is loaded as one table. Dense vectors may lie in a scratch file.

use tensor_datasets::files::{Extent, Texts};
use tensor_datasets::tasks::corpus::{Corpus, CorpusError, NumberedCorpus};
use tensor_datasets::tasks::{self, ComparedTexts, DuplicateOptions, Duplicates, FoundDuplicates, Limits};
use tensor_datasets::{DEFAULT_SHINGLE_WORDS, ShingleOptions, TextTable};
use tensor_kernels::{Control, Threshold};

use super::Job;
use super::listing::{ListedRow, Listing};
use super::outputs::{KeptRows, Outputs, allow_closed_pipe};
use crate::commands::files::comparison::{self, Comparison, Criteria, MetricArg};
use crate::commands::files::copy;
use crate::commands::files::destination::Destination;
use crate::commands::files::input::Input;
use crate::commands::files::loading::{ADVICE_TO_SPLIT, Loading};
use crate::config::Config;
use crate::exit::{Exit, Failure};
use crate::notice;
use crate::progress::Progress;
use crate::resources::{JOINING_SHARE, READING_SHARE, Shortage};

/// The usual share of counting the rows of the shards, in counting and writing them.
const NUMBERING_SHARE: f64 = 0.3;

/// The result of the comparison.
struct Found {
    duplicates: Duplicates,
    /// With `--removed-nearest`, the same rows with their nearest kept rows.
    nearest: Option<Duplicates>,
    summary: comparison::Summary,
}

/// The progress of a job. One bar spans it if the size of the vectors is known; otherwise each step shows its own.
struct Steps<'a> {
    config: &'a Config,
    whole: Option<(Control, Progress)>,
}

impl Steps<'_> {
    /// The control of the next step, which takes this `share` of what is left, and perhaps its bar.
    fn next(&self, activity: &'static str, share: f64) -> (Control, Progress) {
        if let Some((whole, _)) = &self.whole {
            return (whole.part(share), Progress::hidden());
        }
        let control = Control::new();
        let progress = Progress::of_control(self.config, activity, &control);
        (control, progress)
    }
}

/// `reason` says why the input is not streamed. The `corpus` is needed to write or to name shards.
pub(super) fn run(
    job: &Job<'_>,
    corpus: Option<&Corpus>,
    outputs: Outputs,
    reason: &str,
) -> Result<(), Failure> {
    let explanation = format!("the comparison runs in memory, because {reason}");
    let corpus = corpus.filter(|_| job.args.flag_for_shards().is_some());
    // Splitting would miss the duplicates across the pieces.
    dedupe(job, corpus, outputs, &explanation).map_err(|failure| match failure.message() {
        Some(message) if message.contains(ADVICE_TO_SPLIT) && job.compares_vectors() => Failure::new(
            failure.exit(),
            message.replace(ADVICE_TO_SPLIT, "with a small --memory, dense vectors go to a scratch file"),
        ),
        Some(message) if message.contains(ADVICE_TO_SPLIT) => {
            let message = message.replace(ADVICE_TO_SPLIT, "provide more memory");
            Failure::new(failure.exit(), format!("{message}; {explanation}"))
        }
        _ => failure,
    })
}

/// `explanation` follows a warning that a budget does not apply.
fn dedupe(
    job: &Job<'_>,
    corpus: Option<&Corpus>,
    outputs: Outputs,
    explanation: &str,
) -> Result<(), Failure> {
    let Job { config, args, .. } = job;
    let mut steps = Steps { config, whole: None };
    let (mut input, limits) = load(job, &mut steps, explanation)?;
    if args.metric.is_none() && input.texts().is_none() {
        check_default_metric(&input)?;
    }
    if let KeptRows::File(out) = &outputs.kept {
        copy::check_format(&input, out)?;
    }

    let mut criteria = job.criteria;
    if input.has_shingles() {
        criteria.metric = args.metric.unwrap_or(MetricArg::Jaccard);
    }
    let found = compare(job, criteria, &input, &limits, &steps)?;
    input.texts.iter_mut().for_each(Texts::escape_nested);
    outputs.check_dropped_rows(found.duplicates.removed().count())?;
    if let Some(report) = &outputs.report {
        write_report(report, &input, &found.duplicates, criteria.metric, args.threshold)?;
    }

    let dropped = || found.duplicates.removed().map(|(row, _)| row);
    if let KeptRows::File(out) = &outputs.kept {
        let (control, _progress) = steps.next("writing", 1.0);
        allow_closed_pipe(copy::write_under(&control, config, &input, dropped(), out))?;
    }
    let mut shards = None;
    if let Some(corpus) = corpus {
        let (control, _progress) = steps.next("writing", 1.0);
        let failure = |error: CorpusError| job.failure(error);
        let share = if steps.whole.is_some() { 0.0 } else { NUMBERING_SHARE };
        let numbered = corpus.number_rows(input.rows_in_file(), &control.part(share)).map_err(failure)?;
        if let KeptRows::Shards(shards) = &outputs.kept {
            let stays = copy::staying_rows(&input, dropped())?;
            let warnings =
                numbered.write_shards(&|row| stays[row], &shards.folder, &control).map_err(failure)?;
            input.add_warnings(config, warnings);
        }
        shards = Some(numbered);
    }
    drop(steps);

    list(job, &input, shards.as_ref(), found, outputs)?;

    // The process is about to end, and one thread would free millions of texts one by one.
    std::mem::forget(input.texts.take());
    Ok(())
}

fn check_default_metric(input: &Input) -> Result<(), Failure> {
    match tasks::why_metric_is_needed(input.columns.len()) {
        Some(reason) => {
            let remedy = "choose --metric l2 with the largest distance as --threshold, perhaps with --standardize, or \
                          --metric cosine";
            Err(Failure::new(Exit::Usage, format!("{}: {reason}; {remedy}", input.path.display())))
        }
        None => Ok(()),
    }
}

/// Reads the input, and says what its joins may use.
fn load(job: &Job<'_>, steps: &mut Steps<'_>, explanation: &str) -> Result<(Input, Limits), Failure> {
    let config = job.config;
    let warn_of_unused_flag = || {
        if let Some(flag) = job.args.flag_for_streaming() {
            notice::warning(config, format_args!("{flag} does not apply: {explanation}"));
        }
    };
    let loading = job.loading();
    if !job.compares_vectors() {
        warn_of_unused_flag();
        return Ok((loading.load(config)?.0, Limits::default()));
    }

    let extent = Extent::of(loading.first, &loading.options());
    let plan =
        job.with_request(|request| request.plan_vectors(extent))?.map_err(|shortage| match shortage {
            Shortage::Memory(message) => {
                Failure::new(Exit::Failed, format!("{}: {message}", loading.name().display()))
            }
            Shortage::Scratch(message) => {
                Failure::new(Exit::NoSpace, format!("{message}; --scratch names another folder"))
            }
        })?;
    for warning in &plan.warnings {
        notice::warning(config, warning);
    }

    let reading = extent.map(|_| {
        let whole = Control::new();
        let progress = Progress::of_control(config, "deduplicating", &whole);
        steps.whole.insert((whole, progress)).0.part(READING_SHARE)
    });
    let (input, _) = Loading { plan: Some((&plan, reading.as_ref())), ..loading }.load(config)?;
    reading.inspect(Control::finish);
    if input.view().dense().is_none() {
        warn_of_unused_flag();
    }

    let (limits, warning) = plan.limits(input.view(), input.is_mapped(), input.ids());
    input.add_warnings(config, warning);
    let place = if input.is_mapped() { "mapped" } else { "in memory" };
    let cells = limits.spill.as_ref().map(|folder| format!("; cells spill to {}", folder.display()));
    notice::detail(config, format_args!("the rows are {place}{}", cells.unwrap_or_default()));
    Ok((input, limits))
}

fn compare(
    job: &Job<'_>,
    criteria: Criteria,
    input: &Input,
    limits: &Limits,
    steps: &Steps<'_>,
) -> Result<Found, Failure> {
    let Job { config, args, .. } = job;
    let blocks = args.block.for_pairs(config, input, None)?;
    let mut options = DuplicateOptions::new(criteria.pair_options(args.threshold));
    options.chains = args.chains;
    options.count_pairs = false;
    options.nearest = args.removed_nearest;

    let (control, progress) = steps.next("joining", JOINING_SHARE);
    let comparison = Comparison::under(&control, config, &job.kernels, criteria, input, None);
    let kernels = &comparison.kernels;
    let shingle_metric = args.metric.unwrap_or(MetricArg::Jaccard);
    let FoundDuplicates { duplicates, nearest, outcome, .. } = match &input.texts {
        Some(texts) if !args.input.reads_sets() => {
            let cells = texts.all_cells().map_err(input.too_large())?;
            let mut is_long = input.is_long.clone();
            is_long.resize(input.rows(), input.has_shingles());
            let mut shingles = ShingleOptions::new(args.sets.shingles.unwrap_or(DEFAULT_SHINGLE_WORDS));
            shingles.fold_accents = args.input.fold_accents;
            shingles.threads = config.threads;

            let texts = ComparedTexts {
                table: TextTable::new(&cells, texts.width()),
                is_long: &is_long,
                terms: input.view(),
                unweighted: input.unweighted.as_ref(),
                whole_numbers: !args.sets.split_numbers,
                shingles,
                shingle_metric: shingle_metric.into(),
            };
            tasks::text_duplicates(kernels, &comparison, texts, &blocks, &options)?
        }
        _ => tasks::duplicates_within(kernels, &comparison, input.view(), Some(&blocks), &options, limits)?,
    };
    drop(progress);

    let mut summary = comparison.conclude(&outcome);
    if !input.is_long.is_empty() && shingle_metric != criteria.metric {
        summary.long_text_metric = Some(shingle_metric);
    }
    Ok(Found { duplicates, nearest, summary })
}

fn list(
    job: &Job<'_>,
    input: &Input,
    shards: Option<&NumberedCorpus<'_>>,
    found: Found,
    outputs: Outputs,
) -> Result<(), Failure> {
    let listed = |row: usize, score: Option<f64>| {
        let mut listed = ListedRow {
            number: input.number(row),
            score,
            id: input.ids().map_or("", |ids| &ids[row]),
            text: input.texts().map_or("", |texts| &texts[row]),
            ..ListedRow::default()
        };
        if let Some(shards) = shards {
            let position = shards.row(listed.number);
            listed.shard = position.shard.to_string_lossy();
            listed.number_in_shard = position.number_in_shard;
        }
        listed
    };

    let mut listing = Listing::new(job, outputs, input.ids().is_some())?;
    let nearest = found.nearest.as_ref().unwrap_or(&found.duplicates);
    for ((row, kept), (_, nearest_row)) in found.duplicates.removed().zip(nearest.removed()) {
        if listing.only_counts() {
            listing.count_row();
            continue;
        }

        let score = |of: &Duplicates| Some(of.score(row, input.view(), job.criteria.metric));
        let dropped = listed(row, None);
        let kept = listed(kept, score(&found.duplicates));
        match &found.nearest {
            Some(nearest) => listing.push(&[dropped, kept, listed(nearest_row, score(nearest))])?,
            None => listing.push(&[dropped, kept])?,
        }
    }
    listing.finish(input.describe(), found.summary)
}

pub(in crate::commands::files) fn write_report(
    report: &Destination,
    input: &Input,
    found: &Duplicates,
    metric: MetricArg,
    threshold: Threshold,
) -> Result<(), Failure> {
    let title = format!("Duplicates in {}", input.path.display());
    report.write_text(&found.report(&title, input.view(), (metric, threshold), &|row| input.label(row)))
}
