//! The seeding filter for short rows: neighbouring rows form blocks, and a candidate skips those whose bounding box is
//! out of its reach. The other blocks compute the reference's f32 distance sums (*chains*) directly, with one row in
//! each lane.
//!
//! # Error bound
//! A box needs no margin. The chain to its nearest point takes the same steps as the chain to any of its rows, with
//! differences that are no larger, and rounding is monotonic.

use super::z_order::z_order;
use super::{GainFilter, GainWeights, NearRow};
use crate::coding::Rounding;
use crate::kmeans::fit::DRIVER_BYTES_PER_ROW;
use crate::kmeans::nearest::costs;
use crate::kmeans::simd::SimdPoints;
use crate::platform::aligned::AlignedBuf;
use crate::simd::f32x8::{Cpu, EightRows, F32x8, append, bits};
use crate::types::{DenseView, MemoryBudget};

/// Rows of a block.
const BLOCK: usize = 32;
/// The most blocks whose gains are summed in f32.
const MAX_RUN: usize = GainWeights::MAX_TERMS / 4;
/// Fewer seeds do not repay sorting the rows.
const MIN_SORTED_SEEDS: usize = 16;
/// Values in a run of blocks, which stays in the first-level cache for all candidates: 24 KiB.
const RUN_VALUES: usize = 6 << 10;
/// Memory for each value of the rows: its f32 copy and its share of the boxes, rounded up.
const BYTES_PER_VALUE: usize = 5;

/// One value for each row of a block.
type Lanes = [[f32; 8]; BLOCK / 8];

/// Whether this filter is faster than the codes, and there is memory for its copy of the rows.
pub(super) fn is_preferred(rows: DenseView<'_>, k: usize, budget: MemoryBudget) -> bool {
    let bytes_per_row = BYTES_PER_VALUE * rows.dim() + DRIVER_BYTES_PER_ROW;
    costs::seeding_in_f32(rows.dim(), k) && budget.allows(rows.rows() * bytes_per_row)
}

/// A transposed copy of a shard's rows, in blocks with bounding boxes.
pub(super) struct BoxFilter<'a> {
    rows: &'a SimdPoints<'a>,
    /// The row at each position.
    order: Vec<u32>,
    /// The scaled rows, `[block][column]`.
    columns: AlignedBuf<Lanes>,
    /// `[block / 8][column]`: the least and the greatest values of eight blocks.
    boxes: Vec<[[f32; 8]; 2]>,
    /// D² at each position; −1 for padding, which nothing reaches.
    squares: AlignedBuf<Lanes>,
    /// The greatest [reach](Rounding::reach) in each block.
    reaches: Vec<[f32; 8]>,
    weights: GainWeights,
    /// For each trial the blocks in which it reaches a row.
    reached: Vec<Vec<u32>>,
}

