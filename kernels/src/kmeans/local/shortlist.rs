//! An ordinary round, in which the members of a cluster are compared with a short list of centroids.
//!
//! The list has the cluster's own centroid, the runners-up that most of its members remember, the start of its pool,
//! and a part of the pool that changes from round to round.

use rayon::prelude::*;

use super::centroids::Centroids;
use super::cluster::{Cluster, Move, clusters_per_task};
use super::points::CodedPoints;
use super::pools::Pools;
use super::scan::{Batch, Candidates, Scanner};
use crate::platform::prefetch::prefetch_lines;

/// The centroids of a list, unless there are fewer in all.
pub(super) const LEN: usize = 64;
const MAX_RUNNERS_UP: usize = LEN / 2;
/// The nearest centroids, which every list has.
const NEAREST: usize = LEN / 4;
/// Votes are counted up to this number.
const MAX_VOTES: u8 = 64;
/// In place of its votes, for a centroid that is in the list.
const LISTED: u8 = u8::MAX;

/// Sends off the points that find a cheaper centroid in their cluster's list.
pub(super) fn reassign(
    points: &CodedPoints<'_>,
    clusters: &mut [Cluster],
    centroids: &Centroids,
    pools: &Pools,
    round: usize,
) -> Vec<Vec<Move>> {
    let k = clusters.len();
    let task = |shortlist: &mut Shortlist, mut clusters: &mut [Cluster]| {
        let mut scanner = Scanner::default();
        let mut candidates = Candidates::default();
        let mut own = Vec::new();
        let mut moves = Vec::new();
        while let Some(cluster) = clusters.split_off_first_mut()
            && !points.cancellation.is_cancelled()
        {
            let list = shortlist.of(cluster, pools.of(cluster.id), round);
            candidates.load(points, centroids, list);
            own.resize(cluster.members.len(), 0);

            if let Some(next) = clusters.first() {
                prefetch_lines(pools.of(next.id));
                prefetch_lines(&next.runners_up);
            }
            let next = clusters.first().map_or(&[][..], |next| &next.members);
            let batch = Batch { points: &cluster.members, own: &own, next: Some(next) };
            cluster.follow(points, scanner.scan(points, batch, &candidates), &mut moves);
        }
        moves
    };
    clusters.par_chunks_mut(clusters_per_task(points, k)).map_init(|| Shortlist::new(k), task).collect()
}

/// The scratch space of one thread.
struct Shortlist {
    ids: [u32; LEN],
    len: usize,
    /// For each centroid, and zero between two lists.
    votes: Vec<u8>,
    /// The centroids that have votes.
    nominees: Vec<u32>,
}

impl Shortlist {
    fn new(k: usize) -> Self {
        Self { ids: [0; LEN], len: 0, votes: vec![0; k], nominees: Vec::new() }
    }

    /// The list of a cluster, which starts with its own centroid.
    fn of(&mut self, cluster: &Cluster, pool: &[u32], round: usize) -> &[u32] {
        self.count_votes(&cluster.runners_up);
        let needed = self.votes_needed();

        self.len = 0;
        self.extend(&[cluster.id]);
        for at in 0..self.nominees.len() {
            let id = self.nominees[at];
            if self.votes[id as usize] >= needed {
                self.extend(&[id]);
            }
        }

        // Every second round looks at a farther part of the pool.
        let (nearest, rest) = pool.split_at(NEAREST);
        let skipped = if round % 2 == 1 { round.div_ceil(2) * (LEN / 2) } else { 0 };
        let (nearer, farther) = rest.split_at(skipped % rest.len().max(1));
        for part in [nearest, farther, nearer] {
            self.extend(part);
        }

        for &id in self.nominees.iter().chain(&self.ids[..self.len]) {
            self.votes[id as usize] = 0;
        }
        &self.ids[..self.len]
    }

    fn count_votes(&mut self, runners_up: &[u32]) {
        // Writing every vote, and counting only the first for a centroid, avoids a branch that cannot be predicted.
        self.nominees.resize(runners_up.len(), 0);
        let mut len = 0;
        for &id in runners_up {
            let votes = &mut self.votes[id as usize];
            self.nominees[len] = id;
            len += usize::from(*votes == 0);
            *votes = MAX_VOTES.min(*votes + 1);
        }
        self.nominees.truncate(len);
    }

    /// The least number of votes that at most [`MAX_RUNNERS_UP`] centroids have.
    fn votes_needed(&self) -> u8 {
        if self.nominees.len() <= MAX_RUNNERS_UP {
            return 1;
        }
        let mut votes = Vec::from_iter(self.nominees.iter().map(|&id| self.votes[id as usize]));
        *votes.select_nth_unstable_by(MAX_RUNNERS_UP, |a, b| b.cmp(a)).1 + 1
    }

    /// Adds the centroids that are not listed yet, while there is room.
    fn extend(&mut self, ids: &[u32]) {
        for &id in ids {
            if self.len >= LEN {
                break;
            }
            let was_listed = std::mem::replace(&mut self.votes[id as usize], LISTED) == LISTED;
            self.ids[self.len] = id;
            self.len += usize::from(!was_listed);
        }
    }
}
