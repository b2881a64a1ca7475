//! `dedupe` within a memory budget: the options, progress and messages around `tensor_datasets::tasks::corpus`.

use std::collections::BTreeSet;

use tensor_datasets::tasks::corpus::{Corpus, DuplicateRule, FINDING_SHARE};

use super::Job;
use crate::commands::files::comparison::{MetricArg, Summary};
use crate::commands::files::removal::{Outputs, PlainComparison, StreamedResult};
use crate::commands::files::shards::{self, Monitor};
use crate::config::Device;
use crate::exit::Failure;

/// Why the flags do not allow streaming.
pub(super) fn obstacle(job: &Job<'_>) -> Option<&'static str> {
    let Job { config, args, .. } = job;
    let is_near = job.near.is_some();
    let obstacles = [
        (
            !args.input.reads_words() || (is_near && args.sets.shingles.is_none()),
            "only dense vectors, equal texts, and --text with --shingles can be streamed",
        ),
        (is_near && job.metric() != Some(MetricArg::Jaccard), "only --metric jaccard can be streamed"),
        (args.chains, "--chains cannot be streamed"),
        (args.removed_nearest, "--removed-nearest cannot be streamed"),
        (args.recall.recall.is_some(), "--recall cannot be streamed"),
        (!args.block.block.is_empty(), "--block cannot be streamed"),
        (is_near && matches!(config.device, Device::Gpu(_)), "--device gpu cannot be streamed"),
    ];
    obstacles.into_iter().find_map(|(applies, reason)| applies.then_some(reason))
}

/// If the job has to run in memory after all, returns the reason and the outputs.
pub(super) fn run(
    job: &Job<'_>,
    corpus: &Corpus,
    outputs: Outputs,
) -> Result<Option<(String, Outputs)>, Failure> {
    let Job { config, args, removal, .. } = job;
    let older = if args.against.is_empty() { None } else { Some(removal.open_older()?) };
    let older = match older.transpose() {
        Ok(older) => older,
        Err(reason) => return Ok(Some((reason, outputs))),
    };
    outputs.kept.check_streamable(corpus)?;

    let mut options = removal.with_labels(shards::scan_options(&args.input));
    options.prefer.clone_from(&args.prefer);
    let rule = DuplicateRule {
        near: args.threshold.and_then(|threshold| shards::criteria(&args.input, &args.sets, threshold)),
        older: older.as_ref(),
        older_column: args.against_column.as_deref(),
    };

    let monitor = Monitor::new(config, "deduplicating", removal.name());
    let warn = |warning| monitor.add_warnings(&[format!("{warning} (--memory)")]);
    let found = match corpus.find_duplicates(&options, rule, &monitor.control.part(FINDING_SHARE), &warn) {
        Ok(found) => found,
        Err(error) => return Ok(Some((removal.reason_to_use_memory(error)?, outputs))),
    };

    let summary = found.summary();
    let mut inputs =
        vec![monitor.announce(summary, if job.near.is_some() { "prefix filter" } else { "hashing" })];
    monitor.warn_of_empty_texts(summary);
    inputs
        .extend(found.older_summary().map(|older| monitor.announce_older(&removal.name_of_against(), older)));

    let all_rows = inputs.iter().map(|input| input.rows).sum();
    let began = monitor.began;
    let result = StreamedResult { corpus, found: &found, inputs, title: "Duplicates in" };
    let finished = match job.near {
        Some((criteria, _)) => {
            let kernels = (&job.kernels, &BTreeSet::from([job.kernels.kind()]));
            let comparison =
                Summary::new(kernels, (criteria.metric, criteria.threshold), (summary.rows, all_rows), began);
            removal.finish_streamed(result, outputs, monitor, comparison)
        }
        None => removal.finish_streamed(result, outputs, monitor, PlainComparison::of_equal_rows(began)),
    };
    finished.map(|()| None)
}
