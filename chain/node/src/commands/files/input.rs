//! Loads the input files, reports what was read, and converts between dense and sparse rows.

use std::borrow::Cow;
use std::fmt;
use std::path::{Path, PathBuf};

use clap::Args;
use serde::Serialize;
use tensor_datasets::files::{LoadError, Loaded, ReadOptions, Rows, Texts, fits_in_memory, load};
use tensor_kernels::{AlignedBuf, DenseRows, DenseView, SparseBatch};

use crate::config::Config;
use crate::exit::{Exit, Failure};
use crate::format::{counted, grouped};
use crate::notice;
use crate::progress::Progress;

/// The most values that sparse input is expanded to: 2 GiB of f32. A small sparse file can have any shape.
const MAX_EXPANDED_VALUES: usize = 1 << 29;
/// Extensions of files that hold arrays, not tables with named columns.
const ARRAY_FILES: [&str; 9] =
    ["npy", "npz", "safetensors", "fvecs", "ivecs", "bvecs", "fbin", "ibin", "u8bin"];

/// Flags that select the data within a file.
#[derive(Debug, Args)]
#[command(next_help_heading = "Input options")]
pub(in crate::commands) struct ColumnArgs {
    /// The column or array that holds the vectors, if the file has several.
    #[arg(long, value_name = "NAME", conflicts_with = "columns")]
    column: Option<String>,
    /// The numeric columns that form the vectors, separated by commas.
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    columns: Vec<String>,
    /// A column of ids to add to the result.
    #[arg(long, value_name = "NAME")]
    pub(super) id_column: Option<String>,
}

/// The same flags for the second file of `search` and `pairs`.
#[derive(Debug, Args)]
#[command(next_help_heading = "Input options")]
pub(super) struct SecondColumnArgs {
    /// --column for the second file, if it differs.
    #[arg(long, value_name = "NAME", conflicts_with = "query_columns", requires = "second")]
    query_column: Option<String>,
    /// --columns for the second file, if they differ.
    #[arg(long, value_name = "NAMES", value_delimiter = ',', requires = "second")]
    query_columns: Vec<String>,
    /// --id-column for the second file, if it differs.
    #[arg(long, value_name = "NAME", requires = "second")]
    pub(super) query_id_column: Option<String>,
}

impl ColumnArgs {
    fn options(&self) -> ReadOptions {
        let mut options = ReadOptions::default();
        options.column.clone_from(&self.column);
        options.columns.clone_from(&self.columns);
        options.id_column.clone_from(&self.id_column);
        options
    }
}

/// A loaded file.
pub(in crate::commands) struct Input {
    path: PathBuf,
    rows: Rows,
    ids: Option<Vec<String>>,
    /// What the rows were made from, with `--text`.
    texts: Option<Vec<String>>,
    /// The column of each component, if they have names.
    columns: Vec<String>,
    description: Description,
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
    pub(super) source: Option<String>,
    pub(super) id_column: Option<String>,
    warnings: Vec<String>,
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
        write!(f, "{file}: {} x {} {element_type}", grouped(*rows as u64), grouped(*dim as u64))?;
        if let Some(non_zeros) = self.non_zeros {
            write!(f, ", sparse with {}", counted(non_zeros as u64, "non-zero"))?;
        }
        if let Some(source) = &self.source {
            write!(f, ", from {source}")?;
        }
        self.id_column.as_ref().map_or(Ok(()), |column| write!(f, ", ids from `{column}`"))
    }
}

impl Input {
    /// Loads a file and says on stderr what it holds.
    pub(in crate::commands) fn load(
        config: &Config,
        path: &Path,
        columns: &ColumnArgs,
    ) -> Result<Self, Failure> {
        Ok(Self::from_vectors(config, path, read(config, path, &columns.options())?))
    }

