//! Joins of dense rows. The device lists the pairs that may be within the threshold, and the CPU decides and scores them.
//!
//! # The bound
//! As on the CPU, a [`JoinSpace`] centres the rows, so that a wanted pair has a·a′ ≥ need + need′ by every metric. A row is
//! coded as â = step · codes, where the step is a whole number of the join's units. With e ≥ ‖a − â‖ and n = ‖a‖ + e,
//!
//! a·a′ ≤ â·â′ + en′ + ne′ ≤ â·â′ + ρ + ρ′, where ρ = (e²/λ + λn²) / 2 for any λ > 0.
//!
//! So each need is lowered by its ρ, and rounded down. One more unit of need, and a factor 1.001 on ρ, cover the f64
//! arithmetic. A row whose step or need is out of range is listed with every other.
//!
//! A join by magnitude does not centre the rows. Then −a has the need of a, and one test on |â·â′| serves both signs.

use rayon::prelude::*;
use tensor_shaders::dense_join::{ALWAYS_LISTED, MOST_NEED, MOST_NORM, NEED_UNIT, row_value};

use super::device::Gpu;
use super::device::fault::Fault;
use super::pair_lists::{Chunk, PairLists, Rule, strips};
use super::rows::tile_rows::TileRows;
use crate::accelerator::host::Phase;
use crate::coding::row_coder::{Extent, RowCoder};
use crate::coding::sample;
use crate::dense::join::{JoinSpace, Scorer};
use crate::platform::isa::Level;
use crate::run::Fallback;
use crate::types::{Cancellation, DensePairs, Metric, ScoredPair, SearchRows, Threshold};

const MAX_DIMENSIONS: usize = 1 << 14;
/// The greatest length of a row in steps. Rounding each component adds at most √dim / 2.
const MAX_STEPS: f64 = (MOST_NORM as usize - MAX_DIMENSIONS.isqrt()) as f64;
/// λ: the bound is tightest where this is e/n.
const BALANCE: f64 = 1.0 / 128.0;
/// The factor on ρ that covers the f64 arithmetic.
const SLACK: f64 = 1.001;
/// Rows of each side from which the unit is taken, and how many of them may be outliers.
const SAMPLE: usize = 256;
const OUTLIERS: usize = 2;
/// The step of the sample's greatest other row, in units. Rows four times as large still fit.
const SAMPLE_SCALE: f64 = 63.0;
/// Listed pairs that one task scores.
const TASK_PAIRS: usize = 1 << 10;

/// Whether the device supports a join, and it has enough pairs.
pub(super) fn check_shape(least_pairs: u64, pairs: DensePairs<'_>) -> Result<(), Fallback> {
    let dim = pairs.left.dim();
    if dim == 0 || pairs.count() < least_pairs.max(1) {
        return Err(Fallback::TooFew);
    }
    if dim > MAX_DIMENSIONS {
        return Err(Fallback::TooWide);
    }
    Ok(())
}

/// A join whose rows are coded.
pub(super) struct DeviceDenseJoin<'a> {
    lists: PairLists<'a>,
    scorer: Scorer<'a>,
}

impl<'a> DeviceDenseJoin<'a> {
    pub(super) fn new(
        gpu: &'a Gpu,
        level: Level,
        pairs: DensePairs<'a>,
        metric: Metric,
        threshold: Threshold,
    ) -> Result<Self, Fault> {
        let coding = Phase::Coding.run(|| JoinCoding::new(level, pairs, metric, threshold));
        let upload = |rows: SearchRows<'a>| {
            strips(gpu, rows.rows(), TileRows::words_of_bytes(rows.dim()), |range| {
                let code = |coder: &mut RowCoder<'a>, row, codes: &mut [i8]| {
                    coder.load(rows, range.start + row);
                    (coding.code(coder, codes), ())
                };
                TileRows::coded(level, range.len(), rows.dim(), 1, code).0
            })
        };

        // The right rows are read again and again, so they have the first claim on the device's memory.
        let right = if pairs.triangle { None } else { Some(upload(pairs.right)?) };
        let left = upload(pairs.left)?;
        let rule = if pairs.is_by_magnitude { Rule::DenseMagnitude } else { Rule::Dense };
        let lists = PairLists::new(gpu, rule, left, right);
        Ok(Self { lists, scorer: Scorer::new(level, pairs, metric, threshold) })
    }

    /// The number of left rows done, and the pairs of those that no earlier call covered.
    pub(super) fn next_chunk(
        &mut self,
        cancellation: &Cancellation,
    ) -> Result<Option<(usize, Vec<ScoredPair>)>, Fault> {
        let Some(Chunk { end, pairs }) = self.lists.next_chunk(cancellation)? else { return Ok(None) };

        let of_row = |pairs: &[(u32, u32)]| (pairs[0].0 as usize, pairs.iter().map(|pair| pair.1).collect());
        let score = |pairs: &[(u32, u32)]| {
            self.scorer.pairs_among(pairs.chunk_by(|a, b| a.0 == b.0).map(of_row), cancellation)
        };
        let scored: Vec<_> = pairs.par_chunks(TASK_PAIRS).map(score).collect();
        Ok(Some((end, scored.concat())))
    }
}