impl<'a> BoxFilter<'a> {
    pub(super) fn new(
        rows: &'a SimdPoints<'a>,
        view: DenseView<'_>,
        weights: Option<&[f32]>,
        k: usize,
    ) -> Self {
        let count = view.rows();
        let dim = view.dim();
        let blocks = view.rows().div_ceil(BLOCK);
        let order =
            if k < MIN_SORTED_SEEDS { (0..count as u32).collect() } else { z_order(view, rows.frame.scale) };

        // Scale and transpose each block, and find its box.
        let mut columns = AlignedBuf::<Lanes>::zeroed(blocks * dim);
        let mut boxes = vec![[[0.0; 8]; 2]; blocks.div_ceil(8) * dim];
        let cpu = Cpu::of(rows.level);
        let factors = rows.points.factors();
        cpu.run(
            #[inline(always)]
            || {
                for (block, columns) in columns.chunks_exact_mut(dim).enumerate() {
                    for part in 0..BLOCK / 8 {
                        let row =
                            |at| view.row(order[(count - 1).min(block * BLOCK + 8 * part + at)] as usize);
                        let eight = EightRows::new(dim, row);
                        for (quad, out) in columns.chunks_mut(4).enumerate() {
                            for (out, &x) in out.iter_mut().zip(&cpu.columns(&eight, quad)) {
                                out[part] = (x * cpu.splat(factors[0]) * cpu.splat(factors[1])).to_array();
                            }
                        }
                    }

                    for ([low, high], lanes) in boxes[block / 8 * dim..].iter_mut().zip(&*columns) {
                        let [a, b, c, d] = load(cpu, lanes);
                        low[block % 8] = a.min(b).min(c.min(d)).least().first();
                        high[block % 8] = a.max(b).max(c.max(d)).greatest().first();
                    }
                }
            },
        );

        // Before the first seed, every row is within reach of any candidate.
        let mut squares = AlignedBuf::<Lanes>::zeroed(blocks);
        let mut reaches = vec![[-1.0; 8]; blocks.div_ceil(8)];
        let (real, padding) = squares.as_flattened_mut().as_flattened_mut().split_at_mut(count);
        real.fill(f32::INFINITY);
        padding.fill(-1.0);
        reaches.as_flattened_mut()[..blocks].fill(f32::INFINITY);

        let weights = GainWeights::new(count, weights, order.iter().map(|&row| row as usize), blocks * BLOCK);
        Self { rows, order, columns, boxes, squares, reaches, weights, reached: Vec::new() }
    }

    fn scaled(&self, candidate: &[f32]) -> Vec<f32> {
        candidate.iter().map(|&c| self.rows.points.scaled(c)).collect()
    }

    /// A bit for each of eight blocks whose box is within its reach of a candidate.
    #[inline(always)]
    fn open_blocks(&self, cpu: Cpu, eight: usize, candidate: &[f32]) -> u32 {
        let mut sum = cpu.zero();
        let boxes = &self.boxes[eight * candidate.len()..][..candidate.len()];
        for ([low, high], &c) in boxes.iter().zip(candidate) {
            let nearest_in_box = cpu.splat(c).max(cpu.load(low)).min(cpu.load(high));
            let difference = nearest_in_box - cpu.splat(c);
            sum = difference.mul_add(difference, sum);
        }
        sum.at_most(cpu.load(&self.reaches[eight]))
    }

    /// The gain of a candidate in some blocks. Those in which it reaches a row are moved to the front and counted.
    #[inline(always)]
    fn gain(&self, cpu: Cpu, blocks: &mut [u32], candidate: &[f32]) -> (f32, usize) {
        let columns = &*self.columns;
        let squares = &*self.squares;
        let weights = self.weights.relative.as_chunks().0;
        let rounding = Rounding::of_chain(candidate.len());
        let mut sum = cpu.zero();
        let mut kept = 0;

        for at in 0..blocks.len() {
            let block = blocks[at] as usize;
            let new = chains(cpu, columns, block, candidate);
            let old = load(cpu, &squares[block]);
            let weights = load(cpu, weights.get(block).unwrap_or(&[[1.0; 8]; 4]));

            let mut gain = cpu.zero();
            let mut reached = cpu.zero();
            for part in 0..BLOCK / 8 {
                gain = (old[part] - new[part]).max(cpu.zero()).mul_add(weights[part], gain);
                reached = reached | new[part].le(rounding.reach(cpu, old[part]));
            }

            blocks[kept] = block as u32;
            sum = sum + gain;
            kept += usize::from(reached.signs() != 0);
        }
        (sum.sum(), kept)
    }
}