    /// Loads the second file of a command, which must have the dimension of this one.
    ///
    /// The flags of the first file apply to it too, unless it has its own or is another kind of file: the queries for a
    /// Parquet corpus often come as a `.npy`, which has no columns.
    pub(super) fn load_second(
        &self,
        config: &Config,
        path: &Path,
        first: &ColumnArgs,
        own: &SecondColumnArgs,
    ) -> Result<Self, Failure> {
        let same_kind = array_kind(path) == array_kind(&self.path);
        let mut options = if same_kind { first.options() } else { ReadOptions::default() };
        let has_own_columns = own.query_column.is_some() || !own.query_columns.is_empty();
        if has_own_columns {
            options.column.clone_from(&own.query_column);
            options.columns.clone_from(&own.query_columns);
        }
        let inherits_ids = options.id_column.is_some() && own.query_id_column.is_none();
        if !inherits_ids {
            options.id_column.clone_from(&own.query_id_column);
        }
        let read_second = |mut options: ReadOptions| match read(config, path, &options) {
            // Queries often have no ids. If something else was wrong, the second attempt fails too.
            Err(error) if inherits_ids && error.is_usage() => {
                let column = options.id_column.take().unwrap_or_default();
                let mut loaded = read(config, path, &options)?;
                loaded.warnings.push(format!("no id column `{column}`; --query-id-column names another"));
                Ok::<Loaded, LoadError>(loaded)
            }
            loaded => loaded,
        };
        let loaded = match has_own_columns {
            true => read_second(options)?,
            false => self.read_same_columns(options, read_second)?,
        };
        let second = Self::from_vectors(config, path, loaded);
        if second.dim() != self.dim() {
            let message = format!(
                "the dimensions differ: {} has vectors of {}, but {} has vectors of {}",
                self.path.display(),
                counted(self.dim() as u64, "component"),
                path.display(),
                grouped(second.dim() as u64),
            );
            return Err(Failure::new(Exit::Failed, message));
        }
        Ok(second)
    }

    /// Reads a second file by the names of this one's columns, in their order, or else as it is, with a warning if
    /// its columns have other names.
    fn read_same_columns(
        &self,
        options: ReadOptions,
        read_second: impl Fn(ReadOptions) -> Result<Loaded, LoadError>,
    ) -> Result<Loaded, LoadError> {
        let names = &self.columns;
        if names.is_empty() || options.column.is_some() || !options.columns.is_empty() {
            return read_second(options);
        }
        let mut by_name = options.clone();
        by_name.columns.clone_from(names);
        match read_second(by_name) {
            Ok(loaded) if !loaded.columns.is_empty() => return Ok(loaded),
            Err(error) if !error.is_usage() => return Err(error),
            _ => {}
        }
        let mut loaded = read_second(options)?;
        if loaded.columns.len() == names.len() && loaded.columns != *names {
            loaded.warnings.push(format!(
                "the columns have other names than those of {} and are matched by position; --query-columns \
                 sets their order",
                self.path.display()
            ));
        }
        Ok(loaded)
    }

    fn from_vectors(config: &Config, path: &Path, loaded: Loaded) -> Self {
        let Loaded { rows, ids, format, element_type, source, columns, id_column, warnings, .. } = loaded;
        let description =
            Description { format, element_type, source, id_column, warnings, ..Description::of(path, &rows) };
        Self { path: path.to_owned(), rows, ids, texts: None, columns, description }.announce(config)
    }

