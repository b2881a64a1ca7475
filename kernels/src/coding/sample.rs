//! Samples of rows, from which filters take their centres and directions.

use pulp::{Simd, WithSimd};

use super::selection::RowSelection;
use super::{fetch, wide};
use crate::platform::aligned::AlignedBuf;
use crate::platform::isa::Level;
use crate::types::SearchRows;

/// 2³² divided by the golden ratio.
const GOLDEN_STEP: u32 = 0x9e37_79b9;

/// The row with this index in an endless sample of this many rows. Steps of the golden ratio avoid aliasing with any
/// period in the data.
pub(crate) fn nth(rows: usize, index: usize) -> usize {
    let fraction = u64::from((index as u32).wrapping_mul(GOLDEN_STEP));
    ((fraction * rows as u64) >> 32) as usize
}

/// The median of at least one value.
pub(crate) fn median(mut values: Vec<f64>) -> f64 {
    let middle = values.len() / 2;
    *values.select_nth_unstable_by(middle, f64::total_cmp).1
}

/// Draws `count` of the selected rows. It gives one padded vector after the other, and for unit vectors the lengths
/// that they had.
pub(crate) struct Sample<'a> {
    pub(crate) level: Level,
    pub(crate) rows: SearchRows<'a>,
    pub(crate) selection: RowSelection<'a>,
    pub(crate) count: usize,
    pub(crate) as_units: bool,
}

impl WithSimd for Sample<'_> {
    type Output = (AlignedBuf<f64>, Vec<f64>);

    #[inline(always)]
    fn with_simd<S: Simd>(self, simd: S) -> Self::Output {
        let Self { level, rows, selection, count, as_units } = self;
        let stride = wide::padded(rows.dim());
        let mut scratch = rows.scratch();
        let mut vectors = AlignedBuf::<f64>::zeroed(count * stride);
        let mut lengths = Vec::new();

        for (index, vector) in vectors.chunks_exact_mut(stride).enumerate() {
            let row = selection.row(nth(selection.len(), index));
            wide::widen(fetch::row(level, rows, row, &mut scratch), vector);
            if as_units {
                lengths.push(wide::normalise(simd, vector));
            }
        }
        (vectors, lengths)
    }
}
