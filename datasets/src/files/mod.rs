//! The user's own vectors and tables. `docs/reference/datasets.md` describes the formats and how columns are chosen.
//!
//! Nothing in a file is trusted. A shape is checked against the size of the file and against available memory
//! before anything is allocated, and every value is checked. (`npyz` was considered for `.npy`; it allocates
//! whatever length a header declares.) The exception is the `parquet` library, which trusts the lengths in a
//! file: a crafted one can exhaust memory or the stack, which ends the process.
//!
//! `format` picks a decoder from `arrays` or `tables` for each `source`. The decoders share `input`, `rows` and `cells`.

mod arrays;
mod cells;
mod columns;
mod context;
mod error;
mod format;
mod input;
mod json_shards;
mod memory;
mod origin;
mod parts;
mod reading;
mod replacing;
mod rows;
mod source;
pub(crate) mod tables;
mod texts;
pub mod write;

use std::path::{Path, PathBuf};

use tensor_kernels::{DenseRows, DenseView, MappedRows, NarrowRows, SparseBatch};

#[doc(hidden)]
pub use arrays::hdf5::declared_distance;
pub use arrays::npy::write_npy;
pub use arrays::npy_copy::copy_npy;
pub use arrays::npz::write_npz;
pub use arrays::other_arrays::Arrays;
use cells::error_codes::is_error_code;
pub use cells::field::Heading;
pub use cells::gaps::Gaps;
pub(crate) use cells::gaps::{Placeholders, Tally};
pub use cells::id_spelling::IdSpelling;
#[doc(hidden)]
pub use cells::preference::Preference;
pub use cells::spelling::CellType;
#[doc(hidden)]
pub use columns::{Chosen, Kind as ColumnKind, is_id};
use context::Context;
use error::Fault;
pub use error::{FileError, LoadError};
pub use input::compression::{Compression, Compressor};
pub use origin::Origin;
pub use parts::{Files, PartOrder, files_of};
#[doc(hidden)]
pub use reading::{Extent, Reading};
pub use replacing::OutputKind;
pub use rows::bits::{BitLayout, BitRows};
#[doc(hidden)]
pub use rows::precision::{EMBEDDING_COLUMNS, HEAD_ROWS, Loss, are_embeddings, is_large};
pub(crate) use rows::precision::{TOLERANCE, distance};
use rows::rounding::narrowed;
pub use rows::scaling::Scaling;
pub(crate) use rows::wide::Given;
pub use rows::wide::{WideRows, WideView};
pub use source::Dialect;
#[doc(hidden)]
pub use tables::columnar::{ArrowNumbers, ArrowTable};
#[doc(hidden)]
pub use tables::new_columns::{NewColumn, NewValues};
pub use tables::table::{Cells, KeepableColumns, KeptColumns, Keys, Table};
pub use texts::{TextOptions, Texts, load_texts};

pub use crate::memory::fits_in_memory;

/// Rows out of a file.
#[derive(Debug)]
#[non_exhaustive]
pub enum Rows {
    /// Dense rows in memory.
    Dense(DenseRows),
    /// Dense rows left in their file.
    Mapped(MappedRows),
    /// Sparse rows in memory.
    Sparse(SparseBatch<'static>),
    /// Rows of bits, only if [`ReadOptions::bits`] asked for them.
    Bits(BitRows),
    /// Dense rows in their own narrow type, only if [`ReadOptions::narrow`] asked for them.
    Narrow(NarrowRows),
    /// Dense rows with the values that f32 does not hold, only if [`Narrowing::Keep`] asked for them.
    Wide(WideRows),
}

impl Rows {
    /// The dense f32 rows; `None` if they are sparse, bits or narrow.
    #[must_use]
    pub fn dense(&self) -> Option<DenseView<'_>> {
        match self {
            Self::Dense(rows) => Some(rows.view()),
            Self::Mapped(rows) => Some(rows.view()),
            Self::Wide(rows) => rows.rounded().dense(),
            Self::Sparse(_) | Self::Bits(_) | Self::Narrow(_) => None,
        }
    }

