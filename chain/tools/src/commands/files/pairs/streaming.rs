//! `pairs` of a corpus that streams within a memory budget, and a small file that is loaded.

use std::collections::{BTreeSet, HashMap};
use std::path::Path;

use tensor_datasets::files::write::{Cell, Column, ColumnType};
use tensor_datasets::files::{Texts, fits_in_memory};
use tensor_datasets::shingles;
use tensor_datasets::tasks::corpus::{
    Corpus, CorpusError, FINDING_SHARE, PairedRow, Pairing, ScanOptions, SetScore, ShingleCriteria,
};
use tensor_datasets::tasks::report::label;

use super::outputs::{Outputs, Tally, announce_unmatched};
use super::{COLUMNS, IDS, Job, TEXTS};
use crate::commands::files::comparison::{LOW_THRESHOLD, MetricArg, Summary};
use crate::commands::files::copy;
use crate::commands::files::destination::Destination;
use crate::commands::files::input::{Input, SHINGLES};
use crate::commands::files::loading::second_texts;
use crate::commands::files::results::{Results, integer};
use crate::commands::files::shards::{self, Monitor, ShardFolder};
use crate::config::Device;
use crate::exit::{Exit, Failure};
use crate::resources::text_bytes_of;

/// Less text is loaded, unless a flag asks for streaming.
const MIN_STREAMED_BYTES: u64 = 16 << 20;
/// About the memory that a byte of text takes in a join that is loaded.
const LOADED_BYTES_PER_BYTE: u64 = 8;

/// How a job streams.
pub(super) struct Plan<'a> {
    other: &'a Path,
    options: ScanOptions,
    criteria: ShingleCriteria,
    score: SetScore,
}

impl<'a> Plan<'a> {
    /// Fails with the reason why the job does not stream.
    pub(super) fn new(job: &Job<'a>) -> Result<Self, String> {
        let &Job { config, args, criteria, .. } = job;
        let shingles = shards::criteria(&args.input, &args.sets, args.threshold);
        let (other, shingles) =
            args.other.as_deref().zip(shingles).ok_or("only two files with --shingles can be streamed")?;
        let score = match criteria.metric {
            MetricArg::Dot => SetScore::Shared,
            MetricArg::Jaccard => SetScore::Jaccard,
            _ => return Err("only --metric dot and jaccard can be streamed".to_owned()),
        };

        let obstacles = [
            // A join in memory may have to read it again.
            (other == Path::new("-"), "standard input"),
            (args.one_to_one, "--one-to-one"),
            (!args.keep.is_empty(), "--keep"),
            (!args.block.block.is_empty(), "--block"),
            (criteria.recall.is_some(), "--recall"),
            (matches!(config.device, Device::Gpu(_)), "--device gpu"),
            (args.threshold.to_f64() <= LOW_THRESHOLD, "so low a threshold"),
        ];
        if let Some((_, obstacle)) = obstacles.iter().find(|(applies, _)| *applies) {
            return Err(format!("{obstacle} cannot be streamed"));
        }

        let plan = Self { other, options: shards::scan_options(&args.input), criteria: shingles, score };
        if args.flag_for_streaming().is_none() && !plan.suits(text_bytes_of(&args.file)) {
            return Err("--memory is not given".to_owned());
        }
        Ok(plan)
    }

    /// Whether to stream so much text by default. By Jaccard, the join in memory can skip the common shingles.
    fn suits(&self, bytes: u64) -> bool {
        let is_large = bytes >= MIN_STREAMED_BYTES.max(text_bytes_of(self.other));
        is_large && (self.score == SetScore::Shared || !fits_in_memory(LOADED_BYTES_PER_BYTE * bytes))
    }

    /// If the pairs cannot be found, gives the error and the outputs back, since a join in memory may still succeed.
    pub(super) fn run(
        &self,
        job: &Job<'_>,
        corpus: &Corpus,
        outputs: Outputs,
    ) -> Result<Option<(CorpusError, Outputs)>, Failure> {
        if let Some(file) = &outputs.unmatched[0] {
            file.check_format(&corpus.formats())?;
            corpus.check_copy(file.format()).map_err(|error| job.failure(error))?;
        }
        let loading = job.loading();
        let text_options = loading.text_options(self.options.column.clone());
        let mut others = second_texts(loading.first, (self.other, &job.args.differences), &[], text_options)?;

        let monitor = Monitor::new(job.config, "joining", loading.name());
        let finding =
            monitor.control.part(if job.args.unmatched_left.is_some() { FINDING_SHARE } else { 1.0 });
        match corpus.find_pairs(&mut others, &self.options, self.criteria, self.score, &finding) {
            Ok(found) => self.write(job, corpus, &found, others, outputs, monitor).map(|()| None),
            Err(error) => Ok(Some((error, outputs))),
        }
    }

