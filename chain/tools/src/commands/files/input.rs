//! A loaded file: its rows, their numbers and labels, and what was read.

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use serde::Serialize;
use tensor_datasets::files::{
    Arrays, BitRows, Gaps, LoadError, Loaded, ReadOptions, Reading, Rows, Scaling, Table, Texts, WideView,
    fits_in_memory, load_with,
};
use tensor_datasets::tasks::{RowsView, report};
use tensor_datasets::{TermOptions, describe_shortage, random_access_warning};
use tensor_kernels::{AlignedBuf, DenseRows, DenseView, SearchRows, SparseBatch, Threads};

use super::declared_metric;
use crate::config::Config;
use crate::exit::{Exit, Failure};
use crate::format::{counted, grouped};
use crate::notice;
use crate::progress::Progress;

/// The most values that sparse input is expanded to: 2 GiB of f32. A small sparse file can have any shape.
const MAX_EXPANDED_VALUES: usize = 1 << 29;
/// Components of a row in a report.
const LABEL_VALUES: usize = 6;
/// The element type of texts that were read with `--shingles`.
pub(super) const SHINGLES: &str = "hashed shingles";
/// That of texts that are compared as they are.
pub(super) const TEXTS: &str = "texts";

/// A loaded file.
pub struct Input {
    pub(super) path: PathBuf,
    rows: Rows,
    ids: Option<Vec<String>>,
    /// What the rows were made from, with `--text`. Only the texts and their cells are left in it.
    pub(super) texts: Option<Texts>,
    /// For each text, whether it is left to its shingles, and so has an empty row. Empty if none is.
    pub(super) is_long: Vec<bool>,
    /// The options of the terms, if neither the user nor the loading has weighed their columns.
    pub(super) unweighted: Option<TermOptions>,
    /// The column of each component, if they have names; with `--text`, its term.
    pub(super) columns: Vec<String>,
    /// For each row that `--skip-missing` left out, the number of rows before it that were not.
    gaps: Vec<usize>,
    pub(super) scaling: Option<Scaling>,
    /// All columns of all rows, if the file is a table.
    pub(super) table: Option<Table>,
    pub(super) arrays: Arrays,
    /// See [`Loaded::distance`].
    distance: Option<String>,
    pub(super) text_gaps: Gaps,
    description: Description,
    /// Warnings that came after the reading.
    later_warnings: Mutex<Vec<String>>,
}

/// What was read from a file, for the line on stderr and for `--output json`.
#[derive(Clone, Default, Serialize)]
pub(super) struct Description {
    pub(super) file: String,
    pub(super) format: &'static str,
    pub(super) rows: usize,
    pub(super) dim: usize,
    /// Stored values of a sparse matrix.
    pub(super) non_zeros: Option<usize>,
    pub(super) element_type: String,
    /// The rows that are compared by their shingles instead, if the others are not.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) long_texts: Option<usize>,
    pub(super) source: Option<String>,
    /// The weights that the columns of texts were given, because one is long.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) text_weights: Option<Vec<f32>>,
    pub(super) id_column: Option<String>,
    /// Incomplete rows, with `--skip-missing`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) skipped: Option<usize>,
    pub(super) warnings: Vec<String>,
}

impl Description {
    /// The name and the shape.
    fn of(path: &Path, rows: &Rows) -> Self {
        let non_zeros = if let Rows::Sparse(rows) = rows { Some(rows.nnz()) } else { None };
        Self {
            file: path.display().to_string(),
            rows: rows.rows(),
            dim: rows.dim(),
            non_zeros,
            ..Self::default()
        }
    }
}

impl fmt::Display for Description {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { file, rows, dim, element_type, .. } = self;
        let shape = match &**element_type {
            TEXTS => counted(*rows as u64, "text"),
            // The range of a hash says nothing about the file.
            SHINGLES => format!("{} sets of {SHINGLES}", grouped(*rows as u64)),
            _ => format!("{} x {} {element_type}", grouped(*rows as u64), grouped(*dim as u64)),
        };
        write!(f, "{file}: {shape}")?;
        if let Some(non_zeros) = self.non_zeros {
            write!(f, ", sparse with {}", counted(non_zeros as u64, "non-zero"))?;
        }
        if let Some(long) = self.long_texts {
            write!(f, ", and {SHINGLES} for {}", counted(long as u64, "long text"))?;
        }
        if let Some(source) = &self.source {
            write!(f, ", from {source}")?;
        }
        if let Some(weights) = &self.text_weights {
            write!(f, " with the weights {}", Vec::from_iter(weights.iter().map(f32::to_string)).join(","))?;
        }
        self.id_column.as_ref().map_or(Ok(()), |column| write!(f, ", ids from `{column}`"))
    }
}

