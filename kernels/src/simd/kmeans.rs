//! k-means on f32 rows, in parallel over fixed tasks of rows.
//!
//! Rows are rounded to bytes once and meet the centroids of every round in tile products, which leave most
//! of them one possible centroid (`assign`). What bytes cannot tell is left to f32 distances (`float`) and
//! to the exact comparison, so the answer is that of the scalar loop. Seeding asks bytes which rows a
//! candidate may come nearer to, and computes only their distances (`seeds`). Late rounds skip the centroids
//! that have not moved (`reassign`), and the others read only the leading principal columns of most centroids, if there
//! are many (`banded`).

mod assign;
mod banded;
mod float;
pub(crate) mod portable;
mod reassign;
mod seeds;

use std::sync::OnceLock;

use pulp::{Simd, WithSimd};
use rayon::prelude::*;

use self::assign::Assign;
use self::banded::Banded;
use self::seeds::Seeds;
use super::nearest::{BytePoints, Frame};
use super::stream::prefetch_lines;
use super::tile::{DIM_LIMIT, SEVEN_BITS};
use crate::kmeans::{Clusters, DensePoints, Points, TASK, Weight, potentials};
use crate::platform::isa::Level;
use crate::types::Watch;

/// Rows from which the centre is taken, at least.
const SAMPLE: usize = 1024;

/// Seven-bit centroids make the products a fifth faster without VNNI, and leave more rows in doubt. That pays for rows that
/// are neither short nor very long, if the products take most of the time.
fn greatest_code(level: Level, dim: usize, products_dominate: bool) -> u8 {
    if level.lacks_vnni() && products_dominate && (64..=2_048).contains(&dim) { SEVEN_BITS } else { 127 }
}

pub(crate) struct Rows<'a> {
    level: Level,
    points: DensePoints<'a>,
    frame: Frame,
    /// The rows of each task as bytes; none where a dot product of bytes might not fit 32 bits.
    bytes: Vec<BytePoints>,
    /// Made by the first round that may gain from it.
    banded: OnceLock<Option<Banded>>,
    watch: Watch,
}

impl<'a> Rows<'a> {
    pub(crate) fn pack(level: Level, points: DensePoints<'a>, watch: Watch) -> Self {
        let (rows, dim) = (points.rows(), points.dim());
        let sample = (0..rows).step_by((rows / SAMPLE).max(1)).map(|row| points.row(row));
        let frame = Frame::new(dim, points.unit_exponent(), sample);
        let tasks = if dim < DIM_LIMIT { rows.div_ceil(TASK) } else { 0 };
        let bytes = (0..tasks).into_par_iter().map(|task| {
            let first = task * TASK;
            let rows = first..(first + TASK).min(rows);
            BytePoints::round(level, &frame, rows, |row| points.row(row))
        });
        let bytes = bytes.collect();
        Self { level, points, frame, bytes, banded: OnceLock::new(), watch }
    }

    #[cfg(feature = "gpu")]
    pub(crate) const fn points(&self) -> &DensePoints<'a> {
        &self.points
    }
}

impl Points for Rows<'_> {
    type Value = f32;
    type Weight = f32;
    type Deviation = f64;

    fn rows(&self) -> usize {
        self.points.rows()
    }

    fn gather(&self, rows: &[usize]) -> Vec<f32> {
        rows.iter().flat_map(|&row| self.points.row(row)).copied().collect()
    }

    fn watch(&self) -> Watch {
        self.watch.clone()
    }

    fn distances(&self, candidates: &[usize], nearest: &[f32], out: &mut [f32], sums: &mut [f64]) {
        let seeds = Seeds::new(self, candidates);
        let trials = candidates.len();
        let tasks = nearest.par_chunks(TASK).zip(out.par_chunks_mut(TASK * trials));
        let tasks = tasks.zip(sums.par_chunks_exact_mut(trials)).enumerate();
        tasks.for_each(|(task, ((nearest, out), sums))| {
            let first = task * TASK;
            let rows = first..(first + TASK).min(self.rows());
            seeds.distances(rows.clone(), self.bytes.get(task), &nearest[..rows.len()], out);
            self.level.dispatch(Potentials { nearest, distances: out, sums });
        });
    }

    fn distances_of_best(&self, candidates: &[usize], nearest: &[f32], out: &mut [f32], sums: &mut [f64]) {
        if candidates.len() == 1 || !Seeds::new(self, candidates).distances_of_best(nearest, out, sums) {
            self.distances(candidates, nearest, out, sums);
        }
    }

    fn assign(&self, centroids: &[f32]) -> Vec<u32> {
        let assign = Assign::new(self.level, &self.points, &self.frame, centroids);
        let mut assignments = vec![0; self.rows()];
        let tasks = assignments.par_chunks_mut(TASK).enumerate().filter(|_| !self.watch.is_cancelled());
        tasks.for_each(|(task, out)| {
            let rows: Vec<usize> = (task * TASK..).take(out.len()).collect();
            assign.rows(&rows, self.bytes.get(task), out);
        });
        assignments
    }

    fn reassign(&self, centroids: &[f32], moved: &[bool], old: &[u32]) -> Vec<u32> {
        let by_bands = || {
            let make = || self.banded.get_or_init(|| Banded::new(self, centroids, old)).as_ref();
            let banded = Banded::may_pay(self.rows(), self.points.dim(), moved.len()).then(make)??;
            Some(banded.reassign(self, centroids, old))
        };
        reassign::reassign(self, centroids, moved, old)
            .or_else(by_bands)
            .unwrap_or_else(|| self.assign(centroids))
    }

    fn update(&self, clusters: &Clusters, changed: &[bool], centroids: &mut [f32]) {
        let dim = self.points.dim();
        let centroids = centroids.par_chunks_exact_mut(dim).enumerate();
        centroids.filter(|&(id, _)| changed[id]).for_each_init(
            || vec![0.0; dim],
            |sums, (id, centroid)| {
                let members = clusters.members(id);
                self.level.dispatch(Mean { points: &self.points, members, sums, centroid });
            },
        );
    }

    fn deviations(&self, centroids: &[f32], assignments: &[u32]) -> Vec<f64> {
        let rows = assignments.par_iter().enumerate();
        rows.map(|(row, &id)| self.points.deviation(row, id, centroids)).collect()
    }
}

