//! All scores of dense rows, as f64 sums in ascending dimension.
//!
//! Right rows lie side by side, one in each lane, so the loops vectorise without changing the order of any sum.
//!
//! Each task fills a [`Strip`] of the matrix: it transposes its left rows into *groups* and the right rows into
//! *panels*, and multiplies each group with each panel, in [`simd`] or in plain loops. Half of a symmetric matrix is
//! computed, and then [mirrored](mirror).

pub(crate) mod simd;

use bytemuck::Pod;
use rayon::prelude::*;

use crate::exact::cosine_score;
use crate::platform::aligned::{AlignedBuf, zeroed_vec};
use crate::platform::isa::Level;
use crate::types::{Cancellation, DensePairs, Metric, SearchRows};

/// Right rows side by side: enough independent sums to hide the latency of an addition.
pub(crate) const LANES: usize = 32;
/// Lanes that fill a cache line. Each band of them is read from front to back.
pub(crate) const BAND: usize = 8;
/// Left rows that meet a panel together.
pub(crate) const GROUP: usize = 4;

/// From this dimension on, a score is copied faster than it is computed.
const MIRRORED_DIM: usize = 32;
/// From this dimension on, distances in f32 come from dot products.
const DOT_PRODUCT_DIM: usize = 32;
/// After rows that were too close for dot products, the next ones probably are too. This many groups do without them.
const BACKOFF_GROUPS: usize = 8;

/// The fewest left rows of a strip: whole tiles, and enough to pay for a pass over the right rows.
const MIN_STRIP_ROWS: usize = 64;
const MAX_STRIP_ROWS: usize = 4 * MIN_STRIP_ROWS;
/// The most components of the left rows in a tall strip.
const STRIP_VALUES: usize = 1 << 17;

/// The score of each left row with each right row, row-major. The caller is in its pool.
pub(crate) fn score_matrix<T: Score>(
    level: Option<Level>,
    pairs: DensePairs<'_>,
    metric: Metric,
    cancellation: &Cancellation,
) -> Vec<T> {
    let width = pairs.right.rows();
    let count = pairs.left.rows() * width;
    cancellation.begin(count as u64);

    let mut matrix = zeroed_vec(count);
    let is_mirrored = is_mirrored(pairs);
    let height = strip_height(pairs.left, is_mirrored);
    matrix.par_chunks_mut(height * width.max(1)).enumerate().for_each(|(task, scores)| {
        let first = task * height;
        let first_right = if is_mirrored { first } else { 0 };
        let strip = Strip { pairs, metric, first, first_right, scores, cancellation };
        match level {
            Some(level) => simd::fill(level, strip),
            None => strip.fill(),
        }
    });

    if is_mirrored {
        mirror(&mut matrix, width, 0, height, cancellation);
    }
    matrix
}

/// Each strip transposes all right rows, so strips are tall while threads can still share them evenly.
fn strip_height(left: SearchRows<'_>, is_mirrored: bool) -> usize {
    let threads = rayon::current_num_threads();
    let strips = if is_mirrored { 4 * threads } else { 4 * threads - 3 };
    let height = (left.rows() / strips).min(STRIP_VALUES / left.dim().max(1));
    height.next_multiple_of(MIN_STRIP_ROWS).clamp(MIN_STRIP_ROWS, MAX_STRIP_ROWS)
}

/// The type of a matrix's entries.
pub(crate) trait Score: Pod + Send + Sync {
    const IS_ROUNDED: bool;

    fn nearest(score: f64) -> Self;
}

impl Score for f64 {
    const IS_ROUNDED: bool = false;

    #[inline(always)]
    fn nearest(score: f64) -> Self {
        score
    }
}

impl Score for f32 {
    const IS_ROUNDED: bool = true;

    #[inline(always)]
    fn nearest(score: f64) -> Self {
        score as Self
    }
}

/// Consecutive rows of the matrix, to be filled.
pub(crate) struct Strip<'a, T> {
    pub(crate) pairs: DensePairs<'a>,
    pub(crate) metric: Metric,
    /// The left row of the first scores.
    pub(crate) first: usize,
    /// Scores with lower right rows are left out. A multiple of 32.
    pub(crate) first_right: usize,
    pub(crate) scores: &'a mut [T],
    pub(crate) cancellation: &'a Cancellation,
}

/// Computes the dot products, or squared distances, of a group of left rows with each lane of a panel.
pub(crate) trait GroupSums {
    /// The group is `[dimension][row]`, the panel `[band][dimension][lane]`. Only the first `lanes` are needed. Must be
    /// `#[inline(always)]`, so that it is compiled for the level.
    fn sums<const IS_L2: bool>(
        &self,
        group: &[[f64; GROUP]],
        panel: &[[f64; BAND]],
        lanes: usize,
    ) -> [[f64; LANES]; GROUP];
}

