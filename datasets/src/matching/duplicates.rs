//! Decides from the pairs within a threshold which rows are duplicates, and of which.

use std::io;

use tensor_kernels::{SparseMetric, Threshold};

use super::histogram::Histogram;
use super::metric::RowMetric;
use super::page::{facts, page};
use super::rows::{Block, RowsView};
use crate::files::check_memory;

/// Takes a pair of rows and its score.
pub type Pair<'a> = dyn FnMut(usize, usize, f64) + 'a;

/// For each row, the row that is kept in its place.
#[derive(Debug)]
pub struct Duplicates {
    /// A row that is kept has its own number. With chains, this is a forest until [`find`](Self::find) ends.
    kept: Vec<u32>,
    /// The score with the kept row; NaN where they were no pair.
    scores: Vec<f64>,
    pairs: u64,
}

impl Duplicates {
    /// A row is a duplicate of the first kept row that it is paired with. With `chains`, it is a duplicate of the first
    /// row that any chain of pairs leads to.
    ///
    /// `join` is called for each block of two or more rows. It must give all their pairs, with the lower row first, in
    /// ascending order.
    pub fn find<E>(
        rows: RowsView<'_>,
        blocks: Vec<Block>,
        chains: bool,
        too_large: impl Fn(io::Error) -> E,
        mut join: impl FnMut(RowsView<'_>, &mut Pair<'_>) -> Result<(), E>,
    ) -> Result<Self, E> {
        check_memory(20 * rows.rows() as u64).map_err(&too_large)?;
        let kept = Block::whole(rows.rows(), 0).map_err(&too_large)?.first;
        let mut found = Self { kept, scores: vec![f64::NAN; rows.rows()], pairs: 0 };
        // How many rows each stands for.
        let mut weights = vec![1_u32; rows.rows()];
        for Block { first: mut compared, .. } in blocks.into_iter().filter(|block| block.first.len() > 1) {
            // Two of each, so that the kernel also decides whether equal rows are a pair: zero rows are none by cosine.
            let copies = rows.set_copies_aside(&mut compared, 2).map_err(&too_large)?;
            copies.iter().for_each(|&(_, second)| weights[second as usize] += 1);
            let selected = rows.select(&compared).map_err(&too_large)?;
            join(selected.as_ref().map_or(rows, Into::into), &mut |left, right, score| {
                let (left, right) = (compared[left] as usize, compared[right] as usize);
                let (of_left, of_right) = (u64::from(weights[left]), u64::from(weights[right]));
                let are_equal = of_right > 1 && rows.stored(left) == rows.stored(right);
                found.pairs += of_left * of_right + if are_equal { of_right * (of_right - 1) / 2 } else { 0 };
                if chains { found.link(left, right) } else { found.drop_later(left, right, score) }
            })?;
            if chains {
                compared.iter().for_each(|&row| found.settle(row as usize));
            }
            found.follow(&copies);
        }
        Ok(found)
    }

    /// The pairs of `left` come after all those that could drop it.
    fn drop_later(&mut self, left: usize, right: usize, score: f64) {
        if self.is_kept(left) && self.is_kept(right) {
            (self.kept[right], self.scores[right]) = (left as u32, score);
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
                (self.kept[copy], self.scores[copy]) = (self.kept[second], self.scores[second]);
            }
        }
    }

    /// Whether a row stays.
    #[must_use]
    pub fn is_kept(&self, row: usize) -> bool {
        self.kept[row] as usize == row
    }

    /// The number of pairs within the threshold.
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
        let (mut histogram, mut removed) = (Histogram::new(metric, threshold.to_f64()), 0);
        for (row, kept) in self.removed() {
            histogram.add(kept, row, self.score(row, rows, metric));
            removed += 1;
        }
        let facts = facts(&[
            ("Rows", rows.rows().to_string()),
            ("Kept", (rows.rows() - removed).to_string()),
            ("Duplicates", removed.to_string()),
            ("Metric", metric.to_string()),
            ("Threshold", threshold.to_string()),
        ]);
        page(title, &(facts + &histogram.to_html("duplicates", ["kept", "duplicate"], &|_, row| label(row))))
    }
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
    use crate::matching::blocks;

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
        (kept, pairs.len() as u64)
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
            let found = Duplicates::find(rows, blocks(&keys, &[]).unwrap(), chains, |error| error, |some, pair| {
                for (a, b) in (0..some.rows()).flat_map(|a| (a + 1..some.rows()).map(move |b| (a, b))) {
                    Some(score(some, a, b, SparseMetric::Dot)).filter(|&dot| dot >= least.into()).inspect(|&dot| pair(a, b, dot));
                }
                Ok(())
            }).unwrap();
            let is_pair = |a: usize, b: usize| keys[a] == keys[b] && score(rows, a, b, SparseMetric::Dot) >= least.into();
            let kept: Vec<usize> = found.kept.iter().map(|&kept| kept as usize).collect();
            prop_assert_eq!((kept, found.pairs()), by_definition(is_pair, table.len(), chains));
        }
    }
}
