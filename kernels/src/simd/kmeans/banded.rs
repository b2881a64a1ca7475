//! A round with many centroids. A row can only go to one that is as near as its last, and the leading
//! [bands](crate::simd::search::bands) of principal columns rule out most of the others.

use std::sync::Arc;

use pulp::{Simd, WithSimd};
use rayon::prelude::*;

use super::Rows;
use super::float::Shortlist;
use crate::kmeans::{TASK, nearest};
use crate::simd::search::bands::points::{Centroids, Points};
use crate::simd::search::bands::projection::{DIMS, Projection};
use crate::simd::search::bands::trial::pays;
use crate::simd::stream::prefetch_lines;
use crate::types::{Metric, SearchRows};

/// A distance in f32 costs about as much as this many in bands.
const DISTANCE_COST: usize = 8;

/// The rows of each task, coded once for all rounds.
pub(super) struct Banded {
    projection: Arc<Projection>,
    tasks: Vec<Points>,
}

impl Banded {
    /// Whether a few rounds repay the directions, and the rotation of each row, which costs as much as 2 · dim centroids.
    pub(super) fn may_pay(rows: usize, dim: usize, k: usize) -> bool {
        DIMS.contains(&dim) && k >= 2 * dim && rows.saturating_mul(k) / 300 >= dim * dim
    }

    /// `None` if a trial on the first task shows that comparing all columns is faster.
    pub(super) fn new(rows: &Rows<'_>, centroids: &[f32], old: &[u32]) -> Option<Self> {
        let (level, all) = (rows.level, SearchRows::from(rows.points.view()));
        let projection = Arc::new(Projection::fit(level, all, Metric::L2, &rows.watch));
        let code = |task: usize| {
            let picked =
                Vec::from_iter((task * TASK..all.rows().min((task + 1) * TASK)).map(|row| row as u32));
            Points::new(level, &projection, (all, &picked))
        };
        let mut tried = old[..TASK.min(old.len())].to_vec();
        let work = Round::new(rows, &projection, centroids).run(0, &code(0), &mut tried);
        // Late rounds would skip most rows anyway, so the gain must be clear.
        if !pays(level, 1.3 * work as f32 / (tried.len() * centroids.len()) as f32, usize::MAX) {
            return None;
        }
        let tasks = (0..all.rows().div_ceil(TASK)).into_par_iter().filter(|_| !rows.watch.is_cancelled());
        let tasks = tasks.map(code).collect();
        rows.watch.check().ok().map(|()| Self { projection, tasks })
    }

    /// The nearest centroid of each row, given one that is near.
    pub(super) fn reassign(&self, rows: &Rows<'_>, centroids: &[f32], old: &[u32]) -> Vec<u32> {
        let (round, mut assignments) = (Round::new(rows, &self.projection, centroids), old.to_vec());
        let tasks = assignments.par_chunks_mut(TASK).zip(&self.tasks).enumerate();
        tasks
            .filter(|_| !rows.watch.is_cancelled())
            .for_each(|(task, (ids, points))| _ = round.run(task, points, ids));
        assignments
    }
}

struct Round<'a> {
    rows: &'a Rows<'a>,
    centroids: &'a [f32],
    scaled: Vec<f32>,
    coded: Centroids,
}

impl<'a> Round<'a> {
    fn new(rows: &'a Rows<'a>, projection: &Arc<Projection>, centroids: &'a [f32]) -> Self {
        let view = SearchRows::from(rows.points.view()).view_of(centroids);
        let scaled = centroids.iter().map(|&c| rows.points.scaled(c)).collect();
        Self { rows, centroids, scaled, coded: Centroids::new(rows.level, projection, view.into()) }
    }

    /// Replaces the centroids of a task's rows by the nearest ones. Returns the work, in products.
    fn run(&self, task: usize, points: &Points, ids: &mut [u32]) -> usize {
        let (level, first, mut near) = (self.rows.level, task * TASK, Vec::new());
        let distances = level.dispatch(Distances { round: self, first, ids });
        let products = points.perhaps_within(level, &self.coded, (ids, &distances), &mut near);
        level.dispatch(Decide { round: self, first, near: &near, ids });
        products + (near.len() + 2 * ids.len()) * DISTANCE_COST * self.rows.points.dim()
    }
}

