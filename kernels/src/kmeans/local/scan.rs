//! The inner loop: the two centroids of a list at which each point costs least.
//!
//! A *key* is a cost whose lowest bits are replaced by a position in the list. The least two keys of a lane take three
//! instructions for each centroid, and ties go to the first position.

use bytemuck::{Pod, Zeroable, cast, cast_mut};

use super::centroids::Centroids;
use super::hartigan::{ClusterSize, leaving_factor};
use super::points::CodedPoints;
use crate::coding::PANEL;
use crate::coding::canonical::{INFINITE, Lanes, Line, Panels, Tile};
use crate::simd::{LaneSimd, with_integers};

/// The longest list.
pub(super) const MAX_CANDIDATES: usize = 256;
/// The position of a point's own centroid if it is not in the list.
pub(super) const NOT_LISTED: u32 = u32::MAX;

const POSITION_BITS: i32 = (MAX_CANDIDATES as u32 - 1).cast_signed();
/// Without the sign, which only rounding can set.
const COST_BITS: i32 = i32::MAX - POSITION_BITS;

/// A centroid, and what a point costs there for each unit of its weight.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
pub(super) struct Offer {
    pub(super) centroid: u32,
    pub(super) cost: f32,
}

/// The two cheapest offers for a point.
#[derive(Clone, Copy)]
pub(super) struct Choice {
    pub(super) best: Offer,
    pub(super) second: Offer,
}

impl Choice {
    pub(super) const NONE: Self = {
        let none = Offer { centroid: 0, cost: f32::INFINITY };
        Self { best: none, second: none }
    };

    /// Takes the cheaper offers of a later list.
    pub(super) fn merge(&mut self, later: Self) {
        if later.best.cost < self.best.cost {
            self.second = if later.second.cost < self.best.cost { later.second } else { self.best };
            self.best = later.best;
        } else if later.best.cost < self.second.cost {
            self.second = later.best;
        }
    }
}

/// A list of centroids, laid out for scans.
#[derive(Default)]
pub(super) struct Candidates {
    ids: Vec<u32>,
    sizes: Vec<ClusterSize>,
    panels: Panels,
}

impl Candidates {
    /// Replaces the list by one of at most [`MAX_CANDIDATES`].
    pub(super) fn load(&mut self, points: &CodedPoints<'_>, centroids: &Centroids, ids: &[u32]) {
        ids.clone_into(&mut self.ids);
        self.sizes.clear();
        self.sizes.extend(ids.iter().map(|&id| centroids.sizes[id as usize]));
        self.panels.load_at(points.level, &centroids.codes, ids);
    }

    #[inline(always)]
    fn offer(&self, key: i32) -> Offer {
        Offer { centroid: self.ids[(key & POSITION_BITS) as usize], cost: cast(key & COST_BITS) }
    }
}

/// Points that are scanned together.
#[derive(Clone, Copy)]
pub(super) struct Batch<'a> {
    pub(super) points: &'a [u32],
    /// For each point, the position of its own centroid in the list. A missing entry means [`NOT_LISTED`].
    pub(super) own: &'a [u32],
    /// Unless the points are in the cache: those of the next batch, whose first are prefetched too.
    pub(super) next: Option<&'a [u32]>,
}

/// The scratch space of one thread.
#[derive(Default)]
pub(super) struct Scanner {
    panel: Panels,
    lanes: Lanes,
    /// A line for each candidate, with a lane for each point.
    costs: Vec<Tile>,
    choices: Vec<Choice>,
}

impl Scanner {
    /// The choice of each point of a batch.
    pub(super) fn scan(
        &mut self,
        points: &CodedPoints<'_>,
        batch: Batch<'_>,
        candidates: &Candidates,
    ) -> &mut [Choice] {
        self.costs.resize(candidates.ids.len().div_ceil(PANEL), Tile::default());
        self.choices.clear();

        with_integers!(points.level, |simd| {
            let mut own = batch.own.chunks(PANEL);
            let mut panels = batch.points.chunks(PANEL).peekable();
            while let Some(members) = panels.next() {
                if let Some(next) = batch.next {
                    let upcoming = panels.peek().copied().unwrap_or(&next[..next.len().min(PANEL)]);
                    points.codes.enqueue(upcoming, &mut self.lanes.upcoming);
                }

                self.panel.load(simd, &points.codes, members);
                self.lanes.load(simd, self.panel.panel(0));
                for (number, tile) in self.costs.iter_mut().enumerate() {
                    self.lanes.distances(simd, candidates.panels.panel(number), tile);
                }

                let costs = &mut self.costs.as_flattened_mut()[..candidates.ids.len()];
                weigh(simd, points, members, own.next().unwrap_or_default(), candidates, costs);
                let [best, second] = least_two_keys(simd, costs);
                self.choices.extend((0..members.len()).map(|lane| Choice {
                    best: candidates.offer(best.0[lane]),
                    second: candidates.offer(second.0[lane]),
                }));
            }
        });
        &mut self.choices
    }
}

/// Turns the squared distances of a panel of points into their costs.
#[inline(always)]
fn weigh<S: LaneSimd>(
    simd: S,
    points: &CodedPoints<'_>,
    members: &[u32],
    own: &[u32],
    candidates: &Candidates,
    lines: &mut [Line],
) {
    let mut weights = [1.0; PANEL];
    if let Some(all) = &points.weights {
        for (weight, &point) in weights.iter_mut().zip(members) {
            *weight = all[point as usize];
        }
    }

    let mut own_costs = [0.0_f32; PANEL];
    let mut own_masses = [0.0; PANEL];
    for (lane, &position) in (0..PANEL).zip(own) {
        if let Some(line) = lines.get(position as usize) {
            own_costs[lane] = cast(line.0[lane]);
            own_masses[lane] = candidates.sizes[position as usize].mass;
        }
    }

    if points.weights.is_some() {
        for (line, size) in lines.iter_mut().zip(&candidates.sizes) {
            for (cost, weight) in cast_mut::<_, [f32; PANEL]>(line).iter_mut().zip(weights) {
                *cost *= size.joining_factor(weight);
            }
        }
    } else {
        for (line, size) in lines.iter_mut().zip(&candidates.sizes) {
            for v in 0..S::LINE_VECTORS {
                let costs = simd.mul_f32(simd.load(&line.0, v), simd.splat_f32(size.usual_joining_factor));
                simd.store(&mut line.0, v, costs);
            }
        }
    }

    for lane in 0..PANEL {
        own_costs[lane] *= leaving_factor(own_masses[lane], weights[lane]);
    }
    for (lane, &position) in (0..PANEL).zip(own) {
        if let Some(line) = lines.get_mut(position as usize) {
            line.0[lane] = cast(own_costs[lane]);
        }
    }
}

#[inline(always)]
fn least_two_keys<S: LaneSimd>(simd: S, costs: &[Line]) -> [Line; 2] {
    let mut keys = [Line::default(); 2];
    for v in 0..S::LINE_VECTORS {
        let mut best = simd.splat(INFINITE);
        let mut second = best;
        let mut position = simd.zero();
        for line in costs {
            let key = simd.xor(simd.and(simd.load(&line.0, v), simd.splat(COST_BITS)), position);
            second = simd.min(second, simd.max(best, key));
            best = simd.min(best, key);
            position = simd.add(position, simd.splat(1));
        }
        simd.store(&mut keys[0].0, v, best);
        simd.store(&mut keys[1].0, v, second);
    }
    keys
}
