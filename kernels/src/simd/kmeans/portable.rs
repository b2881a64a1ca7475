//! k-means at the portable level. Distances are computed in vectors, and the rest is the reference backend's.
//!
//! For f32 rows they are a filter with the error bound of [`Bound`]: a separate rounding of each square is made up for
//! by the first addition, which is exact. For codes they are exact.

use std::ops::Range;

use rayon::prelude::*;

use super::float::Bound;
use crate::kmeans::{
    BLOCK, Clusters, CodePoints, DensePoints, KMeans, KMeansCodes, KMeansCodesOptions, KMeansOptions, Points,
    TASK, Weight, fit, nearest, potentials, train_codes,
};
use crate::scalar;
use crate::simd::portable::{CodeDistance, Distance, Padded};
use crate::types::{DenseView, KernelError, Watch};

/// The result of the scalar `kmeans`.
///
/// # Errors
/// As [`DensePoints::new`].
pub(crate) fn kmeans(view: &DenseView<'_>, options: &KMeansOptions) -> Result<KMeans, KernelError> {
    let rows = Rows::new(DensePoints::new(*view, options.metric)?, Watch::claim());
    fit(&rows, view.dim(), &options.into(), &[])
}

/// The result of the scalar `kmeans_codes`.
///
/// # Errors
/// As [`CodePoints::new`].
pub(crate) fn kmeans_codes(
    codes: &[i8],
    dim: u32,
    options: &KMeansCodesOptions,
) -> Result<KMeansCodes, KernelError> {
    train_codes(&Codes(scalar::kmeans_codes::Rows(CodePoints::new(codes, dim, options)?)), dim, options)
}

/// Rows of f32.
pub(crate) struct Rows<'a>(scalar::kmeans::Rows<'a>);

impl<'a> Rows<'a> {
    pub(crate) const fn new(points: DensePoints<'a>, watch: Watch) -> Self {
        Self(scalar::kmeans::Rows::new(points, watch))
    }

    /// Calls `take(centroid, row, distance)` with the f32 distances of the scaled `centroids` from the scaled `rows`.
    fn filter(
        &self,
        centroids: &Padded<Distance>,
        rows: Range<usize>,
        mut take: impl FnMut(usize, usize, f32),
    ) {
        let (points, watch) = (&self.0.points, self.watch());
        let fill = |row, out: &mut [f32]| self.scale(points.row(row), out);
        Padded::in_blocks(rows, points.dim(), fill, |first, block| {
            if !watch.is_cancelled() {
                centroids.with_all(block, |id, row, distance| take(id, first + row, distance));
            }
        });
    }

    fn scaled(&self, centroids: &[f32]) -> Padded<Distance> {
        let dim = self.0.points.dim();
        Padded::new(centroids.len() / dim, dim, |id, out| self.scale(&centroids[id * dim..][..dim], out))
    }

    fn scale(&self, row: &[f32], out: &mut [f32]) {
        out.iter_mut().zip(row).for_each(|(out, &x)| *out = self.0.points.scaled(x));
    }
}

