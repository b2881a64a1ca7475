//! Floating-point sums whose order is the same at every level.

use std::hint::black_box;
use std::ops::{Add, AddAssign, Mul};

/// Sums have this many independent parts at every level.
pub(crate) const SUM_LANES: usize = 16;

/// The sum of the squares of `term(a[i], b[i])`, in an order that is the same at every level.
#[inline(always)]
pub(crate) fn sum_of_squares<V: Copy, T>(a: &[V], b: &[V], term: impl Fn(V, V) -> T) -> T
where
    T: Copy + Default + Add<Output = T> + AddAssign + Mul<Output = T>,
{
    let (a_lines, a_rest) = a.as_chunks::<SUM_LANES>();
    let (b_lines, b_rest) = b.as_chunks::<SUM_LANES>();
    let mut sums = [T::default(); SUM_LANES];
    for (a, b) in a_lines.iter().zip(b_lines) {
        for lane in 0..SUM_LANES {
            let term = term(a[lane], b[lane]);
            sums[lane] += term * term;
        }
    }

    let mut total = T::default();
    for (&x, &y) in a_rest.iter().zip(b_rest) {
        let term = term(x, y);
        total += term * term;
    }
    let [a, b, c, d] = fold_lanes(sums);
    total + ((a + b) + (c + d))
}

/// Adds up every fourth lane.
#[inline(always)]
pub(crate) fn fold_lanes<T: Copy + Add<Output = T>>(lanes: [T; SUM_LANES]) -> [T; 4] {
    // Otherwise the compiler narrows the loop that made the lanes to the width of these sums.
    let lanes = black_box(lanes);
    let sum = |lane: usize| (lanes[lane] + lanes[lane + 4]) + (lanes[lane + 8] + lanes[lane + 12]);
    [sum(0), sum(1), sum(2), sum(3)]
}
