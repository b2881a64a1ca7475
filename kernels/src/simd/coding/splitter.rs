//! The split of [`heads`](super::heads) for an accelerator, which codes heads and tails in its own format.

use pulp::{Simd, WithSimd};

use super::heads::{HeadFrame, MAX_DIRECTIONS};
use super::selection::RowSelection;
use super::wide;
use crate::platform::aligned::AlignedBuf;
use crate::platform::isa::Level;
use crate::types::{Metric, SearchRows};

/// Splits vectors along the dominant directions of a corpus.
#[derive(Debug)]
pub(crate) struct Splitter {
    level: Level,
    frame: HeadFrame,
}

/// A vector as its coordinates along the directions, then zeros, and the rest, padded with zeros.
pub(crate) struct Split {
    pub(crate) head: [f64; MAX_DIRECTIONS],
    pub(crate) tail: AlignedBuf<f64>,
}

impl Splitter {
    /// The most directions.
    pub(crate) const MAX_DIRECTIONS: usize = MAX_DIRECTIONS;

    pub(crate) fn find(level: Level, rows: SearchRows<'_>) -> Self {
        Self { level, frame: HeadFrame::find(level, rows, RowSelection::all(rows.rows())) }
    }

    pub(crate) const fn directions(&self) -> usize {
        self.frame.len()
    }

    /// The centre of the heads of the rows, or of their unit vectors.
    pub(crate) fn centre(&self, of_units: bool) -> &[f64; MAX_DIRECTIONS] {
        self.frame.centre(if of_units { Metric::Cosine } else { Metric::L2 })
    }

    /// δ: the relative error of a split, normalisation included.
    pub(crate) fn delta(&self) -> f64 {
        self.frame.delta()
    }

    /// Splits a vector, or its unit vector. Zero stays zero.
    pub(crate) fn split(&self, values: &[f32], as_unit: bool) -> Split {
        self.level.dispatch(SplitVector { frame: &self.frame, values, as_unit })
    }
}

struct SplitVector<'a> {
    frame: &'a HeadFrame,
    values: &'a [f32],
    as_unit: bool,
}

impl WithSimd for SplitVector<'_> {
    type Output = Split;

    #[inline(always)]
    fn with_simd<S: Simd>(self, simd: S) -> Split {
        let mut tail = wide::vector(self.values.len());
        wide::widen(self.values, &mut tail);
        if self.as_unit {
            wide::normalise(simd, &mut tail);
        }
        Split { head: self.frame.split(simd, &mut tail).0, tail }
    }
}
