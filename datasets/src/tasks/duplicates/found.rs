//! Decides from the pairs within a threshold which rows are duplicates, and of which.

use std::io;

use tensor_kernels::{SparseMetric, Threads, Threshold};
use xxhash_rust::xxh3::xxh3_64;

use super::joiner::Joiner;
use crate::memory::check_memory;
use crate::tasks::metric::RowMetric;
use crate::tasks::recall::RecallReport;
use crate::tasks::report::Histogram;
use crate::tasks::report::page::{facts, page};
use crate::tasks::rows::{Block, RowsView};

/// So many rows are joined at once, however many pairs they have.
const SMALL_BLOCK: usize = if cfg!(test) { 4 } else { 256 };
/// With about this many pairs for each row, listing them costs more than preparing the rows for two joins.
const CROWDED_PAIRS_PER_ROW: usize = if cfg!(test) { 1 } else { 32 };

/// For each row, the row that is kept in its place.
#[derive(Debug, Clone)]
pub struct Duplicates {
    /// A row that is kept has its own number. While a block is chained, this is a forest.
    kept: Vec<u32>,
    /// The score with the kept row; NaN where they were no pair.
    scores: Vec<f64>,
    pairs: u64,
    /// What the joiner reached, if it had a recall target. The [`report`](Self::report) shows it.
    pub(super) recall: Option<RecallReport>,
}

impl Duplicates {
    /// Starts with all rows kept.
    pub(super) fn new(rows: usize) -> io::Result<Self> {
        check_memory(12 * rows as u64)?;
        Ok(Self { kept: Block::whole(rows, 0)?.first, scores: vec![f64::NAN; rows], pairs: 0, recall: None })
    }

    /// Finds the duplicates among the ascending rows of a block. A row is a duplicate of the first kept row that it is
    /// paired with. With `chains`, it is a duplicate of the first row that any chain of pairs leads to.
    pub(super) fn add_block<J: Joiner>(
        &mut self,
        joiner: &mut J,
        rows: RowsView<'_>,
        block: &[u32],
        chains: bool,
    ) -> Result<(), J::Error> {
        let mut compared = block.to_vec();
        // Two of each, so that the kernel also decides whether equal rows are a pair: zero rows are none by cosine.
        let copies = rows
            .set_copies_aside(&mut compared, 2, joiner.threads())
            .map_err(|error| joiner.too_large(error))?;
        if chains {
            self.chain(joiner, rows, &compared, &copies)?
        } else {
            self.thin_out(joiner, rows, &compared, 1.0)?
        }
        self.follow(&copies);
        self.follow_first_equal(rows, &compared, &copies, joiner.threads())
            .map_err(|error| joiner.too_large(error))
    }

    /// Drops the duplicates among rows that no earlier row has dropped, which is a `share` of the work on the block.
    ///
    /// A group of close rows has quadratically many pairs, but only those with a kept row matter. So where pairs
    /// abound, the first half is thinned out first, and only what is left of it is compared with the second half.
    fn thin_out<J: Joiner>(
        &mut self,
        joiner: &mut J,
        rows: RowsView<'_>,
        some: &[u32],
        share: f64,
    ) -> Result<(), J::Error> {
        if some.len() <= SMALL_BLOCK || !is_crowded(joiner, rows, some)? {
            return joiner.pairs_among(share, rows, some, None, &mut |left, right, score| {
                self.drop_later(left, right, score)
            });
        }

        // Each half has a quarter of all pairs of rows, and the rest lie between the halves.
        let (first, second) = some.split_at(some.len() / 2);
        self.thin_out(joiner, rows, first, share / 4.0)?;
        let kept = self.kept_among(first);
        joiner.pairs_among(share / 2.0, rows, &kept, Some(second), &mut |left, right, score| {
            self.drop_later(left, right, score)
        })?;
        self.thin_out(joiner, rows, &self.kept_among(second), share / 4.0)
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
        joiner.pairs_among(1.0, rows, some, None, &mut |left, right, _| {
            let [of_left, of_right] = [left, right].map(|row| weights.get(&row).copied().unwrap_or(1));
            let are_equal = of_right > 1 && rows.stored(left) == rows.stored(right);
            self.pairs += of_left * of_right + if are_equal { of_right * (of_right - 1) / 2 } else { 0 };
            self.link(left, right);
        })?;
        some.iter().for_each(|&row| self.settle(row as usize));
        Ok(())
    }

