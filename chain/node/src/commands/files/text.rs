//! `--text`: loads the files of `search` and `pairs` as texts, and turns them into TF-IDF rows.

use std::path::Path;

use clap::{Args, ValueEnum};
use tensor_datasets::files::{TextOptions, Texts, fits_in_memory, load_texts};
use tensor_datasets::{Terms, tfidf};

use super::input::{ColumnArgs, Input, SecondColumnArgs};
use crate::config::Config;
use crate::exit::{Exit, Failure};
use crate::progress::Progress;

/// A byte of text gives at most one stored value of 8 bytes, in lists that double as they grow.
const BYTES_PER_TEXT_BYTE: u64 = 16;

/// What texts are split into.
#[derive(Debug, Clone, Copy, ValueEnum)]
enum TermsArg {
    /// Character 3-grams, for names; they tolerate misspellings.
    Trigrams,
    /// Words, for longer texts.
    Words,
}

/// Flags that select the data within the one or two files of `search` and `pairs`.
#[derive(Debug, Args)]
#[command(next_help_heading = "Input options")]
#[expect(clippy::option_option, reason = "clap's type for a flag whose value is optional")]
pub(super) struct InputArgs {
    #[command(flatten)]
    columns: ColumnArgs,
    #[command(flatten)]
    second_columns: SecondColumnArgs,
    /// Compare the texts in this column, by TF-IDF. Without COLUMN: the only column, or the lines of a .txt.
    #[arg(long, value_name = "COLUMN", conflicts_with_all = ["column", "columns", "query_column", "query_columns"])]
    text: Option<Option<String>>,
    /// --text for the second file, if it differs.
    #[arg(long, value_name = "COLUMN", requires_all = ["text", "second"])]
    query_text: Option<Option<String>>,
    /// What --text compares [default: trigrams].
    #[arg(long, requires = "text")]
    terms: Option<TermsArg>,
}

impl InputArgs {
    /// Loads the first file and, if there is one, the second.
    pub(super) fn load(
        &self,
        config: &Config,
        first: &Path,
        second: Option<&Path>,
    ) -> Result<(Input, Option<Input>), Failure> {
        let Some(column) = &self.text else {
            let first = Input::load(config, first, &self.columns)?;
            let load = |path| first.load_second(config, path, &self.columns, &self.second_columns);
            let second = second.map(load).transpose()?;
            return Ok((first, second));
        };
        let progress = Progress::spinner(config, "reading");
        let mut options = TextOptions::default();
        options.column.clone_from(column);
        options.id_column.clone_from(&self.columns.id_column);
        let mut files = vec![(first, load_texts(first, &options)?)];
        if let Some(second) = second {
            files.push((second, self.second_texts(first, second, options)?));
        }
        let lists: Vec<&[String]> = files.iter().map(|(_, found)| found.texts.as_slice()).collect();
        let bytes: usize = lists.iter().copied().flatten().map(|text| text.len() + 1).sum();
        if !fits_in_memory(bytes as u64 * BYTES_PER_TEXT_BYTE) {
            return Err(Failure::new(Exit::Failed, "not enough memory for the TF-IDF rows; split the files"));
        }
        let (terms, name) = match self.terms {
            Some(TermsArg::Words) => (Terms::Words, "words"),
            Some(TermsArg::Trigrams) | None => (Terms::Trigrams, "trigrams"),
        };
        let rows = tfidf(&lists, terms)?;
        drop(progress);
        let input = |((path, found), rows)| Input::from_texts(config, path, found, rows, name);
        let mut inputs: Vec<Input> = files.into_iter().zip(rows).map(input).collect();
        Ok((inputs.remove(0), inputs.pop()))
    }

    /// The `options` of the first file apply to the second, unless it has its own or is a list of lines.
    fn second_texts(&self, first: &Path, path: &Path, mut options: TextOptions) -> Result<Texts, Failure> {
        if is_txt(path) && !is_txt(first) {
            options = TextOptions::default();
        }
        options.column = self.query_text.clone().unwrap_or(options.column);
        let own_ids = &self.second_columns.query_id_column;
        let inherited_ids = options.id_column.clone().filter(|_| own_ids.is_none());
        options.id_column = own_ids.clone().or(options.id_column);
        let found = match (load_texts(path, &options), inherited_ids) {
            // Queries often have no ids. If something else was wrong, the second attempt fails too.
            (Err(error), Some(column)) if error.is_usage() => {
                options.id_column = None;
                load_texts(path, &options).map(|mut found| {
                    found.warnings.push(format!("no id column `{column}`; --query-id-column names another"));
                    found
                })
            }
            (found, _) => found,
        };
        found.map_err(|error| match error.is_usage() && self.query_text.is_none() {
            true => Failure::new(Exit::Usage, format!("{error}; --query-text names this file's column")),
            false => error.into(),
        })
    }
}

fn is_txt(path: &Path) -> bool {
    path.to_string_lossy().to_ascii_lowercase().trim_end_matches(".gz").rsplit('.').next() == Some("txt")
}
