//! `dedupe` within a memory budget: the options, progress and messages around `tensor_datasets::tasks::corpus`.

use std::collections::BTreeSet;

use tensor_datasets::tasks::corpus::{
    Corpus, CorpusError, DedupeOptions, Deduplication, Duplicate, FINDING_SHARE, Labels, Row,
};
use tensor_kernels::Control;

use super::Job;
use super::listing::{ListedRow, Listing};
use super::outputs::{KeptRows, Outputs, allow_closed_pipe};
use crate::commands::files::comparison::{self, MetricArg};
use crate::commands::files::results::PREVIEW_ROWS;
use crate::commands::files::shards::{self, Monitor};
use crate::config::{Device, Format};
use crate::exit::Failure;

/// The usual share of reading the examples of a report, in what follows the comparison.
const REPORT_SHARE: f64 = 0.3;

/// The options for streaming, or the reason why the flags do not allow it.
pub(super) fn options(job: &Job<'_>) -> Result<DedupeOptions, &'static str> {
    let Job { config, args, criteria, .. } = job;
    let Some(mut options) = shards::options(&args.input, &args.sets, args.threshold) else {
        return Err("only dense vectors, and --text with --shingles, can be streamed");
    };
    let obstacles = [
        (criteria.metric != MetricArg::Jaccard, "only --metric jaccard can be streamed"),
        (args.chains, "--chains cannot be streamed"),
        (args.removed_nearest, "--removed-nearest cannot be streamed"),
        (criteria.recall.is_some(), "--recall cannot be streamed"),
        (!args.block.block.is_empty(), "--block cannot be streamed"),
        (matches!(config.device, Device::Gpu(_)), "--device gpu cannot be streamed"),
    ];
    if let Some(&(_, reason)) = obstacles.iter().find(|(applies, _)| *applies) {
        return Err(reason);
    }

    options.labels = if args.removed_no_texts { Labels::Ids } else { Labels::IdsAndTexts };
    let lists_all = args.removed.is_some() || (config.output == Format::Json && !args.prints_kept_rows());
    if !lists_all {
        options.labeled_rows = PREVIEW_ROWS;
    }
    Ok(options)
}

/// Writes the kept rows and lists the others.
pub(super) fn write(
    job: &Job<'_>,
    corpus: &Corpus,
    found: &Deduplication<'_>,
    outputs: Outputs,
    monitor: Monitor<'_>,
) -> Result<(), Failure> {
    let summary = found.summary();
    let comparison = comparison::Summary::new(
        (&job.kernels, &BTreeSet::from([job.kernels.kind()])),
        (job.criteria.metric, job.criteria.threshold),
        (summary.rows, summary.rows),
        monitor.began,
    );
    let mut input = monitor.announce(summary, "prefix filter");
    monitor.warn_of_empty_texts(summary);

    outputs.check_dropped_rows(found.dropped().count())?;
    let failure = |error| job.failure(error);
    if let Some(report) = &outputs.report {
        let title = format!("Duplicates in {}", monitor.path.display());
        report.write_text(&found.report(&title, &monitor.control.part(REPORT_SHARE)).map_err(failure)?)?;
    }
    monitor.add_warnings(&allow_closed_pipe(write_kept(
        job,
        corpus,
        found,
        &outputs.kept,
        &monitor.control,
    ))?);

    let duplicates = found.dropped_rows(&monitor.control).map_err(|error| job.failure(error))?;
    input.warnings = monitor.finish();

    let mut listing = Listing::new(job, outputs, summary.id_column.is_some())?;
    for duplicate in duplicates {
        let Duplicate { dropped, kept, score } = duplicate.map_err(|error| job.failure(error))?;
        listing.push(&[listed(&dropped, None), listed(&kept, Some(score))])?;
    }
    listing.finish(input, comparison)
}

/// Returns the warnings.
fn write_kept(
    job: &Job<'_>,
    corpus: &Corpus,
    found: &Deduplication<'_>,
    kept: &KeptRows,
    control: &Control,
) -> Result<Vec<String>, Failure> {
    match kept {
        KeptRows::Shards(shards) => {
            found.write_shards(&shards.folder, control).map_err(|error| job.failure(error))
        }
        KeptRows::File(out) => {
            let written = out.write_corpus(corpus, found, control);
            written.map_err(|error| match error {
                CorpusError::Output(error) => out.failure(error),
                error => job.failure(error),
            })
        }
    }
}

fn listed<'a>(row: &'a Row<'_>, score: Option<f64>) -> ListedRow<'a> {
    ListedRow {
        number: row.number,
        score,
        id: row.id.as_deref().unwrap_or_default(),
        text: row.text.as_deref().unwrap_or_default(),
        shard: row.shard.to_string_lossy(),
        number_in_shard: row.number_in_shard,
    }
}

/// Leaves some of the progress for writing the kept rows.
pub(super) fn find_duplicates<'c>(
    corpus: &'c Corpus,
    options: &DedupeOptions,
    monitor: &Monitor<'_>,
) -> Result<Deduplication<'c>, CorpusError> {
    let warn = |warning| monitor.add_warnings(&[format!("{warning} (--memory)")]);
    corpus.find_duplicates(options, &monitor.control.part(FINDING_SHARE), &warn)
}
