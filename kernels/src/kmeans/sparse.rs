//! k-means on sparse rows, with the seeds, assignments and means of their dense form.
//!
//! A row is compared with all centroids through an inverted index of their non-zeros. ‖c‖² − 2 x·c in f64 is a filter,
//! and what it leaves open is decided exactly. The work is gathers and scatters, so every level runs the same code.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::sync::OnceLock;

use rayon::prelude::*;

use super::dense::{factors_for, round_mean};
use super::fit::weight_of;
use super::{BLOCK, Clusters, Points, SeedDistances, Seeds, TASK, float_seeds, potentials};
use crate::exact::Dyadic;
use crate::exact::nearest::squared_distance;
use crate::types::{Cancellation, Metric, SparseBatch};

/// The columns and values of a row.
type Row<'r> = (&'r [u32], &'r [f32]);

/// The rows of one training run: as given for `L2`, normalised for `Cosine`.
pub(crate) struct SparsePoints<'a> {
    rows: Vec<(&'a [u32], Cow<'a, [f32]>)>,
    dim: usize,
    metric: Metric,
    weights: Option<&'a [f32]>,
    /// As in [`DensePoints::scaled`](super::DensePoints::scaled).
    factors: [f32; 2],
    cancellation: &'a Cancellation,
}

impl<'a> SparsePoints<'a> {
    /// The rows `kept` of `batch`, with a weight for each.
    pub(crate) fn new(
        batch: &'a SparseBatch<'_>,
        kept: &[usize],
        metric: Metric,
        weights: Option<&'a [f32]>,
        cancellation: &'a Cancellation,
    ) -> Self {
        let prepare = |&row: &usize| {
            let (columns, values) = batch.row(row);
            if metric != Metric::Cosine {
                return (columns, Cow::Borrowed(values));
            }
            let norm = squared_norm(values.iter().copied()).sqrt();
            (columns, values.iter().map(|&x| (f64::from(x) / norm) as f32).collect())
        };
        let rows: Vec<_> = kept.iter().map(prepare).collect();
        let factors = factors_for(rows.iter().flat_map(|(_, values)| values.iter()));
        Self { rows, dim: batch.dim() as usize, metric, weights, factors, cancellation }
    }

    fn row(&self, row: usize) -> Row<'_> {
        (self.rows[row].0, &self.rows[row].1)
    }

    fn scaled(&self, row: usize) -> impl Iterator<Item = (usize, f32)> + Clone {
        entries(self.row(row)).map(|(column, x)| (column, x * self.factors[0] * self.factors[1]))
    }

    /// ‖x − c‖² by row and centroid, to about 2⁻³² · dim of itself.
    pub(crate) fn squared_distances(&self, centroids: &[f32]) -> impl Fn(usize, usize) -> f64 + Sync {
        let size = |c: &[f32]| (squared_norm(c.iter().copied()), non_zeros(c).count());
        let sizes: Vec<(f64, usize)> = centroids.par_chunks_exact(self.dim).map(size).collect();
        move |row, id| {
            let (centroid, (norm, count)) = (&centroids[id * self.dim..][..self.dim], sizes[id]);
            let (mut inside, mut covered, mut shared) = (0.0, 0.0, 0);
            for (column, x) in entries(self.row(row)) {
                let c = f64::from(centroid[column]);
                inside += (f64::from(x) - c) * (f64::from(x) - c);
                covered += c * c;
                shared += usize::from(c != 0.0);
            }
            // The columns that the row lacks add the rest of the norm, unless that difference has lost its digits.
            let square = inside + (norm - covered);
            if shared == count || square > norm / f64::from(1 << 20) {
                return square;
            }
            squared_distance(&self.gather(&[row]), centroid)
        }
    }

    /// The D² of seeding. Columns that both rows lack add nothing, so this is the chain of the dense rows.
    fn fused_squared_distance(&self, row: usize, candidate: usize) -> f32 {
        let (mut left, mut right) = (self.scaled(row).peekable(), self.scaled(candidate).peekable());
        let mut sum = 0.0;
        while let Some(column) = [left.peek(), right.peek()].into_iter().flatten().map(|entry| entry.0).min()
        {
            let value = |entry: Option<(usize, f32)>| entry.map_or(0.0, |entry| entry.1);
            let here = |entry: &(usize, f32)| entry.0 == column;
            let difference = value(left.next_if(here)) - value(right.next_if(here));
            sum = difference.mul_add(difference, sum);
        }
        sum
    }
}

