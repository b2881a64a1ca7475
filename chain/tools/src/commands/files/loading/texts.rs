//! Loads texts, and turns those of both files into rows with the same terms or shingles.

use std::io;
use std::path::{Path, PathBuf};

use tensor_datasets::files::{LoadError, ReadOptions, TextOptions, Texts, fits_in_memory, load_texts};
use tensor_datasets::{
    ENGLISH_STOP_WORDS, ShingleOptions, TermOptions, Terms, TextRows, TextTable, default_weights,
    shingles_to_compare, text_warnings,
};
use tensor_kernels::Control;

use super::{Loading, extension, no_ids_warning, second_dialect};
use crate::commands::files::flags::SecondArgs;
use crate::commands::files::input::{Input, SHINGLES};
use crate::config::Config;
use crate::exit::{Exit, Failure};
use crate::format::counted;
use crate::progress::Progress;

impl Loading<'_> {
    pub(in crate::commands::files) fn text_options(&self, column: Option<String>) -> TextOptions {
        let ReadOptions { id_column, dialect, .. } = self.options();
        let mut options = TextOptions::default();
        options.column = column;
        options.id_column = id_column;
        options.dialect = dialect;
        options.keeps_spaces = self.keeps_texts_plain;
        options
    }

    pub(super) fn load_texts(
        &self,
        config: &Config,
        column: Option<String>,
        terms: Terms,
    ) -> Result<(Input, Option<Input>), Failure> {
        let progress = Progress::spinner(config, "reading");
        let mut options = self.text_options(column);
        options.threads = config.threads;

        let named = |error: LoadError| match Failure::from(error.with_advice_to_skip()) {
            // The reader knows only one flag.
            failure if terms == Terms::Items => Failure::new(
                failure.exit(),
                failure
                    .message()
                    .unwrap_or_default()
                    .replace("--text", "--sets")
                    .replace("of texts", "of lists"),
            ),
            failure => failure,
        };
        let name = self.name();
        let second_name = self.second.map(|(path, _)| self.second_name(path));
        let mut files = vec![(name.as_path(), load_texts(self.first, &options).map_err(named)?)];
        if let Some((second, name)) = self.second.zip(second_name.as_deref()) {
            files.push((name, second_texts(self.first, second, self.against, options)?));
        }
        if self.keeps_texts_plain {
            drop(progress);
            let input = |(path, found)| Input::from_plain_texts(config, path, found);
            let mut inputs = files.into_iter().map(input).collect::<Result<Vec<_>, _>>()?;
            return Ok((inputs.remove(0), inputs.pop()));
        }
        if let [(_, first), (_, second)] = &mut *files {
            second.align_with(first);
        }

        let is_long = files.iter().map(|(_, found)| self.long_rows(found)).collect::<Result<Vec<_>, _>>()?;
        let mut weights = None;
        let mut unweighted = None;
        let (rows, names, element_type) = if let Some(words) = self.shingles {
            let mut options = ShingleOptions::new(words);
            options.fold_accents = self.args.fold_accents;
            options.threads = config.threads;
            let lists: Vec<&[String]> = files.iter().map(|(_, found)| &*found.texts).collect();
            let rows = shingles_to_compare(&lists, &options, &Control::new());
            (rows.map_err(|error| self.failure(&error))?, Vec::new(), SHINGLES)
        } else {
            if self.whole_numbers && terms != Terms::Items {
                warn_of_number_punctuation(config, &mut files);
            }
            let mut options = self.term_options(config, terms)?;
            if !self.args.text_weights.is_empty() {
                options.weights.clone_from(&self.args.text_weights);
            } else if self.weighs_columns {
                weights = self.default_weights(&files, &options)?;
                options.weights = weights.clone().unwrap_or(options.weights);
            } else {
                unweighted = Some(options.clone());
            }
            let found = self.weigh_terms(&files, &is_long, &options)?;
            let element_type = match terms {
                Terms::Items => "sets",
                Terms::Words => "TF-IDF of words",
                _ => "TF-IDF of trigrams",
            };
            (found.rows, found.terms, element_type)
        };
        drop(progress);

        let input = |(((path, mut found), rows), is_long): (((&Path, Texts), _), _)| {
            if self.escapes_texts {
                found.escape_nested();
            }
            Input::from_texts(config, path, found, rows, element_type, is_long, weights.clone())
        };
        let mut inputs: Vec<Input> = files.into_iter().zip(rows).zip(is_long).map(input).collect();
        inputs[0].unweighted = unweighted;
        inputs[0].columns = names.into_iter().map(String::from).collect();
        Ok((inputs.remove(0), inputs.pop()))
    }

    /// Without the weights of the columns.
    fn term_options(&self, config: &Config, terms: Terms) -> Result<TermOptions, Failure> {
        let mut options = TermOptions::new(terms);
        options.fold_accents = self.args.fold_accents;
        options.whole_numbers = self.whole_numbers;
        options.threads = config.threads;
        options.stop_words = match &self.args.stop_words {
            None => String::new(),
            Some(None) => ENGLISH_STOP_WORDS.to_owned(),
            Some(Some(path)) => load_texts(path, &TextOptions::default())?.texts.join("\n"),
        };
        Ok(options)
    }

    /// For each row, whether it is left to its shingles. Empty if none is.
    fn long_rows(&self, found: &Texts) -> Result<Vec<bool>, Failure> {
        if !self.shingles_long_texts || self.shingles.is_some() || (self.weighs_columns && found.width() > 1)
        {
            return Ok(Vec::new());
        }
        let cells = found.all_cells().map_err(|error| self.failure(&error))?;
        let is_long = TextTable::new(&cells, found.width()).long_rows();
        Ok(if is_long.contains(&true) { is_long } else { Vec::new() })
    }

    /// The weights of the columns of both files, unless all weigh 1.
    fn default_weights(
        &self,
        files: &[(&Path, Texts)],
        options: &TermOptions,
    ) -> Result<Option<Vec<f32>>, Failure> {
        let tables = || files.iter().map(|(_, found)| found);
        let width = tables().map(Texts::width).max().unwrap_or(1);
        let rows = tables().map(|found| found.texts.len()).sum();
        let cells = |row: usize| match row.checked_sub(files[0].1.texts.len()) {
            None => files[0].1.cells_of(row).collect(),
            Some(row) => files[1].1.cells_of(row).collect(),
        };
        default_weights(width, rows, cells, options).map_err(|error| self.failure(&error))
    }

    fn weigh_terms(
        &self,
        files: &[(&Path, Texts)],
        is_long: &[Vec<bool>],
        options: &TermOptions,
    ) -> Result<TextRows, Failure> {
        if is_long.iter().any(|is_long| !is_long.is_empty()) {
            let mut short = Vec::new();
            for ((_, found), is_long) in files.iter().zip(is_long) {
                let text = |row: usize| if is_long.get(row) == Some(&true) { "" } else { &*found.texts[row] };
                short.push(Vec::from_iter((0..found.texts.len()).map(text)));
            }
            let lists = Vec::from_iter(short.iter().map(Vec::as_slice));
            return TextRows::with_options(&lists, options).map_err(|error| self.failure(&error));
        }
        if options.weights.len() == 1 && self.args.text_weights.is_empty() {
            let lists: Vec<&[String]> = files.iter().map(|(_, found)| &*found.texts).collect();
            return TextRows::with_options(&lists, options).map_err(|error| self.failure(&error));
        }
        let width = options.weights.len();
        let mut cells = Vec::new();
        for (path, found) in files {
            if found.width() != width && !self.args.text_weights.is_empty() {
                let weights = counted(width as u64, "weight");
                let columns = counted(found.width() as u64, "text column");
                return Err(Failure::new(
                    Exit::Usage,
                    format!("--text-weights: got {weights} for {columns} of {}", path.display()),
                ));
            }
            if !fits_in_memory((3 * size_of::<&str>() * width * found.texts.len()) as u64) {
                return Err(self.failure(&io::ErrorKind::OutOfMemory.into()));
            }
            let padded = |row| found.cells_of(row).chain(std::iter::repeat("")).take(width);
            cells.push(Vec::from_iter((0..found.texts.len()).flat_map(padded)));
        }
        TextRows::with_options(&Vec::from_iter(cells.iter().map(Vec::as_slice)), options).map_err(|error| {
            match error.kind() {
                io::ErrorKind::InvalidInput => Failure::new(Exit::Usage, format!("--text-weights: {error}")),
                _ => self.failure(&error),
            }
        })
    }

    fn failure(&self, error: &io::Error) -> Failure {
        Failure::new(Exit::Failed, format!("{}: {error}", self.name().display()))
    }
}

