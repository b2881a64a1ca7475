//! k-means at the portable level. Distances are computed in vectors, and the rest is the reference backend's.
//!
//! For f32 rows they are a filter with the error bound of [`Rounding`]: a separate rounding of each square is made up
//! for by the first addition, which is exact. For codes they are exact.

use std::ops::Range;

use rayon::prelude::*;
use wide::{f32x4, f64x4, u32x4};

use crate::coding::Rounding;
use crate::exact::nearest::nearest;
use crate::kmeans::reference::codes::ScalarCodes;
use crate::kmeans::reference::dense::ScalarPoints;
use crate::kmeans::{
    BLOCK, Clusters, CodePoints, DensePoints, KMeansCodes, KMeansCodesOptions, Points, SeedDistances, Seeds,
    TASK, Weight, float_seeds, potentials, seed_rows, train_codes,
};
use crate::simd::portable::{CodeDistance, Distance, GROUP, Group, Padded, depth};
use crate::types::{Cancellation, KernelError};

/// The result of the scalar `kmeans_codes`.
///
/// # Errors
/// As [`CodePoints::new`].
pub(crate) fn kmeans_codes(
    codes: &[i8],
    dim: u32,
    options: &KMeansCodesOptions,
) -> Result<KMeansCodes, KernelError> {
    let points = CodePoints::new(codes, dim, options)?;
    train_codes(&PortableCodes { scalar: ScalarCodes { points } }, dim, options)
}

/// Rows of f32.
pub(crate) struct PortablePoints<'a> {
    scalar: ScalarPoints<'a>,
}

impl<'a> PortablePoints<'a> {
    pub(crate) const fn new(points: DensePoints<'a>, cancellation: Cancellation) -> Self {
        Self { scalar: ScalarPoints::new(points, cancellation) }
    }

    /// Calls `take(first, group)` with the scaled `rows`, a group at a time.
    #[inline(always)]
    fn in_groups(&self, rows: Range<usize>, mut take: impl FnMut(usize, Group<'_, Distance>)) {
        let points = &self.scalar.points;
        let cancellation = self.cancellation();
        let mut scratch = Padded::scratch(points.dim());
        for first in rows.clone().step_by(GROUP) {
            if cancellation.is_cancelled() {
                break;
            }
            take(first, scratch.group(first..rows.end, |row, out| self.scale(&points.row(row), out)));
        }
    }

    fn scaled(&self, centroids: &[f32]) -> Padded<Distance> {
        let dim = self.scalar.points.dim();
        Padded::new(centroids.len() / dim, dim, |id, out| self.scale(&centroids[id * dim..][..dim], out))
    }

    fn scale(&self, row: &[f32], out: &mut [f32]) {
        for (out, &x) in out.iter_mut().zip(row) {
            *out = self.scalar.points.scaled(x);
        }
    }
}

impl Points for PortablePoints<'_> {
    type Value = f32;
    type Deviation = f64;

    fn rows(&self) -> usize {
        self.scalar.rows()
    }

    fn gather(&self, rows: &[usize]) -> Vec<f32> {
        self.scalar.gather(rows)
    }

    fn cancellation(&self) -> Cancellation {
        self.scalar.cancellation()
    }

    fn seeds(&self, k: usize, seed: u64) -> Seeds {
        float_seeds(self, self.scalar.points.weights(), k, seed)
    }

