//! `dedupe` on an input that is loaded as one table. Dense vectors may lie in a scratch file.

use tensor_datasets::files::Texts;
use tensor_datasets::tasks::corpus::Corpus;
use tensor_datasets::tasks::report::Criterion;
use tensor_datasets::tasks::{self, Duplicates, Limits};
use tensor_kernels::Control;

use super::Job;
use super::compared::{Compared, Found};
use crate::commands::files::input::Input;
use crate::commands::files::labels::Labels;
use crate::commands::files::loading::{ADVICE_TO_SPLIT, Loading};
use crate::commands::files::removal::{LoadedResult, Outputs, Source};
use crate::config::Config;
use crate::exit::{Exit, Failure};
use crate::notice;
use crate::progress::Progress;
use crate::resources::{JOINING_SHARE, READING_SHARE, Shortage};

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
    // Splitting would miss the duplicates across the pieces.
    dedupe(job, corpus, outputs, reason).map_err(|failure| match failure.message() {
        Some(message) if message.contains(ADVICE_TO_SPLIT) && job.compares_vectors() => Failure::new(
            failure.exit(),
            message.replace(ADVICE_TO_SPLIT, "with a small --memory, dense vectors go to a scratch file"),
        ),
        Some(message) if message.contains(ADVICE_TO_SPLIT) => {
            let message = message.replace(ADVICE_TO_SPLIT, "provide more memory");
            Failure::new(
                failure.exit(),
                format!("{message}; the comparison runs in memory, because {reason}"),
            )
        }
        _ => failure,
    })
}

fn dedupe(job: &Job<'_>, corpus: Option<&Corpus>, outputs: Outputs, reason: &str) -> Result<(), Failure> {
    let Job { config, args, removal, .. } = job;
    let mut steps = Steps { config, whole: None };
    let (mut input, mut older, limits) = load(job, &mut steps, reason)?;
    check_few_columns(job, &input)?;
    outputs.kept.check_format(&input)?;
    // A wrong name must not wait for the comparison.
    Labels::choose(&input, args.label.as_deref(), false)?;

    let compared = Compared::new(job, &input, older.as_ref())?;
    let (control, progress) = steps.next("joining", JOINING_SHARE);
    let Found { duplicates, nearest, criterion, summary } = compared.find(&limits, &control)?;
    drop((compared, progress));
    for table in std::iter::once(&mut input).chain(&mut older) {
        table.texts.iter_mut().for_each(Texts::escape_nested);
    }

    if let Some(report) = &outputs.report {
        let labels = Labels::choose(&input, args.label.as_deref(), true)?;
        let of_older = older.as_ref().map(|older| Labels::of_second(older, args.label.as_deref(), true));
        let examples = duplicates.report(criterion, Some(input.view()));
        report.write_text(&labels.duplicates_page(&examples, of_older.transpose()?.as_ref())?)?;
    }
    let (control, progress) = steps.next("writing", 1.0);
    let own = removal.write_loaded((&input, corpus), &duplicates, &outputs, &control)?;
    drop((progress, steps));

    let names_older_shards = older.is_some() && args.removal.removed_shards;
    let older_corpus = if names_older_shards { removal.open_older()?.ok() } else { None };
    let against = older.as_ref().map(|older| {
        let shards =
            older_corpus.as_ref().map(|corpus| corpus.number_rows(older.rows_in_file(), &Control::new()));
        shards.transpose().map(|shards| Source { input: older, shards })
    });
    let score = |of: &Duplicates, row: usize| match criterion {
        Criterion::Near(metric, _) => of.score(row, input.view(), metric),
        _ => of.score_of_pair(row),
    };
    let against = against.transpose().map_err(|error| removal.failure(error))?;
    let result =
        LoadedResult { own, against, duplicates: &duplicates, nearest: nearest.as_ref(), score: &score };
    removal.finish_loaded(&result, outputs, summary)?;
    drop(result);

    input.drop_at_exit();
    Ok(())
}

/// Refuses to drop rows for a few numeric columns, by a rule that nobody chose.
fn check_few_columns(job: &Job<'_>, input: &Input) -> Result<(), Failure> {
    let Some(reason) = tasks::why_metric_is_needed(input.columns.len()).filter(|_| input.texts().is_none())
    else {
        return Ok(());
    };
    let options = job.args.input.vectors.options();
    let message = match job.near {
        Some(_) if job.args.metric.is_none() => format!(
            "{reason}; choose --metric l2 with the largest distance as --threshold, perhaps with --standardize, or \
             --metric cosine"
        ),
        None if options.columns.is_empty() && options.column.is_none() => {
            "name the columns that must be equal, with --text or for numbers with --columns".to_owned()
        }
        _ => return Ok(()),
    };
    Err(Failure::new(Exit::Usage, format!("{}: {message}", input.path.display())))
}

/// Reads the input and the older table, and says what their joins may use.
fn load(
    job: &Job<'_>,
    steps: &mut Steps<'_>,
    reason: &str,
) -> Result<(Input, Option<Input>, Limits), Failure> {
    let Job { config, removal, .. } = job;
    let loading = job.loading();
    if !job.compares_vectors() {
        removal.warn_of_unused_flag(reason);
        let (input, older) = loading.load(config)?;
        return Ok((input, older, Limits::default()));
    }

    let extent = loading.extent();
    let plan =
        removal.with_request(|request| request.plan_vectors(extent))?.map_err(|shortage| match shortage {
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
    let (input, older) = Loading { plan: Some((&plan, reading.as_ref())), ..loading }.load(config)?;
    reading.inspect(Control::finish);
    if input.view().dense().is_none() {
        removal.warn_of_unused_flag(reason);
    }

    let tables = || std::iter::once(&input).chain(&older);
    let is_mapped = tables().any(Input::is_mapped);
    let (limits, warning) = plan.limits(&Vec::from_iter(tables().map(Input::view)), is_mapped, input.ids());
    input.add_warnings(config, warning);
    let place = if is_mapped { "mapped" } else { "in memory" };
    let cells = limits.spill.as_ref().map(|folder| format!("; cells spill to {}", folder.display()));
    notice::detail(config, format_args!("the rows are {place}{}", cells.unwrap_or_default()));
    Ok((input, older, limits))
}