struct RowByRow;

impl GroupSums for RowByRow {
    #[inline(always)]
    fn sums<const IS_L2: bool>(
        &self,
        group: &[[f64; GROUP]],
        panel: &[[f64; BAND]],
        _: usize,
    ) -> [[f64; LANES]; GROUP] {
        std::array::from_fn(|row| sums::<IS_L2>(group, row, panel))
    }
}

impl<T: Score> Strip<'_, T> {
    pub(crate) fn fill(self) {
        self.fill_by(RowByRow);
    }

    #[inline(always)] // so that it is compiled for the level of the caller
    pub(crate) fn fill_by(self, kernel: impl GroupSums) {
        let Self { pairs, metric, first, first_right, scores, cancellation } = self;
        let DensePairs { left, right, .. } = pairs;
        let dim = right.dim();
        let width = right.rows();
        let height = scores.len() / width;

        let mut groups = vec![[0.0; GROUP]; height.div_ceil(GROUP) * dim];
        let mut squares = Vec::new();
        let mut buffers = [(); GROUP].map(|()| left.scratch());
        for (number, start) in (first..first + height).step_by(GROUP).enumerate() {
            squares.extend(side_by_side(left, start, &mut buffers, &mut groups[number * dim..][..dim]));
        }

        let mut panel = AlignedBuf::<f64>::zeroed(LANES * dim);
        let mut buffers = [(); BAND].map(|()| right.scratch());
        let panel = panel.as_chunks_mut::<BAND>().0;
        let mut backoff = 0_usize;

        cancellation.advance((height * first_right) as u64);
        for start in (first_right..width).step_by(LANES) {
            if cancellation.is_cancelled() {
                return;
            }

            let lanes = LANES.min(width - start);
            let mut lane_squares = [0.0; LANES];
            let bands = lane_squares.as_chunks_mut().0;
            for (band, squares) in bands.iter_mut().enumerate().take(lanes.div_ceil(BAND)) {
                let out = &mut panel[band * dim..][..dim];
                *squares = side_by_side(right, start + band * BAND, &mut buffers, out);
            }

            for (number, scores) in scores.chunks_mut(GROUP * width).enumerate() {
                let group = &groups[number * dim..][..dim];
                let rows = GROUP.min(height - number * GROUP);
                if T::IS_ROUNDED && metric == Metric::L2 && dim >= DOT_PRODUCT_DIM && backoff == 0 {
                    let mut sums = some_sums::<false>(&kernel, group, rows, lanes, panel);
                    let mut are_sure = true;
                    for (row, sums) in sums.iter_mut().enumerate().take(rows) {
                        are_sure &= to_distances(sums, squares[number * GROUP + row], &lane_squares, dim);
                        store(sums, &mut scores[row * width + start..][..lanes]);
                    }
                    if are_sure {
                        continue;
                    }
                    backoff = BACKOFF_GROUPS;
                }

                backoff = backoff.saturating_sub(1);
                let sums = match metric {
                    Metric::L2 => some_sums::<true>(&kernel, group, rows, lanes, panel),
                    Metric::Dot | Metric::Cosine => some_sums::<false>(&kernel, group, rows, lanes, panel),
                };
                for (row, sums) in sums.iter().enumerate().take(rows) {
                    let square = squares[number * GROUP + row];
                    let mut sums = *sums;
                    to_scores(metric, &mut sums, square, lane_squares);
                    store(&sums, &mut scores[row * width + start..][..lanes]);
                }
            }
            cancellation.advance((height * lanes) as u64);
        }
    }
}

/// Turns the sums of one left row into scores, given its squared length and those of the right rows.
#[inline(always)]
fn to_scores(metric: Metric, sums: &mut [f64; LANES], square: f64, others: [f64; LANES]) {
    match metric {
        Metric::Dot => {}
        Metric::Cosine => {
            for (sum, other) in sums.iter_mut().zip(others) {
                *sum = cosine_score(*sum, square, other);
            }
        }
        Metric::L2 => {
            for sum in sums {
                *sum = sum.sqrt();
            }
        }
    }
}

#[inline(always)]
fn store<T: Score>(scores: &[f64; LANES], out: &mut [T]) {
    for (out, &score) in out.iter_mut().zip(scores) {
        *out = T::nearest(score);
    }
}

