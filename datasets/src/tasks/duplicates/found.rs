//! Decides from the pairs within a threshold which rows are duplicates, and of which.

use std::io;

use super::halving::should_halve;
use super::joiner::Joiner;
use super::score::score;
use crate::memory::check_memory;
use crate::tasks::metric::RowMetric;
use crate::tasks::recall::RecallReport;
use crate::tasks::report::{Criterion, DuplicatesReport};
use crate::tasks::rows::{Block, RowsView};

/// Two of each set of equal rows are compared, so that the kernel also decides whether they are a pair: zero rows are
/// none by cosine.
const COMPARED_COPIES: usize = 2;
/// The share of a block's work that goes to comparing its older rows with the others.
const OLDER_SHARE: f64 = 0.5;

/// For each row, the row that is kept in its place. A number beyond the last row stands for a row of an older table or
/// for a test item, which are numbered on from there.
#[derive(Debug, Clone)]
pub struct Duplicates {
    /// A row that is kept has its own number. While a block is chained, this is a forest.
    kept: Vec<u32>,
    /// The score with the kept row; NaN where they were no pair.
    scores: Vec<f64>,
    pairs: u64,
    /// While duplicates are found, so many first rows are never dropped.
    pub(super) older_rows: usize,
    /// What the joiner reached, if it had a recall target. The [`report`](Self::report) shows it.
    pub(super) recall: Option<RecallReport>,
}

impl Duplicates {
    /// Starts with all rows kept.
    pub(in crate::tasks) fn new(rows: usize) -> io::Result<Self> {
        check_memory(12 * rows as u64)?;
        Ok(Self::of_groups(Block::whole(rows, 0)?.first, 0, None))
    }

    /// Groups that were found in another way, from so many `pairs`. `kept` has the lowest row of each row's group.
    pub(in crate::tasks) fn of_groups(kept: Vec<u32>, pairs: u64, recall: Option<RecallReport>) -> Self {
        Self { scores: vec![f64::NAN; kept.len()], kept, pairs, older_rows: 0, recall }
    }

    /// Finds the duplicates among the ascending rows of a block. A row is a duplicate of the first kept row that it is
    /// paired with.
    pub(super) fn add_block<J: Joiner>(
        &mut self,
        joiner: &mut J,
        mut compared: Vec<u32>,
    ) -> Result<(), J::Error> {
        let older = compared.partition_point(|&row| (row as usize) < self.older_rows);
        if older > 0 {
            let others = compared.split_off(older);
            self.drop_for_older(joiner, compared, others.clone())?;
            compared = self.kept_among(&others);
        }

        let copies = joiner.set_copies_aside(&mut compared, COMPARED_COPIES)?;
        let mut open = compared.clone();
        if joiner.approximates(open.len()) {
            self.drop_crowds(joiner, &mut open)?;
        }
        self.thin_out(joiner, &open, if older > 0 { 1.0 - OLDER_SHARE } else { 1.0 })?;
        self.follow_all(joiner, &compared, &copies)
    }

    /// Drops each of the `others` for the first older row that it is paired with.
    fn drop_for_older<J: Joiner>(
        &mut self,
        joiner: &mut J,
        mut older: Vec<u32>,
        mut others: Vec<u32>,
    ) -> Result<(), J::Error> {
        joiner.set_copies_aside(&mut older, 1)?;
        let copies = joiner.set_copies_aside(&mut others, 1)?;
        joiner.pairs_among(OLDER_SHARE, &older, Some(&others), &mut |left, right, score| {
            self.drop_later(left, right, score)
        })?;
        self.follow(&copies);
        Ok(())
    }

    /// Turns a result by positions into one by the `numbers` at those. The older rows are left out.
    pub(super) fn renumbered(self, numbers: &[u32], older_rows: usize) -> io::Result<Self> {
        let mut found =
            Self { recall: self.recall, pairs: self.pairs, ..Self::new(numbers.len() - older_rows)? };
        for (position, kept) in self.removed().filter(|&(position, _)| position >= older_rows) {
            found.assign(numbers[position] as usize, numbers[kept] as usize, self.scores[position]);
        }
        Ok(found)
    }

    /// As [`add_block`](Self::add_block), but a row is a duplicate of the first row that any chain of pairs leads to. The pairs are
    /// counted if their table is given as `counted`.
    pub(super) fn chain_block<J: Joiner>(
        &mut self,
        joiner: &mut J,
        counted: Option<RowsView<'_>>,
        mut compared: Vec<u32>,
    ) -> Result<(), J::Error> {
        let copies = joiner.set_copies_aside(&mut compared, COMPARED_COPIES)?;
        match counted {
            Some(rows) => self.chain(joiner, rows, &compared, &copies)?,
            None if joiner.approximates(compared.len()) && should_halve(joiner, &compared, self.rows())? => {
                self.chain_in_parts(joiner, &compared)?;
            }
            None => joiner.links_among(&compared, &mut |left, right| self.link(left, right))?,
        }
        compared.iter().for_each(|&row| self.settle(row as usize));
        self.follow_all(joiner, &compared, &copies)
    }

