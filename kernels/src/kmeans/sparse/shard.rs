//! An indexed range of rows in k-means++. It finds the rows whose D² a candidate may lower, and bounds by how much.
//!
//! # Error bound
//! Let a row x of m entries have D² = d, and a candidate c have at most l entries. The reference's distance F is a chain
//! of fused products in f32, so ‖x − c‖² ≤ (1 + γₘ₊ₗ₊₂) F. Where F < d, the row therefore gains
//!
//! ```text
//! d − F ≤ −(‖x‖² − d − 2 x·c + ‖c‖²) + γₘ₊ₗ₊₂ d.
//! ```
//!
//! The bracket is a key of the [index](super::index) plus ‖c‖². With the roundings of its parts, it is computed to within
//! γₗ₊₆ (d + 2‖x‖² + 2‖c‖²). Both errors together are below 2 γₘ₊ₗ₊₈ (d + ‖x‖²) + 2 γₗ₊₈ ‖c‖², and underflow adds less
//! than 2⁻¹²⁶. These amounts are taken off the row's base and the candidate's offset beforehand. So their *change*,
//! key plus offset, is below F − d wherever that is negative. The scale of the rows rules out overflow.

use std::ops::Range;

use bytemuck::cast_slice;

use super::index::{InvertedIndex, PADDING, Scratch, relative_error};
use super::vector::{Vector, squared_norm};
use super::{SparsePoints, WORD_BITS, push_set_bits};
use crate::kmeans::Points;
use crate::kmeans::dense::factors_for;
use crate::kmeans::fit::weight_of;
use crate::platform::aligned::AlignedBuf;
use crate::simd::vectors::greatest_magnitude;
use crate::simd::{LaneSimd, with_narrow_integers};

/// Bases allow for candidates of at least this many entries, so that those of short rows are set only once.
const MIN_CANDIDATE_LEN: usize = 32;
/// Rows whose changes are summed in f32.
const SUM_ROWS: usize = 1024;
/// Independent sums, which hide the latency of each.
const CHAINS: usize = 4;

/// The rows as seeding sees them: see [`DensePoints::scaled`](crate::kmeans::DensePoints::scaled).
pub(super) struct ScaledRows<'a> {
    pub(super) points: &'a SparsePoints<'a>,
    factors: [f32; 2],
}

/// A scaled row that may become a seed.
pub(super) struct Candidate<'a> {
    columns: &'a [u32],
    values: Vec<f32>,
    /// ‖c‖² less its share of the error.
    offset: f32,
}

impl Candidate<'_> {
    #[inline(always)]
    fn vector(&self) -> Vector<'_> {
        Vector { columns: self.columns, values: &self.values }
    }
}

impl<'a> ScaledRows<'a> {
    pub(super) fn new(points: &'a SparsePoints<'a>) -> Self {
        Self { points, factors: factors_for((0..points.rows()).flat_map(|row| points.row(row).values)) }
    }

    #[inline(always)]
    fn scaled(&self, value: f32) -> f32 {
        value * self.factors[0] * self.factors[1]
    }

    fn squared_norm(&self, row: usize) -> f32 {
        squared_norm(self.points.row(row).values.iter().map(|&x| self.scaled(x))) as f32
    }

    pub(super) fn candidate(&self, row: usize) -> Candidate<'a> {
        let square = self.squared_norm(row);
        let Vector { columns, values } = self.points.row(row);
        let values = values.iter().map(|&x| self.scaled(x)).collect();
        Candidate { columns, values, offset: square - error(columns.len(), square) }
    }

    /// The reference's D².
    #[inline(always)]
    fn distance(&self, row: Vector<'_>, candidate: &Candidate<'_>) -> f32 {
        let mut sum = 0.0;
        row.merge(
            candidate.vector(),
            #[inline(always)]
            |x, c| {
                let difference = self.scaled(x) - c;
                sum = difference.mul_add(difference, sum);
            },
        );
        sum
    }

    /// Writes the reference's D² for a range of rows.
    pub(super) fn distances(&self, range: Range<usize>, candidate: &Candidate<'_>, out: &mut [f32]) {
        with_narrow_integers!(self.points.level, |_| {
            for (row, out) in range.zip(out) {
                *out = self.distance(self.points.row(row), candidate);
            }
        });
    }

    fn index(&self, range: Range<usize>) -> InvertedIndex {
        let vectors: Vec<_> = range.map(|row| self.points.row(row)).collect();
        InvertedIndex::new(&vectors, self.points.dim, 1, |x| self.scaled(x))
    }
}

