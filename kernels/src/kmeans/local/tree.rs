//! The first clusters: the leaves of a tree, whose nodes share out their centroids by squared error.

use rayon::prelude::*;

use super::cluster::Cluster;
use super::divide::divide;
use super::points::CodedPoints;
use super::scan::Offer;
use crate::types::helpers::groups::Groups;
use crate::types::helpers::seed::Seed;

const MAX_CHILDREN: usize = 32;
/// The centroids that a child should get at least, unless it is a leaf.
const CENTROIDS_PER_CHILD: usize = 16;
/// A *family* is the leaves of a highest node with at most this many.
const MAX_FAMILY: usize = 128;
/// Below this depth, points are dealt out evenly. That bounds the time for points that divide very unevenly.
const MAX_DEPTH: usize = 16;
const MAX_CAP_PASSES: usize = 16;

/// `k` clusters, none of them empty, from at least as many points. After a cancellation there are fewer.
pub(super) fn first_clusters(points: &CodedPoints<'_>, k: usize, seed: Seed) -> Vec<Cluster> {
    let members = Vec::from_iter(0..points.len() as u32);
    Node { members: &members, first: 0, quota: k, family: 0, depth: 0, seed }.leaves(points)
}

/// Some points, which get the `quota` centroids from `first` on.
struct Node<'a> {
    members: &'a [u32],
    first: u32,
    quota: usize,
    family: u32,
    depth: usize,
    seed: Seed,
}

impl Node<'_> {
    fn leaves(&self, points: &CodedPoints<'_>) -> Vec<Cluster> {
        if points.cancellation.is_cancelled() {
            return Vec::new();
        }
        if self.quota == 1 {
            return vec![Cluster::new(points, self.first, self.family, self.members)];
        }

        let (parts, errors) = self.split(points);
        let mut children = Vec::new();
        let mut first = self.first;
        for (members, quota) in parts.iter().zip(share_out(self.quota, &parts, &errors)) {
            if quota > 0 {
                let family = if self.quota > MAX_FAMILY { first } else { self.family };
                let seed = self.seed.part(1 + children.len());
                children.push(Node { members, first, quota, family, depth: self.depth + 1, seed });
                first += quota as u32;
            }
        }
        children.par_iter().flat_map_iter(|child| child.leaves(points)).collect()
    }

    /// The parts, of which at least two have members, and their errors.
    fn split(&self, points: &CodedPoints<'_>) -> (Groups, Vec<f64>) {
        let count = if self.quota <= MAX_CHILDREN {
            self.quota
        } else {
            self.quota.div_ceil(CENTROIDS_PER_CHILD).min(MAX_CHILDREN)
        };
        let mut offers = divide(points, self.members, count, self.seed.part(0));
        for (offer, &point) in offers.iter_mut().zip(self.members) {
            offer.cost *= points.weight(point);
        }
        if self.depth >= MAX_DEPTH || offers.iter().all(|offer| offer.centroid == offers[0].centroid) {
            for (at, offer) in offers.iter_mut().enumerate() {
                *offer = Offer { centroid: (at % count) as u32, cost: 1.0 };
            }
        }

        let cap = cost_of_one_centroid(&offers, self.quota);
        let mut errors = vec![0.0; count];
        for offer in &*offers {
            errors[offer.centroid as usize] += f64::from(offer.cost.min(cap));
        }
        let entries = offers.iter().zip(self.members).map(|(offer, &point)| (offer.centroid, point));
        (Groups::new(count, entries), errors)
    }
}

/// The cost that earns one centroid, if no point may earn more. Without that cap, an outlier would draw all centroids
/// into its part.
fn cost_of_one_centroid(offers: &[Offer], quota: usize) -> f32 {
    let mut cap = f32::INFINITY;
    for _ in 0..MAX_CAP_PASSES {
        let capped = offers.iter().filter(|offer| offer.cost > cap).count();
        let rest: f64 =
            offers.iter().filter(|offer| offer.cost <= cap).map(|offer| f64::from(offer.cost)).sum();
        let lower = (rest / quota.saturating_sub(capped).max(1) as f64) as f32;
        if lower >= cap || lower <= 0.0 {
            break;
        }
        cap = lower;
    }
    cap
}

/// Sainte-Laguë's apportionment. A part with members gets at least one centroid, and at most one for each member.
fn share_out(quota: usize, parts: &Groups, errors: &[f64]) -> Vec<usize> {
    let mut shares = Vec::from_iter(parts.iter().map(|members| members.len().min(1)));
    for _ in shares.iter().sum()..quota {
        let claim = |part: usize| errors[part] / (shares[part] as f64 + 0.5);
        let open = (0..parts.len()).filter(|&part| shares[part] < parts.members(part).len());
        if let Some(part) = open.max_by(|&a, &b| claim(a).total_cmp(&claim(b))) {
            shares[part] += 1;
        }
    }
    shares
}
