//! The full round beside an accelerator, which finds the centroids that are nearest to each point.
//!
//! The nearest need not be the cheapest, because a small cluster is cheaper to join. So a point is scanned with its nearest
//! centroids and with those of the smallest clusters. Every other centroid is at least as far as the last of the nearest.
//! Where the [bound](super::leading) does not rule out that distance, the point is scanned with all centroids.

use rayon::prelude::*;

use super::centroids::Centroids;
use super::full_round::FullRound;
use super::leading::{GROUP_POINTS, ListScan, Members, Scratch};
use super::points::CodedPoints;
use super::scan::Choice;
use crate::kmeans::offload::{Search, Shape};
use crate::run::Fallback;
use crate::types::{DenseView, Neighbor};

/// The centroids that the accelerator finds for each point.
const NEAREST: usize = 16;
/// The smallest clusters, which every point is scanned with.
const SMALLEST: usize = 64;
/// Points that one task decodes.
const TASK_POINTS: usize = 256;

pub(super) struct NearestFirst<'a> {
    points: &'a CodedPoints<'a>,
    scan: ListScan<'a>,
    all: &'a FullRound<'a>,
    /// The decoded centroids.
    values: Vec<f32>,
    smallest: Vec<u32>,
    /// The greatest stretch of the other centroids.
    stretch: f64,
}

impl<'a> NearestFirst<'a> {
    pub(super) fn new(points: &'a CodedPoints<'a>, centroids: &'a Centroids, all: &'a FullRound<'a>) -> Self {
        let scan = ListScan::new(points, centroids);
        let mut ids = centroids.ids();
        let values = centroids.codes.decode(&ids);

        ids.sort_unstable_by(|&a, &b| scan.stretch(b as usize).total_cmp(&scan.stretch(a as usize)));
        let stretch = ids.get(SMALLEST).map_or(0.0, |&id| scan.stretch(id as usize).into());
        ids.truncate(SMALLEST);
        Self { points, scan, all, values, smallest: ids, stretch }
    }

    /// The choice of each point among all centroids, unless the call is cancelled.
    pub(super) fn choose(
        &self,
        shape: Shape,
        members: Members<'_>,
        search: Search<'_>,
    ) -> Result<Vec<Choice>, Fallback> {
        let centroids = DenseView::from_checked(&self.values, shape.centroids, shape.dim);
        let mut choices = Vec::with_capacity(shape.rows);
        for batch in shape.batches().take_while(|_| !self.points.cancellation.is_cancelled()) {
            let members = members.slice(batch);
            let mut values = vec![0.0; members.points.len() * shape.dim];
            let tasks =
                members.points.par_chunks(TASK_POINTS).zip(values.par_chunks_mut(TASK_POINTS * shape.dim));
            tasks.for_each(|(points, values)| values.copy_from_slice(&self.points.codes.decode(points)));

            let rows = DenseView::from_checked(&values, members.points.len(), shape.dim);
            let nearest = search(centroids, rows, NEAREST)?;
            let groups = Vec::from_iter(members.groups(GROUP_POINTS))
                .into_par_iter()
                .zip(nearest.par_chunks(GROUP_POINTS));
            let found: Vec<_> = groups
                .map_init(Scratch::default, |scratch, (group, nearest)| {
                    self.choose_group(group, nearest, scratch)
                })
                .collect();
            choices.extend(found.into_iter().flatten());
        }
        Ok(choices)
    }

    fn choose_group(
        &self,
        group: Members<'_>,
        nearest: &[Vec<Neighbor>],
        scratch: &mut Scratch,
    ) -> Vec<Choice> {
        let listed = nearest.iter().flatten().map(|near| near.row).chain(self.smallest.iter().copied());
        let mut choices = self.scan.choose_among(group, listed, scratch);

        let is_in_doubt = |&at: &usize| {
            let reach = self.stretch * self.scan.squared_reach(group.points[at], choices[at]);
            nearest[at].last().is_none_or(|farthest| farthest.score * farthest.score <= reach)
        };
        let in_doubt = Vec::from_iter((0..choices.len()).filter(is_in_doubt));
        let [points, labels] =
            [group.points, group.labels].map(|all| Vec::from_iter(in_doubt.iter().map(|&at| all[at])));
        for (&at, choice) in in_doubt.iter().zip(self.all.choose(&points, &labels)) {
            choices[at] = choice;
        }
        choices
    }
}
