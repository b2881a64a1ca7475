//! Takes centroids from where they are missed least, and splits the clusters that gain most by it.
//!
//! Rounds move a centroid only within its neighbourhood, so they cannot correct the shares that the tree gave out.

use rayon::prelude::*;

use super::cluster::{Cluster, deliver};
use super::divide::divide;
use super::points::CodedPoints;
use super::pools::Pools;
use super::scan::{Choice, Offer};
use super::sum::Sum;
use crate::types::helpers::seed::Seed;

/// A split is tried for one cluster in this many.
const CLUSTERS_PER_TRIAL: usize = 8;
/// The first centroids of a pool, with which a merge is considered.
const MERGE_PARTNERS: usize = 3;

/// A way to free a centroid.
struct Removal {
    cluster: u32,
    cost: f64,
    /// The cluster that gets all members. Without one, each goes to its runner-up.
    heir: Option<u32>,
}

/// A use for a free centroid.
struct Split {
    cluster: u32,
    gain: f64,
    /// For each member, whether it goes to the new centroid. Some do, but not all.
    leaves: Vec<bool>,
}

/// What a cluster does in the swaps.
#[derive(Clone, Copy)]
enum Role<'a> {
    None,
    /// It gets members of a removed cluster, so it has to stay where it is.
    Heir,
    Removed(&'a Removal),
    Split {
        split: &'a Split,
        new_centroid: u32,
    },
}

/// Makes the swaps that lower the inertia, and returns what they should save.
pub(super) fn swap(points: &CodedPoints<'_>, clusters: &mut [Cluster], pools: &mut Pools, seed: Seed) -> f64 {
    let splits = best_splits(points, clusters, seed);
    let removals = cheapest_removals(points, clusters, pools);
    let (roles, gain) = pair_up(clusters, &removals, &splits);

    for &role in &roles {
        if let Role::Split { split, new_centroid } = role {
            pools.adopt(split.cluster, new_centroid);
            clusters[new_centroid as usize].family = clusters[split.cluster as usize].family;
        }
    }

    let send_off = |(cluster, &role): (&mut Cluster, &Role<'_>)| {
        let destinations = role.destinations(cluster)?;
        let mut moves = Vec::new();
        cluster.has_jumped = true;
        cluster.send_off(points, &destinations, &mut moves);
        Some(moves)
    };
    let moves: Vec<_> = clusters.par_iter_mut().zip(&roles).filter_map(send_off).collect();
    deliver(points, clusters, &moves);
    gain
}

/// Pairs cheap removals with good splits, while that pays. Returns each cluster's role, and the gain.
fn pair_up<'a>(clusters: &[Cluster], removals: &'a [Removal], splits: &'a [Split]) -> (Vec<Role<'a>>, f64) {
    let mut roles = vec![Role::None; clusters.len()];
    let mut gain = 0.0;
    let mut splits = splits.iter().peekable();
    for removal in removals {
        let is_removed = |id: u32| matches!(roles[id as usize], Role::Removed(_));
        while splits.next_if(|split| is_removed(split.cluster)).is_some() {}
        let Some(&split) = splits.peek() else { break };
        if removal.cost >= split.gain {
            break;
        }

        let cluster = &clusters[removal.cluster as usize];
        let is_free = matches!(roles[cluster.id as usize], Role::None) && cluster.id != split.cluster;
        if !is_free || removal.heirs(cluster).any(|heir| heir == cluster.id || is_removed(heir)) {
            continue;
        }

        for heir in removal.heirs(cluster) {
            if matches!(roles[heir as usize], Role::None) {
                roles[heir as usize] = Role::Heir;
            }
        }
        roles[cluster.id as usize] = Role::Removed(removal);
        roles[split.cluster as usize] = Role::Split { split, new_centroid: cluster.id };
        gain += split.gain - removal.cost;
        splits.next();
    }
    (roles, gain)
}