/// Turns dot products into distances, which takes a third of the operations of summing squared differences. Returns
/// whether each is sure to round to the same f32 as the root of that sum does.
///
/// # Error bound
/// Let u = 2⁻⁵³ and S = ‖x‖² + ‖y‖². The computed S and 2x·y are each off by at most dim · uS. The sum of squared
/// differences is off by (dim + 2)u of itself, which is at most 2S. So the two results are within 4(dim + 4)uS of each
/// other, with the roundings here; 1 % more covers higher orders. Taking the root and rounding are monotonic.
#[inline(always)]
fn to_distances(dots: &mut [f64; LANES], square: f64, others: &[f64; LANES], dim: usize) -> bool {
    let gamma = 2.02 * (dim + 4) as f64 * f64::EPSILON;
    let mut are_sure = true;
    for (dot, other) in dots.iter_mut().zip(others) {
        let sum = square + other - 2.0 * *dot;
        let error = gamma * (square + other);
        *dot = (sum + error).sqrt();
        are_sure &= (sum - error).sqrt() as f32 == *dot as f32;
    }
    are_sure
}

/// The sums of the first `rows` of a group.
#[inline(always)]
fn some_sums<const IS_L2: bool>(
    kernel: &impl GroupSums,
    group: &[[f64; GROUP]],
    rows: usize,
    lanes: usize,
    panel: &[[f64; BAND]],
) -> [[f64; LANES]; GROUP] {
    if rows == GROUP {
        return kernel.sums::<IS_L2>(group, panel, lanes);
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

/// Writes `N` rows from `first` on as `[dimension][row]`, and returns their squared lengths. Behind the last row it
/// repeats.
#[inline(always)]
fn side_by_side<const N: usize>(
    rows: SearchRows<'_>,
    first: usize,
    buffers: &mut [Vec<f32>; N],
    out: &mut [[f64; N]],
) -> [f64; N] {
    let mut values: [&[f32]; N] = [&[]; N];
    for (lane, scratch) in buffers.iter_mut().enumerate() {
        values[lane] = &rows.row((first + lane).min(rows.rows() - 1), scratch)[..out.len()];
    }
    let mut squares = [0.0; N];
    for at in 0..out.len() {
        let mut column = [0.0; N];
        for lane in 0..N {
            column[lane] = f64::from(values[lane][at]);
            squares[lane] += column[lane] * column[lane];
        }
        out[at] = column;
    }
    squares
}

/// Whether both sides are the same rows, and long enough that copying a score is faster than computing it. No score
/// depends on which row is the left one.
fn is_mirrored(pairs: DensePairs<'_>) -> bool {
    let DensePairs { left, right, .. } = pairs;
    matches!((left, right), (SearchRows::F32(_), SearchRows::F32(_)))
        && left.dim() >= MIRRORED_DIM
        && left.rows() > 0
        && left.is_same_table(right)
}

/// Fills what strips of `height` rows have left out, left of their own first row. `scores` are the rows from `first`
/// on.
fn mirror<T: Score>(
    scores: &mut [T],
    width: usize,
    first: usize,
    height: usize,
    cancellation: &Cancellation,
) {
    let rows = scores.len() / width;
    if rows <= height || cancellation.is_cancelled() {
        return;
    }

    let half = (rows / 2).next_multiple_of(height);
    let (upper, lower) = scores.split_at_mut(half * width);
    lower.par_chunks_mut(LANES * width).enumerate().for_each(|(task, lower)| {
        for start in (0..half).step_by(BAND) {
            if cancellation.is_cancelled() {
                break;
            }
            for (row, scores) in (first + half + task * LANES..).zip(lower.chunks_exact_mut(width)) {
                for (at, score) in (start..).zip(&mut scores[first + start..][..BAND]) {
                    *score = upper[at * width + row];
                }
            }
        }
    });

    rayon::join(
        || mirror(upper, width, first, height, cancellation),
        || mirror(lower, width, first + half, height, cancellation),
    );
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::DenseView;

    #[test]
    fn views_that_only_start_at_the_same_value_are_not_mirrored() {
        const ROWS: usize = 200;
        let values = Vec::from_iter((0..2 * ROWS * MIRRORED_DIM).map(|at| (at % 101) as f32));
        let copy = values.clone();
        let left = DenseView::with_stride(&values, ROWS, MIRRORED_DIM, MIRRORED_DIM).unwrap();
        let with_every_second_row = |values| {
            let right = DenseView::with_stride(values, ROWS, MIRRORED_DIM, 2 * MIRRORED_DIM).unwrap();
            score_matrix::<f64>(
                None,
                DensePairs::between(left, right).unwrap(),
                Metric::Dot,
                Cancellation::NONE,
            )
        };
        assert!(with_every_second_row(&values) == with_every_second_row(&copy));
    }
}
