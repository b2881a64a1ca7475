//! `pairs` on one or two files that are loaded.

use tensor_datasets::tasks::corpus::Corpus;
use tensor_datasets::tasks::report::Histogram;
use tensor_datasets::tasks::{self, Links, LongTexts, Tables};
use tensor_kernels::{Control, ScoredPair};

use super::outputs::{Outputs, Tally, announce_unmatched};
use super::{COLUMNS, IDS, Job, TEXTS, groups};
use crate::commands::files::comparison::Comparison;
use crate::commands::files::copy;
use crate::commands::files::input::Input;
use crate::commands::files::labels::Labels;
use crate::commands::files::results::{Results, ScoredRow, Side};
use crate::commands::files::shards::{NUMBERING_SHARE, ShardFolder};
use crate::exit::Failure;
use crate::progress::Progress;

/// The `corpus` is needed to write shards.
pub(super) fn run(job: &Job<'_>, corpus: Option<&Corpus>, outputs: Outputs) -> Result<(), Failure> {
    let (mut left, right) = job.loading().load(job.config)?;
    let long_texts = if job.args.groups { groups::prepare_texts(job, &mut left)? } else { None };
    compare(job, (&left, right.as_ref()), long_texts.as_ref(), corpus, outputs)?;
    std::iter::once(left).chain(right).for_each(Input::drop_at_exit);
    Ok(())
}

fn compare(
    job: &Job<'_>,
    (left, right): (&Input, Option<&Input>),
    long_texts: Option<&LongTexts>,
    corpus: Option<&Corpus>,
    outputs: Outputs,
) -> Result<(), Failure> {
    let &Job { config, args, criteria, .. } = job;
    let Outputs { out, report, unmatched, shards } = outputs;
    let inputs: Vec<_> = std::iter::once(left).chain(right).collect();
    let blocks =
        args.block.for_pairs(config, left, right.map(|input| (input, &*args.differences.query_block)))?;
    if criteria.recall.is_some() {
        inputs.iter().for_each(|input| input.warn_of_random_access(config));
    }

    let searched = right.unwrap_or(left);
    if args.groups {
        return groups::run(job, left, long_texts, &blocks, [out, report]);
    }

    let left_labels = Labels::choose(left, args.label.as_deref(), report.is_some())?;
    let sides =
        [(0, left), (1, searched)].map(|(at, input)| Side { column: at, names: [IDS[at], TEXTS[at]], input });
    let mut results = Results::new(config, out, &COLUMNS, &sides, &args.keep)?;
    for (side, file) in sides.iter().zip(&unmatched) {
        file.iter().try_for_each(|file| copy::check_format(side.input, file))?;
    }

    let mut tally = Tally::new(job, sides.map(|side| side.input.rows()));
    let mut emit = |ScoredPair { left, right, score }| {
        tally.add(left as usize, right as usize, score);
        results.push_scored(ScoredRow { numbers: [left, right, 0], score })
    };
    let too_many =
        |_| left.failure("--one-to-one: the pairs do not fit in memory; choose a stricter threshold");

    let comparison =
        Comparison::new(config, &job.kernels, "joining", criteria, searched, right.map(|_| left));
    let options = criteria.pair_options(args.threshold);
    let tables = Tables { first: left.view(), second: right.map(Input::view), blocks: Some(&blocks) };
    let mut links = args.one_to_one.then(Links::default);
    let outcome = tasks::pairs(&comparison.kernels, &comparison, tables, &options, &mut |found| {
        found.iter().try_for_each(|&pair| match &mut links {
            Some(links) => links.push(pair).map_err(too_many),
            None => emit(pair),
        })
    })?;
    let threads = tensor_kernels::Threads::from_count(job.kernels.threads());
    links.unwrap_or_default().one_to_one(options.metric, threads).into_iter().try_for_each(emit)?;
    let summary = comparison.conclude(&outcome);

    if let Some((shards, corpus)) = shards.zip(corpus) {
        write_shards(job, left, corpus, &tally, &shards)?;
        shards.commit_after(&mut results)?;
    }
    for (side, file) in sides.iter().zip(unmatched) {
        let Some(file) = file else { continue };
        tally.write_unmatched(job, (side.column, side.input), file, &mut results)?;
    }
    if let Some(report) = report {
        let described = Vec::from_iter(inputs.iter().map(|input| input.describe()));
        let shown =
            |side: usize| tally.histogram.iter().flat_map(Histogram::examples).map(move |pair| pair[side]);
        let right_labels = Labels::of_second(searched, args.label.as_deref(), true)?;
        let labels = [left_labels.read(shown(0))?, right_labels.read(shown(1))?];
        report.write_text(
            &tally.page(job, &described, summary.recall, &|side, row| labels[side][&row].clone()),
        )?;
        results.commit_last(report)?;
    }
    results.finish(config, &inputs, summary)
}

fn write_shards(
    job: &Job<'_>,
    input: &Input,
    corpus: &Corpus,
    tally: &Tally,
    shards: &ShardFolder,
) -> Result<(), Failure> {
    let control = Control::new();
    let progress = Progress::of_control(job.config, "writing", &control);
    let stays = copy::staying_rows(input, tally.matched_rows(0))?;
    let numbered = corpus.number_rows(stays.len(), &control.part(NUMBERING_SHARE));
    let warnings =
        numbered.and_then(|numbered| numbered.write_shards(&|row| stays[row], &shards.folder, &control));
    drop(progress);

    input.add_warnings(job.config, warnings.map_err(|error| job.failure(error))?);
    announce_unmatched(job, &input.path, stays.len() - tally.matched_rows(0).count(), &shards.name());
    Ok(())
}
