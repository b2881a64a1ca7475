//! Checks all sums that a device returns for a left row, by weights that it never sees (Freivalds 1977).
//!
//! A pair's number is w(i, j) = Σₚ (2¹⁴·aₚ·bₚ + 1) over the positions p that rows a and b share. With a random 64-bit
//! weight r(j) for each right row, Σⱼ r(j)·w(i, j) = Σₚ (2¹⁴·aₚ·Σⱼ r(j)·bₚ + Σⱼ r(j)), which takes one pass over row a.
//!
//! Both sides are computed modulo 2¹²⁸. Let some w(i, j) be wrong by e, so 0 < |e| < 2⁶⁴. Two values of r(j) differ by less
//! than 2⁶⁴, and that times e is no multiple of 2¹²⁸. So whatever else is wrong, at most one of the 2⁶⁴ weights lets the row
//! pass. The weights can serve many calls, because the first failure disables the device.

use rand_chacha::rand_core::Rng;
use tensor_shaders::pair_sums::SHARED_BITS;

use super::checksum::draws;
use super::coded_rows::CodedRows;

/// The weights of some right rows, and their weighted sums.
#[derive(Debug)]
pub(super) struct Verifier {
    weights: Vec<i64>,
    /// By position: Σ r(j)·bₚ, and Σ r(j) of the rows that have it.
    sums: Vec<(i128, i128)>,
}

impl Verifier {
    pub(super) fn new(right: CodedRows<'_>) -> Self {
        let mut draws = draws();
        let weights: Vec<_> = (0..right.rows()).map(|_| draws.next_u64().cast_signed()).collect();
        let mut sums = vec![(0, 0); right.dim()];
        for (row, &weight) in weights.iter().enumerate() {
            for component in right.components(row) {
                // Fewer than 2³² terms below 2⁷⁹.
                let (codes, present) = &mut sums[component.position];
                *codes += i128::from(weight) * i128::from(component.code());
                *present += i128::from(weight);
            }
        }
        Self { weights, sums }
    }

    /// What the numbers of a left row with all right rows must weigh.
    pub(super) fn expected(&self, left: CodedRows<'_>, row: usize) -> i128 {
        left.components(row).fold(0, |sum: i128, component| {
            let (codes, present) = self.sums[component.position];
            sum.wrapping_add(codes.wrapping_mul((component.code() << SHARED_BITS).into()))
                .wrapping_add(present)
        })
    }

    /// What these numbers, with the right rows from `first` on, do weigh.
    pub(super) fn weigh(&self, first: usize, numbers: impl Iterator<Item = i64>) -> i128 {
        let terms = numbers.zip(&self.weights[first..]).map(|(w, &r)| i128::from(w) * i128::from(r));
        terms.fold(0, i128::wrapping_add)
    }
}