    fn assign(&self, centroids: &[f32]) -> Vec<u32> {
        let points = &self.scalar.points;
        let scaled = self.scaled(centroids);
        // These sums round no more often than one chain of this length.
        let bound = Rounding::of_chain(depth(points.dim()));
        let mut ids = vec![0; self.rows()];
        ids.par_chunks_mut(TASK).enumerate().for_each(|(task, ids)| {
            self.in_groups(task * TASK..task * TASK + ids.len(), |first, group| {
                let mut least = f32x4::INFINITY;
                let mut second = f32x4::INFINITY;
                let mut best = u32x4::ZERO;
                group.with_each(&scaled, 0, |id, distances| {
                    best = distances.simd_lt(least).select(u32x4::splat(id as u32), best);
                    second = second.fast_min(least.fast_max(distances));
                    least = least.fast_min(distances);
                });

                // A near tie between the two least distances is decided exactly.
                for (lane, id) in ids[first % TASK..].iter_mut().take(GROUP).enumerate() {
                    *id = if bound.surely_less(least.as_array()[lane], second.as_array()[lane]) {
                        best.as_array()[lane]
                    } else {
                        nearest(&points.row(first + lane), centroids, (0..).take(scaled.rows()))
                    };
                }
            });
        });
        ids
    }

    fn update(&self, clusters: &Clusters, changed: &[bool], centroids: &mut [f32]) {
        self.scalar.update(clusters, changed, centroids);
    }

    fn deviations(&self, centroids: &[f32], assignments: &[u32]) -> Vec<f64> {
        let mut scratch = Vec::new();
        let points = self.scalar.points.view().block(&mut scratch);
        let dim = points.dim();
        let mut deviations = vec![0.0; assignments.len()];
        deviations.par_chunks_mut(GROUP).enumerate().for_each(|(group, out)| {
            let pairs = std::array::from_fn(|lane| {
                let row = group * GROUP + lane.min(out.len() - 1);
                (points.row(row), &centroids[assignments[row] as usize * dim..][..dim])
            });
            for (out, sum) in out.iter_mut().zip(squared_distances(pairs)) {
                *out = sum;
            }
        });
        deviations
    }
}

impl SeedDistances for PortablePoints<'_> {
    type Weight = f32;

    fn distances(&self, candidates: &[usize], nearest: &[f32], out: &mut [f32], sums: &mut [f64]) {
        let seeds = self.scaled(&self.gather(candidates));
        let bound = Rounding::of_chain(self.scalar.points.dim());
        in_tasks(self.rows(), candidates.len(), nearest, out, sums, |rows, out| {
            self.in_groups(rows.clone(), |first, group| {
                group.with_each(&seeds, 0, |trial, distances| {
                    let out = &mut out[slot(first, trial, candidates.len())..];
                    for ((row, distance), out) in (first..rows.end).zip(distances.to_array()).zip(out) {
                        // The fused sum obeys the same bound, so it would not be below `nearest` either.
                        *out = if bound.surely_less(nearest[row], distance) {
                            f32::INFINITY
                        } else {
                            self.scalar.fused_squared_distance(row, candidates[trial])
                        };
                    }
                });
            });
        });
    }
}

/// [`DensePoints::deviation`] of several pairs. Each sum has a fixed order, so only different sums can share a vector.
fn squared_distances(pairs: [(&[f32], &[f32]); GROUP]) -> [f64; GROUP] {
    let squares = |x: [f32; 4], c: [f32; 4]| {
        let difference = f64x4::from(x.map(f64::from)) - f64x4::from(c.map(f64::from));
        difference * difference
    };

    let dim = pairs[0].0.len();
    let mut sums = f64x4::ZERO;
    let vectors = pairs.map(|(x, c)| (&x.as_chunks().0[..dim / 4], &c.as_chunks().0[..dim / 4]));
    for at in 0..dim / 4 {
        for terms in f64x4::transpose(vectors.map(|(x, c)| squares(x[at], c[at]))) {
            sums += terms;
        }
    }
    for at in dim / 4 * 4..dim {
        sums += squares(pairs.map(|(x, _)| x[at]), pairs.map(|(_, c)| c[at]));
    }
    sums.to_array()
}

/// Rows of codes.
struct PortableCodes<'a> {
    scalar: ScalarCodes<'a>,
}