/// A row's or a candidate's share of the module's error bound. It may be infinite, but is never NaN.
#[inline(always)]
fn error(entries: usize, magnitude: f32) -> f32 {
    /// Even the least relative error of this is above 2⁻¹²⁶.
    const MIN_MAGNITUDE: f32 = f32::MIN_POSITIVE / f32::EPSILON;
    2.0 * relative_error(entries + 8) * (magnitude + MIN_MAGNITUDE)
}

/// The rows of a shard that are nearer to a candidate than to every seed.
pub(super) struct Improvement {
    /// Positions in the shard, and their new D².
    rows: Vec<(u32, f32)>,
    pub(super) gain: f64,
}

impl Improvement {
    pub(super) fn apply(&self, nearest: &mut [f32]) {
        for &(at, square) in &self.rows {
            nearest[at as usize] = square;
        }
    }
}

/// In its methods, `nearest` is the D² of the shard's own rows.
pub(super) struct Shard<'a> {
    rows: &'a ScaledRows<'a>,
    range: Range<usize>,
    /// `None` if there is no memory to keep it.
    index: Option<InvertedIndex>,
    squared_norms: Vec<f32>,
    /// ‖x‖² − d less the row's share of the error, padded with the greatest f32.
    bases: AlignedBuf<f32>,
    /// The l that `bases` allows for; 0 before they are set.
    candidate_len: usize,
    /// The weights as shares of the greatest, so that no product overflows. They are padded like `bases`.
    weights: Option<Vec<f32>>,
    greatest_weight: f32,
    scratch: Scratch,
}

impl<'a> Shard<'a> {
    pub(super) fn new(rows: &'a ScaledRows<'a>, range: Range<usize>, keeps_index: bool) -> Self {
        let width = range.len().next_multiple_of(PADDING);
        let weights = rows.points.weights.map(|weights| &weights[range.clone()]);
        let greatest_weight = weights.map_or(1.0, greatest_magnitude);
        let shares = |weights: &[f32]| {
            let shares = weights.iter().map(|weight| (weight / greatest_weight).max(f32::MIN_POSITIVE));
            shares.chain(std::iter::repeat(1.0)).take(width).collect()
        };
        let mut bases = AlignedBuf::zeroed(width);
        bases.fill(f32::MAX);

        Self {
            rows,
            index: keeps_index.then(|| rows.index(range.clone())),
            squared_norms: range.clone().map(|row| rows.squared_norm(row)).collect(),
            bases,
            candidate_len: 0,
            weights: weights.map(shares),
            greatest_weight,
            scratch: Scratch::new(width),
            range,
        }
    }

    #[inline]
    fn set_base(&mut self, at: usize, nearest: f32) {
        let entries = self.rows.points.rows[self.range.start + at].len as usize + self.candidate_len;
        let square = self.squared_norms[at];
        self.bases[at] = square - nearest - error(entries, square + nearest);
    }

