//! The nearest centroid of each row, by a filter on the keys ‖c‖² − 2 x·c in f32.
//!
//! A row remembers its least key and a lower bound of the others. The keys of unchanged centroids stay valid, so in
//! late rounds most rows meet only the centroids that have changed.
//!
//! # Error bound
//! Let b have the least computed key. A centroid c that is at least as near has ‖c‖ ≤ ‖x‖ + ‖x − b‖ ≤ 2‖x‖ + ‖b‖. Let R
//! be that, or the greatest norm of a centroid if it is less. By the bound of the [index](super::index), with two more
//! roundings for ‖c‖², the keys of b and c are each within E = γₘ₊₃ R (R + 2‖x‖) + (m + 1) · 2⁻¹⁴⁹ of the real ones, for
//! a row of m entries. So if every other key exceeds that of b by more than 2E, there is no such c. Otherwise, and for
//! norms outside the range of the filter, [`ExactSearch`] decides.

use bytemuck::cast_slice;
use rayon::prelude::*;

use super::exact::ExactSearch;
use super::index::{InvertedIndex, PADDING, Scratch, relative_error};
use super::vector::Vector;
use super::{SparseCentroid, SparsePoints, threads_for};
use crate::simd::{LaneSimd, with_narrow_integers};

/// Below this norm of rows and centroids, no key overflows.
const MAX_NORM: f32 = 1e18;
/// If all centroids are shorter, their keys are close to the subnormal numbers, which are slow and decide little.
const MIN_NORM: f32 = 1e-15;
/// The changed centroids get an index of their own if they are at most this share of all.
const MAX_CHANGED_SHARE: f64 = 2.0 / 3.0;

/// What is known about the computed keys of a row.
#[derive(Clone, Copy)]
pub(super) struct Nearest {
    pub(super) id: u32,
    /// The key of that centroid.
    key: f32,
    /// No other centroid has a lower key.
    others: f32,
}

impl Nearest {
    /// Proves nothing, so the row is compared with all centroids.
    pub(super) const UNKNOWN: Self = Self { id: 0, key: f32::INFINITY, others: f32::NEG_INFINITY };

    /// The same for the centroids of both.
    #[inline(always)]
    fn union(self, other: Self) -> Self {
        let id = if self.key < other.key { self.id } else { other.id };
        let others = self.others.min(other.others).min(self.key.max(other.key));
        Self { id, key: self.key.min(other.key), others }
    }
}

/// An index of some centroids.
struct Subset {
    ids: Vec<u32>,
    index: InvertedIndex,
    /// ‖c‖², padded with infinity.
    bases: Vec<f32>,
}

impl Subset {
    fn new(centroids: &[SparseCentroid], ids: Vec<u32>, dim: usize) -> Self {
        let members = ids.iter().map(|&id| &centroids[id as usize]);
        let vectors: Vec<_> = members.clone().map(SparseCentroid::vector).collect();
        let threads = threads_for(vectors.iter().map(|vector| vector.len()).sum());
        let index = InvertedIndex::new(&vectors, dim, threads, |value| value);

        let mut bases: Vec<f32> = members.map(|centroid| centroid.squared_norm() as f32).collect();
        bases.resize(ids.len().next_multiple_of(PADDING), f32::INFINITY);
        Self { ids, index, bases }
    }

    #[inline(always)]
    fn nearest<S: LaneSimd>(&self, simd: S, row: Vector<'_>, scratch: &mut Scratch) -> Nearest {
        let found = least_two(simd, self.index.keys(simd, row, &self.bases, scratch));
        Nearest { id: self.ids[found.id as usize], ..found }
    }
}

/// The centroids that have changed since the rows were last assigned.
struct Changed<'a> {
    flags: &'a [bool],
    subset: Subset,
}

/// One pass over the rows.
pub(super) struct Assigner<'a> {
    points: &'a SparsePoints<'a>,
    row_norms: &'a [f32],
    all: Subset,
    changed: Option<Changed<'a>>,
    exact: ExactSearch<'a>,
    /// ‖c‖ of each centroid.
    norms: Vec<f32>,
    greatest_norm: f32,
}

impl<'a> Assigner<'a> {
    /// `changed` marks the centroids that differ from those of the last pass, if there was one.
    pub(super) fn new(
        points: &'a SparsePoints<'a>,
        centroids: &'a [SparseCentroid],
        changed: Option<&'a [bool]>,
    ) -> Self {
        let k = centroids.len();
        let all = Subset::new(centroids, (0..k as u32).collect(), points.dim);
        let changed = changed.and_then(|flags| {
            let ids: Vec<u32> = (0..k as u32).filter(|&id| flags[id as usize]).collect();
            let share = ids.len().next_multiple_of(PADDING) as f64 / k as f64;
            if ids.is_empty() || share > MAX_CHANGED_SHARE {
                return None;
            }
            Some(Changed { flags, subset: Subset::new(centroids, ids, points.dim) })
        });

        let norms: Vec<f32> =
            centroids.iter().map(|centroid| centroid.squared_norm().sqrt() as f32).collect();
        let greatest_norm = norms.iter().copied().fold(0.0, f32::max);
        Self {
            points,
            row_norms: points.norms(),
            all,
            changed,
            exact: ExactSearch::new(centroids),
            norms,
            greatest_norm,
        }
    }