/// For each row at least its distance from its centroid.
///
/// # Error bound
/// The f32 sum of at most 4,096 scaled squares is off by less than a thousandth, and by less than 2⁻¹²⁰ where they underflow.
struct Distances<'a> {
    round: &'a Round<'a>,
    first: usize,
    ids: &'a [u32],
}

impl WithSimd for Distances<'_> {
    type Output = Vec<f64>;

    #[inline(always)]
    fn with_simd<S: Simd>(self, simd: S) -> Vec<f64> {
        let points = &self.round.rows.points;
        let (mut shortlist, [first, second]) = (Shortlist::new(points, &self.round.scaled), points.factors());
        let mut distances = Vec::with_capacity(self.ids.len());
        for (row, &id) in (self.first..).zip(self.ids) {
            let square = f64::from(shortlist.squared_distance(simd, row, id)) * 1.001 + 1e-36;
            distances.push(square.sqrt() / f64::from(first) / f64::from(second));
        }
        distances
    }
}

/// Compares each row's centroid with the others that are `near` it.
struct Decide<'a> {
    round: &'a Round<'a>,
    first: usize,
    near: &'a [(u32, u32)],
    ids: &'a mut [u32],
}

impl WithSimd for Decide<'_> {
    type Output = ();

    #[inline(always)]
    fn with_simd<S: Simd>(self, simd: S) {
        let Round { rows, centroids, ref scaled, .. } = *self.round;
        let (mut shortlist, mut candidates) = (Shortlist::new(&rows.points, scaled), Vec::new());
        let mut lists = self.near.chunk_by(|a, b| a.0 == b.0).peekable();
        while let Some(near) = lists.next() {
            if let Some(next) = lists.peek() {
                prefetch_lines(rows.points.row(self.first + next[0].0 as usize));
            }
            let (row, id) = (self.first + near[0].0 as usize, &mut self.ids[near[0].0 as usize]);
            candidates.clear();
            candidates.extend(near.iter().map(|pair| pair.1));
            candidates.insert(candidates.partition_point(|other| other < id), *id);
            *id = match shortlist.nearest(simd, row, candidates.iter().copied()) {
                Some(id) => id,
                None => nearest(rows.points.row(row), centroids, candidates.iter().copied()),
            };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kmeans::draws::Draws;
    use crate::kmeans::{Clusters, DensePoints, Points as _};
    use crate::platform::isa::Level;
    use crate::types::{DenseView, Watch};

    #[test]
    fn a_round_assigns_as_all_columns_do_unless_the_spectrum_is_flat() {
        let (dim, k, mut draws) = (256, 700, Draws::new(1));
        for (metric, scale, decay) in
            [(Metric::L2, 1e-30, 0.8f32), (Metric::Cosine, 1.0, 0.8), (Metric::L2, 1.0, 1.0)]
        {
            let value =
                |at: usize| (draws.unit() - 0.5) as f32 * scale * decay.powf((at % dim).min(40) as f32);
            let values: Vec<f32> = (0..1_900 * dim).map(value).collect();
            // With faster products the trial may decline these rows too.
            for level in Level::all().filter(|level| level.lacks_vnni()) {
                let points = DensePoints::new(DenseView::new(&values, 1_900, dim).unwrap(), metric).unwrap();
                let rows = Rows::pack(level, points, Watch::default());
                let mut centroids = rows.gather(&Vec::from_iter(1_900 - k..1_900));
                let old = rows.assign(&centroids);
                rows.update(&Clusters::group(&old, k), &vec![decay < 1.0; k], &mut centroids);
                // One moves onto a later one, so that the lower id must win a tie.
                centroids.copy_within(5 * dim..6 * dim, 3 * dim);
                let found = Banded::new(&rows, &centroids, &old)
                    .map(|banded| banded.reassign(&rows, &centroids, &old));
                assert_eq!(found, (decay < 1.0).then(|| rows.assign(&centroids)), "{}", level.cpu_level());
            }
        }
    }
}
