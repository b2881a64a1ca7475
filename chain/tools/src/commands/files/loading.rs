//! Loads the one or two files of a comparison, as vectors, bits or texts, so that their rows have the same columns.

use std::io;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};

use tensor_datasets::files::{
    BitLayout, Dialect, Extent, LoadError, Loaded, Narrowing, ReadOptions, TextOptions, Texts, files_of,
    fits_in_memory, load_texts, load_with,
};
use tensor_datasets::tasks::RowMetric;
use tensor_datasets::{
    ENGLISH_STOP_WORDS, ShingleOptions, TermOptions, Terms, TextRows, TextTable, default_weights,
    shingles_to_compare, text_warnings,
};
use tensor_kernels::Control;

use super::comparison::MetricArg;
use super::flags::{InputArgs, SecondArgs, SetArgs};
use super::input::{Input, SHINGLES, read};
use crate::config::Config;
use crate::exit::{Exit, Failure, of_io};
use crate::format::{counted, grouped};
use crate::progress::Progress;
use crate::resources::VectorPlan;

/// What the readers advise when memory is short.
pub(super) const ADVICE_TO_SPLIT: &str = "split the file";

/// Extensions of files that hold arrays, not tables with named columns.
const ARRAY_FILES: [&str; 14] = [
    "npy",
    "npz",
    "safetensors",
    "fvecs",
    "ivecs",
    "bvecs",
    "fbin",
    "ibin",
    "u8bin",
    "i8bin",
    "f16bin",
    "hdf5",
    "h5",
    "h5ad",
];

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
    /// See [`TermOptions::whole_numbers`].
    pub(super) whole_numbers: bool,
    /// Whether a long column gets its [default weight](default_weights). For topics, a text should outweigh its title.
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

    fn load_vectors(&self, config: &Config) -> Result<(Input, Option<Input>), Failure> {
        let mut options = self.options();
        // A numeric column of `--block` need not hold bits, and is known as such only after the first reading.
        let deferred = options.bits.take_if(|_| !self.block.is_empty());
        let mut loaded = self.read_first(config, &mut options)?;
        // A first column such as `# of units` may be named without its sign.
        let is_block = |name: &String| {
            self.block.iter().any(|block| block.trim_start_matches("# ") == name.trim_start_matches("# "))
        };
        let includes_block = options.columns.is_empty()
            && loaded.columns.iter().any(is_block)
            && !loaded.columns.iter().all(is_block);
        if includes_block {
            options.columns = loaded.columns.iter().filter(|name| !is_block(name)).cloned().collect();
        }
        if includes_block || deferred.is_some() {
            options.bits = self.bits;
            drop(loaded);
            loaded = self.read_first(config, &mut options)?;
        }
        let first = Input::from_vectors(config, &self.name(), loaded);
        let second =
            self.second.map(|(path, own)| self.second_vectors(config, &first, path, own)).transpose()?;
        Ok((first, second))
    }

    fn read_first(&self, config: &Config, options: &mut ReadOptions) -> Result<Loaded, Failure> {
        let Some((plan, control)) = self.plan else { return Ok(read(config, self.first, options)?) };
        let _spinner = control.is_none().then(|| Progress::spinner(config, "reading"));
        let reading = plan.prepare_reading(options, control.cloned().unwrap_or_default());
        load_with(self.first, options, &reading).map_err(|error| match error.into_spill_error() {
            Ok(error) => scratch_failure(&error),
            Err(error) => error.with_advice_to_skip().into(),
        })
    }

    /// The flags of the first file apply to the second too, unless it has its own or is another kind of file: the
    /// queries for a Parquet corpus often come as a `.npy`, which has no columns.
    fn second_vectors(
        &self,
        config: &Config,
        first: &Input,
        path: &Path,
        own: &SecondArgs,
    ) -> Result<Input, Failure> {
        let mut options = self.options();
        let array_kind = |path| Some(extension(path)).filter(|kind| ARRAY_FILES.contains(&kind.as_str()));
        if array_kind(path) != array_kind(self.first) {
            options.column = None;
            options.columns.clear();
            options.id_column = None;
        }
        options.scaling.clone_from(&first.scaling);
        options.dialect = second_dialect(options.dialect, (path, own), self.against);
        let has_own_columns = own.query_column.is_some() || !own.query_columns.is_empty();
        if has_own_columns {
            options.column.clone_from(&own.query_column);
            options.columns.clone_from(&own.query_columns);
        }
        let inherits_ids = options.id_column.is_some() && own.query_id_column.is_none();
        if !inherits_ids {
            options.id_column.clone_from(&own.query_id_column);
        }
        let read_planned = |options: &mut ReadOptions| match self.plan {
            Some((plan, _)) => {
                let reading = plan.prepare_reading(options, Control::new());
                load_with(path, options, &reading)
            }
            None => read(config, path, options),
        };
        let read_second = |mut options: ReadOptions| match read_planned(&mut options) {
            // Queries often have no ids. If something else was wrong, the second attempt fails too.
            Err(error) if inherits_ids && error.is_usage() => {
                let column = options.id_column.take().unwrap_or_default();
                let mut loaded = read_planned(&mut options)?;
                loaded.warnings.extend(self.against.is_empty().then(|| no_ids_warning(&column)));
                Ok::<Loaded, LoadError>(loaded)
            }
            loaded => loaded,
        };
        let remedy = match self.against {
            [] => "name the matching columns, in that order, with --query-columns",
            _ => "give them the same names",
        };
        let loaded = match has_own_columns {
            true => read_second(options)?,
            false => read_same_columns((&first.path, &first.columns), options, (path, remedy), read_second)?,
        };
        let second = Input::from_vectors(config, &self.second_name(path), loaded);
        if self.bits == Some(BitLayout::Packed) && first.dim() != second.dim() {
            let [own, other] = [&second, first].map(|input| counted(input.dim() as u64, "byte"));
            let first = first.path.display();
            return Err(second.failure(format_args!(
                "the packed rows have a width of {own}, but those of {first} have {other}"
            )));
        }
        check_dim((&first.path, first.dim()), &second)?;
        Ok(second)
    }

    pub(super) fn text_options(&self, column: Option<String>) -> TextOptions {
        let ReadOptions { id_column, dialect, .. } = self.options();
        let mut options = TextOptions::default();
        options.column = column;
        options.id_column = id_column;
        options.dialect = dialect;
        options.keeps_spaces = self.keeps_texts_plain;
        options
    }

    fn load_texts(
        &self,
        config: &Config,
        column: Option<String>,
        terms: Terms,
    ) -> Result<(Input, Option<Input>), Failure> {
        let progress = Progress::spinner(config, "reading");
        let options = self.text_options(column);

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

/// The name of a table that has so many `more` paths. It is then, like a pattern, no file that a copy could read again.
pub(super) fn name_of(first: &Path, more: usize) -> PathBuf {
    match more {
        0 => first.to_owned(),
        _ => format!("{} and {more} more", first.display()).into(),
    }
}

/// The `options` of the `first` file apply to the second, unless it has its own or is a list of lines. `against` is as
/// in [`Loading`].
pub(super) fn second_texts(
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

fn no_ids_warning(column: &str) -> String {
    format!("no id column `{column}`; --query-id-column names another")
}

/// The error of a scratch file.
pub(super) fn scratch_failure(error: &io::Error) -> Failure {
    Failure::new(of_io(error), format!("{error}; --scratch names another folder"))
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

/// Refuses a second file whose vectors are not as long as those of the first.
pub(super) fn check_dim((first, dim): (&Path, usize), second: &Input) -> Result<(), Failure> {
    if second.dim() == dim {
        return Ok(());
    }
    let message = format!(
        "the dimensions differ: {} has vectors of {}, but {} has vectors of {}",
        first.display(),
        counted(dim as u64, "component"),
        second.path.display(),
        grouped(second.dim() as u64),
    );
    Err(Failure::new(Exit::Failed, message))
}

/// Reads another file by the names of the columns of `first`, in their order. Columns are matched by position only if
/// one of the files does not name them.
pub(super) fn read_same_columns(
    (first, names): (&Path, &[String]),
    options: ReadOptions,
    (second, remedy): (&Path, &str),
    read_second: impl Fn(ReadOptions) -> Result<Loaded, LoadError>,
) -> Result<Loaded, Failure> {
    if names.is_empty() || options.column.is_some() || !options.columns.is_empty() {
        return Ok(read_second(options)?);
    }
    let mut by_name = options.clone();
    by_name.columns = names.to_vec();
    match read_second(by_name) {
        Ok(loaded) if !loaded.columns.is_empty() => return Ok(loaded),
        Err(error) if !error.is_usage() => return Err(error.into()),
        _ => {}
    }

    let loaded = read_second(options)?;
    // pandas numbers the columns of an array.
    let are_named = |names: &[String]| (0_usize..).zip(names).any(|(at, name)| *name != at.to_string());
    if loaded.columns.len() == names.len()
        && names.len() > 1
        && are_named(names)
        && are_named(&loaded.columns)
    {
        let [own, other] = [&*loaded.columns, names].map(first_names);
        let second = second.display();
        let first = first.display();
        let message = format!("{second}: the columns are {own}, but those of {first} are {other}; {remedy}");
        return Err(Failure::new(Exit::Usage, message));
    }
    Ok(loaded)
}

fn first_names(names: &[String]) -> String {
    const SHOWN: usize = 6;

    let more = if names.len() > SHOWN { ",..." } else { "" };
    format!("{}{more}", names[..names.len().min(SHOWN)].join(","))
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