/// What the rows of both sides share.
struct JoinCoding {
    space: JoinSpace<'static>,
    unit: f64,
}

impl JoinCoding {
    fn new<'a>(level: Level, pairs: DensePairs<'a>, metric: Metric, threshold: Threshold) -> Self {
        let space = JoinSpace::new(level, pairs, metric, threshold, Cancellation::NONE);
        let space = if pairs.is_by_magnitude { space.uncentred() } else { space };
        let mut coder = RowCoder::new(level, pairs.right.dim());
        let mut greatest_step = |rows: SearchRows<'a>| {
            let step = |index| {
                coder.load(rows, sample::nth(rows.rows(), index));
                space.centre_loaded(&mut coder);
                least_step(coder.measure())
            };
            let mut steps: Vec<f64> = (0..SAMPLE.min(rows.rows())).map(step).collect();
            let outliers = steps.len() * OUTLIERS / SAMPLE;
            let (_, step, _) = steps.select_nth_unstable_by(outliers, |a, b| b.total_cmp(a));
            *step
        };

        let step = greatest_step(pairs.left).max(greatest_step(pairs.right));
        let unit = if step > 0.0 { step / SAMPLE_SCALE } else { 1.0 };
        Self { space, unit }
    }

    /// Writes the codes of the loaded row, and returns its value.
    fn code(&self, coder: &mut RowCoder<'_>, codes: &mut [i8]) -> i32 {
        let need = self.space.centre_loaded(coder);
        let extent = coder.measure();
        let Ok(scale) = u8::try_from((least_step(extent) / self.unit + 1.0) as u32) else {
            codes.fill(0);
            return ALWAYS_LISTED;
        };

        let error = coder.round(f64::from(scale) * self.unit, codes);
        let rho = SLACK * (error * error / BALANCE + BALANCE * (extent.length + error).powi(2)) / 2.0;
        let need_unit = self.unit * self.unit * f64::from(NEED_UNIT);
        let need = ((need - rho) / need_unit).floor() - 1.0;
        if need >= f64::from(-MOST_NEED) {
            row_value(scale, (need as i32).min(MOST_NEED))
        } else {
            ALWAYS_LISTED
        }
    }
}

fn least_step(extent: Extent) -> f64 {
    extent.step().max(extent.length / MAX_STEPS)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::gpu::level::host_level;
    use crate::gpu::tests::open;
    use crate::types::DenseView;

    #[test]
    fn a_common_mean_and_an_outlier_leave_few_candidates() {
        let Some((gpu, level)) = open().zip(host_level()) else { return };
        let rows = 400;
        let dim = 48;
        let mut values: Vec<f32> =
            (0..rows * dim).map(|at| 100.0 + ((at * at) as f64).sin() as f32).collect();
        values[0] = 1e30;
        let pairs = DensePairs::of(DenseView::new(&values, rows, dim).unwrap());
        let join = || DeviceDenseJoin::new(&gpu, level, pairs, Metric::L2, "5.5".parse().unwrap()).unwrap();
        let listed = join().lists.next_chunk(Cancellation::NONE).unwrap().unwrap().pairs.len();
        let found = join().next_chunk(Cancellation::NONE).unwrap().unwrap().1.len();
        assert!(found > 50 && listed < 2 * found + rows, "{listed} listed, {found} found");
    }
}