    /// Texts with their TF-IDF `rows`, which count `terms`.
    pub(super) fn from_texts(
        config: &Config,
        path: &Path,
        found: Texts,
        rows: SparseBatch<'static>,
        terms: &str,
    ) -> Self {
        let Texts { texts, ids, format, column, id_column, warnings, .. } = found;
        let (rows, element_type) = (Rows::Sparse(rows), format!("TF-IDF of {terms}"));
        let source = column.map(|column| format!("column `{column}`"));
        let description =
            Description { format, element_type, source, id_column, warnings, ..Description::of(path, &rows) };
        Self { path: path.to_owned(), rows, ids, texts: Some(texts), columns: Vec::new(), description }
            .announce(config)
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

    /// Warns of zero vectors, which have no direction and so no meaningful cosine.
    pub(super) fn warn_of_zero_rows(&self, config: &Config) {
        let is_zero = |row: &usize| match (self.sparse_rows(), self.rows.dense()) {
            (Some(rows), _) => rows.row(*row).0.is_empty(),
            (None, rows) => rows.is_some_and(|rows| rows.row(*row).iter().all(|&value| value == 0.0)),
        };
        let mut zero_rows = (0..self.rows()).filter(is_zero);
        if let Some(first) = zero_rows.next() {
            let (noun, effect) = match self.texts {
                Some(_) => ("empty text", "a text without letters or digits matches nothing"),
                None => ("zero vector", "a zero vector has cosine 0"),
            };
            let count = counted(zero_rows.count() as u64 + 1, noun);
            self.warn(config, format_args!("{count} (first: row {first}); {effect}"));
        }
    }

    pub(super) fn describe(&self) -> Description {
        self.description.clone()
    }

    pub(in crate::commands) fn rows(&self) -> usize {
        self.rows.rows()
    }

    pub(in crate::commands) fn dim(&self) -> usize {
        self.rows.dim()
    }

    pub(super) fn ids(&self) -> Option<&[String]> {
        self.ids.as_deref()
    }

    pub(super) fn texts(&self) -> Option<&[String]> {
        self.texts.as_deref()
    }

    /// The rows, if the file is dense.
    pub(super) fn dense_rows(&self) -> Option<DenseView<'_>> {
        self.rows.dense()
    }

    /// The rows, if the file is sparse.
    pub(super) const fn sparse_rows(&self) -> Option<&SparseBatch<'static>> {
        match &self.rows {
            Rows::Sparse(rows) => Some(rows),
            _ => None,
        }
    }

    /// The rows in sparse form. Dense rows are copied without their zeros.
    pub(super) fn to_sparse(&self) -> Result<Cow<'_, SparseBatch<'static>>, Failure> {
        if let Some(rows) = self.sparse_rows() {
            return Ok(Cow::Borrowed(rows));
        }
        let rows = || self.dense_rows().into_iter().flat_map(|rows| rows.iter());
        let non_zeros = rows().flatten().filter(|&&value| value != 0.0).count();
        self.check_memory((non_zeros as u64 + self.rows() as u64) * 8, "a sparse copy")?;
        let (mut indptr, mut indices, mut values) = (vec![0], Vec::new(), Vec::new());
        indices.try_reserve_exact(non_zeros).and_then(|()| values.try_reserve_exact(non_zeros)).map_err(
            |_| self.failure(format_args!("not enough memory for a sparse copy of {non_zeros} values")),
        )?;
        for row in rows() {
            for (index, &value) in (0..).zip(row).filter(|(_, value)| **value != 0.0) {
                indices.push(index);
                values.push(value);
            }
            indptr.push(indices.len());
        }
        // A dense view has at most `u32::MAX` components.
        Ok(Cow::Owned(SparseBatch::new(self.dim() as u32, indptr, indices, values)?))
    }

    /// Calls `work` with the rows in dense form. Sparse rows are expanded, up to [`MAX_EXPANDED_VALUES`].
    pub(in crate::commands) fn with_dense<T>(
        &self,
        work: impl FnOnce(DenseView<'_>) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        match (self.dense_rows(), self.sparse_rows()) {
            (Some(rows), _) => work(rows),
            (None, Some(rows)) => work(self.expand(rows)?.view()),
            (None, None) => Err(self.failure("the rows are neither dense nor sparse")),
        }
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
        let size = grouped(bytes.div_ceil(1 << 20));
        Err(self.failure(format_args!("not enough memory for {purpose} ({size} MiB); split the file")))
    }

    /// A failure that is caused by this file.
    pub(in crate::commands) fn failure(&self, reason: impl fmt::Display) -> Failure {
        Failure::new(Exit::Failed, format!("{}: {reason}", self.path.display()))
    }
}

fn read(config: &Config, path: &Path, options: &ReadOptions) -> Result<Loaded, LoadError> {
    let _progress = Progress::spinner(config, "reading");
    load(path, options)
}

/// Which of [`ARRAY_FILES`] a file is; `None` for a table.
fn array_kind(path: &Path) -> Option<&'static str> {
    let extension = path.extension()?;
    ARRAY_FILES.into_iter().find(|kind| extension.eq_ignore_ascii_case(kind))
}