    /// Replaces the results of the last pass.
    pub(super) fn assign(&self, nearest: &mut [Nearest]) {
        let task_rows = self.points.task_rows();
        nearest.par_chunks_mut(task_rows).enumerate().with_max_len(1).for_each(|(task, nearest)| {
            if self.points.cancellation.is_cancelled() {
                return;
            }
            with_narrow_integers!(self.points.level, |simd| self.assign_task(
                simd,
                task * task_rows,
                nearest
            ));
        });
    }

    #[inline(always)]
    fn assign_task<S: LaneSimd>(&self, simd: S, first_row: usize, nearest: &mut [Nearest]) {
        let mut scratch = Scratch::new(self.norms.len());
        let mut wide_keys = Vec::new();
        for (row, nearest) in (first_row..).zip(nearest) {
            if let Some(found) = self.filter(simd, row, *nearest, &mut scratch) {
                *nearest = found;
            } else {
                let id = self.exact.nearest(&self.all.index, self.points.row(row), &mut wide_keys);
                *nearest = Nearest { id, ..Nearest::UNKNOWN };
            }
        }
    }

    /// The nearest centroid, if f32 can prove it.
    #[inline(always)]
    fn filter<S: LaneSimd>(
        &self,
        simd: S,
        row: usize,
        last: Nearest,
        scratch: &mut Scratch,
    ) -> Option<Nearest> {
        let norm = self.row_norms[row];
        if norm >= MAX_NORM || !(MIN_NORM..MAX_NORM).contains(&self.greatest_norm) {
            return None;
        }
        let row = self.points.row(row);

        if let Some(changed) = &self.changed
            && last.key.is_finite()
        {
            let key = if changed.flags[last.id as usize] { f32::INFINITY } else { last.key };
            let found = Nearest { key, ..last }.union(changed.subset.nearest(simd, row, scratch));
            if self.is_proved(found, row.len(), norm) {
                return Some(found);
            }
        }

        let found = self.all.nearest(simd, row, scratch);
        self.is_proved(found, row.len(), norm).then_some(found)
    }

    /// The test of the module's error bound.
    #[inline(always)]
    fn is_proved(&self, found: Nearest, row_len: usize, row_norm: f32) -> bool {
        let radius = self.greatest_norm.min(2.0 * row_norm + self.norms[found.id as usize]);
        let error = relative_error(row_len + 3) * (radius * (radius + 2.0 * row_norm)) + f32::MIN_POSITIVE;
        found.others - found.key > 2.0 * error
    }
}

/// The position of the least key, that key and the next. No key is NaN.
#[inline(always)]
fn least_two<S: LaneSimd>(simd: S, keys: &[f32]) -> Nearest {
    /// Independent minima, which hide the latency of each.
    const CHAINS: usize = 4;

    let infinity = simd.splat_f32(f32::INFINITY);
    let mut lanes = LeastTwo { simd, least: infinity, second: infinity };
    let (blocks, rest) = cast_slice::<_, S::Words>(keys).as_chunks::<CHAINS>();
    if !blocks.is_empty() {
        let mut chains = [lanes; CHAINS];
        for block in blocks {
            for chain in 0..CHAINS {
                chains[chain].insert(block[chain]);
            }
        }
        for chain in &chains {
            lanes.insert(chain.least);
            lanes.second = simd.min_f32(lanes.second, chain.second);
        }
    }
    for &keys in rest {
        lanes.insert(keys);
    }

    // Across the lanes, as integers. If several lanes hold the least key, it is the second too.
    let least = ordered(simd, lanes.least);
    let key = simd.splat(simd.least(least));
    let holders = simd.greater_bits(least, key) ^ ((1 << S::LANES) - 1);
    let remaining = simd.select(simd.greater(least, key), least, ordered(simd, lanes.second));
    let others = if holders.is_power_of_two() { simd.splat(simd.least(remaining)) } else { key };
    let key: f32 = cast_slice(&[ordered(simd, key)])[0];
    let others: f32 = cast_slice(&[ordered(simd, others)])[0];

    let mut position = holders.trailing_zeros() as usize;
    while keys[position] > key {
        position += S::LANES;
    }
    Nearest { id: position as u32, key, others }
}

/// The two least keys of each lane.
#[derive(Clone, Copy)]
struct LeastTwo<S: LaneSimd> {
    simd: S,
    least: S::Words,
    second: S::Words,
}

impl<S: LaneSimd> LeastTwo<S> {
    #[inline(always)]
    fn insert(&mut self, keys: S::Words) {
        self.second = self.simd.min_f32(self.second, self.simd.max_f32(self.least, keys));
        self.least = self.simd.min_f32(self.least, keys);
    }
}

/// Maps floats to integers of the same order, and back.
#[inline(always)]
fn ordered<S: LaneSimd>(simd: S, words: S::Words) -> S::Words {
    let is_negative = simd.greater(simd.zero(), words);
    simd.xor(words, simd.and(is_negative, simd.splat(i32::MAX)))
}
