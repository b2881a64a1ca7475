//! The schedule of one run: which rounds swap centroids, update the pools, or compare with all centroids.

use rayon::prelude::*;

use super::bounds::RoundBounds;
use super::centroids::Centroids;
use super::cluster::{Cluster, Move, deliver};
use super::full_round::FullRound;
use super::points::CodedPoints;
use super::pools::Pools;
use super::{shortlist, swaps, tree};
use crate::coding::canonical::Encoder;
use crate::kmeans::offload::Offload;
use crate::types::KernelError;
use crate::types::helpers::seed::Seed;

/// The rounds of an ordinary run.
pub(super) const ROUNDS: usize = 12;
/// Swaps that save more than this share of the inertia show a poor start. They are repeated in an extra round.
const LARGE_GAIN: f64 = 0.02;
/// The limit with such extra rounds.
const MAX_ROUNDS: usize = 64;
/// The last rounds have no swaps, so that new clusters can settle.
const SETTLING_ROUNDS: usize = 2;
const ROUNDS_PER_PROBE: usize = 4;

/// The caller's part of the schedule.
#[derive(Clone, Copy)]
pub(super) struct Schedule {
    pub(super) max_rounds: usize,
    pub(super) full_round: bool,
    /// The progress that a round makes.
    pub(super) round_units: u64,
}

/// Clusters, none of which is empty.
pub(super) struct Trained {
    /// Of each point.
    pub(super) labels: Vec<u32>,
    /// The [noise](CodedPoints::noise) of each cluster's points.
    pub(super) noise: Vec<f64>,
    pub(super) rounds: usize,
    pub(super) converged: bool,
    pub(super) bounds: Option<RoundBounds>,
}

pub(super) fn train(
    points: &CodedPoints<'_>,
    k: usize,
    schedule: Schedule,
    seed: Seed,
    offload: &dyn Offload,
) -> Result<Trained, KernelError> {
    let clusters = tree::first_clusters(points, k, seed.part(0));
    points.cancellation.check()?;
    points.cancellation.advance(schedule.round_units);

    let mut training = Training {
        points,
        clusters,
        centroids: Centroids::zeroed(k, points.dim()),
        pools: Pools::new(k),
        schedule,
        offload,
        round: 0,
        rounds: ROUNDS.min(schedule.max_rounds),
        inertia: f64::INFINITY,
        has_gained_much: false,
        converged: false,
        bounds: None,
    };
    while training.round < training.rounds {
        training.run_round(seed.part(1 + training.round))?;
    }
    Ok(training.finish())
}

struct Training<'a> {
    points: &'a CodedPoints<'a>,
    clusters: Vec<Cluster>,
    centroids: Centroids,
    pools: Pools,
    schedule: Schedule,
    offload: &'a dyn Offload,
    /// The rounds that are done, and those that are planned.
    round: usize,
    rounds: usize,
    /// After the latest round.
    inertia: f64,
    /// By the swaps of the latest round.
    has_gained_much: bool,
    converged: bool,
    bounds: Option<RoundBounds>,
}

impl Training<'_> {
    fn run_round(&mut self, seed: Seed) -> Result<(), KernelError> {
        let gain = if self.are_swaps_due() {
            swaps::swap(self.points, &mut self.clusters, &mut self.pools, seed)
        } else {
            0.0
        };
        self.update_centroids();
        if self.are_pools_due() {
            self.pools.update(self.points, &self.clusters, &self.centroids);
        }

        let moves = self.reassign();
        self.points.cancellation.check()?;
        self.converged = deliver(self.points, &mut self.clusters, &moves) == 0;

        // Among tiny clusters, a round can undo what the swaps have gained.
        let inertia: f64 = self.clusters.iter().map(|cluster| cluster.costs.error).sum();
        self.has_gained_much = gain.min(self.inertia - inertia) > LARGE_GAIN * inertia;
        self.inertia = inertia;

        self.round += 1;
        if self.has_gained_much && self.rounds < MAX_ROUNDS.min(self.schedule.max_rounds) {
            self.rounds += 1;
        } else {
            self.points.cancellation.advance(self.schedule.round_units);
        }
        Ok(())
    }

    const fn are_swaps_due(&self) -> bool {
        (self.round % 2 == 1 || self.has_gained_much) && self.round + SETTLING_ROUNDS < self.rounds
    }

    /// The pools should take half as long as the rounds between their updates, unless many centroids have jumped.
    fn are_pools_due(&self) -> bool {
        let period = 2 * Pools::comparisons(self.clusters.len()) / (self.points.len() * shortlist::LEN);
        self.has_gained_much || self.round.is_multiple_of(period.clamp(2, ROUNDS / 2))
    }

    const fn is_probe_due(&self) -> bool {
        let can_miss = self.clusters.len() > shortlist::LEN;
        self.schedule.full_round && can_miss && self.round > 0 && self.round.is_multiple_of(ROUNDS_PER_PROBE)
    }

    fn update_centroids(&mut self) {
        let points = self.points;
        let may_overshoot = self.round + 1 < self.rounds;
        self.clusters.par_iter_mut().zip(self.centroids.slots()).for_each_init(
            || Encoder::new(points.dim()),
            |encoder, (cluster, slot)| cluster.write_centroid(points, encoder, slot, may_overshoot),
        );
    }

    fn reassign(&mut self) -> Vec<Vec<Move>> {
        if self.is_probe_due() {
            let full_round = FullRound::new(self.points, &self.centroids);
            if full_round.is_needed(&self.clusters) {
                self.schedule.full_round = false;
                let moves = full_round.reassign(&mut self.clusters, self.offload);
                self.bounds = full_round.into_bounds();
                return moves;
            }
        }
        shortlist::reassign(self.points, &mut self.clusters, &self.centroids, &self.pools, self.round)
    }

    fn finish(self) -> Trained {
        let mut labels = vec![0; self.points.len()];
        for cluster in &self.clusters {
            for &point in &cluster.members {
                labels[point as usize] = cluster.id;
            }
        }

        let noise_of =
            |cluster: &Cluster| cluster.members.iter().map(|&point| self.points.noise(point)).sum();
        let noise = self.clusters.par_iter().map(noise_of).collect();
        Trained { labels, noise, rounds: self.rounds, converged: self.converged, bounds: self.bounds }
    }
}