impl Points for Rows<'_> {
    type Value = f32;
    type Weight = f32;
    type Deviation = f64;

    fn rows(&self) -> usize {
        self.0.rows()
    }

    fn gather(&self, rows: &[usize]) -> Vec<f32> {
        self.0.gather(rows)
    }

    fn watch(&self) -> Watch {
        self.0.watch()
    }

    fn distances(&self, candidates: &[usize], nearest: &[f32], out: &mut [f32], sums: &mut [f64]) {
        let (seeds, bound) = (self.scaled(&self.gather(candidates)), Bound::new(self.0.points.dim()));
        in_tasks(self.rows(), candidates.len(), nearest, out, sums, |rows, out| {
            self.filter(&seeds, rows, |trial, row, distance| {
                // The fused sum obeys the same bound, so it would not be below `nearest` either.
                out[slot(row, trial, candidates.len())] = if bound.surely_less(nearest[row], distance) {
                    f32::INFINITY
                } else {
                    self.0.fused_squared_distance(row, candidates[trial])
                };
            });
        });
    }

    fn assign(&self, centroids: &[f32]) -> Vec<u32> {
        let (points, scaled, watch) = (&self.0.points, self.scaled(centroids), self.watch());
        let bound = Bound::new(points.dim());
        let mut ids = vec![0; self.rows()];
        ids.par_chunks_mut(TASK).enumerate().for_each(|(task, ids)| {
            let (first, mut two) = (task * TASK, vec![(f32::INFINITY, f32::INFINITY); ids.len()]);
            self.filter(&scaled, first..first + ids.len(), |id, row, distance| {
                let (least, second) = &mut two[row - first];
                if distance < *least {
                    (*second, *least, ids[row - first]) = (*least, distance, id as u32);
                } else if distance < *second {
                    *second = distance;
                }
            });
            for ((row, id), (least, second)) in (first..).zip(ids).zip(two) {
                if !bound.surely_less(least, second) && !watch.is_cancelled() {
                    *id = nearest(points.row(row), centroids, (0..).take(scaled.rows()));
                }
            }
        });
        ids
    }

    fn update(&self, clusters: &Clusters, changed: &[bool], centroids: &mut [f32]) {
        self.0.update(clusters, changed, centroids);
    }

    fn deviations(&self, centroids: &[f32], assignments: &[u32]) -> Vec<f64> {
        self.0.deviations(centroids, assignments)
    }
}

/// Rows of codes.
struct Codes<'a>(scalar::kmeans_codes::Rows<'a>);

impl Codes<'_> {
    /// Calls `take(centroid, row, distance)` for all `centroids` and `rows`.
    fn measure(
        &self,
        centroids: &Padded<CodeDistance>,
        rows: Range<usize>,
        mut take: impl FnMut(usize, usize, u32),
    ) {
        let points = &self.0.0;
        let fill = |row, out: &mut [i16]| widen(points.row(row), out);
        Padded::in_blocks(rows, points.dim(), fill, |first, block| {
            centroids.with_all(block, |id, row, distance| take(id, first + row, distance));
        });
    }

    fn widened(&self, centroids: &[i8]) -> Padded<CodeDistance> {
        let dim = self.0.0.dim();
        Padded::new(centroids.len() / dim, dim, |id, out| widen(&centroids[id * dim..][..dim], out))
    }
}

impl Points for Codes<'_> {
    type Value = i8;
    type Weight = u32;
    type Deviation = u32;

    fn rows(&self) -> usize {
        self.0.rows()
    }

    fn gather(&self, rows: &[usize]) -> Vec<i8> {
        self.0.gather(rows)
    }

    fn distances(&self, candidates: &[usize], nearest: &[u32], out: &mut [u32], sums: &mut [u64]) {
        let (seeds, trials) = (self.widened(&self.gather(candidates)), candidates.len());
        in_tasks(self.rows(), trials, nearest, out, sums, |rows, out| {
            self.measure(&seeds, rows, |trial, row, distance| out[slot(row, trial, trials)] = distance);
        });
    }

    fn assign(&self, centroids: &[i8]) -> Vec<u32> {
        let (centroids, mut ids) = (self.widened(centroids), vec![0; self.rows()]);
        ids.par_chunks_mut(TASK).enumerate().for_each(|(task, ids)| {
            let (first, mut least) = (task * TASK, vec![u32::MAX; ids.len()]);
            self.measure(&centroids, first..first + ids.len(), |id, row, distance| {
                if distance < least[row - first] {
                    (least[row - first], ids[row - first]) = (distance, id as u32);
                }
            });
        });
        ids
    }

    fn update(&self, clusters: &Clusters, changed: &[bool], centroids: &mut [i8]) {
        self.0.update(clusters, changed, centroids);
    }

    fn deviations(&self, centroids: &[i8], assignments: &[u32]) -> Vec<u32> {
        self.0.deviations(centroids, assignments)
    }
}

fn widen(codes: &[i8], out: &mut [i16]) {
    out.iter_mut().zip(codes).for_each(|(out, &code)| *out = code.into());
}

/// [`Points::distances`] in parallel: `measure` gets the rows of one task and that task's part of `out`.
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

/// The place of a distance in its task's part of the output of [`Points::distances`].
const fn slot(row: usize, trial: usize, trials: usize) -> usize {
    (row % TASK / BLOCK * trials + trial) * BLOCK + row % BLOCK
}