    /// [`add_block`](Self::add_block), or [`chain_block`](Self::chain_block) without counting.
    pub(super) fn add_or_chain<J: Joiner>(
        &mut self,
        joiner: &mut J,
        rows: Vec<u32>,
        chains: bool,
    ) -> Result<(), J::Error> {
        if chains { self.chain_block(joiner, None, rows) } else { self.add_block(joiner, rows) }
    }

    /// Finishes a block of texts that was chained in two steps. Where an end of a chain is long, it gets the score of
    /// the `shingles`.
    pub(in crate::tasks) fn score_chains(
        &mut self,
        block: &[u32],
        is_long: &[bool],
        shingles: RowsView<'_>,
        metric: RowMetric,
    ) {
        for row in block.iter().map(|&row| row as usize) {
            self.settle(row);
            let kept = self.kept_for(row);
            if kept != row && (is_long[row] || is_long[kept]) {
                self.scores[row] = score(shingles, kept, row, metric);
            }
        }
    }

    /// Keeps a row after all.
    pub(super) fn restore(&mut self, row: usize) {
        self.assign(row, row, f64::NAN);
    }

    /// Drops the duplicates among rows that no earlier row has dropped, which is a `share` of the work on the block.
    ///
    /// A group of close rows has quadratically many pairs, but only those with a kept row matter. So where pairs
    /// abound, the first half is thinned out first, and only what is left of it is compared with the second half.
    pub(super) fn thin_out<J: Joiner>(
        &mut self,
        joiner: &mut J,
        some: &[u32],
        share: f64,
    ) -> Result<(), J::Error> {
        if !should_halve(joiner, some, self.rows())? {
            return joiner.pairs_among(share, some, None, &mut |left, right, score| {
                self.drop_later(left, right, score)
            });
        }

        // Each half has a quarter of all pairs of rows, and the rest lie between the halves.
        let (first, second) = some.split_at(some.len() / 2);
        self.thin_out(joiner, first, share / 4.0)?;
        let kept = self.kept_among(first);
        joiner.pairs_among(share / 2.0, &kept, Some(second), &mut |left, right, score| {
            self.drop_later(left, right, score)
        })?;
        self.thin_out(joiner, &self.kept_among(second), share / 4.0)
    }

    fn kept_among(&self, some: &[u32]) -> Vec<u32> {
        some.iter().copied().filter(|&row| self.is_kept(row as usize)).collect()
    }

    /// Links all pairs and counts them, those of the `copies` included.
    fn chain<J: Joiner>(
        &mut self,
        joiner: &mut J,
        rows: RowsView<'_>,
        some: &[u32],
        copies: &[(u32, u32)],
    ) -> Result<(), J::Error> {
        // How many rows each stands for, where that is more than itself.
        let mut weights = foldhash::HashMap::<usize, u64>::default();
        copies.iter().for_each(|&(_, second)| *weights.entry(second as usize).or_insert(1) += 1);
        joiner.pairs_among(1.0, some, None, &mut |left, right, _| {
            let [of_left, of_right] = [left, right].map(|row| weights.get(&row).copied().unwrap_or(1));
            let are_equal = of_right > 1 && rows.are_equal(left, right);
            self.pairs += of_left * of_right + if are_equal { of_right * (of_right - 1) / 2 } else { 0 };
            self.link(left, right);
        })
    }

    /// Takes over a finished block without chains from `first`, and gives each of its duplicates the nearest of all kept
    /// rows. A tie goes to the lower row.
    pub(super) fn assign_nearest<J: Joiner>(
        &mut self,
        first: &Self,
        joiner: &mut J,
        block: &[u32],
        metric: RowMetric,
    ) -> Result<(), J::Error> {
        let (kept, removed): (Vec<u32>, Vec<u32>) =
            block.iter().partition(|&&row| first.is_kept(row as usize));
        for row in removed.iter().map(|&row| row as usize) {
            self.assign(row, first.kept[row] as usize, first.scores[row]);
        }

        joiner.pairs_among(1.0, &kept, Some(&removed), &mut |kept, row, score| {
            if metric.nearest_first(score, self.scores[row]).is_lt() {
                self.assign(row, kept, score);
            }
        })
    }