/// The `options` of the `first` file apply to the second, unless it has its own or is a list of lines. `against` is as
/// in [`Loading`].
pub(in crate::commands::files) fn second_texts(
    first: &Path,
    (path, own): (&Path, &SecondArgs),
    against: &[PathBuf],
    mut options: TextOptions,
) -> Result<Texts, Failure> {
    if extension(path) == "txt" && extension(first) != "txt" {
        options.column = None;
        options.id_column = None;
        options.dialect.delimiter = None;
    }
    options.dialect = second_dialect(options.dialect, (path, own), against);
    options.column = own.query_text.clone().unwrap_or(options.column);
    let inherited_ids = options.id_column.clone().filter(|_| own.query_id_column.is_none());
    options.id_column = own.query_id_column.clone().or(options.id_column);
    let found = match (load_texts(path, &options), inherited_ids) {
        // Queries often have no ids. If something else was wrong, the second attempt fails too.
        (Err(error), Some(column)) if error.is_usage() => {
            options.id_column = None;
            load_texts(path, &options).map(|mut found| {
                found.warnings.extend(against.is_empty().then(|| no_ids_warning(&column)));
                found
            })
        }
        (found, _) => found,
    };
    let flag = if against.is_empty() { "--query-text" } else { "--against-column" };
    found.map_err(|error| match error.is_usage() && own.query_text.is_none() {
        true => Failure::new(Exit::Usage, format!("{error}; {flag} names this file's column")),
        false => error.with_advice_to_skip().into(),
    })
}

/// Adds a warning to the first file if `--split-numbers` would make some texts equal.
fn warn_of_number_punctuation(config: &Config, files: &mut [(&Path, Texts)]) {
    let [(_, first), others @ ..] = files else { return };
    let second = others.first().map(|(_, found)| &*found.texts);
    first.warnings.extend(text_warnings::of_number_punctuation(
        &first.texts,
        second,
        "--split-numbers",
        config.threads,
    ));
}
