//! Errors for invalid input. Every public constructor validates once; kernels then work on validated views and cannot
//! fail. Each variant carries the actual and the expected value.

use crate::platform::cpu_level::CpuLevel;
use crate::platform::isa::Isa;
use crate::types::{Decimal, Metric, SearchMethod};

/// An input that a kernel type or a kernel refused.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
#[non_exhaustive]
pub enum KernelError {
    /// Two inputs that must agree in dimension do not.
    #[error("dimension mismatch: got {got}, expected {expected}")]
    DimensionMismatch {
        /// Dimension of the offending input.
        got: usize,
        /// Dimension that was needed.
        expected: usize,
    },
    /// A dimension of 0 where there must be components.
    #[error("dimension is 0: must be at least 1")]
    ZeroDimension,
    /// Two slices that must agree in length do not.
    #[error("length mismatch in {what}: got {got}, expected {expected}")]
    LengthMismatch {
        /// Which slice.
        what: &'static str,
        /// Its length.
        got: usize,
        /// The length that was needed.
        expected: usize,
    },
    /// A value is NaN or infinite.
    #[error("non-finite value at position {position}")]
    NonFinite {
        /// Position in the values as given.
        position: usize,
    },
    /// An index keeps its rows in a type that cannot hold a value.
    #[error("row {row}, column {column}: got {got}, but an index of {row_type} holds only {}", row_type.range())]
    NotStorable {
        /// The row of the first such value, among those that were given.
        row: usize,
        /// Its column.
        column: usize,
        /// The value.
        got: f32,
        /// The type of the index.
        row_type: super::RowType,
    },
    /// Indices are not strictly ascending (unsorted or duplicate).
    #[error("indices must be strictly ascending: position {position} holds {got} after {previous}")]
    UnsortedIndices {
        /// Position in the indices as given; those of several rows are counted end to end.
        position: usize,
        /// Index found there.
        got: u32,
        /// Index before it.
        previous: u32,
    },
    /// An index is not below the dimension.
    #[error("index {got} at position {position} is out of bounds for dimension {dim}")]
    IndexOutOfBounds {
        /// Position of the first such index, counted as in [`UnsortedIndices`](Self::UnsortedIndices).
        position: usize,
        /// Index found there.
        got: u32,
        /// Dimension of the vector.
        dim: u32,
    },
    /// A sparse value that is zero: zeros are not stored.
    #[error("explicit zero at position {position}")]
    ExplicitZero {
        /// Position in the values as given.
        position: usize,
    },
    /// Row pointers of a CSR batch do not start at 0, descend, or do not end at the number of values.
    #[error("row pointer {position} is {got}, expected {expected}")]
    BadRowPointer {
        /// Position in the row pointers.
        position: usize,
        /// Value found.
        got: usize,
        /// What the layout needs there (the least allowed value, or the exact one at both ends).
        expected: usize,
    },
    /// An entry that a codebook does not have.
    #[error("entry {got} is out of range for a codebook of {entries} entries")]
    NoSuchEntry {
        /// The requested entry.
        got: usize,
        /// Number of entries.
        entries: usize,
    },
    /// A factor that is not finite, or zero where it divides.
    #[error("invalid factor {got}: must be finite, and a divisor must not be zero")]
    BadFactor {
        /// The factor.
        got: f64,
    },
    /// More entries than the type can hold.
    #[error("{what}: {got} exceeds the limit {limit}")]
    TooLarge {
        /// What was counted.
        what: &'static str,
        /// The count.
        got: usize,
        /// The limit.
        limit: usize,
    },
    /// A magnitude outside the range of the type that was to hold it.
    #[error("magnitude {got} at position {position} exceeds the range {limit}")]
    MagnitudeOutOfRange {
        /// Position in the values as given; those of several rows are counted end to end.
        position: usize,
        /// The magnitude found there.
        got: f32,
        /// The largest magnitude that can be held.
        limit: f32,
    },
    /// A component that 16-bit fixed point cannot hold beside a much larger one.
    #[error(
        "the value {got} at position {position} would be stored as {stored}, because the components of a vector share \
         one 16-bit scale; scale the columns to similar magnitudes, or store the numbers as a value"
    )]
    TooCoarse {
        /// Position in the vector.
        position: usize,
        /// The component.
        got: f32,
        /// What rounding makes of it.
        stored: f32,
    },
    /// An f64 value that would round to an infinite f32.
    #[error("value {got:e} at position {position} exceeds the range of f32; scale the rows down")]
    BeyondF32 {
        /// Position in the values as given; those of several rows are counted end to end.
        position: usize,
        /// The value found there.
        got: f64,
    },
    /// A matrix that cannot be borrowed as rows.
    #[error("the matrix is not contiguous and row-major; DenseRows::try_from copies any layout")]
    NotRowMajor,
    /// Codes, exponent or components that are not in canonical form.
    #[error("not the canonical form: {what}")]
    NotCanonical {
        /// Which rule is broken.
        what: &'static str,
    },
    /// A row that a batch does not have.
    #[error("row {row} is out of range for {rows} rows")]
    NoSuchRow {
        /// The requested row.
        row: usize,
        /// Number of rows.
        rows: usize,
    },
    /// A number that none of the nine conflict rules has.
    #[error("unknown conflict rule {got}: rules are numbered 1 to 9")]
    NoSuchRule {
        /// The number asked for.
        got: u8,
    },
    /// f32 rows and deltas in one comparison.
    #[error(
        "f32 rows cannot be compared with deltas; DeltaBatch::to_sparse turns deltas into f32 rows exactly"
    )]
    MixedVectors,
    /// A threshold outside its allowed range.
    #[error("threshold {name} is {got}: must lie in {min}..={max}")]
    BadThreshold {
        /// Which threshold.
        name: &'static str,
        /// Its value.
        got: Decimal,
        /// Least allowed value.
        min: Decimal,
        /// Greatest allowed value.
        max: Decimal,
    },
    /// A decimal that is not a multiple of 1e-4 or not a number.
    #[error("{got:?} is not a decimal with at most four places")]
    BadDecimal {
        /// The text as given.
        got: String,
    },
    /// Text that is not a [`Threshold`](crate::Threshold).
    #[error("{got:?} is not a valid threshold: {reason}")]
    InvalidThreshold {
        /// The text as given.
        got: String,
        /// What is wrong with it.
        reason: &'static str,
    },
    /// Options, weights or centroids that k-means cannot use.
    #[error("invalid {name} for k-means: {reason}")]
    InvalidKMeansInput {
        /// `runs`, `tolerance`, `weights` or `centroids`.
        name: &'static str,
        /// What is wrong.
        reason: String,
    },
    /// A metric that an operation does not define.
    #[error("{operation} is not defined for the metric {got}")]
    UnsupportedMetric {
        /// The operation.
        operation: &'static str,
        /// The metric.
        got: Metric,
    },
    /// An instruction set that this machine, or this build, does not have.
    #[error("instruction set {wanted} is not available on this machine (available: {})", list(available))]
    IsaUnavailable {
        /// The level asked for.
        wanted: Isa,
        /// Levels this machine has.
        available: Vec<Isa>,
    },
    /// The same for a level that is no [`Isa`].
    #[error("instruction set {wanted} is not available on this machine (available: {})", list(available))]
    LevelUnavailable {
        /// The level asked for.
        wanted: CpuLevel,
        /// Levels this machine has.
        available: Vec<CpuLevel>,
    },
    /// An instruction set name that does not exist.
    #[error("unknown instruction set {got:?}: expected one of {}", list(CpuLevel::ALL))]
    UnknownIsa {
        /// The text as given.
        got: String,
    },
    /// The call was stopped by [`Control::cancel`](crate::Control::cancel).
    #[error("cancelled")]
    Cancelled,
    /// The worker threads could not be started.
    #[error("cannot start {threads} worker threads: {reason}")]
    Threads {
        /// How many were requested.
        threads: usize,
        /// The operating system's reason.
        reason: String,
    },
    /// A recall that is not a share.
    #[error("recall {got}: must be above 0 and at most 1")]
    InvalidRecall {
        /// The recall that was asked for.
        got: f64,
    },
    /// The system refused memory that the call needs. Nothing was changed.
    #[error("not enough memory for {what}: it needs another {}", in_binary_units(*bytes as u64, f64::ceil))]
    OutOfMemory {
        /// What the memory was for.
        what: &'static str,
        /// How much was requested.
        bytes: usize,
    },
    /// The call needs more memory than the budget of its [`Kernels`](crate::Kernels) allows. Nothing was changed.
    #[doc(hidden)]
    #[error(
        "not enough memory for {what}: it needs {}, and {} are available",
        in_binary_units(*needed, f64::ceil),
        in_binary_units(*available, f64::floor)
    )]
    OverBudget { what: &'static str, needed: u64, available: u64 },
    /// A file that an index has mapped was written to. Every later call that needs its rows fails in the same way.
    #[error(
        "{} was modified while the index was open; open it again, and replace an open file only by renaming another over it",
        path.display()
    )]
    FileChanged {
        /// The index file or its codes file.
        path: std::path::PathBuf,
    },
    /// A [`Query`](crate::Query) forces a method that cannot answer it.
    #[error("the search method \"{method}\" needs {needs}")]
    MethodUnavailable {
        /// The method that was forced.
        method: SearchMethod,
        /// What this search lacks.
        needs: &'static str,
    },
}

/// Whole MiB, or tenths of GiB.
fn in_binary_units(bytes: u64, round: fn(f64) -> f64) -> String {
    let mebibytes = bytes as f64 / f64::from(1 << 20);
    if mebibytes < 1_024.0 {
        format!("{} MiB", round(mebibytes))
    } else {
        format!("{:.1} GiB", round(10.0 * mebibytes / 1_024.0) / 10.0)
    }
}

fn list(levels: &[impl ToString]) -> String {
    levels.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}
