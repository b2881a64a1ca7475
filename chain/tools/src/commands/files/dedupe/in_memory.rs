//! `dedupe` on an input that is loaded as a whole.

use tensor_datasets::tasks::corpus::{Corpus, CorpusError, NumberedCorpus};
use tensor_datasets::tasks::{self, DuplicateOptions, Duplicates, FoundDuplicates};
use tensor_datasets::text_warnings;
use tensor_kernels::{Control, Threshold};

use super::Job;
use super::listing::{ListedRow, Listing};
use super::outputs::{KeptRows, Outputs, allow_closed_pipe};
use crate::commands::files::comparison::{self, Comparison, MetricArg};
use crate::commands::files::copy;
use crate::commands::files::destination::Destination;
use crate::commands::files::input::Input;
use crate::exit::Failure;
use crate::notice;
use crate::progress::Progress;

/// What the readers advise when memory is short. Here it would miss the duplicates across the pieces.
const ADVICE_TO_SPLIT: &str = "split the file";

/// The usual share of counting the rows of the shards, in counting and writing them.
const NUMBERING_SHARE: f64 = 0.3;

/// The result of the comparison.
struct Found {
    duplicates: Duplicates,
    /// With `--removed-nearest`, the same rows with their nearest kept rows.
    nearest: Option<Duplicates>,
    summary: comparison::Summary,
}

/// `reason` says why the input is not streamed. The `corpus` is needed to write or to name shards.
pub(super) fn run(
    job: &Job<'_>,
    corpus: Option<&Corpus>,
    outputs: Outputs,
    reason: &str,
) -> Result<(), Failure> {
    let explanation = format!("the comparison runs in memory, because {reason}");
    if let Some(flag) = job.args.flag_for_streaming() {
        notice::warning(job.config, format_args!("{flag} does not apply: {explanation}"));
    }

    let corpus = corpus.filter(|_| job.args.flag_for_shards().is_some());
    dedupe(job, corpus, outputs).map_err(|failure| match failure.message() {
        Some(message) if message.contains(ADVICE_TO_SPLIT) => {
            let message = message.replace(ADVICE_TO_SPLIT, "provide more memory");
            Failure::new(failure.exit(), format!("{message}; {explanation}"))
        }
        _ => failure,
    })
}

fn dedupe(job: &Job<'_>, corpus: Option<&Corpus>, outputs: Outputs) -> Result<(), Failure> {
    let Job { config, args, criteria, .. } = job;
    let (mut input, _) = job.loading().load(config)?;
    if let KeptRows::File(out) = &outputs.kept {
        copy::check_format(&input, out)?;
    }

    let found = compare(job, &input)?;
    outputs.check_dropped_rows(found.duplicates.removed().count())?;
    if let Some(report) = &outputs.report {
        write_report(report, &input, &found.duplicates, criteria.metric, args.threshold)?;
    }

    let dropped = || found.duplicates.removed().map(|(row, _)| row);
    if let KeptRows::File(out) = &outputs.kept {
        allow_closed_pipe(copy::write_without(config, &input, dropped(), out))?;
    }
    let mut shards = None;
    if let Some(corpus) = corpus {
        let control = Control::new();
        let _progress = Progress::of_control(config, "writing", &control);
        let failure = |error: CorpusError| job.failure(error);
        let numbered =
            corpus.number_rows(input.rows_in_file(), &control.part(NUMBERING_SHARE)).map_err(failure)?;
        if let KeptRows::Shards { folder, .. } = &outputs.kept {
            let stays = copy::staying_rows(&input, dropped())?;
            let warnings = numbered.write_shards(&|row| stays[row], folder, &control).map_err(failure)?;
            input.add_warnings(config, warnings);
        }
        shards = Some(numbered);
    }

    list(job, &input, shards.as_ref(), found, outputs)?;

    // The process is about to end, and one thread would free millions of texts one by one.
    std::mem::forget(input.texts.take());
    Ok(())
}

fn compare(job: &Job<'_>, input: &Input) -> Result<Found, Failure> {
    let Job { config, args, .. } = job;
    let blocks = args.block.for_pairs(config, input, None)?;
    let mut options = DuplicateOptions::new(job.criteria.pair_options(args.threshold));
    options.chains = args.chains;
    options.nearest = args.removed_nearest;

    let comparison = Comparison::new(config, &job.kernels, "joining", job.criteria, input, None);
    let FoundDuplicates { duplicates, nearest, outcome, .. } =
        tasks::duplicates(&comparison.kernels, &comparison, input.view(), Some(&blocks), &options)?;
    let summary = comparison.conclude(&outcome);

    if let Some(texts) = &input.texts
        && !args.input.reads_sets()
        && !input.has_shingles()
    {
        let cells = |row| texts.cells_of(row).collect();
        input.add_warnings(
            config,
            text_warnings::of_dropped_rows(duplicates.removed(), cells, config.threads),
        );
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
