//! The centroids of the IVF lists in fixed point, and the space in which the bands compute.
//!
//! A vector is *placed* as x − m, where x is the vector or, for the cosine, its unit vector, and m lies amid the
//! centroids. The key of two placed vectors a and y is then −‖a − y‖²/2 = a·y − ‖y‖²/2 − ‖a‖²/2. A row of zeros has the
//! cosine 0, so it gets another −1/2.

use super::fixed::{Fixed, MIN_LENGTH, Matrix, dot, rounding};
use crate::platform::isa::Level;
use crate::simd::f32x8::Cpu;
use crate::types::{Codebook, Metric};

/// The most centroids from which the centre is taken.
const SAMPLE_CENTROIDS: usize = 256;
/// The most steps of [`Located::bracket`].
const MAX_BISECTIONS: usize = 32;

/// They follow from the codebook alone, with the same bits on every machine, so a codes file need not hold them.
#[derive(Debug)]
pub(crate) struct CodedCentroids {
    pub(super) metric: Metric,
    /// m.
    centre: Vec<f32>,
    matrix: Matrix,
    steps: Vec<f32>,
    /// What each centroid c adds to a·c in its key.
    offsets: Vec<f32>,
    greatest_length: f32,
}

/// A placed query a, and how near it is to each list.
pub(crate) struct Located {
    pub(super) vector: Fixed,
    /// a·c for each coded centroid c.
    pub(super) products: Vec<f32>,
    /// The key of each centroid plus ‖a‖²/2, within the `error`, which may be infinite.
    pub(crate) estimates: Vec<f32>,
    pub(crate) error: f32,
}

impl CodedCentroids {
    pub(crate) fn new(book: &Codebook) -> Self {
        let mut coded = Self {
            metric: book.metric(),
            centre: vec![0.0; book.dim()],
            matrix: Matrix::zeroed(book.len(), book.dim()),
            steps: Vec::new(),
            offsets: Vec::new(),
            greatest_length: MIN_LENGTH,
        };
        coded.find_centre(book);

        for (list, row) in book.view().iter().enumerate() {
            let (values, extra) = coded.place(row);
            let Fixed { pairs, step, square } = Fixed::new(&values);
            coded.matrix.set_row(list, &pairs);
            coded.steps.push(step);
            coded.offsets.push(extra - square.min(f32::MAX) / 2.0);
            coded.greatest_length = coded.greatest_length.max(square.sqrt());
        }
        coded
    }

    /// Moves the centre from the origin to the middle of the centroids.
    fn find_centre(&mut self, book: &Codebook) {
        let step = book.len().div_ceil(SAMPLE_CENTROIDS);
        let sample: Vec<_> = book.view().iter().step_by(step).map(|row| self.place(row).0).collect();
        for (column, centre) in self.centre.iter_mut().enumerate() {
            // A trimmed mean, since each outlier among the rows tends to get a centroid.
            let mut values: Vec<f32> = sample.iter().map(|row| row[column]).collect();
            values.sort_unstable_by(f32::total_cmp);
            let trimmed = values.len() / 16;
            let kept = &values[trimmed..values.len() - trimmed];
            *centre = (kept.iter().map(|&x| f64::from(x)).sum::<f64>() / kept.len() as f64) as f32;
        }

        if self.metric == Metric::Cosine {
            // Centroids were stretched to length 1, the more so the less their rows agree. This about undoes that.
            let length = dot(&self.centre, &self.centre).sqrt() as f32;
            for x in &mut self.centre {
                *x *= length;
            }
        }
    }

    /// The placed vector, each component rounded once, and what a row of zeros adds to its keys.
    #[inline(always)]
    pub(super) fn place(&self, row: &[f32]) -> (Vec<f32>, f32) {
        let square = if self.metric == Metric::Cosine { dot(row, row) } else { 1.0 };
        let (factor, extra) = if square > 0.0 { (square.sqrt().recip(), 0.0) } else { (0.0, -0.5) };
        let mut values = row.to_vec();
        for (x, &centre) in values.iter_mut().zip(&self.centre) {
            *x = (f64::from(*x) * factor - f64::from(centre)) as f32;
        }
        (values, extra)
    }

    /// More than normalising in f64, or raising two lengths to [`MIN_LENGTH`], changes a key.
    pub(super) fn slack(&self) -> f32 {
        if self.metric == Metric::Cosine { 1e-6 } else { MIN_LENGTH * MIN_LENGTH }
    }

    /// The coded centroid of a list.
    pub(super) fn base(&self, list: u32) -> Vec<f32> {
        let mut base = self.matrix.row(list as usize, self.steps[list as usize]);
        base.truncate(self.centre.len());
        base
    }

    /// Estimates how near each query is to each list.
    ///
    /// # Error bound
    /// Both a and c move by δ of their lengths, which changes a·c by (2δ + δ²)‖a‖‖c‖. δ is above 3 · 10⁻⁵ and below
    /// 0.01, so 2.1δ also covers the few roundings in f32. Those of the offset are less than 10⁻⁶‖c‖².
    pub(crate) fn locate(&self, level: Level, queries: &[&[f32]]) -> Vec<Located> {
        let cpu = Cpu::of(level);
        let mut vectors = Vec::with_capacity(queries.len());
        cpu.run(
            #[inline(always)]
            || {
                for query in queries {
                    vectors.push(Fixed::new(&self.place(query).0));
                }
            },
        );

        let products = self.matrix.times(level, 1.0, &Vec::from_iter(&vectors));
        let located = |(vector, mut products): (Fixed, Vec<f32>)| {
            for (product, step) in products.iter_mut().zip(&self.steps) {
                *product *= step;
            }
            let estimates =
                products.iter().zip(&self.offsets).map(|(product, offset)| product + offset).collect();
            let by_rounding = 2.1 * rounding(self.centre.len()) * vector.square.sqrt().max(MIN_LENGTH);
            let error = (by_rounding + 1e-6 * self.greatest_length) * self.greatest_length + self.slack();
            Located { vector, products, estimates, error }
        };
        vectors.into_iter().zip(products).map(located).collect()
    }
}

impl Located {
    /// Two close values. The lists whose estimates reach the first weigh at least `need`, or are all lists. Those that
    /// reach the second weigh less. The weights add up to less than 2³².
    pub(crate) fn bracket(&self, level: Level, weights: &[u32], need: usize) -> [f32; 2] {
        let cpu = Cpu::of(level);
        cpu.run(
            #[inline(always)]
            || {
                // The zeros after the last estimate only widen the range.
                let mut least = cpu.zero();
                let mut most = cpu.zero();
                for estimates in self.estimates.chunks(8) {
                    let estimates = cpu.load_partial(estimates);
                    least = estimates.min(least);
                    most = estimates.max(most);
                }

                let mut low = least.least().first();
                let mut high = most.greatest().first().next_up();
                for _ in 0..MAX_BISECTIONS {
                    if high - low <= self.error {
                        break;
                    }
                    let middle = low / 2.0 + high / 2.0;
                    let mut weight = 0_u32;
                    for (&estimate, &own) in self.estimates.iter().zip(weights) {
                        weight = weight.wrapping_add(own & u32::from(estimate >= middle).wrapping_neg());
                    }
                    (low, high) = if weight as usize >= need { (middle, high) } else { (low, middle) };
                }
                [low, high]
            },
        )
    }
}