/// Sums what the rows of one task would have for each candidate.
pub(super) struct Potentials<'a, W: Weight> {
    pub(super) nearest: &'a [W],
    pub(super) distances: &'a [W],
    pub(super) sums: &'a mut [W::Sum],
}

impl<W: Weight> WithSimd for Potentials<'_, W> {
    type Output = ();

    #[inline(always)]
    fn with_simd<S: Simd>(self, _: S) {
        potentials(self.nearest, self.distances, self.sums);
    }
}

struct Mean<'a> {
    points: &'a DensePoints<'a>,
    members: &'a [u32],
    sums: &'a mut [f64],
    centroid: &'a mut [f32],
}

impl WithSimd for Mean<'_> {
    type Output = ();

    #[inline(always)]
    fn with_simd<S: Simd>(self, _: S) {
        self.sums.fill(0.0);
        for (at, &row) in self.members.iter().enumerate() {
            // A cluster's rows are scattered over memory.
            if let Some(&ahead) = self.members.get(at + 2) {
                prefetch_lines(self.points.row(ahead as usize));
            }
            self.points.add_row(row as usize, self.sums);
        }
        self.points.round_sum(self.members, self.sums, self.centroid);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kmeans::draws::Draws;
    use crate::kmeans::{BLOCK, nearest};
    use crate::platform::cpu_level::CpuLevel;
    use crate::simd::nearest::{ByteCentroids, perhaps_gains};
    use crate::types::{DenseView, Metric};
    use proptest::prelude::*;

    /// Calls `check` with `data` packed for every level of this machine.
    fn packed(data: &[f32], dim: usize, check: impl Fn(CpuLevel, &Rows<'_>)) {
        for level in Level::all() {
            let view = DenseView::new(data, data.len() / dim, dim).unwrap();
            check(
                level.cpu_level(),
                &Rows::pack(level, DensePoints::new(view, Metric::L2).unwrap(), Watch::default()),
            );
        }
    }

    fn rows(dim: usize, rows: usize) -> impl Strategy<Value = Vec<f32>> {
        proptest::collection::vec(
            prop_oneof![-1.0f32..1.0, (-9i8..9).prop_map(|n| 1.0 + f32::from(n) * 1e-4)],
            dim * rows,
        )
    }

    /// Rows that are their own codes, as each has ±127 and their mean is 0, so that the bounds have almost no slack.
    fn whole_codes(dim: usize) -> Vec<f32> {
        let mut draws = Draws::new(5);
        let half: Vec<f32> = (0..700 * dim)
            .map(|at| if at % dim == 0 { 127.0 } else { draws.below(255) as f32 - 127.0 })
            .collect();
        half.iter().copied().chain(half.iter().map(|x| -x)).collect()
    }

    #[test]
    fn a_candidate_is_skipped_only_if_it_loses() {
        packed(&whole_codes(9), 9, |isa, rows| {
            let (padded, trials, mut skipped) = (rows.rows().next_multiple_of(BLOCK), 7, 0);
            let (mut nearest, mut first) = (vec![f32::INFINITY; rows.rows()], vec![0.0; padded]);
            nearest.resize(padded, 0.0);
            rows.distances(&[0], &nearest, &mut first, &mut [0.0; 2]);
            nearest.iter_mut().zip(first).for_each(|(nearest, first)| *nearest = nearest.min(first));
            for round in 0..20 {
                let candidates: Vec<usize> = (0..trials).map(|trial| 700 + round * trials + trial).collect();
                let (mut out, mut all, mut some) = (vec![0.0; padded * trials], [0.0; 14], [0.0; 14]);
                rows.distances(&candidates, &nearest, &mut out, &mut all);
                rows.distances_of_best(&candidates, &nearest, &mut out, &mut some);
                let totals =
                    |sums: [f64; 14]| std::array::from_fn::<f64, 7, _>(|trial| sums[trial] + sums[7 + trial]);
                let (all, some) = (totals(all), totals(some));
                let least = all.into_iter().fold(f64::INFINITY, f64::min);
                for (all, some) in all.into_iter().zip(some) {
                    assert!(some == all || some > all && all > least, "{isa}, round {round}");
                    skipped += usize::from(some > all);
                }
            }
            assert!(skipped >= 100, "{isa}: only {skipped} of 120 losers");
        });
    }

    #[test]
    fn the_bound_on_a_gain_holds_and_is_nearly_reached() {
        packed(&whole_codes(9), 9, |isa, rows| {
            let (points, to_frame) = (&rows.points, DensePoints::unscaled_square());
            let square = |row: usize, other: usize| {
                let pairs = points.row(row).iter().zip(points.row(other));
                let differences = pairs.map(|(&x, &c)| points.scaled(x) - points.scaled(c));
                differences.fold(0.0f32, |sum, difference| difference.mul_add(difference, sum)) * to_frame
            };
            let squares: Vec<f32> = (0..TASK).map(|row| square(row, 0)).collect();
            let candidates = ByteCentroids::round(&rows.frame, true, (700..720).map(|row| points.row(row)));
            for (candidate, bound) in
                (700..).zip(perhaps_gains(rows.level, &rows.bytes[0], &candidates, &squares))
            {
                let gain: f64 = (0..TASK)
                    .map(|row| (f64::from(squares[row]) - f64::from(square(row, candidate))).max(0.0))
                    .sum();
                assert!((gain..gain * 1.01).contains(&bound.most), "{isa}: {gain}, {}", bound.most);
            }
        });
    }

    proptest! {
        #[test]
        #[ignore = "slow tier"]
        fn distances_that_matter_are_one_fused_chain(
            (dim, data) in (1usize..70).prop_flat_map(|dim| (Just(dim), rows(dim, 40))),
            limits in proptest::collection::vec(prop_oneof![Just(f32::INFINITY), Just(0.0), 0.0f32..2.0], 48),
        ) {
            packed(&data, dim, |isa, rows| {
                let candidates = [3, 0, 39, 3, 7, 8, 9, 10, 11];
                let chain = |row: usize, candidate: usize| {
                    rows.points.row(row).iter().zip(rows.points.row(candidate)).fold(0.0f32, |sum, (&x, &c)| {
                        let difference = rows.points.scaled(x) - rows.points.scaled(c);
                        difference.mul_add(difference, sum)
                    })
                };
                // What a row has: nothing yet, itself, or near its least distance.
                let has = |row: usize| {
                    let least = candidates.map(|c| chain(row, c)).into_iter().fold(f32::INFINITY, f32::min);
                    if limits[row] < 2.0 { limits[row] * least } else { f32::INFINITY }
                };
                let nearest: Vec<f32> = (0..48).map(|row| if row < 40 { has(row) } else { 0.0 }).collect();
                let mut out = vec![0.0; 48 * candidates.len()];
                rows.distances(&candidates, &nearest, &mut out, &mut [0.0; 9]);
                for (row, &nearest) in nearest[..40].iter().enumerate() {
                    for (trial, &candidate) in candidates.iter().enumerate() {
                        let slot = (row / BLOCK * candidates.len() + trial) * BLOCK + row % BLOCK;
                        let (got, expected) = (out[slot].min(nearest), chain(row, candidate).min(nearest));
                        assert_eq!(got.to_bits(), expected.to_bits(), "{isa}: row {row}, candidate {candidate}");
                    }
                }
            });
        }

        #[test]
        #[ignore = "slow tier"]
        fn a_round_that_skips_unmoved_centroids_assigns_alike(
            (dim, data) in (1usize..40).prop_flat_map(|dim| (Just(dim), rows(dim, 200))),
            moves in proptest::collection::vec((0usize..60, 0usize..200), 0..6),
        ) {
            // A centroid may move onto another, so that the lower id must win the tie.
            let (mut centroids, mut moved) = (data[..60 * dim].to_vec(), [false; 60]);
            for &(id, row) in &moves {
                centroids[id * dim..][..dim].copy_from_slice(&data[row * dim..][..dim]);
                moved[id] = true;
            }
            packed(&data, dim, |isa, rows| {
                let old = rows.assign(&data[..60 * dim]);
                assert_eq!(rows.reassign(&centroids, &moved, &old), rows.assign(&centroids), "{isa}");
            });
        }

        #[test]
        fn rows_halfway_between_centroids_are_decided_exactly(
            (dim, data) in (1usize..70).prop_flat_map(|dim| (Just(dim), rows(dim, 20))),
        ) {
            // Row i becomes the middle of rows i − 1 and i − 2, but for rounding: closer than f32 sums can
            // tell.
            let mut halfway = data.clone();
            for i in 2 * dim..data.len() {
                halfway[i] = (data[i - dim] + data[i - 2 * dim]) / 2.0;
            }
            packed(&halfway, dim, |isa, rows| {
                let expected: Vec<u32> = (0..20).map(|row| nearest(rows.points.row(row), &data, 0..20)).collect();
                assert_eq!(rows.assign(&data), expected, "{isa}");
            });
        }
    }
}
