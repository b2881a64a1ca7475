//! Dense rows with their values as they were given, in f64, beside the f32 that the kernels read.

use std::io;
use std::sync::OnceLock;

use tensor_kernels::{DenseView, KernelError, NarrowRows, SearchRows};

use super::precision::{Precision, TOLERANCE};
use crate::files::Rows;
use crate::memory::check_memory;

/// Rows of f64, and the same rows rounded to f32.
///
/// Where that rounding could change a Euclidean distance, the tasks decide from the given values. Every other metric
/// takes the rounded ones.
#[derive(Debug, Clone, Copy)]
pub struct WideView<'a> {
    given: &'a [f64],
    rounded: DenseView<'a>,
    /// That of the whole table, also in a part of it, so that all parts are compared alike.
    pub(crate) precision: Precision,
}

impl<'a> WideView<'a> {
    /// `given` holds the rows one after the other, and `rounded` the nearest f32 of each value.
    ///
    /// # Errors
    /// If the two differ in their number of values.
    pub fn new(given: &'a [f64], rounded: DenseView<'a>) -> Result<Self, KernelError> {
        let expected = rounded.rows() * rounded.dim();
        if given.len() != expected {
            return Err(KernelError::LengthMismatch { what: "given values", got: given.len(), expected });
        }
        Ok(Self { given, rounded, precision: Precision::of(given, rounded.dim()) })
    }

    /// All values, row by row.
    #[must_use]
    pub const fn given(self) -> &'a [f64] {
        self.given
    }

    /// The values of one row.
    #[must_use]
    pub fn row(self, row: usize) -> &'a [f64] {
        let dim = self.rounded.dim();
        &self.given[row * dim..][..dim]
    }

    /// The rows as f32.
    #[must_use]
    pub const fn rounded(self) -> DenseView<'a> {
        self.rounded
    }

    /// Whether the steps of f32 are large for these rows: for their spread, or for the distances between neighbours.
    #[must_use]
    pub const fn is_coarse(self) -> bool {
        self.precision.is_coarse()
    }

    /// The least distance that rounding these rows changes by no more than a thousandth. It is infinite if they are
    /// coarse.
    #[must_use]
    pub const fn least_rounded_distance(self) -> f64 {
        if self.is_coarse() { f64::INFINITY } else { self.precision.error / TOLERANCE }
    }

    /// The given values of some rows, beside their `rounded` copy.
    pub(crate) fn select(self, rows: &[u32], rounded: Rows) -> io::Result<WideRows> {
        let count = rows.len() * self.rounded.dim();
        check_memory(8 * count as u64)?;
        let mut given = Vec::with_capacity(count);
        for &row in rows {
            given.extend_from_slice(self.row(row as usize));
        }
        Ok(WideRows { precision: self.precision.into(), ..WideRows::new(Given::Memory(given), rounded) })
    }
}

/// The owner of a [`WideView`].
#[derive(Debug)]
pub struct WideRows {
    given: Given,
    /// Dense or mapped.
    rounded: Box<Rows>,
    precision: OnceLock<Precision>,
}

/// Where the f64 values are.
#[derive(Debug)]
pub(crate) enum Given {
    Memory(Vec<f64>),
    /// Their bytes in a scratch file.
    Mapped(NarrowRows),
}

impl WideRows {
    pub(crate) fn new(given: Given, rounded: Rows) -> Self {
        Self { given, rounded: Box::new(rounded), precision: OnceLock::new() }
    }

    /// The first call measures what the rounding costs.
    #[must_use]
    pub fn view(&self) -> WideView<'_> {
        let Some(rounded) = self.rounded.dense() else { unreachable!("the rounded rows are dense") };
        let given = match &self.given {
            Given::Memory(values) => values,
            Given::Mapped(bytes) => match bytes.view() {
                SearchRows::Bytes(bytes) => bytemuck::cast_slice(bytes.codes()),
                _ => unreachable!("the file is mapped as bytes"),
            },
        };
        WideView {
            given,
            rounded,
            precision: *self.precision.get_or_init(|| Precision::of(given, rounded.dim())),
        }
    }

    /// The rows as f32.
    #[must_use]
    pub const fn rounded(&self) -> &Rows {
        &self.rounded
    }

    /// Frees the given values.
    #[must_use]
    pub fn into_rounded(self) -> Rows {
        *self.rounded
    }
}