impl PortableCodes<'_> {
    /// Calls `take(first, group)` with the widened `rows`, a group at a time.
    #[inline(always)]
    fn in_groups(&self, rows: Range<usize>, mut take: impl FnMut(usize, Group<'_, CodeDistance>)) {
        let points = &self.scalar.points;
        let mut scratch = Padded::scratch(points.dim());
        for first in rows.clone().step_by(GROUP) {
            take(first, scratch.group(first..rows.end, |row, out| widen(points.row(row), out)));
        }
    }

    fn widened(&self, centroids: &[i8]) -> Padded<CodeDistance> {
        let dim = self.scalar.points.dim();
        Padded::new(centroids.len() / dim, dim, |id, out| widen(&centroids[id * dim..][..dim], out))
    }
}

impl Points for PortableCodes<'_> {
    type Value = i8;
    type Deviation = u32;

    fn rows(&self) -> usize {
        self.scalar.rows()
    }

    fn gather(&self, rows: &[usize]) -> Vec<i8> {
        self.scalar.gather(rows)
    }

    fn seeds(&self, k: usize, seed: u64) -> Seeds {
        seed_rows(self, k, seed).into()
    }

    fn assign(&self, centroids: &[i8]) -> Vec<u32> {
        let centroids = self.widened(centroids);
        let mut ids = vec![0; self.rows()];
        ids.par_chunks_mut(TASK).enumerate().for_each(|(task, ids)| {
            self.in_groups(task * TASK..task * TASK + ids.len(), |first, group| {
                let mut least = u32x4::MAX;
                let mut best = u32x4::ZERO;
                group.with_each(&centroids, 0, |id, distances| {
                    let is_nearer = distances.simd_lt(least);
                    best = is_nearer.select(u32x4::splat(id as u32), best);
                    least = is_nearer.select(distances, least);
                });
                for (id, best) in ids[first % TASK..].iter_mut().zip(best.to_array()) {
                    *id = best;
                }
            });
        });
        ids
    }

    fn update(&self, clusters: &Clusters, changed: &[bool], centroids: &mut [i8]) {
        self.scalar.update(clusters, changed, centroids);
    }

    fn deviations(&self, centroids: &[i8], assignments: &[u32]) -> Vec<u32> {
        self.scalar.deviations(centroids, assignments)
    }
}

impl SeedDistances for PortableCodes<'_> {
    type Weight = u32;

    fn distances(&self, candidates: &[usize], nearest: &[u32], out: &mut [u32], sums: &mut [u64]) {
        let seeds = self.widened(&self.gather(candidates));
        let trials = candidates.len();
        in_tasks(self.rows(), trials, nearest, out, sums, |rows, out| {
            self.in_groups(rows, |first, group| {
                group.with_each(&seeds, 0, |trial, distances| {
                    out[slot(first, trial, trials)..][..GROUP].copy_from_slice(distances.as_array());
                });
            });
        });
    }
}

fn widen(codes: &[i8], out: &mut [i16]) {
    for (out, &code) in out.iter_mut().zip(codes) {
        *out = code.into();
    }
}

/// [`SeedDistances::distances`] in parallel: `measure` gets the rows of one task and that task's part of `out`.
fn in_tasks<W: Weight<Sum: Send> + Send + Sync>(
    rows: usize,
    trials: usize,
    nearest: &[W],
    out: &mut [W],
    sums: &mut [W::Sum],
    measure: impl Fn(Range<usize>, &mut [W]) + Sync,
) {
    let tasks = nearest.par_chunks(TASK).zip(out.par_chunks_mut(TASK * trials));
    tasks.zip(sums.par_chunks_exact_mut(trials)).enumerate().for_each(|(task, ((nearest, out), sums))| {
        measure(task * TASK..((task + 1) * TASK).min(rows), out);
        potentials(nearest, out, sums);
    });
}

/// The place of a distance in its task's part of the output of [`SeedDistances::distances`].
const fn slot(row: usize, trial: usize, trials: usize) -> usize {
    (row % TASK / BLOCK * trials + trial) * BLOCK + row % BLOCK
}
