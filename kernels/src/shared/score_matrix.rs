//! All scores of dense rows, as f64 sums in ascending dimension.
//!
//! Right rows lie side by side, one in each lane, so the loops vectorise without changing the order of any sum.

use rayon::prelude::*;

use crate::exact::cosine_score;
use crate::platform::aligned::AlignedBuf;
use crate::types::{DensePairs, Metric, SearchRows, Watch};

/// Right rows side by side: enough independent sums to hide the latency of an addition.
pub(crate) const LANES: usize = 32;
/// Lanes that fill a cache line. Each band of them is read from front to back.
pub(crate) const BAND: usize = 8;
/// Left rows that meet a panel together.
pub(crate) const GROUP: usize = 4;

/// From this dimension on, a score is copied faster than it is computed.
const MIRRORED_DIM: usize = 32;

/// Consecutive rows of the matrix, to be filled.
pub(crate) struct Strip<'a> {
    pub(crate) pairs: DensePairs<'a>,
    pub(crate) metric: Metric,
    /// The left row of the first scores.
    pub(crate) first: usize,
    /// Scores with lower right rows are left out. A multiple of 32.
    pub(crate) first_right: usize,
    pub(crate) scores: &'a mut [f64],
    pub(crate) watch: &'a Watch,
}

/// Computes the dot products, or squared distances, of a group of left rows with each lane of a panel.
pub(crate) trait GroupSums {
    /// The group is `[dimension][row]`, the panel `[band][dimension][lane]`. Must be `#[inline(always)]`, so that it is compiled for the level.
    fn sums<const IS_L2: bool>(&self, group: &[[f64; GROUP]], panel: &[[f64; BAND]])
    -> [[f64; LANES]; GROUP];
}

struct RowByRow;

impl GroupSums for RowByRow {
    #[inline(always)]
    fn sums<const IS_L2: bool>(
        &self,
        group: &[[f64; GROUP]],
        panel: &[[f64; BAND]],
    ) -> [[f64; LANES]; GROUP] {
        std::array::from_fn(|row| sums::<IS_L2>(group, row, panel))
    }
}

impl Strip<'_> {
    pub(crate) fn fill(self) {
        self.fill_by(RowByRow);
    }

    #[inline(always)] // so that it is compiled for the level of the caller
    pub(crate) fn fill_by(self, kernel: impl GroupSums) {
        let Self { pairs: DensePairs { left, right, .. }, metric, first, first_right, scores, watch } = self;
        let (dim, width) = (right.dim(), right.rows());
        let height = scores.len() / width;
        let (mut groups, mut squares) = (vec![[0.0; GROUP]; height.div_ceil(GROUP) * dim], Vec::new());
        let mut room = left.room();
        for row in 0..height {
            let values = left.row(first + row, &mut room);
            squares.push(square(values));
            for (column, &value) in groups[row / GROUP * dim..].iter_mut().zip(values) {
                column[row % GROUP] = f64::from(value);
            }
        }
        let (mut panel, mut room) = (AlignedBuf::<f64>::zeroed(LANES * dim), right.room());
        let panel = panel.as_chunks_mut::<BAND>().0;
        watch.advance((height * first_right) as u64);
        for start in (first_right..width).step_by(LANES) {
            if watch.is_cancelled() {
                return;
            }
            let (lanes, mut lane_squares) = (LANES.min(width - start), [0.0; LANES]);
            for lane in 0..lanes {
                for (column, &value) in
                    panel[lane / BAND * dim..].iter_mut().zip(right.row(start + lane, &mut room))
                {
                    column[lane % BAND] = f64::from(value);
                }
            }
            for at in 0..if metric == Metric::Cosine { dim } else { 0 } {
                for (band, sums) in lane_squares.as_chunks_mut::<BAND>().0.iter_mut().enumerate() {
                    for (sum, value) in sums.iter_mut().zip(panel[band * dim + at]) {
                        *sum += value * value;
                    }
                }
            }
            for (number, scores) in scores.chunks_mut(GROUP * width).enumerate() {
                let (group, rows) = (&groups[number * dim..][..dim], GROUP.min(height - number * GROUP));
                let sums = match metric {
                    Metric::L2 => some_sums::<true>(&kernel, group, rows, panel),
                    Metric::Dot | Metric::Cosine => some_sums::<false>(&kernel, group, rows, panel),
                };
                for (row, sums) in sums.iter().enumerate().take(rows) {
                    let square = squares[number * GROUP + row];
                    for (lane, score) in scores[row * width + start..][..lanes].iter_mut().enumerate() {
                        *score = match metric {
                            Metric::Dot => sums[lane],
                            Metric::Cosine => cosine_score(sums[lane], square, lane_squares[lane]),
                            Metric::L2 => sums[lane].sqrt(),
                        };
                    }
                }
            }
            watch.advance((height * lanes) as u64);
        }
    }
}