    /// Whether the rows are left in a file.
    #[must_use]
    pub const fn is_mapped(&self) -> bool {
        match self {
            Self::Mapped(_) => true,
            Self::Narrow(rows) => rows.is_mapped(),
            Self::Wide(rows) => rows.rounded().is_mapped(),
            Self::Dense(_) | Self::Sparse(_) | Self::Bits(_) => false,
        }
    }

    /// Number of rows.
    #[must_use]
    pub fn rows(&self) -> usize {
        match self {
            Self::Dense(rows) => rows.view().rows(),
            Self::Mapped(rows) => rows.view().rows(),
            Self::Narrow(rows) => rows.view().rows(),
            Self::Wide(rows) => rows.rounded().rows(),
            Self::Sparse(rows) => rows.rows(),
            Self::Bits(rows) => rows.view().rows(),
        }
    }

    /// Components of each row; for packed bits, its bytes.
    #[must_use]
    pub fn dim(&self) -> usize {
        match self {
            Self::Dense(rows) => rows.view().dim(),
            Self::Mapped(rows) => rows.view().dim(),
            Self::Narrow(rows) => rows.view().dim(),
            Self::Wide(rows) => rows.rounded().dim(),
            Self::Sparse(rows) => rows.dim() as usize,
            Self::Bits(rows) => rows.columns,
        }
    }
}

/// What [`load`] does with numbers that f32 does not hold, such as coordinates and times.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Narrowing {
    /// Rounds them, and refuses the file if that [confuses close rows](WideView::loss).
    #[default]
    Checked,
    /// Keeps them in [`Rows::Wide`], so that Euclidean distances are those of the given numbers. Embeddings are rounded.
    Keep,
    /// Rounds them in any case, which suits the cosine and the dot product.
    Round,
    /// As [`Keep`](Self::Keep), but also in embeddings, so that rows are equal only if all their digits are.
    #[doc(hidden)]
    KeepAll,
}

/// Which columns of a table, or arrays of an archive, [`load`] reads. By default it finds them itself.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ReadOptions {
    /// The column or array that holds the vectors (`--column`).
    pub column: Option<String>,
    /// The numeric columns, one for each component, in this order (`--columns`).
    pub columns: Vec<String>,
    /// The column or array that holds an id for each row (`--id-column`).
    pub id_column: Option<String>,
    /// The column or array that holds a value for each row (`--value-column`).
    pub value_column: Option<String>,
    /// Leave out rows with a missing value or NaN instead of refusing the file (`--skip-missing`).
    pub skip_missing: bool,
    /// Give each column the mean 0 and the standard deviation 1, before rounding (`--standardize`).
    pub standardize: bool,
    /// Standardise with the statistics of another file instead, so that the rows of both can be compared.
    pub scaling: Option<Scaling>,
    /// What the file does not say about itself.
    pub dialect: Dialect,
    /// A directory for a temporary file that takes dense rows as they are read, so that they need not fit in memory.
    /// Many are then [`Rows::Mapped`]. Arrays in column order, `skip_missing` and scaling still need all rows in
    /// memory.
    pub spill: Option<PathBuf>,
    /// Read [`Rows::Bits`] that the file stores in this layout, and refuse other values (`--packed`,
    /// `--metric hamming`).
    pub bits: Option<BitLayout>,
    /// Keep one file's array of int8, uint8, float16, bfloat16 or quantised codes as [`Rows::Narrow`], unless another
    /// option needs f32. From 16 MiB on it is memory-mapped, where the format allows that.
    pub narrow: bool,
    /// What becomes of numbers that f32 does not hold.
    pub narrowing: Narrowing,
}

impl ReadOptions {
    const fn scales(&self) -> bool {
        self.standardize || self.scaling.is_some()
    }

    /// Whether the values are kept as f64 until all are read.
    const fn needs_all_rows(&self) -> bool {
        self.skip_missing || self.scales()
    }
}