impl GainFilter for BoxFilter<'_> {
    fn bound_gains(&mut self, candidates: &[&[f32]], _: &[f32]) -> Vec<f64> {
        let scaled: Vec<_> = candidates.iter().map(|candidate| self.scaled(candidate)).collect();
        let cpu = Cpu::of(self.rows.level);
        let mut totals = vec![0.0; candidates.len()];
        self.reached.resize(candidates.len(), Vec::new());
        for blocks in &mut self.reached {
            blocks.clear();
        }

        // Boxes are tested eight at a time, so that is the unit of a run.
        let run = (RUN_VALUES / (8 * BLOCK) / self.rows.points.dim()).clamp(1, MAX_RUN / 8);
        cpu.run(
            #[inline(always)]
            || {
                let mut open = [0; MAX_RUN + 8];
                for first in (0..self.reaches.len()).step_by(run) {
                    for (trial, candidate) in scaled.iter().enumerate() {
                        let mut len = 0;
                        for eight in first..self.reaches.len().min(first + run) {
                            len = append(&mut open, len, 8 * eight, self.open_blocks(cpu, eight, candidate));
                        }
                        if len > 0 {
                            let (gain, kept) = self.gain(cpu, &mut open[..len], candidate);
                            totals[trial] += f64::from(gain);
                            self.reached[trial].extend_from_slice(&open[..kept]);
                        }
                    }
                }
            },
        );
        totals.into_iter().map(|total| self.weights.upper(total)).collect()
    }

    fn near(&self, trial: usize, candidate: &[f32], out: &mut Vec<NearRow>) {
        let cpu = Cpu::of(self.rows.level);
        let candidate = self.scaled(candidate);
        let rounding = Rounding::of_chain(candidate.len());
        let columns = &*self.columns;
        let squares = &*self.squares;
        cpu.run(
            #[inline(always)]
            || {
                for block in self.reached[trial].iter().map(|&block| block as usize) {
                    let new = chains(cpu, columns, block, &candidate);
                    let old = load(cpu, &squares[block]);
                    let mut found = Lanes::default();
                    let mut reached = 0;
                    for part in 0..BLOCK / 8 {
                        found[part] = new[part].to_array();
                        reached |= new[part].at_most(rounding.reach(cpu, old[part])) << (8 * part);
                    }

                    let order = &self.order[block * BLOCK..];
                    for lane in bits(reached) {
                        out.push(NearRow { row: order[lane], square: found.as_flattened()[lane] });
                    }
                }
            },
        );
    }

    fn accept(&mut self, trial: usize, candidate: &[f32]) {
        let cpu = Cpu::of(self.rows.level);
        let candidate = self.scaled(candidate);
        let rounding = Rounding::of_chain(candidate.len());
        let columns = &*self.columns;
        let squares = &mut *self.squares;
        cpu.run(
            #[inline(always)]
            || {
                for block in self.reached[trial].iter().map(|&block| block as usize) {
                    let mut greatest = cpu.zero();
                    let new = chains(cpu, columns, block, &candidate);
                    for (old, new) in squares[block].iter_mut().zip(&new) {
                        let least = new.min(cpu.load(old));
                        *old = least.to_array();
                        greatest = least.max(greatest);
                    }
                    self.reaches.as_flattened_mut()[block] = rounding.reach(cpu, greatest.greatest()).first();
                }
            },
        );
    }
}

#[inline(always)]
fn load(cpu: Cpu, [a, b, c, d]: &Lanes) -> [F32x8; 4] {
    [cpu.load(a), cpu.load(b), cpu.load(c), cpu.load(d)]
}

/// The reference's squared distances of a block's rows from a scaled candidate.
#[inline(always)]
fn chains(cpu: Cpu, columns: &[Lanes], block: usize, candidate: &[f32]) -> [F32x8; 4] {
    let mut sums = [cpu.zero(); 4];
    for (lanes, &c) in columns[block * candidate.len()..][..candidate.len()].iter().zip(candidate) {
        for (sum, lanes) in sums.iter_mut().zip(lanes) {
            // Negating a difference does not change its square, and lets the load be an operand.
            let difference = cpu.splat(c) - cpu.load(lanes);
            *sum = difference.mul_add(difference, *sum);
        }
    }
    sums
}