    /// An upper bound of each candidate's gain in these rows.
    pub(super) fn gain_bounds(&mut self, candidates: &[Candidate<'_>], nearest: &[f32]) -> Vec<f64> {
        // One very long candidate must not loosen the bounds for good.
        let longest = candidates.iter().map(|c| c.columns.len()).fold(MIN_CANDIDATE_LEN, usize::max);
        if !(longest..=8 * longest).contains(&self.candidate_len) {
            self.candidate_len = longest.next_power_of_two();
            for (at, &nearest) in nearest[..self.range.len()].iter().enumerate() {
                self.set_base(at, nearest);
            }
        }

        let index = match &self.index {
            Some(index) => index,
            None => &self.rows.index(self.range.clone()),
        };
        let mut bounds = Vec::with_capacity(candidates.len());
        with_narrow_integers!(self.rows.points.level, |simd| {
            for candidate in candidates {
                let keys = index.keys(simd, candidate.vector(), &self.bases, &mut self.scratch);
                let bound = gain_bound(simd, keys, candidate.offset, self.weights.as_deref());
                bounds.push(bound * f64::from(self.greatest_weight));
            }
        });
        bounds
    }

    /// For one of the candidates of the last [`gain_bounds`](Self::gain_bounds).
    pub(super) fn improvement(&mut self, candidate: &Candidate<'_>, nearest: &[f32]) -> Improvement {
        let points = self.rows.points;
        let index = match &self.index {
            Some(index) => index,
            None => &self.rows.index(self.range.clone()),
        };
        with_narrow_integers!(points.level, |simd| {
            let keys = index.keys(simd, candidate.vector(), &self.bases, &mut self.scratch);
            let open = open_rows(simd, keys, candidate.offset, &self.range);

            let mut improvement = Improvement { rows: Vec::with_capacity(open.len()), gain: 0.0 };
            for (position, &row) in open.iter().enumerate() {
                let at = row as usize - self.range.start;
                let old = nearest[at];
                let square = self.rows.distance(points.listed_row(&open, position), candidate);
                if square < old {
                    let weight = weight_of(points.weights, row as usize);
                    improvement.gain += weight * (f64::from(old) - f64::from(square));
                    improvement.rows.push((at as u32, square));
                }
            }
            improvement
        })
    }

    pub(super) fn accept(&mut self, improvement: &Improvement, nearest: &mut [f32]) {
        improvement.apply(nearest);
        for &(at, square) in &improvement.rows {
            self.set_base(at as usize, square);
        }
    }
}

/// At least the weighted sum of the magnitudes of the negative changes.
#[inline(always)]
fn gain_bound<S: LaneSimd>(simd: S, keys: &[f32], offset: f32, weights: Option<&[f32]>) -> f64 {
    let offset = simd.splat_f32(offset);
    let mut total = 0.0;
    for (part, keys) in keys.chunks(SUM_ROWS).enumerate() {
        let weights = weights.map(|weights| &weights[part * SUM_ROWS..]);
        let keys: &[S::Words] = cast_slice(keys);
        let (blocks, _) = keys.as_chunks::<CHAINS>();

        let mut sums = [simd.zero(); CHAINS];
        for (block, keys) in blocks.iter().enumerate() {
            for chain in 0..CHAINS {
                let change = simd.add_f32(keys[chain], offset);
                sums[chain] = add_negative(simd, sums[chain], change, weights, block * CHAINS + chain);
            }
        }
        let mut sum = simd.add_f32(simd.add_f32(sums[0], sums[1]), simd.add_f32(sums[2], sums[3]));
        for (register, &keys) in keys.iter().enumerate().skip(blocks.len() * CHAINS) {
            sum = add_negative(simd, sum, simd.add_f32(keys, offset), weights, register);
        }

        // The constant covers the products that underflow.
        total += f64::from(f32::MIN_POSITIVE - cast_slice::<_, f32>(&[sum]).iter().sum::<f32>());
    }
    total * f64::from(1.0 + relative_error(SUM_ROWS / CHAINS))
}

/// `sum` plus the negative changes, times that register of the weights.
#[inline(always)]
fn add_negative<S: LaneSimd>(
    simd: S,
    sum: S::Words,
    changes: S::Words,
    weights: Option<&[f32]>,
    register: usize,
) -> S::Words {
    // A negative float is a negative integer too.
    let negative = simd.min(changes, simd.zero());
    match weights {
        Some(weights) => simd.add_product_f32(sum, negative, simd.load(weights, register)),
        None => simd.add_f32(sum, negative),
    }
}

/// The rows of `range` whose change is negative.
#[inline(always)]
fn open_rows<S: LaneSimd>(simd: S, keys: &[f32], offset: f32, range: &Range<usize>) -> Vec<u32> {
    let offset = simd.splat_f32(offset);
    let mut open = Vec::new();
    for (word, keys) in cast_slice::<_, S::Words>(keys).chunks(WORD_BITS / S::LANES).enumerate() {
        let mut bits = 0;
        for &keys in keys.iter().rev() {
            bits = bits << S::LANES | u64::from(simd.greater_bits(simd.zero(), simd.add_f32(keys, offset)));
        }
        push_set_bits(bits, range.start + word * WORD_BITS, &mut open);
    }

    // An infinite error opens the padding too.
    open.truncate(open.partition_point(|&row| (row as usize) < range.end));
    open
}