/// Rows, and what [`load`] found out while it read them.
#[derive(Debug)]
#[non_exhaustive]
pub struct Loaded {
    /// At least one row of at least one component.
    pub rows: Rows,
    /// An id for each row, if [`ReadOptions::id_column`] asked for them.
    pub ids: Option<Vec<String>>,
    /// A value for each row, if [`ReadOptions::value_column`] asked for them: text as UTF-8, and binary as it is.
    /// A null is empty.
    pub values: Option<Vec<Vec<u8>>>,
    /// The format, such as `npy`, `parquet` or `csv`.
    pub format: &'static str,
    /// The type of the numbers in the file, such as `float16`; `text` for CSV and JSON Lines.
    pub element_type: String,
    /// Where in the file the vectors were, such as ``column `embedding` `` or `columns a, b, c`.
    pub source: Option<String>,
    /// The column of each component, in order. Empty for a column of vectors, an array, or CSV without a header.
    pub columns: Vec<String>,
    /// The column or array that the ids came from.
    pub id_column: Option<String>,
    /// What the user should be told: columns left out and lines skipped.
    pub warnings: Vec<String>,
    /// The numbers in the file of the rows that [`ReadOptions::skip_missing`] left out, ascending.
    pub skipped: Vec<usize>,
    /// How the columns were standardised.
    pub scaling: Option<Scaling>,
    /// The whole table, with the skipped rows. `None` for a file of arrays.
    pub table: Option<Table>,
    /// How the file says that its rows are compared: the attribute `distance` of ann-benchmarks, such as `angular`.
    pub distance: Option<String>,
    /// The names of the arrays, in a file that can hold several.
    #[doc(hidden)]
    pub arrays: Arrays,
    /// Describes the first id or value that depends on [`Dialect::id_spelling`].
    #[doc(hidden)]
    pub respelling: Option<String>,
}

/// The public call that a decoder works for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mode {
    /// [`load`]: may warn, and maps large files.
    Load,
    /// [`read`]: refuses all integers that f32 does not hold exactly.
    Read,
    /// [`map`].
    Map,
}

/// Reads a file, a folder, a pattern or standard input (`-`) as f32 rows. The extension, in any case, gives the format.
///
/// A file that holds little-endian f32 row by row is memory-mapped if it is 256 MiB or larger; see
/// [`MappedRows`] for what that asks of other processes.
///
/// ```
/// use tensor_datasets::files::{ReadOptions, load};
/// let folder = tempfile::tempdir()?;
/// let path = folder.path().join("cities.csv");
/// std::fs::write(&path, "city;lat;lon\nOslo;59,9;10,75\n")?;
/// let mut options = ReadOptions::default();
/// options.id_column = Some("city".to_owned());
/// let loaded = load(&path, &options)?;
/// assert_eq!(loaded.rows.dense().unwrap().row(0), [59.9, 10.75]);
/// assert_eq!(loaded.ids.unwrap(), ["Oslo"]);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
///
/// # Errors
/// A file that is damaged, has no rows, holds a missing or non-finite value, or does not fit in memory; a choice
/// of columns that is wrong or ambiguous ([`LoadError::is_usage`]).
pub fn load(path: &Path, options: &ReadOptions) -> Result<Loaded, LoadError> {
    load_by(path, options, || decode_in_order(path, options))
}

/// Like [`load`], but several threads read a column of vectors from Parquet, and [`ReadOptions::narrow`] applies to it.
#[doc(hidden)]
#[cfg_attr(not(feature = "parquet"), expect(unused_variables, reason = "it only concerns Parquet"))]
pub fn load_with(path: &Path, options: &ReadOptions, reading: &Reading) -> Result<Loaded, LoadError> {
    load_by(path, options, || {
        #[cfg(feature = "parquet")]
        if let Some(read) =
            tables::parquet_file::VectorShards::open(path, options).and_then(|all| all.read(reading))
        {
            return read.map(|(rows, context)| ("parquet", rows, context));
        }
        decode_in_order(path, options)
    })
}