impl Role<'_> {
    /// Where each member goes, unless all stay.
    fn destinations(self, cluster: &Cluster) -> Option<Vec<Choice>> {
        let targets: Vec<u32> = match self {
            Self::None | Self::Heir => return None,
            Self::Removed(removal) => removal.heirs(cluster).collect(),
            Self::Split { split, new_centroid } => {
                split.leaves.iter().map(|&leaves| if leaves { new_centroid } else { cluster.id }).collect()
            }
        };

        // The next round finds the costs.
        let offer = |centroid| Offer { centroid, cost: 0.0 };
        let pairs = targets.into_iter().zip(&cluster.runners_up);
        Some(
            pairs
                .map(|(target, &runner_up)| Choice { best: offer(target), second: offer(runner_up) })
                .collect(),
        )
    }
}

impl Removal {
    /// The cluster that gets each member.
    fn heirs(&self, cluster: &Cluster) -> impl Iterator<Item = u32> {
        cluster.runners_up.iter().map(|&runner_up| self.heir.unwrap_or(runner_up))
    }
}

/// The cheapest way to remove each cluster, by ascending cost.
fn cheapest_removals(points: &CodedPoints<'_>, clusters: &[Cluster], pools: &Pools) -> Vec<Removal> {
    let cheapest = |cluster: &Cluster| {
        let mut removal = Removal { cluster: cluster.id, cost: cluster.dispersal_cost(), heir: None };
        for &other in pools.of(cluster.id)[..MERGE_PARTNERS].iter().filter(|&&other| other != cluster.id) {
            let cost = cluster.sum.merging_cost(&clusters[other as usize].sum, points);
            if cost < removal.cost {
                removal = Removal { cost, heir: Some(other), ..removal };
            }
        }
        removal
    };
    let mut removals: Vec<Removal> = clusters.par_iter().map(cheapest).collect();
    removals.par_sort_by(|a, b| a.cost.total_cmp(&b.cost));
    removals
}

/// Splits of clusters with large errors, by descending gain.
fn best_splits(points: &CodedPoints<'_>, clusters: &[Cluster], seed: Seed) -> Vec<Split> {
    // A random factor between 1 and 2 lets different clusters be tried each time.
    let priority =
        |cluster: &Cluster| cluster.costs.error * (256 + seed.part(cluster.id as usize).below(256)) as f64;
    let divisible = clusters.iter().filter(|cluster| cluster.members.len() > 1);
    let mut tried = Vec::from_iter(divisible.map(|cluster| (priority(cluster), cluster)));
    tried.par_sort_by(|a, b| b.0.total_cmp(&a.0));
    tried.truncate(clusters.len() / CLUSTERS_PER_TRIAL + 1);

    let split =
        |&(_, cluster): &(f64, &Cluster)| Split::best(points, cluster, seed.part(cluster.id as usize));
    let mut splits: Vec<Split> = tried.par_iter().filter_map(split).collect();
    splits.sort_by(|a, b| b.gain.total_cmp(&a.gain));
    splits
}

impl Split {
    /// Halves a cluster, or else splits off an outlier that the sample for the halves has missed.
    fn best(points: &CodedPoints<'_>, cluster: &Cluster, seed: Seed) -> Option<Self> {
        let offers = divide(points, &cluster.members, 2, seed);
        let halves = Self::new(points, cluster, offers.iter().map(|offer| offer.centroid == 1).collect());
        if halves.as_ref().is_some_and(|halves| 2.0 * halves.gain >= cluster.costs.worst_cost) {
            return halves;
        }

        let is_worst = cluster.members.iter().map(|&point| point == cluster.costs.worst_point);
        Self::new(points, cluster, is_worst.collect()).or(halves)
    }

    /// `None` if one side is empty.
    fn new(points: &CodedPoints<'_>, cluster: &Cluster, leaves: Vec<bool>) -> Option<Self> {
        let mut sides = [Vec::new(), Vec::new()];
        for (&point, &leaves) in cluster.members.iter().zip(&leaves) {
            sides[usize::from(leaves)].push(point);
        }
        if sides.iter().any(Vec::is_empty) {
            return None;
        }

        let [staying, leaving] = sides.map(|members| Sum::of(points, &members));
        Some(Self { cluster: cluster.id, gain: staying.merging_cost(&leaving, points), leaves })
    }
}
