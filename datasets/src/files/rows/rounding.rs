//! Rounds the numbers of a file to f32, and refuses those that must not be rounded.

use std::fmt;

use tensor_kernels::KernelError;

use super::given::GivenValues;
use super::precision::Loss;
use crate::files::error::Fault;
use crate::files::{Context, FileError, Mode, Narrowing, Rows};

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

    /// False for some integers beyond 2^53.
    #[inline]
    fn fits_f64(self) -> bool {
        match self {
            Self::Single(_) | Self::Double(_) => true,
            Self::Int(value) => value as f64 as i128 == value.into(),
            Self::UInt(value) => value as f64 as i128 == value.into(),
        }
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
        let problem = if !self.fits_f64() {
            "has more digits than float64 holds; subtract an offset from the column, or leave it out"
        } else if self.to_f64().is_finite() {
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

/// Rounds the values of a dense matrix, row by row, and keeps the given ones where they may be needed.
#[derive(Debug)]
pub(crate) struct Rounding {
    mode: Mode,
    /// Whether an integer may lose digits even in f64.
    rounds_long_integers: bool,
    pub(crate) given: GivenValues,
}

impl Rounding {
    pub(crate) fn new(context: &Context<'_>) -> Self {
        let rounds_long_integers = context.options.narrowing == Narrowing::Round || context.options.scales();
        Self { mode: context.mode, rounds_long_integers, given: GivenValues::new(context) }
    }

    /// Whether the number may pass through f64.
    #[inline]
    pub(crate) fn may_widen(&self, number: Number) -> bool {
        self.rounds_long_integers || number.fits_f64()
    }

    /// The nearest f32, or `None` if the number must be [refused](Number::refuse).
    #[inline(always)]
    pub(crate) fn round(&mut self, position: usize, number: Number) -> Option<f32> {
        let (rounded, error) = number.round();
        if error > 0.0 {
            if !self.may_widen(number) {
                return None;
            }
            self.given.push(position, number.to_f64());
        }
        number.fits((rounded, error), self.mode).then_some(rounded)
    }
}

/// The rows of a whole path as [`Narrowing`] asks for them.
pub(crate) fn narrowed(rows: Rows, context: &Context<'_>) -> Result<Rows, Fault> {
    match rows {
        Rows::Wide(rows) if !matches!(context.options.narrowing, Narrowing::Keep | Narrowing::KeepAll) => {
            match rows.view().loss() {
                Some(loss) => Err(refusal(loss, &context.columns)),
                None => Ok(rows.into_rounded()),
            }
        }
        rows => Ok(rows),
    }
}

pub(crate) fn refusal(loss: Loss, names: &[String]) -> Fault {
    let column = names.get(loss.column).map_or_else(|| loss.column.to_string(), |name| format!("`{name}`"));
    Fault::content(format!("column {column}: {loss}"))
}
