//! Loads the one or two files of a comparison, as vectors, bits or texts, so that their rows have the same columns.

mod texts;
mod vectors;

use std::io;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};

use tensor_datasets::Terms;
use tensor_datasets::files::{BitLayout, Dialect, Extent, Narrowing, ReadOptions, files_of};
use tensor_datasets::tasks::RowMetric;
use tensor_kernels::Control;

pub(super) use self::texts::second_texts;
pub(super) use self::vectors::{check_dim, read_same_columns};
use super::comparison::MetricArg;
use super::flags::{InputArgs, SecondArgs, SetArgs};
use super::input::Input;
use crate::config::Config;
use crate::exit::{Exit, Failure, of_io};
use crate::resources::VectorPlan;

/// What the readers advise when memory is short.
pub(super) const ADVICE_TO_SPLIT: &str = "split the file";

/// What a command reads.
pub(super) struct Loading<'a> {
    pub(super) args: &'a InputArgs,
    pub(super) first: &'a Path,
    /// Further parts of the first table.
    pub(super) more_paths: &'a [PathBuf],
    pub(super) second: Option<(&'a Path, &'a SecondArgs)>,
    /// All paths of the second table, if it is that of `--against`.
    pub(super) against: &'a [PathBuf],
    /// The columns of `--block`, which are not vector components.
    pub(super) block: &'a [String],
    /// The default of `--terms`.
    pub(super) terms: Terms,
    /// See [`TermOptions::whole_numbers`](tensor_datasets::TermOptions::whole_numbers).
    pub(super) whole_numbers: bool,
    /// Whether a long column gets its [default weight](tensor_datasets::default_weights). For topics, a text should outweigh its title.
    pub(super) weighs_columns: bool,
    pub(super) shingles: Option<NonZeroUsize>,
    /// Whether texts are compared as they are, and so get neither terms nor shingles.
    pub(super) keeps_texts_plain: bool,
    /// Without `shingles`, whether the long texts are left to be compared by theirs. They get no terms.
    pub(super) shingles_long_texts: bool,
    /// Whether lists and objects become valid JSON for a result at once. The texts can then no longer be compared.
    pub(super) escapes_texts: bool,
    pub(super) bits: Option<BitLayout>,
    pub(super) narrowing: Narrowing,
    /// Where the vectors go, and the control of a bar that the caller shows.
    pub(super) plan: Option<(&'a VectorPlan, Option<&'a Control>)>,
}

impl<'a> Loading<'a> {
    pub(super) const fn new(args: &'a InputArgs, first: &'a Path, block: &'a [String]) -> Self {
        Self {
            args,
            first,
            more_paths: &[],
            second: None,
            against: &[],
            block,
            terms: Terms::Trigrams,
            whole_numbers: true,
            weighs_columns: true,
            shingles: None,
            keeps_texts_plain: false,
            shingles_long_texts: false,
            escapes_texts: true,
            bits: None,
            narrowing: Narrowing::Checked,
            plan: None,
        }
    }

    /// Unpacked rows are read as bits only for Hamming distances. By Jaccard any values count, also beside a sparse
    /// file.
    pub(super) fn with_sets(self, sets: &SetArgs, metric: MetricArg) -> Self {
        let unpacked = (metric == MetricArg::Hamming).then_some(BitLayout::Unpacked);
        Self {
            whole_numbers: !sets.split_numbers,
            shingles: sets.shingles,
            bits: sets.packed.then_some(BitLayout::Packed).or(unpacked),
            narrowing: RowMetric::from(metric).narrowing(),
            ..self
        }
    }

    pub(super) fn options(&self) -> ReadOptions {
        let mut options = self.args.vectors.options();
        options.bits = self.bits;
        options.narrow = true;
        options.narrowing = self.narrowing;
        options.dialect.more_paths = self.more_paths.to_vec();
        options
    }

    pub(super) fn name(&self) -> PathBuf {
        name_of(self.first, self.more_paths.len())
    }

    fn second_name(&self, path: &Path) -> PathBuf {
        name_of(path, self.against.len().saturating_sub(1))
    }

    /// That of the vectors of all tables, if it is known before they are read.
    pub(super) fn extent(&self) -> Option<Extent> {
        let own = Extent::of(self.first, &self.options())?;
        let Some((path, args)) = self.second else { return Some(own) };
        let mut options = self.options();
        options.id_column = None;
        options.column = args.query_column.clone().or(options.column);
        options.dialect = second_dialect(options.dialect, (path, args), self.against);
        Extent::of(path, &options).map(|other| own.beside(other))
    }

    /// The files that no output may replace.
    pub(super) fn paths(&self) -> Vec<&'a Path> {
        let more = self.more_paths.iter().map(PathBuf::as_path);
        std::iter::once(self.first).chain(more).chain(self.second.map(|(path, _)| path)).collect()
    }

    pub(super) fn load(&self, config: &Config) -> Result<(Input, Option<Input>), Failure> {
        if self.first == Path::new("-") && self.second.is_some_and(|(path, _)| path == self.first) {
            return Err(Failure::new(Exit::Usage, "only one of the two files can be standard input"));
        }
        let loaded = match self.args.texts(self.terms) {
            Some((column, terms)) => self.load_texts(config, column, terms),
            None => self.load_vectors(config),
        };
        loaded.map_err(|failure| self.with_own_encoding(failure))
    }

    /// `--encoding` applies to both files, so the remedy for one must not garble the other.
    fn with_own_encoding(&self, failure: Failure) -> Failure {
        let Some((second, _)) =
            self.second.filter(|&(second, _)| second != self.first && self.against.is_empty())
        else {
            return failure;
        };
        let Some(message) = failure.message().filter(|message| message.contains(" --encoding")) else {
            return failure;
        };
        let message = if message.starts_with(&format!("{}: ", second.display())) {
            message.replace(" --encoding", " --query-encoding")
        } else {
            format!("{message}; add --query-encoding utf-8 if {} is UTF-8", second.display())
        };
        Failure::new(failure.exit(), message)
    }
}

/// The name of a table that has so many `more` paths. It is then, like a pattern, no file that a copy could read again.
pub(super) fn name_of(first: &Path, more: usize) -> PathBuf {
    match more {
        0 => first.to_owned(),
        _ => format!("{} and {more} more", first.display()).into(),
    }
}

fn no_ids_warning(column: &str) -> String {
    format!("no id column `{column}`; --query-id-column names another")
}

/// The error of a scratch file.
pub(super) fn scratch_failure(error: &io::Error) -> Failure {
    Failure::new(of_io(error), format!("{error}; --scratch names another folder"))
}

fn second_dialect(mut dialect: Dialect, (path, own): (&Path, &SecondArgs), against: &[PathBuf]) -> Dialect {
    dialect.more_paths = against.iter().skip(1).cloned().collect();
    let inherited = dialect.sheet.filter(|_| extension(path).starts_with("xls"));
    dialect.sheet = own.query_sheet.clone().or(inherited);
    dialect.delimiter = own.query_delimiter.clone().or(dialect.delimiter);
    dialect.encoding = own.query_encoding.clone().or(dialect.encoding);
    dialect
}

/// The extension of a file or of its first part, in lower case and without that of a compression.
fn extension(path: &Path) -> String {
    let parts = files_of(path).unwrap_or_default().paths;
    let name = parts.first().map_or(path, |part| part).to_string_lossy().to_ascii_lowercase();
    name.rsplit('.').find(|part| !matches!(*part, "gz" | "zst" | "zstd")).unwrap_or_default().to_owned()
}