/// The name of the format, the rows, and what was found out about them.
type Decoded<'a> = (&'static str, Rows, Context<'a>);

fn decode_in_order<'a>(path: &Path, options: &'a ReadOptions) -> Result<Decoded<'a>, Fault> {
    let mut context = Context::new(options, Mode::Load);
    let (format, rows) = format::decode(path, &mut context)?;
    Ok((format, rows, context))
}

fn load_by<'a>(
    path: &Path,
    options: &ReadOptions,
    decode: impl FnOnce() -> Result<Decoded<'a>, Fault>,
) -> Result<Loaded, LoadError> {
    let refuse = |fault| LoadError { path: path.to_owned(), fault };
    if options.column.is_some() && !options.columns.is_empty() {
        return Err(refuse(Fault::usage("give either --column or --columns, not both")));
    }
    let (format, rows, mut context) = decode().map_err(refuse)?;
    if rows.rows() == 0 {
        return Err(refuse(Fault::content(NO_ROWS)));
    }
    if rows.dim() == 0 {
        return Err(refuse(Fault::content("the rows have no columns")));
    }
    if options.scales() && context.scaling.is_none() {
        return Err(refuse(Fault::usage("--standardize would fill a sparse matrix; scale it yourself")));
    }
    let rows = match options.bits {
        Some(layout) => Rows::Bits(BitRows::from_rows(rows, layout, &context).map_err(refuse)?),
        None => narrowed(rows, &context).map_err(refuse)?,
    };
    context.warnings.extend(context.respelling.warning());
    let Context {
        element_type,
        source,
        columns,
        ids,
        values,
        id_column,
        warnings,
        skipped,
        scaling,
        parts,
        distance,
        arrays,
        ..
    } = context;
    let (ids, values) =
        (ids.map(|ids| without(ids, &skipped)), values.map(|values| without(values, &skipped)));
    let table = Table::new(path, parts, rows.rows() + skipped.len());
    Ok(Loaded {
        respelling: context.respelling.difference,
        rows,
        ids,
        values,
        format,
        element_type,
        source,
        columns,
        id_column,
        warnings,
        skipped,
        scaling,
        table,
        distance,
        arrays,
    })
}

fn without<T>(mut entries: Vec<T>, skipped: &[usize]) -> Vec<T> {
    let mut rows = 0..;
    entries.retain(|_| rows.next().is_some_and(|row| skipped.binary_search(&row).is_err()));
    entries
}

const NO_ROWS: &str = "the file has no rows";

/// Reads a file into memory, as [`load`] does with default options.
///
/// It refuses all integers that f32 does not hold exactly. An array may have no rows.
///
/// ```
/// use tensor_datasets::files::{read, write_npy};
/// use tensor_kernels::DenseView;
/// let path = std::env::temp_dir().join("two-rows.npy");
/// write_npy(&mut std::fs::File::create(&path)?, DenseView::new(&[1.0, 2.0, 3.0, 4.0], 2, 2)?)?;
/// let rows = read(&path)?;
/// assert_eq!(rows.dense().unwrap().row(1), [3.0, 4.0]);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
///
/// # Errors
/// See [`FileError`]: an extension, type or shape that is not read here, values that are not finite f32,
/// a table in which several columns could be the vectors.
pub fn read(path: &Path) -> Result<Rows, FileError> {
    decode(path, Mode::Read)
}

/// Maps a `.npy` or `.safetensors` of f32, or a `.fbin`, instead of reading it, so that it may be larger than
/// memory; see [`MappedRows`] for what that asks of other processes.
///
/// # Errors
/// As [`read`]; every format and type that is not stored as the kernels need it.
pub fn map(path: &Path) -> Result<Rows, FileError> {
    decode(path, Mode::Map)
}

fn decode(path: &Path, mode: Mode) -> Result<Rows, FileError> {
    let options = ReadOptions::default();
    let mut context = Context::new(&options, mode);
    let decoded = format::decode(path, &mut context);
    decoded.and_then(|(_, rows)| narrowed(rows, &context)).map_err(Fault::into_error)
}
