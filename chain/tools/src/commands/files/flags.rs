//! The flags that say what to read from a data file. `loading` acts on them.

use std::num::NonZeroUsize;
use std::path::PathBuf;

use clap::{Args, ValueEnum};
use tensor_datasets::Terms;
use tensor_datasets::files::{Dialect, IdSpelling, PartOrder, ReadOptions};

/// What a file does not say about itself.
#[derive(Debug, Args)]
pub struct DialectArgs {
    /// The encoding of a text file, such as windows-1252 or shift_jis [default: UTF-8, or by its byte order mark].
    #[arg(long, value_name = "NAME")]
    encoding: Option<String>,
    /// In CSV and TSV, read " as an ordinary character.
    #[arg(long)]
    no_quotes: bool,
    /// The sheet of an Excel file [default: the first visible one].
    #[arg(long, value_name = "NAME")]
    sheet: Option<String>,
    /// The character between the cells of CSV, or `tab` [default: found from the content].
    #[arg(long, value_name = "CHAR")]
    delimiter: Option<String>,
    /// Spell ids from Arrow and Excel as this release did.
    #[arg(long, value_name = "RELEASE")]
    id_spelling: Option<IdSpellingArg>,
    /// The order of the files of a folder or a pattern. In natural order, 2 comes before 10 [default: natural].
    #[arg(long, value_name = "ORDER")]
    part_order: Option<PartOrderArg>,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum IdSpellingArg {
    #[value(name = "0.1.2")]
    V0_1_2,
    #[value(name = "0.1.3")]
    V0_1_3,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum PartOrderArg {
    Natural,
    Alphabetical,
}

impl DialectArgs {
    pub fn dialect(&self) -> Dialect {
        let mut dialect = Dialect::default();
        dialect.encoding.clone_from(&self.encoding);
        dialect.sheet.clone_from(&self.sheet);
        dialect.no_quotes = self.no_quotes;
        dialect.delimiter.clone_from(&self.delimiter);
        dialect.id_spelling = self.id_spelling.map(|spelling| match spelling {
            IdSpellingArg::V0_1_2 => IdSpelling::V0_1_2,
            IdSpellingArg::V0_1_3 => IdSpelling::V0_1_3,
        });
        dialect.part_order = self.part_order.map(|order| match order {
            PartOrderArg::Natural => PartOrder::Natural,
            PartOrderArg::Alphabetical => PartOrder::Alphabetical,
        });
        dialect
    }
}

/// Where the vectors are within a file.
#[derive(Debug, Args)]
#[command(next_help_heading = "Input options")]
pub struct ColumnArgs {
    /// The column or array that holds the vectors, if the file has several.
    #[arg(long, value_name = "NAME", conflicts_with = "columns")]
    column: Option<String>,
    /// The numeric columns that form the vectors, separated by commas.
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    columns: Vec<String>,
    /// A column of ids to add to the result.
    #[arg(long, value_name = "NAME")]
    id_column: Option<String>,
    #[command(flatten)]
    dialect: DialectArgs,
}

impl ColumnArgs {
    pub fn options(&self) -> ReadOptions {
        let mut options = ReadOptions::default();
        options.column.clone_from(&self.column);
        options.columns.clone_from(&self.columns);
        options.id_column.clone_from(&self.id_column);
        options.dialect = self.dialect.dialect();
        options
    }
}

/// Where the vectors are, and how they are cleaned.
#[derive(Debug, Args)]
#[command(next_help_heading = "Input options")]
pub(super) struct VectorArgs {
    #[command(flatten)]
    columns: ColumnArgs,
    /// Leave out rows with a missing value. The others keep their numbers.
    #[arg(long)]
    skip_missing: bool,
    /// Leave out the lines of JSON Lines that are not valid rows, with a warning. They get no row numbers.
    #[arg(long)]
    skip_bad_lines: bool,
    /// Give each column the mean 0 and the standard deviation 1. A second file is scaled as the first.
    #[arg(long)]
    standardize: bool,
}

impl VectorArgs {
    pub(super) fn options(&self) -> ReadOptions {
        let mut options = self.columns.options();
        options.skip_missing = self.skip_missing;
        options.standardize = self.standardize;
        options.dialect.skip_bad_lines = self.skip_bad_lines;
        options
    }
}

/// What texts are split into.
#[derive(Debug, Clone, Copy, ValueEnum)]
enum TermsArg {
    /// Character 3-grams, for names; they tolerate misspellings.
    Trigrams,
    /// Words, for longer texts.
    Words,
}

/// Vectors, texts or sets.
#[derive(Debug, Args)]
#[command(next_help_heading = "Input options")]
#[command(group = clap::ArgGroup::new("words").conflicts_with_all(["column", "columns", "skip_missing", "standardize"]))]
#[expect(clippy::option_option, reason = "clap's type for a flag whose value is optional")]
pub(super) struct InputArgs {
    #[command(flatten)]
    pub(super) vectors: VectorArgs,
    /// Compare the texts in these columns, separated by commas, by TF-IDF. Without COLUMNS: the only column, or the
    /// lines of a .txt.
    #[arg(long, value_name = "COLUMNS", group = "words")]
    text: Option<Option<String>>,
    /// What --text compares [default: trigrams; words for kmeans; in dedupe, --shingles 5 for chats and long texts].
    #[arg(long, requires = "text", conflicts_with = "sets")]
    terms: Option<TermsArg>,
    /// How many times the terms of each --text column count, separated by commas [default: 1, and less for a long column
    /// after the first].
    #[arg(long, value_name = "WEIGHTS", value_delimiter = ',', requires = "text", conflicts_with = "sets")]
    pub(super) text_weights: Vec<f32>,
    /// Leave out filler words: those in this .txt file or, without FILE, English ones such as "the" and "of".
    #[arg(long, value_name = "FILE", requires = "text", conflicts_with = "sets")]
    pub(super) stop_words: Option<Option<PathBuf>>,
    /// Compare the lists of tags or ids in this column as sets, such as [1, 5] or "red;blue".
    #[arg(long, value_name = "COLUMN", group = "words")]
    sets: Option<Option<String>>,
    /// Ignore accents, so that Müller equals Muller.
    #[arg(long, requires = "words")]
    pub(super) fold_accents: bool,
}

impl InputArgs {
    /// With `--text` or `--sets`, the column and what it is split into.
    pub(super) fn texts(&self, default: Terms) -> Option<(Option<String>, Terms)> {
        let terms = match self.terms {
            Some(TermsArg::Trigrams) => Terms::Trigrams,
            Some(TermsArg::Words) => Terms::Words,
            None => default,
        };
        self.text
            .clone()
            .map(|column| (column, terms))
            .or(self.sets.clone().map(|column| (column, Terms::Items)))
    }

    /// Whether texts are compared, and no flag says that it is by their terms.
    pub(super) const fn leaves_score_open(&self) -> bool {
        self.text.is_some()
            && self.terms.is_none()
            && self.text_weights.is_empty()
            && self.stop_words.is_none()
    }

    pub(super) const fn reads_words(&self) -> bool {
        self.text.is_some() || self.sets.is_some()
    }

    pub(super) const fn reads_sets(&self) -> bool {
        self.sets.is_some()
    }

    /// Each flag that changes the rows before they are compared, with whether it was given.
    pub(super) const fn transforming_flags(&self) -> [(&'static str, bool); 6] {
        [
            ("--terms", self.terms.is_some()),
            ("--text-weights", !self.text_weights.is_empty()),
            ("--stop-words", self.stop_words.is_some()),
            ("--sets", self.sets.is_some()),
            ("--fold-accents", self.fold_accents),
            ("--standardize", self.vectors.standardize),
        ]
    }
}

/// The ways of reading rows that only `search`, `pairs` and `dedupe` have.
#[derive(Debug, Args)]
#[command(next_help_heading = "Input options")]
pub(super) struct SetArgs {
    /// Ignore signs and the punctuation in numbers: 555.12 equals 555-12.
    #[arg(long, requires = "text")]
    #[arg(conflicts_with_all = ["sets", "shingles", "packed", "column", "columns", "skip_missing", "standardize"])]
    pub(super) split_numbers: bool,
    /// With --text, compare the sets of all runs of N words instead, such as 5 for near-duplicate articles.
    #[arg(long, value_name = "N", value_parser = crate::format::positive, requires = "text")]
    #[arg(conflicts_with_all = ["terms", "sets", "packed", "column", "columns", "skip_missing", "standardize"])]
    #[arg(conflicts_with_all = ["text_weights", "stop_words"])]
    pub(super) shingles: Option<NonZeroUsize>,
    /// Read each uint8 as eight bits, as numpy.packbits gives them. Needs --metric hamming or jaccard.
    #[arg(long, conflicts_with_all = ["words", "terms", "fold_accents", "standardize"])]
    pub(super) packed: bool,
}

/// What differs in the second file of `search` and `pairs`.
#[derive(Debug, Default, Args)]
#[command(next_help_heading = "Options for a second file that differs")]
#[expect(clippy::option_option, reason = "clap's type for a flag whose value is optional")]
pub(super) struct SecondArgs {
    /// Its --column.
    #[arg(long, value_name = "NAME", conflicts_with_all = ["query_columns", "words"], requires = "second")]
    pub(super) query_column: Option<String>,
    /// Its --columns.
    #[arg(long, value_name = "NAMES", value_delimiter = ',', conflicts_with = "words", requires = "second")]
    pub(super) query_columns: Vec<String>,
    /// Its --id-column.
    #[arg(long, value_name = "NAME", requires = "second")]
    pub(super) query_id_column: Option<String>,
    /// Its --text or --sets.
    #[arg(long, value_name = "COLUMNS", requires_all = ["words", "second"])]
    pub(super) query_text: Option<Option<String>>,
    /// Its --block.
    #[arg(long, value_name = "COLUMNS", value_delimiter = ',', requires_all = ["block", "second"])]
    pub(super) query_block: Vec<String>,
    /// Its --encoding.
    #[arg(long, value_name = "NAME", requires = "second")]
    pub(super) query_encoding: Option<String>,
    /// Its --delimiter.
    #[arg(long, value_name = "CHAR", requires = "second")]
    pub(super) query_delimiter: Option<String>,
    /// Its --sheet.
    #[arg(long, value_name = "NAME", requires = "second")]
    pub(super) query_sheet: Option<String>,
}

impl SecondArgs {
    /// Overrides the options where the queries are the only data file.
    pub(super) fn apply(&self, options: &mut ReadOptions) {
        if self.query_column.is_some() || !self.query_columns.is_empty() {
            options.column.clone_from(&self.query_column);
            options.columns.clone_from(&self.query_columns);
        }
        options.id_column = self.query_id_column.clone().or(options.id_column.take());
        options.dialect.encoding = self.query_encoding.clone().or(options.dialect.encoding.take());
        options.dialect.delimiter = self.query_delimiter.clone().or(options.dialect.delimiter.take());
        options.dialect.sheet = self.query_sheet.clone().or(options.dialect.sheet.take());
    }
}
