//! Rounds the numbers of a file to f32, and finds the columns in which that loses information.

use std::fmt;

use tensor_kernels::{DenseView, KernelError};

use crate::files::error::Fault;
use crate::files::{FileError, Mode};

/// Columns that get a warning of their own.
const MAX_WARNINGS: usize = 3;
/// An error above this share of a column's range is reported. Ordinary f64 data stay near 2^-25.
const COARSE: f64 = 1.0 / (1 << 20) as f64;

/// A number as a file stores it.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Number {
    Single(f32),
    Double(f64),
    Int(i64),
    UInt(u64),
}

impl Number {
    #[inline]
    pub(crate) fn to_f64(self) -> f64 {
        match self {
            Self::Single(value) => value.into(),
            Self::Double(value) => value,
            Self::Int(value) => value as f64,
            Self::UInt(value) => value as f64,
        }
    }

    /// The nearest f32 and its distance from the number.
    #[inline]
    pub(crate) fn round(self) -> (f32, f64) {
        let wide = |value: i128| (value as f32, (value as f32 as i128 - value).unsigned_abs() as f64);
        match self {
            Self::Single(value) => (value, 0.0),
            Self::Double(value) => (value as f32, (f64::from(value as f32) - value).abs()),
            Self::Int(value) if value.unsigned_abs() <= 1 << 24 => (value as f32, 0.0),
            Self::Int(value) => wide(value.into()),
            Self::UInt(value) => wide(value.into()),
        }
    }

    /// Whether rounding to `rounded`, with this error, is allowed.
    #[inline]
    pub(crate) fn fits(self, (rounded, error): (f32, f64), mode: Mode) -> bool {
        rounded.is_finite() && (error == 0.0 || mode == Mode::Load || matches!(self, Self::Double(_)))
    }

    /// The error for a number that does not [fit](Self::fits). `position` counts values from the file's first.
    #[cold]
    pub(crate) fn refuse(self, position: usize, row: usize, column: impl fmt::Display) -> Fault {
        let value = |got, expected| FileError::Value { what: "value", position, got, expected };
        let (error, got) = match self {
            Self::Single(_) => (KernelError::NonFinite { position }.into(), self.to_string()),
            Self::Double(got) => {
                (value(format!("{got:e}"), "a number within the range of f32"), format!("{got:e}"))
            }
            _ => (value(self.to_string(), "an integer that f32 holds exactly"), self.to_string()),
        };
        let problem = if self.to_f64().is_finite() {
            "does not fit in f32; rescale the column"
        } else {
            "is not a finite number; drop the row or fill in the value"
        };
        Fault::new(error, format!("row {row}, column {column}: {got} {problem}"))
    }
}

impl fmt::Display for Number {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Single(value) => value.fmt(f),
            Self::Double(value) => value.fmt(f),
            Self::Int(value) => value.fmt(f),
            Self::UInt(value) => value.fmt(f),
        }
    }
}

/// Range and largest rounding error of a column.
#[derive(Debug, Clone, Copy)]
struct Spread {
    min: f64,
    max: f64,
    error: f64,
}

/// The rounding errors of a dense matrix, by column.
#[derive(Debug)]
pub(crate) struct Rounding {
    mode: Mode,
    columns: Vec<Spread>,
}

impl Rounding {
    /// Wider rows are rounded without statistics, which would be six times the size of a single row.
    const MAX_COLUMNS: usize = 1 << 16;

    pub(crate) const fn new(mode: Mode) -> Self {
        Self { mode, columns: Vec::new() }
    }

    /// The nearest f32, or `None` if the number must be [refused](Number::refuse).
    #[inline(always)]
    pub(crate) fn round(&mut self, column: usize, number: Number) -> Option<f32> {
        let (rounded, error) = number.round();
        if self.mode == Mode::Load && column < Self::MAX_COLUMNS && !matches!(number, Number::Single(_)) {
            let value = number.to_f64();
            if column >= self.columns.len() {
                self.columns.resize(column + 1, Spread { min: f64::MAX, max: f64::MIN, error: 0.0 });
            }
            let spread = &mut self.columns[column];
            spread.min = spread.min.min(value);
            spread.max = spread.max.max(value);
            spread.error = spread.error.max(error);
        }
        number.fits((rounded, error), self.mode).then_some(rounded)
    }

    /// A warning for each column whose rounding is coarse and leaves two rows with the same value.
    ///
    /// Among many ordinary f64 values some always share an f32, so equal values alone are not worth a warning.
    pub(crate) fn warnings(&self, rows: DenseView<'_>, label: impl Fn(usize) -> String) -> Vec<String> {
        let coarse = |spread: &Spread| {
            spread.error >= 1.0
                || (spread.max > spread.min && spread.error > (spread.max - spread.min) * COARSE)
        };
        let repeats = |column: usize| {
            let mut values: Vec<u32> = rows.iter().map(|row| row[column].to_bits()).collect();
            values.sort_unstable();
            values.windows(2).any(|pair| pair[0] == pair[1])
        };
        let mut merged =
            self.columns.iter().enumerate().filter(|&(column, spread)| coarse(spread) && repeats(column));
        let warning = |(column, spread): (usize, &Spread)| warning(&label(column), spread.error);
        let mut warnings: Vec<String> = merged.by_ref().take(MAX_WARNINGS).map(warning).collect();
        if merged.next().is_some() {
            warnings.push("rounding to f32 merges close values of further columns too".to_owned());
        }
        warnings
    }
}

pub(crate) fn warning(column: &str, error: f64) -> String {
    let error = if error >= 1.0 { format!("{error:.0}") } else { format!("{error:.1e}") };
    format!(
        "column {column}: rounding to f32 merges close values (largest error {error}); subtract an offset from \
         the column, or leave it out"
    )
}