    /// Takes over a finished block without chains from `first`, and gives each of its duplicates the nearest of all kept
    /// rows. A tie goes to the lower row.
    pub(super) fn assign_nearest<J: Joiner>(
        &mut self,
        first: &Self,
        joiner: &mut J,
        rows: RowsView<'_>,
        block: &[u32],
        metric: RowMetric,
    ) -> Result<(), J::Error> {
        let (kept, removed): (Vec<u32>, Vec<u32>) =
            block.iter().partition(|&&row| first.is_kept(row as usize));
        for row in removed.iter().map(|&row| row as usize) {
            self.assign(row, first.kept[row] as usize, first.scores[row]);
        }

        joiner.pairs_among(1.0, rows, &kept, Some(&removed), &mut |kept, row, score| {
            if metric.nearest_first(score, self.scores[row]).is_lt() {
                self.assign(row, kept, score);
            }
        })
    }

    /// Makes a row a duplicate of the row `kept`.
    fn assign(&mut self, row: usize, kept: usize, score: f64) {
        self.kept[row] = kept as u32;
        self.scores[row] = score;
    }

    /// The pairs of `left` come after all those that could drop it.
    fn drop_later(&mut self, left: usize, right: usize, score: f64) {
        if self.is_kept(left) && self.is_kept(right) {
            self.assign(right, left, score);
        }
    }

    /// Union-find, in which the root of a group is its lowest row.
    fn link(&mut self, left: usize, right: usize) {
        let (a, b) = (self.root(left), self.root(right));
        self.kept[a.max(b)] = a.min(b) as u32;
    }