impl Points for SparsePoints<'_> {
    type Value = f32;
    type Deviation = f64;

    fn rows(&self) -> usize {
        self.rows.len()
    }

    fn gather(&self, rows: &[usize]) -> Vec<f32> {
        let mut dense = vec![0.0; rows.len() * self.dim];
        for (&row, out) in rows.iter().zip(dense.chunks_exact_mut(self.dim)) {
            entries(self.row(row)).for_each(|(column, x)| out[column] = x);
        }
        dense
    }

    fn cancellation(&self) -> Cancellation {
        self.cancellation.clone()
    }

    fn seeds(&self, k: usize, seed: u64) -> Seeds {
        float_seeds(self, self.weights, k, seed)
    }

    fn assign(&self, centroids: &[f32]) -> Vec<u32> {
        let index = Postings::new(self.dim, centroids.chunks_exact(self.dim).map(non_zeros));
        let k = index.norms.len();
        let exact = ExactKeys { centroids, dim: self.dim, norms: vec![OnceLock::new(); k] };
        // Products are exact in f64, so a sum of at most `dim` is within dim·2⁻⁵³ of its terms' magnitudes, and
        // 2 Σ|xᵢcᵢ| ≤ ‖x‖² + ‖c‖². This is twice the error that follows.
        let gamma = (self.dim + 8) as f64 * f64::EPSILON;
        let nearest = |dots: &mut Vec<f64>, row: usize| {
            if self.cancellation.is_cancelled() {
                return 0;
            }
            let norm = index.dots(entries(self.row(row)), dots);
            let key = |id: usize| index.norms[id] - 2.0 * dots[id];
            let error = |id: usize| gamma * (norm + 2.0 * index.norms[id]);
            let least = (0..k).map(|id| key(id) + error(id)).fold(f64::INFINITY, f64::min);
            let open = (0..k).filter(|&id| key(id) - error(id) <= least);
            open.min_by(|&a, &b| exact.compare(self.row(row), a, b)).unwrap_or(0) as u32
        };
        (0..self.rows()).into_par_iter().map_init(|| vec![0.0; k], nearest).collect()
    }

    fn update(&self, clusters: &Clusters, changed: &[bool], centroids: &mut [f32]) {
        let centroids = centroids.par_chunks_exact_mut(self.dim).enumerate();
        centroids.filter(|&(id, _)| changed[id]).for_each(|(id, centroid)| {
            let (mut sums, mut mass) = (vec![0.0; self.dim], 0.0);
            for &row in clusters.members(id) {
                let weight = weight_of(self.weights, row as usize);
                mass += weight;
                entries(self.row(row as usize)).for_each(|(column, x)| sums[column] += weight * f64::from(x));
            }
            round_mean(self.metric, &mut sums, mass, centroid);
        });
    }

    fn deviations(&self, centroids: &[f32], assignments: &[u32]) -> Vec<f64> {
        let square = self.squared_distances(centroids);
        assignments.par_iter().enumerate().map(|(row, &id)| square(row, id as usize)).collect()
    }
}

impl SeedDistances for SparsePoints<'_> {
    type Weight = f32;

    fn distances(&self, candidates: &[usize], nearest: &[f32], out: &mut [f32], sums: &mut [f64]) {
        let trials = candidates.len();
        let index = Postings::new(self.dim, candidates.iter().map(|&row| self.scaled(row)));
        let tasks = nearest.par_chunks(TASK).zip(out.par_chunks_mut(TASK * trials));
        tasks.zip(sums.par_chunks_exact_mut(trials)).enumerate().for_each(
            |(task, ((nearest, out), sums))| {
                out.fill(f32::INFINITY);
                let mut dots = vec![0.0; trials];
                for (i, row) in (task * TASK..self.rows()).take(TASK).enumerate() {
                    let norm = index.dots(self.scaled(row), &mut dots);
                    for (trial, &candidate) in candidates.iter().enumerate() {
                        // A chain of m terms is below D² ≤ 2(‖x‖² + ‖c‖²) by at most (m + 2)·2⁻²⁴ of it, plus what
                        // underflows. Twice that covers the rounding here too.
                        let norms = norm + index.norms[trial];
                        let terms = (self.row(row).0.len() + self.row(candidate).0.len() + 8) as f64;
                        let slack =
                            terms * (2.0 * f64::from(f32::EPSILON) * norms + f64::from(f32::MIN_POSITIVE));
                        if norms - 2.0 * dots[trial] - slack < f64::from(nearest[i]) {
                            out[(i / BLOCK * trials + trial) * BLOCK + i % BLOCK] =
                                self.fused_squared_distance(row, candidate);
                        }
                    }
                }
                potentials(nearest, out, sums);
            },
        );
    }
}