impl Input {
    fn new(path: &Path, rows: Rows, ids: Option<Vec<String>>, description: Description) -> Self {
        Self {
            path: path.to_owned(),
            rows,
            ids,
            texts: None,
            is_long: Vec::new(),
            unweighted: None,
            columns: Vec::new(),
            gaps: Vec::new(),
            scaling: None,
            table: None,
            arrays: Arrays::default(),
            distance: None,
            text_gaps: Gaps::default(),
            description,
            later_warnings: Mutex::default(),
        }
    }

    /// Loads a file and says on stderr what it holds.
    pub fn load(config: &Config, path: &Path, options: &ReadOptions) -> Result<Self, Failure> {
        Ok(Self::from_vectors(config, path, read(config, path, options)?))
    }

    pub(super) fn from_vectors(config: &Config, path: &Path, loaded: Loaded) -> Self {
        let Loaded { rows, ids, format, element_type, source, columns, id_column, warnings, .. } = loaded;
        let gaps: Vec<usize> =
            loaded.skipped.iter().enumerate().map(|(earlier, row)| row - earlier).collect();
        let skipped = Some(gaps.len()).filter(|&count| count > 0);
        let description = Description {
            format,
            element_type,
            source,
            id_column,
            skipped,
            warnings,
            ..Description::of(path, &rows)
        };
        let Loaded { scaling, table, arrays, distance, .. } = loaded;
        Self { columns, gaps, scaling, table, arrays, distance, ..Self::new(path, rows, ids, description) }
            .announce(config)
    }

    /// Texts with their `rows`, and what those hold.
    pub(super) fn from_texts(
        config: &Config,
        path: &Path,
        mut found: Texts,
        rows: SparseBatch<'static>,
        element_type: &str,
        is_long: Vec<bool>,
        text_weights: Option<Vec<f32>>,
    ) -> Self {
        let rows = Rows::Sparse(rows);
        let mut description = Description {
            format: found.format,
            element_type: element_type.to_owned(),
            text_weights,
            source: found.column.take().map(|column| format!("column `{column}`")),
            id_column: found.id_column.take(),
            warnings: std::mem::take(&mut found.warnings),
            ..Description::of(path, &rows)
        };

        match is_long.iter().filter(|&&is_long| is_long).count() {
            0 if element_type == TEXTS => description.non_zeros = None,
            0 => {}
            long if long < rows.rows() => description.long_texts = Some(long),
            _ => {
                description.element_type = SHINGLES.to_owned();
                description.dim = u32::MAX as usize;
                description.non_zeros = None;
            }
        }

        let ids = found.ids.take();
        let table = found.table.take();
        let text_gaps = std::mem::take(&mut found.gaps);
        Self { texts: Some(found), is_long, table, text_gaps, ..Self::new(path, rows, ids, description) }
            .announce(config)
    }

    /// Texts that are compared as they are. Their rows are empty.
    pub(super) fn from_plain_texts(config: &Config, path: &Path, found: Texts) -> Result<Self, Failure> {
        let rows = SparseBatch::new(1, vec![0; found.texts.len() + 1], Vec::new(), Vec::new())?;
        Ok(Self::from_texts(config, path, found, rows, TEXTS, Vec::new(), None))
    }

    /// Whether these are bytes that use their highest bit, which counts seldom do.
    pub(super) fn looks_packed(&self) -> bool {
        const SAMPLE_ROWS: usize = 64;

        let mut entries = (0..self.rows().min(SAMPLE_ROWS)).flat_map(|row| self.view().entries(row));
        self.description.element_type == "uint8"
            && self.view().dense().is_some()
            && entries.any(|(_, value)| value >= 128.0)
    }

    fn announce(self, config: &Config) -> Self {
        notice::info(config, format_args!("read {}", self.description));
        self.description.warnings.iter().for_each(|warning| self.warn(config, warning));
        self
    }

    /// Prints a warning about this file.
    pub(super) fn warn(&self, config: &Config, warning: impl fmt::Display) {
        notice::warning(config, format_args!("{}: {warning}", self.path.display()));
    }

    /// Prints warnings, and adds them to those in `--output json`.
    pub(super) fn add_warnings(&self, config: &Config, warnings: impl IntoIterator<Item = String>) {
        let printed = warnings.into_iter().inspect(|warning| self.warn(config, warning));
        self.later_warnings.lock().unwrap_or_else(PoisonError::into_inner).extend(printed);
    }

