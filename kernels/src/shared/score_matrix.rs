//! All scores of dense rows, as f64 sums in ascending dimension.
//!
//! Right rows lie side by side, one in each lane, so the loops vectorise without changing the order of any sum.

use crate::exact::cosine_score;
use crate::types::{DensePairs, Metric, Watch};

/// Right rows side by side: enough independent sums to hide the latency of an addition.
const LANES: usize = 32;

/// Consecutive rows of the matrix, to be filled.
pub(crate) struct Strip<'a> {
    pub(crate) pairs: DensePairs<'a>,
    pub(crate) metric: Metric,
    /// The left row of the first scores.
    pub(crate) first: usize,
    pub(crate) scores: &'a mut [f64],
    pub(crate) watch: &'a Watch,
}

impl Strip<'_> {
    #[inline(always)] // so that it is compiled for the level of the caller
    pub(crate) fn fill(self) {
        let Self { pairs: DensePairs { left, right, .. }, metric, first, scores, watch } = self;
        let (dim, width) = (right.dim(), right.rows());
        let height = scores.len() / width;
        let values = left.gather(first..first + height);
        let rows = left.view_of(&values);
        let squares: Vec<f64> = (0..height).map(|row| square(rows.row(row))).collect();
        let (mut panel, mut room) = (vec![[0.0; LANES]; dim], right.room());
        for start in (0..width).step_by(LANES) {
            if watch.is_cancelled() {
                return;
            }
            let (lanes, mut lane_squares) = (LANES.min(width - start), [0.0; LANES]);
            for lane in 0..lanes {
                for (column, &value) in panel.iter_mut().zip(right.row(start + lane, &mut room)) {
                    column[lane] = f64::from(value);
                }
            }
            for column in &panel {
                for (sum, value) in lane_squares.iter_mut().zip(column) {
                    *sum += value * value;
                }
            }
            for (row, scores) in scores.chunks_exact_mut(width).enumerate() {
                let sums = match metric {
                    Metric::L2 => sums::<true>(rows.row(row), &panel),
                    Metric::Dot | Metric::Cosine => sums::<false>(rows.row(row), &panel),
                };
                for (lane, score) in scores[start..start + lanes].iter_mut().enumerate() {
                    *score = match metric {
                        Metric::Dot => sums[lane],
                        Metric::Cosine => cosine_score(sums[lane], squares[row], lane_squares[lane]),
                        Metric::L2 => sums[lane].sqrt(),
                    };
                }
            }
            watch.advance((height * lanes) as u64);
        }
    }
}

/// The dot products, or squared distances, of a row with each lane.
#[inline(always)]
fn sums<const IS_L2: bool>(row: &[f32], panel: &[[f64; LANES]]) -> [f64; LANES] {
    let mut sums = [0.0; LANES];
    for (&x, column) in row.iter().zip(panel) {
        let x = f64::from(x);
        for lane in 0..LANES {
            let y = column[lane];
            sums[lane] += if IS_L2 { (x - y) * (x - y) } else { x * y };
        }
    }
    sums
}

fn square(row: &[f32]) -> f64 {
    row.iter().fold(0.0, |sum, &x| sum + f64::from(x) * f64::from(x))
}
