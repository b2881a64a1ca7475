//! Tests that every bound holds after every round, and that the bounds rule rows out.

use super::*;
use crate::coding::tests::samples::{KINDS, Kind, real_square, sample};
use crate::exact::nearest::nearest;
use crate::kmeans::simd::tests::at_every_level;
use crate::kmeans::{Clusters, Points};

impl Yinyang<'_> {
    fn lower_of(&self, row: usize, group: usize) -> f32 {
        self.lower[(row / self.task_rows * self.groups.len() + group) * self.task_rows + row % self.task_rows]
    }

    fn check(&self, centroids: &[f32], labels: &[u32]) {
        for (row, x) in self.rows.points.view().direct().unwrap().iter().enumerate() {
            assert_eq!(labels[row], nearest(x, centroids, 0..self.groups.ids.len() as u32), "row {row}");
            for (id, c) in (0..).zip(centroids.chunks(x.len())) {
                let real = real_square(self.rows.frame.scale, x, c).sqrt();
                let lower = self.lower_of(row, self.groups.of(id));
                let upper = self.upper[row];
                let holds = if id == labels[row] { real <= upper.into() } else { real >= lower.into() };
                assert!(holds, "row {row} is {real} from centroid {id}, with the bounds {lower} and {upper}");
            }
        }
    }
}

#[test]
fn bounds_hold_after_every_round_and_close_most_groups() {
    for (kind, (dim, k)) in
        KINDS.into_iter().flat_map(|kind| [(2, 140), (9, 37), (66, 34), (66, 35)].map(|shape| (kind, shape)))
    {
        let values = sample(kind, 170, dim);
        for rows in at_every_level(&values, dim, None) {
            let mut centroids = values[..k * dim].to_vec();
            let mut labels = vec![0; 170];
            let mut yinyang = Yinyang::new(&rows, &centroids);
            let mut old = centroids.clone();
            for round in 0..4 {
                labels[round] = 7;
                yinyang.forget(round);
                yinyang.reassign(&old, &centroids, &mut labels);
                yinyang.check(&centroids, &labels);
                old.clone_from(&centroids);
                let filled = Vec::from_iter((0..k as u32).map(|id| labels.contains(&id)));
                rows.update(&Clusters::group(&labels, k), &filled, &mut centroids);
            }
            let closed = (0..170).filter(|&row| yinyang.lower_of(row, 0) > yinyang.upper[row]).count();
            assert!(closed > 160 || !matches!(kind, Kind::Uniform), "{closed}");
        }
    }
}

#[test]
fn drifts_too_small_for_the_last_place_of_a_bound_still_add_up() {
    // The first centroid creeps away from its own row, and towards the row of the second.
    for rows in at_every_level(&[-1.0, 1.5], 1, None) {
        let mut centroids = [0.0, 1.5];
        let mut labels = [0, 1];
        let mut yinyang = Yinyang::new(&rows, &centroids);
        for _ in 0..400 {
            let old = centroids;
            centroids[0] += 5e-8;
            yinyang.reassign(&old, &centroids, &mut labels);
            yinyang.check(&centroids, &labels);
        }
    }
}

#[test]
fn the_bounds_stay_within_their_stated_memory() {
    for (rows, dim) in [(1_000, 3), (1_000, 20), (1_000, 384), (100_000_000, 3), (5_000_000, 3_072)] {
        let bytes = 4 * max_groups(rows, dim);
        assert!(bytes <= 64.max(2 * dim) && rows * bytes <= 1 << 30, "{rows} × {dim}");
    }
}
