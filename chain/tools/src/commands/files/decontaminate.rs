//! `decontaminate`: the input without the documents that contain a test item, and the list of those.

use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::time::Instant;

use clap::Args;
use tensor_datasets::files::{TextOptions, Texts, load_texts};
use tensor_datasets::tasks::corpus::{Corpus, FINDING_SHARE, ScanOptions};
use tensor_datasets::tasks::report::{Criterion, item_label};
use tensor_datasets::tasks::{
    self, ContainmentOptions, DEFAULT_CONTAINED_SHARE, DEFAULT_MIN_WORDS, Duplicates, TestItems,
};
use tensor_kernels::{Control, Threshold};

use super::flags::{DialectArgs, SecondArgs};
use super::input::Input;
use super::loading::second_texts;
use super::removal::{
    LoadedResult, Opened, Outputs, Partner, PlainComparison, Removal, RemovalArgs, Source, StreamedResult,
};
use super::shards::Monitor;
use crate::config::Config;
use crate::exit::{Exit, Failure};
use crate::progress::Progress;

/// The name of the input follows it.
const REPORT_TITLE: &str = "Test items in";

/// Arguments of `decontaminate`.
#[derive(Debug, Args)]
pub struct DecontaminateArgs {
    /// The test items, one in each row or line. Several files are read as one table.
    #[arg(long, value_name = "FILE", num_args = 1.., required = true)]
    against: Vec<PathBuf>,
    /// The columns of the documents, separated by commas [default: the only one].
    #[arg(long, value_name = "COLUMNS")]
    text: Option<String>,
    /// The columns of the test items, if they differ. The cells of a row form one item.
    #[arg(long, value_name = "COLUMNS")]
    against_column: Option<String>,
    /// Drop a document that has this share of an item's letters, in passages of --min-words.
    #[arg(long, value_name = "SHARE", default_value = DEFAULT_CONTAINED_SHARE, allow_hyphen_values = true)]
    threshold: Threshold,
    /// The fewest words in a passage. A shorter item is found only as a whole document.
    #[arg(long, value_name = "N", default_value_t = DEFAULT_MIN_WORDS, value_parser = crate::format::positive)]
    min_words: NonZeroUsize,
    #[command(flatten)]
    removal: RemovalArgs,
    /// A column of ids to add to the list.
    #[arg(long, value_name = "NAME", help_heading = "Input options")]
    id_column: Option<String>,
    /// Leave out the lines of the documents' JSON Lines that are not valid rows, with a warning.
    #[arg(long, help_heading = "Input options")]
    skip_bad_lines: bool,
    #[command(flatten, next_help_heading = "Input options")]
    dialect: DialectArgs,
}

/// A command line with its test items.
struct Job<'a> {
    args: &'a DecontaminateArgs,
    removal: Removal<'a>,
    items: TestItems,
    /// What they were read from.
    listed: Input,
}

pub(super) fn run(config: &Config, args: &DecontaminateArgs) -> Result<(), Failure> {
    let share = args.threshold.to_f64();
    if share <= 0.0 || share > 1.0 {
        let message = format!("--threshold {}: expected a share above 0 and at most 1", args.threshold);
        return Err(Failure::new(Exit::Usage, message));
    }
    if args.removal.files[0] == Path::new("-") && args.against[0] == Path::new("-") {
        return Err(Failure::new(Exit::Usage, "only one of the two files can be standard input"));
    }

    let mut dialect = args.dialect.dialect();
    dialect.skip_bad_lines = args.skip_bad_lines;
    let removal = Removal {
        config,
        args: &args.removal,
        against: &args.against,
        dialect,
        partner: Partner::Item,
        has_texts: true,
    };
    let Opened { mut outputs, corpus, mut obstacle } = removal.open(None)?;
    let job = Job::new(args, removal)?;

    if let Some(corpus) = &corpus {
        let Some((reason, unused)) = job.stream(corpus, outputs)? else { return Ok(()) };
        obstacle = Some(reason);
        outputs = unused;
    }
    job.removal.warn_of_unused_flag(obstacle.unwrap_or_default());
    job.run_in_memory(outputs)
}

impl DecontaminateArgs {
    fn text_options(&self) -> TextOptions {
        let mut options = TextOptions::default();
        options.column.clone_from(&self.text);
        options.id_column.clone_from(&self.id_column);
        options.dialect = self.dialect.dialect();
        options
    }
}

