//! The score of each row with its centroid, eight side by side, with the same bits as a search returns.

use crate::exact::cosine_score;
use crate::platform::isa::Level;
use crate::platform::prefetch::prefetch;
use crate::simd::f32x8::{Cpu, EightRows};
use crate::types::{DenseView, Metric};

/// Rows, and the centroid of each.
#[derive(Clone, Copy)]
pub(super) struct LabelledRows<'a> {
    pub(super) rows: DenseView<'a>,
    pub(super) centroids: DenseView<'a>,
    pub(super) labels: &'a [u32],
}

impl LabelledRows<'_> {
    pub(super) fn scores(self, level: Level, metric: Metric, out: &mut [f64]) {
        match metric {
            Metric::Dot => self.sums(level, out, |x, c| [x * c], |[dot]| dot),
            Metric::Cosine => {
                self.sums(level, out, |x, c| [x * c, x * x, c * c], |[dot, x, c]| cosine_score(dot, x, c))
            }
            Metric::L2 => {
                self.squared_distances(level, out);
                for square in out {
                    *square = square.sqrt();
                }
            }
        }
    }

    pub(super) fn squared_distances(self, level: Level, out: &mut [f64]) {
        self.sums(level, out, |x, c| [(x - c) * (x - c)], |[square]| square);
    }

    /// Writes what `finish` makes of the sums of the `terms`, in f64 in ascending dimension. Zeros behind the last one
    /// leave a sum as it is, because none is ever −0.
    fn sums<const T: usize>(
        self,
        level: Level,
        out: &mut [f64],
        terms: impl Fn(f64, f64) -> [f64; T],
        finish: impl Fn([f64; T]) -> f64,
    ) {
        let Self { rows, centroids, labels } = self;
        let cpu = Cpu::of(level);
        let dim = self.rows.dim();
        cpu.run(
            #[inline(always)]
            move || {
                for (first, out) in (0usize..).step_by(8).zip(out.chunks_mut(8)) {
                    let row = |lane: usize| (first + lane).min(labels.len() - 1);
                    let x = EightRows::new(dim, |lane| rows.row(row(lane)));
                    let c = EightRows::new(dim, |lane| centroids.row(labels[row(lane)] as usize));

                    let mut sums = [[0.0; 8]; T];
                    let next = rows.row(row(8));
                    for quad in 0..dim.div_ceil(4) {
                        // Four columns of eight rows are two cache lines.
                        prefetch(next, 128 * quad);
                        prefetch(next, 128 * quad + 64);
                        for (x, c) in cpu.columns(&x, quad).iter().zip(&cpu.columns(&c, quad)) {
                            let x = x.to_array();
                            let c = c.to_array();
                            for lane in 0..8 {
                                let terms = terms(x[lane].into(), c[lane].into());
                                for (sums, term) in sums.iter_mut().zip(terms) {
                                    sums[lane] += term;
                                }
                            }
                        }
                    }

                    // Seen as whole arrays, the sums are kept in vectors.
                    let sums = std::hint::black_box(sums);
                    for (lane, out) in out.iter_mut().enumerate() {
                        *out = finish(std::array::from_fn(|term| sums[term][lane]));
                    }
                }
            },
        );
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::exact::Refiner;
    use crate::types::Goal;

    proptest! {
        #[test]
        fn are_those_of_the_refiner(
            (dim, data) in (1usize..70).prop_flat_map(|dim| {
                let value = prop_oneof![4 => -1.0f32..1.0, 1 => Just(0.0), 1 => any::<f32>().prop_filter("finite", |x| x.is_finite())];
                (Just(dim), prop::collection::vec(value, 4 * dim))
            }),
            zero: bool,
        ) {
            let mut data = data;
            if zero {
                data[..dim].fill(0.0);
            }
            let rows: Vec<&[f32]> = data.chunks(dim).collect();
            for metric in [Metric::Dot, Metric::Cosine, Metric::L2] {
                // All pairs of four rows.
                let pairs: [_; 16] = std::array::from_fn(|lane| (rows[lane / 4], rows[lane % 4]));
                let expected = pairs.map(|(query, row)| {
                    let refiner = Refiner::new(metric, DenseView::new(row, 1, dim).unwrap().into(), query);
                    refiner.nearest(vec![refiner.candidate(0, &mut [])], Goal::NEAREST)[0].score.to_bits()
                });
                for level in Level::all() {
                    let (values, labels) = (pairs.map(|pair| pair.0).concat(), &[0, 1, 2, 3].repeat(4));
                    let rows = DenseView::new(&values, 16, dim).unwrap();
                    let (centroids, mut got) = (DenseView::new(&data, 4, dim).unwrap(), [0.0; 16]);
                    LabelledRows { rows, centroids, labels }.scores(level, metric, &mut got);
                    let got = got.map(f64::to_bits);
                    prop_assert_eq!(got, expected, "{} {}", level.cpu_level(), metric);
                }
            }
        }
    }
}