    /// Warns if the file was made for another metric, since its list of true neighbours then does not apply.
    pub(super) fn warn_of_other_metric(&self, config: &Config, used: impl fmt::Display) {
        let Some(distance) = self.distance.as_deref() else { return };
        let Some(intended) = declared_metric::parse(distance) else { return };

        if used.to_string() != intended.to_string() {
            let warning = format!(
                "the rows are compared by {used}, but the file's attribute `distance` is `{distance}`, which is \
                 --metric {intended}"
            );
            self.add_warnings(config, [warning]);
        }
    }

    /// Warns of zero vectors, which have no direction and so no meaningful cosine.
    pub(super) fn warn_of_zero_rows(&self, config: &Config) {
        let is_zero = |&row: &usize| self.view().is_zero(row) && self.is_long.get(row) != Some(&true);
        let mut zero_rows = (0..self.rows()).filter(is_zero);
        if let Some(first) = zero_rows.next().map(|row| self.number(row)) {
            let count = zero_rows.count() + 1;
            if self.texts.is_some() {
                self.warn(config, empty_texts_warning(count, first));
            } else {
                let count = counted(count as u64, "zero vector");
                self.warn(config, format_args!("{count} (first: row {first}); a zero vector has cosine 0"));
            }
        }
    }

    /// Warns before a method that reads the rows at random, if they are mapped and exceed the free memory.
    pub(super) fn warn_of_random_access(&self, config: &Config) {
        if let Some(rows) = self.view().dense().filter(|_| self.is_mapped()) {
            self.add_warnings(config, random_access_warning((rows.rows() * rows.row_bytes()) as u64));
        }
    }

    pub(super) const fn is_mapped(&self) -> bool {
        self.rows.is_mapped()
    }

    pub(super) fn describe(&self) -> Description {
        let mut description = self.description.clone();
        description
            .warnings
            .extend_from_slice(&self.later_warnings.lock().unwrap_or_else(PoisonError::into_inner));
        description
    }

    pub fn rows(&self) -> usize {
        self.rows.rows()
    }

    pub fn dim(&self) -> usize {
        self.rows.dim()
    }

    pub(super) fn into_rows(self) -> Rows {
        self.rows
    }