/// The sums of the first `rows` of a group.
#[inline(always)]
fn some_sums<const IS_L2: bool>(
    kernel: &impl GroupSums,
    group: &[[f64; GROUP]],
    rows: usize,
    panel: &[[f64; BAND]],
) -> [[f64; LANES]; GROUP] {
    if rows == GROUP {
        return kernel.sums::<IS_L2>(group, panel);
    }
    let mut all = [[0.0; LANES]; GROUP];
    for (row, all) in all.iter_mut().enumerate().take(rows) {
        *all = sums::<IS_L2>(group, row, panel);
    }
    all
}

/// The dot products, or squared distances, of one row of a group with each lane.
#[inline(always)]
fn sums<const IS_L2: bool>(group: &[[f64; GROUP]], row: usize, panel: &[[f64; BAND]]) -> [f64; LANES] {
    let mut sums = [0.0; LANES];
    for (at, xs) in group.iter().enumerate() {
        let x = xs[row];
        for (band, sums) in sums.as_chunks_mut::<BAND>().0.iter_mut().enumerate() {
            for (sum, y) in sums.iter_mut().zip(panel[band * group.len() + at]) {
                *sum += if IS_L2 { (x - y) * (x - y) } else { x * y };
            }
        }
    }
    sums
}

fn square(row: &[f32]) -> f64 {
    row.iter().fold(0.0, |sum, &x| sum + f64::from(x) * f64::from(x))
}

/// Whether both sides are the same rows, and long enough that copying a score is faster than computing it. No score
/// depends on which row is the left one.
pub(crate) fn is_mirrored(pairs: DensePairs<'_>) -> bool {
    let DensePairs { left, right, .. } = pairs;
    matches!((left, right), (SearchRows::F32(_), SearchRows::F32(_)))
        && left.dim() >= MIRRORED_DIM
        && left.rows() == right.rows()
        && left.rows() > 0
        && std::ptr::eq(left.stored(0), right.stored(0))
}

/// Fills what strips of `height` rows have left out, left of their own first row. `scores` are the rows from `first` on.
pub(crate) fn mirror(scores: &mut [f64], width: usize, first: usize, height: usize, watch: &Watch) {
    let rows = scores.len() / width;
    if rows <= height || watch.is_cancelled() {
        return;
    }
    let half = (rows / 2).next_multiple_of(height);
    let (upper, lower) = scores.split_at_mut(half * width);
    lower.par_chunks_mut(LANES * width).enumerate().for_each(|(task, lower)| {
        for start in (0..half).step_by(BAND).take_while(|_| !watch.is_cancelled()) {
            for (row, scores) in (first + half + task * LANES..).zip(lower.chunks_exact_mut(width)) {
                for (at, score) in (start..).zip(&mut scores[first + start..][..BAND]) {
                    *score = upper[at * width + row];
                }
            }
        }
    });
    rayon::join(
        || mirror(upper, width, first, height, watch),
        || mirror(lower, width, first + half, height, watch),
    );
}