impl<'a> Job<'a> {
    /// Reads the test items. No line of theirs is skipped, since that item would leak.
    fn new(args: &'a DecontaminateArgs, removal: Removal<'a>) -> Result<Self, Failure> {
        let config = removal.config;
        let differences =
            SecondArgs { query_text: args.against_column.clone().map(Some), ..SecondArgs::default() };
        let second = (&*args.against[0], &differences);
        let texts = second_texts(&args.removal.files[0], second, &args.against, args.text_options())?;
        let mut listed = Input::from_plain_texts(config, &removal.name_of_against(), texts)?;

        let options = ContainmentOptions { threshold: args.threshold, min_words: args.min_words };
        let items = TestItems::new(listed.texts().unwrap_or_default(), options, &Control::new());
        let items = items.map_err(listed.too_large())?;
        if items.are_all_empty() {
            return Err(
                listed.failure("no test item has a letter or a digit; --against-column names their column")
            );
        }
        listed.add_warnings(config, items.warnings());
        listed.texts.iter_mut().for_each(Texts::escape_nested);
        Ok(Self { args, removal, items, listed })
    }

    fn summary(&self, began: Instant) -> PlainComparison {
        PlainComparison::of_items(self.items.count(), self.args.threshold.to_f64(), began)
    }

    /// If the job has to run in memory after all, returns the reason and the outputs.
    fn stream(&self, corpus: &Corpus, outputs: Outputs) -> Result<Option<(String, Outputs)>, Failure> {
        let Self { args, removal, items, listed } = self;
        outputs.kept.check_streamable(corpus)?;
        let mut options = removal.with_labels(ScanOptions::default());
        options.column.clone_from(&args.text);
        options.id_column.clone_from(&args.id_column);

        let monitor = Monitor::new(removal.config, "decontaminating", removal.name());
        let texts = (listed.texts().unwrap_or_default(), listed.ids());
        let found =
            match corpus.find_contaminated(items, texts, &options, &monitor.control.part(FINDING_SHARE)) {
                Ok(found) => found,
                Err(error) => return Ok(Some((removal.reason_to_use_memory(error)?, outputs))),
            };

        let summary = self.summary(monitor.began);
        let inputs = vec![monitor.announce(found.summary(), "passages"), listed.describe()];
        let result = StreamedResult { corpus, found: &found, inputs, title: REPORT_TITLE };
        removal.finish_streamed(result, outputs, monitor, summary).map(|()| None)
    }

    fn run_in_memory(&self, outputs: Outputs) -> Result<(), Failure> {
        let Self { args, removal, items, listed } = self;
        let config = removal.config;
        let mut options = args.text_options();
        options.dialect = removal.dialect.clone();
        options.dialect.more_paths = args.removal.files[1..].to_vec();
        let progress = Progress::spinner(config, "reading");
        let texts =
            load_texts(&args.removal.files[0], &options).map_err(|error| error.with_advice_to_skip())?;
        drop(progress);
        let mut input = Input::from_plain_texts(config, &removal.name(), texts)?;
        outputs.kept.check_format(&input)?;

        let began = Instant::now();
        let control = Control::new();
        let progress = Progress::of_control(config, "decontaminating", &control);
        let documents = input.texts().unwrap_or_default();
        let found = tasks::contaminated(documents, items, config.threads, &control.part(FINDING_SHARE));
        let found = found.map_err(input.too_large())?;
        let summary = self.summary(began);
        input.texts.iter_mut().for_each(Texts::escape_nested);

        if let Some(report) = &outputs.report {
            report.write_text(&self.page(&input, &found))?;
        }
        let own = removal.write_loaded((&input, None), &found, &outputs, &control)?;
        drop(progress);
        let against = Some(Source { input: listed, shards: None });
        let result = LoadedResult {
            own,
            against,
            duplicates: &found,
            nearest: None,
            score: &Duplicates::score_of_pair,
        };
        removal.finish_loaded(&result, outputs, summary)
    }

    fn page(&self, input: &Input, found: &Duplicates) -> String {
        let documents = input.texts().unwrap_or_default();
        let item_texts = self.listed.texts().unwrap_or_default();
        let label = |row: usize| match row.checked_sub(input.rows()) {
            Some(item) => item_label(item, self.listed.ids().map(|ids| &*ids[item]), &item_texts[item]),
            None => input
                .label_with(row, &self.items.excerpt(&documents[row], found.kept_for(row) - input.rows())),
        };
        let report = found.report(Criterion::Contains(self.args.threshold), None);
        report.to_page(&format!("{REPORT_TITLE} {}", input.path.display()), &label)
    }
}