    /// Makes a row a duplicate of the row `kept`.
    pub(in crate::tasks) fn assign(&mut self, row: usize, kept: usize, score: f64) {
        self.kept[row] = kept as u32;
        self.scores[row] = score;
    }

    /// The pairs of `left` come after all those that could drop it.
    pub(super) fn drop_later(&mut self, left: usize, right: usize, score: f64) {
        if self.is_kept(left) && self.is_kept(right) {
            self.assign(right, left, score);
        }
    }

    /// Union-find, in which the root of a group is its lowest row.
    pub(super) fn link(&mut self, left: usize, right: usize) {
        let (a, b) = (self.root(left), self.root(right));
        self.kept[a.max(b)] = a.min(b) as u32;
    }

    pub(super) fn root(&mut self, mut row: usize) -> usize {
        while !self.is_kept(row) {
            self.kept[row] = self.kept[self.kept[row] as usize];
            row = self.kept[row] as usize;
        }
        row
    }

    fn settle(&mut self, row: usize) {
        self.kept[row] = self.root(row) as u32;
    }

    /// A copy has the pairs of the second of its equals. If that one is kept, it has no earlier kept neighbour, and has
    /// dropped its later ones. With chains it is never the root of a group, since the first has its pairs too.
    fn follow(&mut self, copies: &[(u32, u32)]) {
        for (copy, second) in copies.iter().map(|&(copy, second)| (copy as usize, second as usize)) {
            if !self.is_kept(second) {
                self.assign(copy, self.kept[second] as usize, self.scores[second]);
            }
        }
    }

    /// Lets all `copies` [follow](Self::follow).
    ///
    /// If two equal rows lie in different halves, an approximate join can find a partner of the first and miss it for
    /// the second. That must not keep all their copies, so these follow the first.
    fn follow_all<J: Joiner>(
        &mut self,
        joiner: &mut J,
        compared: &[u32],
        copies: &[(u32, u32)],
    ) -> Result<(), J::Error> {
        self.follow(copies);
        let mut candidates: Vec<u32> =
            copies.iter().map(|&(copy, _)| copy).filter(|&copy| self.is_kept(copy as usize)).collect();
        if candidates.is_empty() {
            return Ok(());
        }

        candidates.extend(compared.iter().filter(|&&row| !self.is_kept(row as usize)));
        candidates.sort_unstable();
        let mut copies = joiner.set_copies_aside(&mut candidates, 1)?;
        copies.retain(|&(copy, _)| self.is_kept(copy as usize));
        self.follow(&copies);
        Ok(())
    }

    /// The number of rows, kept or not.
    #[must_use]
    pub const fn rows(&self) -> usize {
        self.kept.len()
    }

    /// The row that is kept in the place of a row, which may be the row itself.
    #[must_use]
    pub fn kept_for(&self, row: usize) -> usize {
        self.kept[row] as usize
    }

    /// Whether a row stays.
    #[must_use]
    pub fn is_kept(&self, row: usize) -> bool {
        self.kept[row] as usize == row
    }

    /// With chains, the number of pairs within the threshold, if they were [counted](super::DuplicateOptions::count_pairs).
    #[must_use]
    pub const fn pairs(&self) -> u64 {
        self.pairs
    }

    /// Each duplicate, ascending, with the row that is kept in its place.
    pub fn removed(&self) -> impl Iterator<Item = (usize, usize)> {
        self.kept.iter().map(|&kept| kept as usize).enumerate().filter(|(row, kept)| row != kept)
    }

    /// The score of a duplicate with its kept row. At the end of a chain it can lie outside the threshold.
    #[must_use]
    pub fn score(&self, row: usize, rows: RowsView<'_>, metric: impl Into<RowMetric>) -> f64 {
        match self.scores[row] {
            known if !known.is_nan() => known,
            _ => score(rows, self.kept[row] as usize, row, metric),
        }
    }

    /// The score of a duplicate with its kept row; NaN at the end of a chain.
    #[must_use]
    pub fn score_of_pair(&self, row: usize) -> f64 {
        self.scores[row]
    }

    /// Collects what a report shows. The `rows` give the scores at the ends of chains.
    #[must_use]
    pub fn report(&self, criterion: Criterion, rows: Option<RowsView<'_>>) -> DuplicatesReport {
        let mut report = DuplicatesReport::new(criterion, self.rows(), self.recall);
        for (row, kept) in self.removed() {
            let score = match (criterion, rows) {
                (Criterion::Near(metric, _), Some(rows)) => self.score(row, rows, metric),
                _ => self.scores[row],
            };
            report.add(kept, row, score);
        }
        report
    }
}
