//! The round in which every point is compared with all centroids, and the probe that shows whether it is needed.

use std::sync::OnceLock;

use rayon::prelude::*;

use super::bounds::RoundBounds;
use super::centroids::Centroids;
use super::cluster::{Cluster, Move, clusters_per_task};
use super::leading::{LeadingScan, MemberLists};
use super::nearest_first::NearestFirst;
use super::points::CodedPoints;
use super::scan::{Batch, Candidates, Choice, MAX_CANDIDATES, Scanner};
use crate::kmeans::offload::{Offload, Search, Shape, either};

const PROBE_POINTS: usize = 1_024;
/// The share of the cost that the shortlists may miss.
const MAX_MISSED: f64 = 0.01;
/// Points that stay in the cache while all centroids pass them.
const BLOCK_POINTS: usize = 256;

/// All centroids, as consecutive lists.
pub(super) struct FullRound<'a> {
    points: &'a CodedPoints<'a>,
    centroids: &'a Centroids,
    lists: Vec<Candidates>,
    /// Those of the points that have been compared with all lists.
    bounds: OnceLock<Option<RoundBounds>>,
}

impl<'a> FullRound<'a> {
    pub(super) fn new(points: &'a CodedPoints<'a>, centroids: &'a Centroids) -> Self {
        let list = |ids| {
            let mut candidates = Candidates::default();
            candidates.load(points, centroids, ids);
            candidates
        };
        let ids = centroids.ids();
        Self {
            points,
            centroids,
            lists: ids.par_chunks(MAX_CANDIDATES).map(list).collect(),
            bounds: OnceLock::new(),
        }
    }

    pub(super) fn into_bounds(self) -> Option<RoundBounds> {
        self.bounds.into_inner().flatten()
    }

    /// Whether evenly spaced points cost much less among all centroids than with the two that they know.
    pub(super) fn is_needed(&self, clusters: &[Cluster]) -> bool {
        let stride = self.points.len().div_ceil(PROBE_POINTS);
        let all = clusters.iter().flat_map(|cluster| (0..cluster.members.len()).map(move |at| (cluster, at)));

        let mut scanner = Scanner::default();
        let mut known = Candidates::default();
        let mut probe = Vec::new();
        let mut labels = Vec::new();
        let mut known_cost = 0.0;
        for (cluster, at) in all.step_by(stride) {
            let point = cluster.members[at];
            known.load(self.points, self.centroids, &[cluster.id, cluster.runners_up[at]]);
            let batch = Batch { points: &[point], own: &[0], next: None };
            known_cost += self.cost(point, scanner.scan(self.points, batch, &known)[0]);
            probe.push(point);
            labels.push(cluster.id);
        }

        let choices = self.choose(&probe, &labels);
        let least_cost: f64 =
            probe.iter().zip(choices).map(|(&point, choice)| self.cost(point, choice)).sum();
        least_cost < (1.0 - MAX_MISSED) * known_cost
    }

    fn cost(&self, point: u32, choice: Choice) -> f64 {
        f64::from(self.points.weight(point)) * f64::from(choice.best.cost)
    }

    /// Sends off the points that find a cheaper centroid.
    pub(super) fn reassign(&self, clusters: &mut [Cluster], offload: &dyn Offload) -> Vec<Vec<Move>> {
        let shape =
            Shape { rows: self.points.len(), centroids: self.centroids.len(), dim: self.points.dim() };
        let on_device = |search: Search<'_>| {
            let nearest_first = NearestFirst::new(self.points, self.centroids, self);
            nearest_first.choose(shape, MemberLists::of(clusters).view(), search).map(Some)
        };
        let Some(mut choices) = either(Some(offload), shape, on_device, || None) else {
            return self.reassign_on_cpu(clusters);
        };
        if self.points.cancellation.is_cancelled() {
            return Vec::new();
        }

        let mut rest = &mut choices[..];
        let of_clusters =
            Vec::from_iter(clusters.iter().map_while(|cluster| rest.split_off_mut(..cluster.members.len())));
        let follow = |mut moves, (cluster, choices): (&mut Cluster, &mut [Choice])| {
            cluster.follow(self.points, choices, &mut moves);
            moves
        };
        clusters.par_iter_mut().zip(of_clusters).fold(Vec::new, follow).collect()
    }

    fn reassign_on_cpu(&self, clusters: &mut [Cluster]) -> Vec<Vec<Move>> {
        let leading = LeadingScan::new(self.points, self.centroids, MemberLists::of(clusters).view());
        if leading.is_none() {
            self.bounds.get_or_init(|| RoundBounds::new(self.points, self.centroids));
        }
        let task = |clusters: &mut [Cluster]| {
            // Together, small clusters fill whole panels.
            let members = MemberLists::of(clusters);
            let mut choices = match &leading {
                Some(leading) => leading.choose(members.view()),
                None => self.choose(&members.points, &members.labels),
            };

            let mut moves = Vec::new();
            let mut rest = &mut choices[..];
            for cluster in clusters {
                let (choices, later) = rest.split_at_mut(cluster.members.len());
                cluster.follow(self.points, choices, &mut moves);
                rest = later;
            }
            moves
        };
        clusters.par_chunks_mut(clusters_per_task(self.points, self.centroids.len())).map(task).collect()
    }

    /// The choices of some points, given their clusters.
    pub(super) fn choose(&self, members: &[u32], labels: &[u32]) -> Vec<Choice> {
        let mut choices = vec![Choice::NONE; members.len()];
        let blocks = (
            members.par_chunks(BLOCK_POINTS),
            labels.par_chunks(BLOCK_POINTS),
            choices.par_chunks_mut(BLOCK_POINTS),
        );
        blocks.into_par_iter().for_each_init(Scanner::default, |scanner, (members, labels, choices)| {
            self.points.codes.prefetch(members);
            for (number, list) in self.lists.iter().enumerate() {
                let first = (number * MAX_CANDIDATES) as u32;
                if self.points.cancellation.is_cancelled() {
                    return;
                }

                // The centroids of other lists get positions beyond the end of this one.
                let own = Vec::from_iter(labels.iter().map(|label| label.wrapping_sub(first)));
                let batch = Batch { points: members, own: &own, next: None };
                for (at, &mut found) in scanner.scan(self.points, batch, list).iter_mut().enumerate() {
                    choices[at].merge(found);
                    if let Some(Some(bounds)) = self.bounds.get()
                        && own[at] as usize >= MAX_CANDIDATES
                    {
                        bounds.record(self.points, members[at], number, found.best.cost);
                    }
                }
            }
        });
        choices
    }
}
