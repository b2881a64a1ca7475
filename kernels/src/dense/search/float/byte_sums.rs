//! Exact integer sums over rows of bytes where they lie: products with a 16-bit query, squares and totals.

use crate::coding::selection::RowSelection;
use crate::platform::prefetch::prefetch;
use crate::simd::LaneSimd;
use crate::types::{ByteKind, ByteView, Int8Mode};

/// Rows are read in whole cache lines, and so up to 63 bytes past their end.
pub(super) const LINE: usize = 64;
/// The rows of one [`ByteSums`].
pub(super) const RUN: usize = 64;
/// Rows that share the loads of the query.
const TILE: usize = 4;
const PREFETCH_BYTES: usize = 4_096;
const BYTE_ONES: i32 = 0x0101_0101;

/// The components of a query that meet one line of a row, in the order in which bytes are widened.
#[derive(Clone, Copy)]
#[repr(C, align(64))]
pub(super) struct QueryLine {
    even: [i16; LINE / 2],
    odd: [i16; LINE / 2],
    /// All ones for the bytes that belong to the row.
    mask: [u8; LINE],
}

impl QueryLine {
    /// Up to [`LINE`] components.
    pub(super) fn new(components: &[i16]) -> Self {
        let component = |at: usize| components.get(at).copied().unwrap_or(0);
        Self {
            even: std::array::from_fn(|pair| component(2 * pair)),
            odd: std::array::from_fn(|pair| component(2 * pair + 1)),
            mask: std::array::from_fn(|at| if at < components.len() { u8::MAX } else { 0 }),
        }
    }
}

/// The sums of up to [`RUN`] rows. The caller ensures that they fit.
pub(super) struct ByteSums {
    pub(super) products: [i32; RUN],
    pub(super) squares: [i32; RUN],
    /// 0 unless the rows have offsets.
    pub(super) totals: [i32; RUN],
}

impl ByteSums {
    #[inline(always)]
    pub(super) fn of(
        simd: impl LaneSimd,
        corpus: &ByteView<'_>,
        rows: RowSelection<'_>,
        query: &[QueryLine],
    ) -> Self {
        match corpus.kind() {
            ByteKind::Unsigned => sum::<_, true, false>(simd, corpus, rows, query),
            ByteKind::Quantized(Int8Mode::MinMax) => sum::<_, false, true>(simd, corpus, rows, query),
            ByteKind::Signed | ByteKind::Quantized(Int8Mode::Symmetric) => {
                sum::<_, false, false>(simd, corpus, rows, query)
            }
        }
    }
}

#[inline(always)]
#[expect(clippy::needless_range_loop, reason = "indices of registers")]
fn sum<S: LaneSimd, const IS_UNSIGNED: bool, const HAS_TOTALS: bool>(
    simd: S,
    corpus: &ByteView<'_>,
    rows: RowSelection<'_>,
    query: &[QueryLine],
) -> ByteSums {
    // What follows a listed row may not be wanted.
    let ahead = if matches!(rows, RowSelection::Span { .. }) {
        PREFETCH_BYTES.max(TILE * corpus.dim())
    } else {
        LINE
    };
    let byte_ones = simd.splat(BYTE_ONES);

    let mut sums = ByteSums { products: [0; RUN], squares: [0; RUN], totals: [0; RUN] };
    for first in (0..rows.len()).step_by(TILE) {
        let mut tile: [&[[i8; LINE]]; TILE] = [&[]; TILE];
        for r in 0..TILE {
            let start = rows.row((first + r).min(rows.len() - 1)) * corpus.dim();
            tile[r] = &corpus.codes()[start..].as_chunks().0[..query.len()];
        }

        let mut products = [simd.zero(); TILE];
        let mut squares = [simd.zero(); TILE];
        let mut totals = [simd.zero(); TILE];
        for line in 0..query.len() {
            for r in 0..TILE {
                prefetch(&tile[r][line], ahead);
            }
            for v in 0..S::LINE_VECTORS {
                for r in 0..TILE {
                    let bytes = simd.and(simd.load(&tile[r][line], v), simd.load(&query[line].mask, v));
                    let [even, odd] =
                        if IS_UNSIGNED { simd.widen_unsigned(bytes) } else { simd.widen_signed(bytes) };
                    products[r] = simd.dot2(products[r], even, simd.load(&query[line].even, v));
                    products[r] = simd.dot2(products[r], odd, simd.load(&query[line].odd, v));
                    squares[r] = simd.dot2(squares[r], even, even);
                    squares[r] = simd.dot2(squares[r], odd, odd);
                    if HAS_TOTALS {
                        totals[r] = simd.dot4(totals[r], byte_ones, bytes);
                    }
                }
            }
        }

        sums.products[first..][..TILE].copy_from_slice(&simd.sum_each(products));
        sums.squares[first..][..TILE].copy_from_slice(&simd.sum_each(squares));
        if HAS_TOTALS {
            sums.totals[first..][..TILE].copy_from_slice(&simd.sum_each(totals));
        }
    }
    sums
}
