//! The matrix of scores, four left rows at a time, so that each load of the panel serves four sums.

use pulp::{Simd, WithSimd};

use super::{BAND, GROUP, GroupSums, LANES, Score, Strip};
use crate::platform::isa::Level;
use crate::platform::prefetch::prefetch;

/// Vectors of a panel that meet a group at once: eight sums, which fit the registers of every level.
const VECTORS: usize = 2;
/// Prefetch distance, in bytes.
const AHEAD: usize = 768;

pub(crate) fn fill<T: Score>(level: Level, strip: Strip<'_, T>) {
    level.dispatch(Fill(strip));
}

struct Fill<'a, T>(Strip<'a, T>);

impl<T: Score> WithSimd for Fill<'_, T> {
    type Output = ();

    #[inline(always)]
    fn with_simd<S: Simd>(self, simd: S) {
        // Hidden from the compiler, which would turn a multiply-add with it back into a subtraction.
        self.0.fill_by(Tiles { simd, minus_one: std::hint::black_box(-1.0) });
    }
}

struct Tiles<S> {
    simd: S,
    minus_one: f64,
}

impl<S: Simd> GroupSums for Tiles<S> {
    /// Products of two f32 are exact in f64, so fusing them with the addition changes no bit. Squares of differences
    /// are not. Those take two additions for each multiplication, so half of the differences are computed as x +
    /// (−1)·y, with the same bits: that evens the load where adders and multipliers are separate units.
    #[inline(always)]
    fn sums<const IS_L2: bool>(
        &self,
        group: &[[f64; GROUP]],
        panel: &[[f64; BAND]],
        lanes: usize,
    ) -> [[f64; LANES]; GROUP] {
        let simd = self.simd;
        let minus_one = self.simd.splat_f64s(self.minus_one);
        let mut all = [[0.0; LANES]; GROUP];
        for first in (0..lanes.div_ceil(S::F64_LANES)).step_by(VECTORS) {
            // Hidden too, or the compiler keeps finished sums in the registers that the next ones need.
            let first = std::hint::black_box(first);
            let mut sums = [[simd.splat_f64s(0.0); VECTORS]; GROUP];
            let lanes = [first * S::F64_LANES, (first + 1) * S::F64_LANES];
            let a = &panel[lanes[0] / BAND * group.len()..];
            let b = &panel[lanes[1] / BAND * group.len()..];
            for (xs, (a, b)) in group.iter().zip(a.iter().zip(b)) {
                // A panel of long rows does not fit the first-level cache.
                prefetch(a, AHEAD);
                if S::F64_LANES == BAND {
                    prefetch(b, AHEAD);
                }
                let ys = [
                    S::as_simd_f64s(&a[lanes[0] % BAND..]).0[0],
                    S::as_simd_f64s(&b[lanes[1] % BAND..]).0[0],
                ];
                for (sums, &x) in sums.iter_mut().zip(xs) {
                    let x = simd.splat_f64s(x);
                    for (v, (sum, y)) in sums.iter_mut().zip(ys).enumerate() {
                        *sum = if IS_L2 {
                            let d =
                                if v == 0 { simd.sub_f64s(x, y) } else { simd.mul_add_f64s(minus_one, y, x) };
                            simd.add_f64s(*sum, simd.mul_f64s(d, d))
                        } else {
                            simd.mul_add_f64s(x, y, *sum)
                        };
                    }
                }
            }

            for (all, sums) in all.iter_mut().zip(&sums) {
                S::as_mut_simd_f64s(all).0[first..][..VECTORS].copy_from_slice(sums);
            }
        }
        all
    }
}