    fn write(
        &self,
        job: &Job<'_>,
        corpus: &Corpus,
        found: &Pairing<'_>,
        others: Texts,
        outputs: Outputs,
        monitor: Monitor<'_>,
    ) -> Result<(), Failure> {
        let Outputs { out, report, unmatched: [left_file, right_file], shards } = outputs;
        let mut left = monitor.announce(found.summary(), "inverted index");
        if self.score == SetScore::Jaccard {
            monitor.warn_of_empty_texts(found.summary());
        }
        let right = self.input_of(job, others)?;
        right_file.iter().try_for_each(|file| copy::check_format(&right, file))?;
        let summary = Summary::new(
            (&job.kernels, &BTreeSet::from([job.kernels.kind()])),
            (job.criteria.metric, job.criteria.threshold),
            (left.rows, right.rows()),
            monitor.began,
        );

        let mut tally = Tally::new(job, [left.rows, right.rows()]);
        for paired in found.rows() {
            let PairedRow { row, partners, .. } = paired.map_err(|error| job.failure(error))?;
            partners.into_iter().for_each(|(other, score)| tally.add(row.number, other, score));
        }
        write_unmatched(job, corpus, found, &tally, (left_file.as_ref(), shards.as_ref()), &monitor)?;
        left.warnings = monitor.finish();

        let has_ids = [left.id_column.is_some(), right.ids().is_some()];
        let mut results = Results::new(job.config, out, &columns(has_ids), &[], &[])?;
        let labels = list(job, found, &right, &tally, &mut results)?;

        left_file.into_iter().try_for_each(|file| results.commit_last(file))?;
        shards.into_iter().try_for_each(|shards| shards.commit_after(&mut results))?;
        if let Some(file) = right_file {
            tally.write_unmatched(job, (1, &right), file, &mut results)?;
        }
        let inputs = vec![left, right.describe()];
        if let Some(report) = report {
            let label = |side, row| if side == 0 { labels[&row].clone() } else { right.label(row) };
            report.write_text(&tally.page(job, &inputs, None, &label))?;
            results.commit_last(report)?;
        }
        results.finish_described(job.config, inputs, summary)
    }

    /// Says what the second file holds, as for a join in memory.
    fn input_of(&self, job: &Job<'_>, mut others: Texts) -> Result<Input, Failure> {
        let mut options = self.criteria.shingles;
        options.threads = job.config.threads;
        let rows = shingles(&others.texts, &options)
            .map_err(|error| Failure::new(Exit::Failed, format!("{}: {error}", self.other.display())))?;

        others.escape_nested();
        let input = Input::from_texts(job.config, self.other, others, rows, SHINGLES, Vec::new(), None);
        input.add_warnings(job.config, input.text_gaps.warnings());
        if self.score == SetScore::Jaccard {
            input.warn_of_zero_rows(job.config);
        }
        Ok(input)
    }
}

fn columns(has_ids: [bool; 2]) -> Vec<Column> {
    let ids = IDS.into_iter().zip(has_ids).filter_map(|(name, has_ids)| has_ids.then_some(name));
    COLUMNS.into_iter().chain(ids.chain(TEXTS).map(|name| Column::new(name, ColumnType::Text))).collect()
}

/// Lists the pairs. Returns the labels of the rows of the corpus that the report shows.
fn list(
    job: &Job<'_>,
    found: &Pairing<'_>,
    right: &Input,
    tally: &Tally,
    results: &mut Results<'_>,
) -> Result<HashMap<usize, String>, Failure> {
    let examples = tally.histogram.iter().flat_map(|histogram| histogram.examples());
    let mut labels: HashMap<usize, String> = examples.map(|[left, _]| (left, String::new())).collect();

    for paired in found.rows() {
        let PairedRow { row, partners, .. } = paired.map_err(|error| job.failure(error))?;
        let text = row.text.as_deref().unwrap_or_default();
        if let Some(shown) = labels.get_mut(&row.number) {
            *shown = label(row.number, row.id.as_deref(), text);
        }

        for (other, score) in partners {
            let [other_id, other_text] = [right.ids(), right.texts()].map(|all| all.map(|all| &*all[other]));
            let mut cells = vec![integer(row.number), integer(other), Cell::Float(score)];
            cells.extend(
                [row.id.as_deref(), other_id, Some(text), other_text].into_iter().flatten().map(Cell::Text),
            );
            results.push_complete(&cells)?;
        }
    }
    Ok(labels)
}

/// Writes the rows of the corpus that are in no pair, to a file or to shards.
fn write_unmatched(
    job: &Job<'_>,
    corpus: &Corpus,
    found: &Pairing<'_>,
    tally: &Tally,
    output: (Option<&Destination>, Option<&ShardFolder>),
    monitor: &Monitor<'_>,
) -> Result<(), Failure> {
    let failure = |error| job.failure(error);
    let is_matched = &tally.is_matched[0];
    let (warnings, name) = match output {
        (Some(file), _) => {
            let table = found.table().map_err(failure)?;
            let stays = Vec::from_iter(is_matched.iter().map(|is_matched| !is_matched));
            let reading = corpus.reading(&monitor.control);
            (file.write_table(&table, &stays, &reading)?, file.name())
        }
        (None, Some(shards)) => {
            let written =
                found.numbered().write_shards(&|row| !is_matched[row], &shards.folder, &monitor.control);
            (written.map_err(failure)?, shards.name())
        }
        (None, None) => return Ok(()),
    };

    monitor.add_warnings(&warnings);
    announce_unmatched(job, &monitor.path, is_matched.len() - tally.matched_rows(0).count(), &name);
    Ok(())
}