    pub(super) fn view(&self) -> RowsView<'_> {
        RowsView::from(&self.rows)
    }

    /// The number that a row has in the file, where skipped rows count too.
    pub(super) fn number(&self, row: usize) -> usize {
        row + self.gaps.partition_point(|&gap| gap <= row)
    }

    /// For a process that is about to end, in which one thread would free millions of texts one by one.
    pub(super) fn drop_at_exit(self) {
        std::mem::forget((self.texts, self.ids));
    }

    /// Rows in the file, with the skipped ones.
    pub(super) fn rows_in_file(&self) -> usize {
        self.rows() + self.gaps.len()
    }

    /// The table, for a `flag` that names one of its columns.
    pub(super) fn table_for(&self, flag: &str) -> Result<&Table, Failure> {
        let no_table =
            || Failure::new(Exit::Usage, format!("{flag}: {} has no named columns", self.path.display()));
        self.table.as_ref().ok_or_else(no_table)
    }

    /// Some rows with their ids, to be written; `None` if they are all.
    pub(super) fn subset(&self, rows: &[u32]) -> Result<Option<Self>, Failure> {
        let selected = self.view().select(rows, Threads::from_count(1)).map_err(self.too_large())?;
        let Some(selected) = selected else { return Ok(None) };
        self.check_memory(self.ids().into_iter().flatten().map(|id| id.len() as u64 + 48).sum(), "the ids")?;
        let ids = self.ids().map(|ids| rows.iter().map(|&row| ids[row as usize].clone()).collect());
        Ok(Some(Self::new(&self.path, selected, ids, self.describe())))
    }

    /// A row as a report shows it: its number or id, and its text or its first values.
    pub(super) fn label(&self, row: usize) -> String {
        let content = self.texts().map_or_else(|| self.values_of(row), |texts| texts[row].clone());
        self.label_with(row, &content)
    }

    pub(super) fn label_with(&self, row: usize, content: &str) -> String {
        report::label(self.number(row), self.ids().map(|ids| &*ids[row]), content)
    }

    /// Named columns in the file's units. The components of an embedding tell a reader nothing.
    fn values_of(&self, row: usize) -> String {
        let named = |((at, value), name): ((usize, f32), &String)| match &self.scaling {
            Some(scaling) => format!("{name} {}", crate::format::significant(scaling.restore(at, value))),
            None if let Some(rows) = self.view().wide() => format!("{name} {}", rows.row(row)[at]),
            None => format!("{name} {value}"),
        };
        self.view()
            .entries(row)
            .zip(&self.columns)
            .take(LABEL_VALUES)
            .map(named)
            .collect::<Vec<_>>()
            .join(", ")
    }

    pub(super) fn ids(&self) -> Option<&[String]> {
        self.ids.as_deref()
    }

    pub(super) fn texts(&self) -> Option<&[String]> {
        self.texts.as_ref().map(|found| &*found.texts)
    }

    /// The rows, if the file is sparse.
    pub(super) const fn sparse_rows(&self) -> Option<&SparseBatch<'static>> {
        match &self.rows {
            Rows::Sparse(rows) => Some(rows),
            _ => None,
        }
    }

    /// The rows, if their given values were kept and float32 is too coarse for them.
    pub(super) fn coarse_rows(&self) -> Option<WideView<'_>> {
        self.view().wide().filter(|rows| rows.is_coarse())
    }

    /// The rows, if they were read as bits.
    pub(super) const fn bit_rows(&self) -> Option<&BitRows> {
        match &self.rows {
            Rows::Bits(rows) => Some(rows),
            _ => None,
        }
    }

    pub(super) fn has_shingles(&self) -> bool {
        self.description.element_type == SHINGLES
    }

    /// Calls `work` with the rows as dense f32. Sparse rows are expanded, up to [`MAX_EXPANDED_VALUES`].
    pub fn with_dense<T>(
        &self,
        work: impl FnOnce(DenseView<'_>) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        match self.view() {
            RowsView::Dense(rows) => work(rows),
            RowsView::Wide(rows) => work(rows.rounded()),
            RowsView::Narrow(rows) => work(self.widen(rows)?.view()),
            RowsView::Sparse(rows) => work(self.expand(rows)?.view()),
            RowsView::Bits(_) => Err(self.failure("the rows are neither dense nor sparse")),
        }
    }

    fn widen(&self, narrow: SearchRows<'_>) -> Result<DenseRows, Failure> {
        let len = narrow.rows() * narrow.dim();
        self.check_memory((len * size_of::<f32>()) as u64, "the rows as float32")?;

        let mut values = AlignedBuf::zeroed(len);
        for (row, out) in values.chunks_exact_mut(narrow.dim()).enumerate() {
            narrow.write_row(row, out);
        }
        Ok(DenseRows::new(values, narrow.rows(), narrow.dim())?)
    }

    fn expand(&self, sparse: &SparseBatch<'_>) -> Result<DenseRows, Failure> {
        let (rows, dim) = (self.rows(), self.dim());
        let len = rows.checked_mul(dim).filter(|&len| len <= MAX_EXPANDED_VALUES).ok_or_else(|| {
            self.failure(format_args!(
                "this needs dense rows, and {} x {} exceeds the limit of {} values for expanding a sparse \
                 matrix; reduce its dimension first, for example with a truncated SVD",
                grouped(rows as u64),
                grouped(dim as u64),
                grouped(MAX_EXPANDED_VALUES as u64),
            ))
        })?;
        self.check_memory((len * size_of::<f32>()) as u64, "the dense rows")?;
        let mut dense = AlignedBuf::zeroed(len);
        for row in 0..rows {
            let (indices, values) = sparse.row(row);
            for (&index, &value) in indices.iter().zip(values) {
                dense[row * dim + index as usize] = value;
            }
        }
        Ok(DenseRows::new(dense, rows, dim)?)
    }

    /// Refuses to go on if `bytes` more do not fit in memory, since a failed allocation aborts the process.
    pub(super) fn check_memory(&self, bytes: u64, purpose: &str) -> Result<(), Failure> {
        if fits_in_memory(bytes) {
            return Ok(());
        }
        let shortage = describe_shortage(bytes);
        Err(self.failure(format_args!("not enough memory for {purpose}: {shortage}; split the file")))
    }

    /// An error of a copy or a list that did not fit in memory.
    pub(super) fn too_large(&self) -> impl Fn(io::Error) -> Failure {
        |error| self.failure(error)
    }

    /// A failure that is caused by this file.
    pub fn failure(&self, reason: impl fmt::Display) -> Failure {
        Failure::new(Exit::Failed, format!("{}: {reason}", self.path.display()))
    }
}

/// The warning of texts without words.
pub fn empty_texts_warning(count: usize, first_row: usize) -> String {
    let count = counted(count as u64, "empty text");
    format!("{count} (first: row {first_row}); a text without letters or digits matches nothing")
}

pub(super) fn read(config: &Config, path: &Path, options: &ReadOptions) -> Result<Loaded, LoadError> {
    let _progress = Progress::spinner(config, "reading");
    load_with(path, options, &Reading::new(config.threads))
}
