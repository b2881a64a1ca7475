//! Lloyd's rounds on sparse rows, which track the clusters whose members have changed.

use super::assign::{Assigner, Nearest};
use super::{SparseCentroid, SparsePoints};
use crate::kmeans::{Clusters, Move, Points, Rounds};

pub(super) struct SparseRounds<'a> {
    points: &'a SparsePoints<'a>,
    /// Each row's result of the last round. It depends only on the centroids, so a refill leaves it valid.
    nearest: Vec<Nearest>,
    /// The clusters that have gained or lost a row since their mean was taken.
    changed: Vec<bool>,
}

impl<'a> SparseRounds<'a> {
    pub(super) fn new(points: &'a SparsePoints<'a>, k: usize) -> Self {
        Self { points, nearest: vec![Nearest::UNKNOWN; points.rows()], changed: vec![true; k] }
    }

    fn mark_changed(&mut self, moves: &[Move]) {
        for moved in moves {
            self.changed[moved.from as usize] = true;
            self.changed[moved.to as usize] = true;
        }
    }
}

impl Rounds<SparseCentroid> for SparseRounds<'_> {
    fn run(
        &mut self,
        _: &[SparseCentroid],
        centroids: &mut [SparseCentroid],
        labels: &mut [u32],
        refills: &[Move],
    ) -> Vec<Move> {
        self.mark_changed(refills);
        let clusters = Clusters::group(labels, centroids.len());
        for (id, changed) in self.changed.iter_mut().enumerate() {
            *changed &= !clusters.members(id).is_empty();
        }
        self.points.update(&clusters, &self.changed, centroids);

        Assigner::new(self.points, centroids, Some(&self.changed)).assign(&mut self.nearest);
        let mut moves = Vec::new();
        for (row, (label, nearest)) in labels.iter_mut().zip(&self.nearest).enumerate() {
            if *label != nearest.id {
                moves.push(Move { row: row as u32, from: *label, to: nearest.id });
                *label = nearest.id;
            }
        }

        self.changed.fill(false);
        self.mark_changed(&moves);
        moves
    }
}
