//! A cluster during training, and the moves of points between clusters.
//!
//! Each cluster first sends off the members that leave it, and then takes in those that arrive. So one thread owns it
//! in either phase, and the order of its members does not depend on the threads.

use rayon::prelude::*;

use super::centroids::{Momentum, Slot};
use super::hartigan::leaving_factor;
use super::points::CodedPoints;
use super::scan::Choice;
use super::sum::Sum;
use crate::coding::canonical::Encoder;
use crate::types::helpers::groups::Groups;

/// A cluster of this size overshoots by half its step. The steps of small clusters are mostly noise.
const HALF_OVERSHOOT_SIZE: f32 = 30.0;
/// The clusters of one task have about this many points.
const TASK_POINTS: usize = 1_024;

/// The clusters that one task should take.
pub(super) fn clusters_per_task(points: &CodedPoints<'_>, k: usize) -> usize {
    (TASK_POINTS * k).div_ceil(points.len())
}

/// At least one point, between the phases of a move.
pub(super) struct Cluster {
    pub(super) id: u32,
    /// Clusters of one family are close to each other. It is below k.
    pub(super) family: u32,
    pub(super) members: Vec<u32>,
    /// The second choice of each member, or this cluster if it has had none yet.
    pub(super) runners_up: Vec<u32>,
    pub(super) sum: Sum,
    pub(super) costs: Costs,
    /// Whether the previous mean says nothing about the direction in which the centroid moves.
    pub(super) has_jumped: bool,
    previous_mean: Vec<f32>,
}

/// The weighted costs of a cluster's members, as the last round found them.
#[derive(Clone, Copy, Default)]
pub(super) struct Costs {
    /// Their share of the inertia.
    pub(super) error: f64,
    at_runners_up: f64,
    /// The member with the greatest cost, and that cost.
    pub(super) worst_point: u32,
    pub(super) worst_cost: f64,
}

impl Costs {
    fn add(&mut self, points: &CodedPoints<'_>, point: u32, choice: Choice) {
        let weight = f64::from(points.weight(point));
        let cost = weight * f64::from(choice.best.cost);
        self.error += cost;
        self.at_runners_up += weight * f64::from(choice.second.cost);
        if cost > self.worst_cost {
            self.worst_cost = cost;
            self.worst_point = point;
        }
    }
}

/// A point on its way to another cluster.
pub(super) struct Move {
    point: u32,
    choice: Choice,
}

impl Cluster {
    pub(super) fn new(points: &CodedPoints<'_>, id: u32, family: u32, members: &[u32]) -> Self {
        Self {
            id,
            family,
            members: members.to_vec(),
            runners_up: vec![id; members.len()],
            sum: Sum::of(points, members),
            costs: Costs::default(),
            has_jumped: true,
            previous_mean: vec![0.0; points.dim()],
        }
    }

    pub(super) fn write_centroid(
        &mut self,
        points: &CodedPoints<'_>,
        encoder: &mut Encoder,
        slot: Slot<'_>,
        may_overshoot: bool,
    ) {
        let size = self.members.len() as f32;
        let overshoot =
            if may_overshoot && !self.has_jumped { size / (size + HALF_OVERSHOOT_SIZE) } else { 0.0 };
        slot.set(points, encoder, &self.sum, Some(Momentum { previous: &mut self.previous_mean, overshoot }));
        self.has_jumped = false;
    }

    /// Lets each member follow its choice, except that one always stays.
    pub(super) fn follow(&mut self, points: &CodedPoints<'_>, choices: &mut [Choice], moves: &mut Vec<Move>) {
        if choices.iter().all(|choice| choice.best.centroid != self.id) {
            choices[0].second = choices[0].best;
            choices[0].best.centroid = self.id;
        }
        self.send_off(points, choices, moves);
    }

    /// What it would add to the inertia to move all members to their runners-up.
    pub(super) fn dispersal_cost(&self) -> f64 {
        // Members that leave together save only their squared distances.
        let factor = leaving_factor(self.members.len() as f32, 1.0).max(1.0);
        self.costs.at_runners_up - self.costs.error / f64::from(factor)
    }

    /// Takes a choice for each member, and adds those that leave to `moves`.
    pub(super) fn send_off(&mut self, points: &CodedPoints<'_>, choices: &[Choice], moves: &mut Vec<Move>) {
        moves.reserve(choices.iter().filter(|choice| choice.best.centroid != self.id).count());

        let mut costs = Costs::default();
        let mut kept = 0;
        for (at, &choice) in choices.iter().enumerate() {
            let point = self.members[at];
            if choice.best.centroid == self.id {
                costs.add(points, point, choice);
                self.members[kept] = point;
                self.runners_up[kept] = choice.second.centroid;
                kept += 1;
            } else {
                self.sum.subtract(points, &[point]);
                moves.push(Move { point, choice });
            }
        }
        self.costs = costs;
        self.members.truncate(kept);
        self.runners_up.truncate(kept);
    }

    fn take_in(&mut self, points: &CodedPoints<'_>, arrivals: &[Option<&Move>]) {
        let kept = self.members.len();
        self.members.reserve_exact(arrivals.len());
        self.runners_up.reserve_exact(arrivals.len());
        for &&Move { point, choice } in arrivals.iter().flatten() {
            self.members.push(point);
            self.runners_up.push(choice.second.centroid);
            self.costs.add(points, point, choice);
        }

        if self.sum.is_accurate() {
            self.sum.add(points, &self.members[kept..]);
        } else {
            self.sum = Sum::of(points, &self.members);
        }
    }
}

/// Brings the points that some tasks have sent off to their new clusters, and counts them.
pub(super) fn deliver(points: &CodedPoints<'_>, clusters: &mut [Cluster], moves: &[Vec<Move>]) -> usize {
    /// Arrivals of the next cluster that are prefetched.
    const AHEAD: usize = 6;

    // A third of all points can be on their way, so the moves are not copied.
    let arrivals = Groups::new(
        clusters.len(),
        moves.iter().flatten().map(|moved| (moved.choice.best.centroid, Some(moved))),
    );
    clusters.par_iter_mut().enumerate().for_each(|(id, cluster)| {
        for upcoming in arrivals.members((id + 1) % arrivals.len()).iter().take(AHEAD).flatten() {
            points.codes.prefetch(&[upcoming.point]);
        }
        cluster.take_in(points, arrivals.members(id));
    });
    moves.iter().map(Vec::len).sum()
}
