//! Chains rows that have too many pairs for an approximate join, which holds all that it finds.
//!
//! Thinning the rows out links each to a kept one, and that leaves few pairs between different groups. To find those
//! without the pairs within the groups, the groups are divided into two parts, which are joined with each other.

use super::found::Duplicates;
use super::halving::held_pairs;
use super::joiner::Joiner;

/// The shares of the three steps in the work on a block.
const THINNING_SHARE: f64 = 0.25;
const LINKING_SHARE: f64 = 0.125;
const PARTS_SHARE: f64 = 1.0 - THINNING_SHARE - LINKING_SHARE;

impl Duplicates {
    /// Links ascending rows, none of which has a link yet.
    pub(super) fn chain_in_parts<J: Joiner>(&mut self, joiner: &mut J, rows: &[u32]) -> Result<(), J::Error> {
        self.thin_out(joiner, rows, THINNING_SHARE)?;
        let (kept, dropped): (Vec<u32>, Vec<u32>) = rows.iter().partition(|&&row| self.is_kept(row as usize));
        for row in dropped.iter().map(|&row| row as usize) {
            // The score is of a row that need not stay.
            self.assign(row, self.kept_for(row), f64::NAN);
        }

        // A wide crowd has several kept rows. Each dropped row has a pair here, so they come in two halves.
        let (first, second) = dropped.split_at(dropped.len() / 2);
        for half in [first, second] {
            self.link_pairs(joiner, LINKING_SHARE / 2.0, &kept, Some(half))?;
        }
        drop((kept, dropped));

        let mut by_group = Vec::from_iter(rows.iter().map(|&row| (self.root(row as usize) as u32, row)));
        by_group.sort_unstable();
        self.link_groups(joiner, PARTS_SHARE, &by_group)
    }

    /// Links the pairs between different groups. Each row comes after the number of its group.
    fn link_groups<J: Joiner>(
        &mut self,
        joiner: &mut J,
        share: f64,
        by_group: &[(u32, u32)],
    ) -> Result<(), J::Error> {
        let sizes = || by_group.chunk_by(|a, b| a.0 == b.0).map(<[_]>::len);
        if sizes().nth(1).is_none() {
            return Ok(());
        }
        let pairs_within: f64 = sizes().map(|size| (size * (size - 1) / 2) as f64).sum();
        if pairs_within <= held_pairs(self.rows()) {
            return self.link_pairs(joiner, share, &ascending_rows(by_group), None);
        }

        let (first, second) = by_group.split_at(border_near_middle(by_group));
        self.link_pairs(joiner, share / 2.0, &ascending_rows(first), Some(&ascending_rows(second)))?;
        self.link_groups(joiner, share / 4.0, first)?;
        self.link_groups(joiner, share / 4.0, second)
    }

    fn link_pairs<J: Joiner>(
        &mut self,
        joiner: &mut J,
        share: f64,
        left: &[u32],
        right: Option<&[u32]>,
    ) -> Result<(), J::Error> {
        joiner.pairs_among(share, left, right, &mut |left, right, _| self.link(left, right))
    }
}

/// An end of the group in the middle, which is not the only one.
fn border_near_middle(by_group: &[(u32, u32)]) -> usize {
    let (middle, _) = by_group[by_group.len() / 2];
    match by_group.partition_point(|&(group, _)| group < middle) {
        0 => by_group.partition_point(|&(group, _)| group <= middle),
        start => start,
    }
}

fn ascending_rows(by_group: &[(u32, u32)]) -> Vec<u32> {
    let mut rows = Vec::from_iter(by_group.iter().map(|&(_, row)| row));
    rows.sort_unstable();
    rows
}