    fn root(&mut self, mut row: usize) -> usize {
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

    /// If two equal rows lie in different halves, an approximate join can find a partner of the first and miss it for
    /// the second. That must not keep all their copies, so these follow the first.
    fn follow_first_equal(
        &mut self,
        rows: RowsView<'_>,
        compared: &[u32],
        copies: &[(u32, u32)],
        threads: Threads,
    ) -> io::Result<()> {
        let mut candidates: Vec<u32> =
            copies.iter().map(|&(copy, _)| copy).filter(|&copy| self.is_kept(copy as usize)).collect();
        if candidates.is_empty() {
            return Ok(());
        }

        candidates.extend(compared.iter().filter(|&&row| !self.is_kept(row as usize)));
        candidates.sort_unstable();
        let mut copies = rows.set_copies_aside(&mut candidates, 1, threads)?;
        copies.retain(|&(copy, _)| self.is_kept(copy as usize));
        self.follow(&copies);
        Ok(())
    }

    /// Whether a row stays.
    #[must_use]
    pub fn is_kept(&self, row: usize) -> bool {
        self.kept[row] as usize == row
    }

    /// With chains, the number of pairs within the threshold.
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

    /// An HTML page with the scores of the duplicates and examples of them. `label` describes a row.
    #[must_use]
    pub fn report(
        &self,
        title: &str,
        rows: RowsView<'_>,
        (metric, threshold): (impl Into<RowMetric>, Threshold),
        label: &dyn Fn(usize) -> String,
    ) -> String {
        let metric: RowMetric = metric.into();
        let mut histogram = Histogram::new(metric, threshold.to_f64());
        let mut removed = 0;
        for (row, kept) in self.removed() {
            histogram.add(kept, row, self.score(row, rows, metric));
            removed += 1;
        }

        let mut figures = vec![
            ("Rows", rows.rows().to_string()),
            ("Kept", (rows.rows() - removed).to_string()),
            ("Duplicates", removed.to_string()),
            ("Metric", metric.to_string()),
            ("Threshold", threshold.to_string()),
        ];
        figures.extend(self.recall.map(RecallReport::fact));
        page(
            title,
            &(facts(&figures)
                + &histogram.to_html("duplicates", ["kept", "duplicate"], &|_, row| label(row))),
        )
    }
}

/// Estimates from a sample whether the rows have many pairs. With an exact join, the answer decides only the time.
fn is_crowded<J: Joiner>(joiner: &mut J, rows: RowsView<'_>, some: &[u32]) -> Result<bool, J::Error> {
    // One row from each stretch, at an offset that no period in the file follows.
    let stretch = some.len().isqrt();
    let pick = |rows: &[u32]| rows[(xxh3_64(&rows[0].to_le_bytes()) % rows.len() as u64) as usize];
    let mut pairs = 0;
    joiner.pairs_among(
        0.0,
        rows,
        &Vec::from_iter(some.chunks(stretch).map(pick)),
        None,
        &mut |_, _, _| pairs += 1,
    )?;
    // Each pair of the sample stands for stretch² pairs, which is one for each row.
    Ok(pairs >= CROWDED_PAIRS_PER_ROW)
}

/// Sums in f64 in ascending dimension, as the kernels' scores are.
fn score(rows: RowsView<'_>, left: usize, right: usize, metric: impl Into<RowMetric>) -> f64 {
    let entries = |row| {
        let bits = rows.stored(row).2.iter().flat_map(|byte| (0..8).map(move |at| f32::from(byte >> at & 1)));
        rows.entries(row).chain(bits.enumerate()).peekable()
    };
    let (mut left, mut right) = (entries(left), entries(right));
    let [mut dot, mut left_square, mut right_square, mut distance, mut shared, mut either] = [0.0; 6];
    while let Some(column) = left.peek().into_iter().chain(right.peek()).map(|&(column, _)| column).min() {
        let [a, b] = [left.next_if(|entry| entry.0 == column), right.next_if(|entry| entry.0 == column)]
            .map(|entry| entry.map_or(0.0, |(_, value)| f64::from(value)));
        (dot, distance) = (dot + a * b, distance + (a - b) * (a - b));
        (left_square, right_square) = (left_square + a * a, right_square + b * b);
        (shared, either) =
            (shared + f64::from(a != 0.0 && b != 0.0), either + f64::from(a != 0.0 || b != 0.0));
    }
    let RowMetric::Vectors(metric) = metric.into() else { return either - shared };
    match metric {
        SparseMetric::Dot => dot,
        SparseMetric::L2 => f64::sqrt(distance),
        SparseMetric::Jaccard if either == 0.0 => 1.0,
        SparseMetric::Jaccard => shared / either,
        _ if dot == 0.0 => 0.0,
        _ => (dot / f64::sqrt(left_square * right_square)).clamp(-1.0, 1.0),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use tensor_kernels::DenseView;

    use super::*;
    use crate::tasks::duplicates::joiner::Pair;
    use crate::tasks::rows::blocks;

    /// Pairs rows whose inner product is at least `least`, and counts its comparisons.
    struct Products {
        least: f64,
        comparisons: usize,
    }

    impl Joiner for Products {
        type Error = io::Error;

        fn pairs_among(
            &mut self,
            _share: f64,
            rows: RowsView<'_>,
            left: &[u32],
            right: Option<&[u32]>,
            pair: &mut Pair<'_>,
        ) -> io::Result<()> {
            for (position, a) in left.iter().map(|&row| row as usize).enumerate() {
                for b in right.unwrap_or(&left[position + 1..]).iter().map(|&row| row as usize) {
                    let dot = score(rows, a, b, SparseMetric::Dot);
                    self.comparisons += 1;
                    if dot >= self.least {
                        pair(a, b, dot);
                    }
                }
            }
            Ok(())
        }

        fn too_large(&self, error: io::Error) -> io::Error {
            error
        }
    }

    #[test]
    fn a_group_of_close_rows_takes_linear_work() {
        let (block, values): (Vec<u32>, Vec<f32>) = (0..10_000).map(|row| (row, 1.0 + row as f32)).unzip();
        let (mut found, mut joiner) =
            (Duplicates::new(block.len()).unwrap(), Products { least: 1.0, comparisons: 0 });
        found
            .add_block(
                &mut joiner,
                RowsView::Dense(DenseView::new(&values, block.len(), 1).unwrap()),
                &block,
                false,
            )
            .unwrap();
        assert!(found.removed().eq((1..block.len()).map(|row| (row, 0))));
        assert!(joiner.comparisons < 3 * block.len(), "{}", joiner.comparisons);
    }

    /// Misses the pair of the first and the third row.
    struct Lossy(Products);

    impl Joiner for Lossy {
        type Error = io::Error;

        fn pairs_among(
            &mut self,
            share: f64,
            rows: RowsView<'_>,
            left: &[u32],
            right: Option<&[u32]>,
            pair: &mut Pair<'_>,
        ) -> io::Result<()> {
            self.0.pairs_among(share, rows, left, right, &mut |a, b, score| {
                if (a, b) != (0, 2) {
                    pair(a, b, score);
                }
            })
        }

        fn too_large(&self, error: io::Error) -> io::Error {
            error
        }
    }

    #[test]
    fn a_missed_pair_keeps_only_one_of_many_equal_rows() {
        let rows = RowsView::Dense(DenseView::new(&[1.0, 2.0, 2.0, 2.0, 2.0], 5, 1).unwrap());
        let mut joiner = Lossy(Products { least: 1.0, comparisons: 0 });
        let mut found = Duplicates::new(5).unwrap();
        found.add_block(&mut joiner, rows, &[0, 1, 2, 3, 4], false).unwrap();
        assert_eq!(found.kept, [0, 0, 2, 0, 0]);
    }

    /// By the definition, without setting copies aside: the kept row of each, and the number of pairs.
    fn by_definition(
        is_pair: impl Fn(usize, usize) -> bool,
        count: usize,
        chains: bool,
    ) -> (Vec<usize>, u64) {
        let mut kept: Vec<usize> = (0..count).collect();
        let pairs: Vec<_> =
            (0..count).flat_map(|b| (0..b).map(move |a| (a, b))).filter(|&(a, b)| is_pair(a, b)).collect();
        for &(a, b) in &pairs {
            let (low, high) = (kept[a].min(kept[b]), kept[a].max(kept[b]));
            if chains {
                kept.iter_mut().filter(|group| **group == high).for_each(|group| *group = low);
            } else if kept[a] == a && kept[b] == b {
                kept[b] = a;
            }
        }
        (kept, if chains { pairs.len() as u64 } else { 0 })
    }

    proptest! {
        /// By the inner product, some equal rows are a pair and some are not.
        #[test]
        fn copies_and_blocks_change_no_verdict(
            table in prop::collection::vec(([-1_i8..3, 0_i8..2], "[ab]"), 1..40),
            least in 1_u8..4,
            chains: bool,
        ) {
            let values: Vec<f32> = table.iter().flat_map(|(row, _)| row.map(f32::from)).collect();
            let keys: Vec<&String> = table.iter().map(|(_, key)| key).collect();
            let rows = RowsView::Dense(DenseView::new(&values, table.len(), 2).unwrap());
            let mut found = Duplicates::new(table.len()).unwrap();
            let mut joiner = Products { least: least.into(), comparisons: 0 };
            for block in blocks(&keys, &[]).unwrap() {
                found.add_block(&mut joiner, rows, &block.first, chains).unwrap();
            }
            let is_pair = |a: usize, b: usize| keys[a] == keys[b] && score(rows, a, b, SparseMetric::Dot) >= least.into();
            let kept: Vec<usize> = found.kept.iter().map(|&kept| kept as usize).collect();
            prop_assert_eq!((kept, found.pairs()), by_definition(is_pair, table.len(), chains));
        }
    }
}
