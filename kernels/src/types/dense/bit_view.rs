//! Borrowed rows of packed bits, their metrics, and the pairs that a join compares.

use std::cmp::Ordering;
use std::fmt;
use std::ops::Range;
use std::str::FromStr;

use super::dense_view::checked_len;
use crate::types::KernelError;
use crate::types::sparse::sparse_score::jaccard;

/// Different quotients of counts below 2²⁶ round to different f64, so the scores of such rows are in exact order.
const MAX_WIDTH: usize = 1 << 22;

/// Rows of bits, packed eight to a byte as by `numpy.packbits`: fingerprints, hashes or binary embeddings.
///
/// The order of the bits in a byte does not matter, as long as all rows have the same.
#[derive(Debug, Clone, Copy)]
pub struct BitView<'a> {
    bytes: &'a [u8],
    rows: usize,
    width: usize,
}

impl<'a> BitView<'a> {
    /// A view of `rows` rows of `width` bytes each.
    ///
    /// # Errors
    /// `bytes.len() != rows * width`, a width of 0 with rows or of more than 2²², more than `u32::MAX` rows.
    pub fn new(bytes: &'a [u8], rows: usize, width: usize) -> Result<Self, KernelError> {
        if width > MAX_WIDTH {
            return Err(KernelError::TooLarge {
                what: "bytes in a row of bits",
                got: width,
                limit: MAX_WIDTH,
            });
        }
        let expected = checked_len(rows, width, width)?;
        if bytes.len() != expected {
            return Err(KernelError::LengthMismatch { what: "bytes", got: bytes.len(), expected });
        }
        Ok(Self { bytes, rows, width })
    }

    /// Number of rows.
    #[must_use]
    pub const fn rows(&self) -> usize {
        self.rows
    }

    /// Bytes in each row.
    #[must_use]
    pub const fn width(&self) -> usize {
        self.width
    }

    /// All bytes, row-major.
    #[must_use]
    pub const fn bytes(&self) -> &'a [u8] {
        self.bytes
    }

    /// The bytes of one row.
    ///
    /// # Panics
    /// If `row >= rows()`.
    #[must_use]
    #[inline]
    pub fn row(&self, row: usize) -> &'a [u8] {
        &self.bytes[row * self.width..][..self.width]
    }

    /// Some consecutive rows.
    ///
    /// # Panics
    /// If the range ends after the last row.
    #[must_use]
    pub fn slice(&self, rows: Range<usize>) -> Self {
        Self { bytes: &self.bytes[rows.start * self.width..rows.end * self.width], rows: rows.len(), ..*self }
    }

    /// A view without rows fits any width.
    pub(crate) fn check_width(&self, other: Self) -> Result<(), KernelError> {
        if self.rows > 0 && other.rows > 0 && self.width != other.width {
            return Err(KernelError::LengthMismatch {
                what: "the bytes of a packed row",
                got: other.width,
                expected: self.width,
            });
        }
        Ok(())
    }
}

/// How near two rows of bits are.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum BitMetric {
    /// The number of bits that differ. Smaller is nearer.
    Hamming,
    /// Bits set in both rows over bits set in either, also called Tanimoto; 1 if neither has any. Greater is nearer.
    Jaccard,
}

impl BitMetric {
    /// The score of two sets of these sizes.
    #[inline(always)]
    pub(crate) fn score(self, shared: usize, a: usize, b: usize) -> f64 {
        match self {
            Self::Hamming => (a + b - 2 * shared) as f64,
            Self::Jaccard => jaccard(shared, a, b),
        }
    }

    /// Orders two scores.
    pub(crate) fn nearer_first(self, a: f64, b: f64) -> Ordering {
        match self {
            Self::Hamming => a.total_cmp(&b),
            Self::Jaccard => b.total_cmp(&a),
        }
    }
}

impl fmt::Display for BitMetric {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Hamming => "hamming",
            Self::Jaccard => "jaccard",
        })
    }
}

impl FromStr for BitMetric {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let metric = [Self::Hamming, Self::Jaccard].into_iter().find(|metric| metric.to_string() == text);
        metric.ok_or_else(|| format!("unknown metric {text:?} for rows of bits: expected hamming or jaccard"))
    }
}

/// All pairs of some rows of bits, each once, or all pairs of a row of one view and a row of another.
#[derive(Debug, Clone, Copy)]
pub struct BitPairs<'a> {
    pub(crate) left: BitView<'a>,
    pub(crate) right: BitView<'a>,
    /// Whether `right` is `left`, so that only pairs i < j count.
    pub(crate) triangle: bool,
    pub(crate) skip_empty_rows: bool,
}

impl<'a> BitPairs<'a> {
    /// The pairs (i, j) with i < j.
    #[must_use]
    pub const fn of(rows: BitView<'a>) -> Self {
        Self { left: rows, right: rows, triangle: true, skip_empty_rows: false }
    }

    /// The pairs of row i of `left` and row j of `right`.
    ///
    /// # Errors
    /// Widths that differ (a view without rows fits any width).
    pub fn between(left: BitView<'a>, right: BitView<'a>) -> Result<Self, KernelError> {
        left.check_width(right)?;
        Ok(Self { left, right, triangle: false, skip_empty_rows: false })
    }

    /// Leaves out pairs of two rows without a set bit. They are equal, so n of them otherwise give n(n − 1)/2 pairs.
    #[must_use]
    pub const fn skip_empty_rows(self, skip_empty_rows: bool) -> Self {
        Self { skip_empty_rows, ..self }
    }
}