/// For each column, the centroids that are not zero there.
struct Postings {
    offsets: Vec<usize>,
    entries: Vec<(u32, f32)>,
    /// ‖c‖² of each centroid.
    norms: Vec<f64>,
}

impl Postings {
    fn new(dim: usize, centroids: impl Iterator<Item = impl Iterator<Item = (usize, f32)>>) -> Self {
        let centroids: Vec<Vec<_>> = centroids.map(Iterator::collect).collect();
        let mut offsets = vec![0; dim + 1];
        centroids.iter().flatten().for_each(|&(column, _)| offsets[column] += 1);
        for column in 0..dim {
            offsets[column + 1] += offsets[column];
        }
        // Each list is filled from its end, which leaves its offset at its start.
        let mut entries = vec![(0, 0.0); offsets[dim]];
        for (id, centroid) in (0..).zip(&centroids) {
            for &(column, c) in centroid {
                offsets[column] -= 1;
                entries[offsets[column]] = (id, c);
            }
        }
        let norms = centroids.iter().map(|centroid| squared_norm(centroid.iter().map(|entry| entry.1)));
        Self { offsets, entries, norms: norms.collect() }
    }

    /// Writes x·c for each centroid, and returns ‖x‖².
    fn dots(&self, row: impl Iterator<Item = (usize, f32)>, dots: &mut [f64]) -> f64 {
        dots.fill(0.0);
        row.fold(0.0, |norm, (column, x)| {
            let x = f64::from(x);
            for &(id, c) in &self.entries[self.offsets[column]..self.offsets[column + 1]] {
                dots[id as usize] += x * f64::from(c);
            }
            norm + x * x
        })
    }
}

/// ‖c‖² − 2 x·c as a real number. Ties are common in sparse data, so the norms are kept.
struct ExactKeys<'a> {
    centroids: &'a [f32],
    dim: usize,
    norms: Vec<OnceLock<Dyadic>>,
}

impl ExactKeys<'_> {
    fn compare(&self, row: Row<'_>, a: usize, b: usize) -> Ordering {
        let centroid = |id: usize| &self.centroids[id * self.dim..][..self.dim];
        let norm = |id: usize| {
            self.norms[id].get_or_init(|| Dyadic::dot(non_zeros(centroid(id)).map(|(_, c)| (c, c))))
        };
        let pairs = entries(row).map(|(column, x)| (x, centroid(a)[column], centroid(b)[column]));
        let mut differing = pairs.filter(|(_, a, b)| a.to_bits() != b.to_bits()).peekable();
        if differing.peek().is_none() {
            return norm(a).cmp(norm(b));
        }
        let products = Dyadic::dot(differing.flat_map(|(x, a, b)| [(x, a), (x, a), (-x, b), (-x, b)]));
        (norm(a).clone() - products).cmp(norm(b))
    }
}

fn entries((columns, values): Row<'_>) -> impl Iterator<Item = (usize, f32)> + Clone {
    columns.iter().zip(values).map(|(&column, &x)| (column as usize, x))
}

fn non_zeros(centroid: &[f32]) -> impl Iterator<Item = (usize, f32)> {
    centroid.iter().copied().enumerate().filter(|&(_, c)| c != 0.0)
}

/// Σ x² in f64, in the order given.
fn squared_norm(values: impl Iterator<Item = f32>) -> f64 {
    values.fold(0.0, |sum, x| sum + f64::from(x) * f64::from(x))
}
