//! Reranking: turns the candidates of a batch of queries into their exact results.
//!
//! 1. The likely candidates get their [`scores`], which gives each query nearly its final cutoff.
//! 2. The others that reach it pass an f32 [`filter`], and what is left of them is scored too.
//! 3. Each query's rows are [sorted](sort) by score. Those within rounding of each other go to the [`exact`] ranking.
//!
//! The first two steps take the pairs of all queries in row order, so that each row is fetched once.

mod exact;
mod filter;
mod scores;
mod sort;

pub(super) use self::scores::squares;
pub(super) use self::sort::{Ranking, Sorter};
use super::shortlist::{Shortlist, below};
use super::{DenseSearch, QueryRow, count};
use crate::platform::isa::Level;
use crate::simd::bit_count::{counted_bits, mask_of};
use crate::types::Neighbor;
use crate::types::helpers::buckets::Buckets;

/// Fewer pairs are not put in row order.
const MIN_SORTED_PAIRS: usize = 16;
/// About the most buckets of that sort.
const MAX_BUCKETS: u32 = 1 << 12;
/// Fewer pairs do not repay the widest vectors, which some processors take a while to power up.
const MIN_WIDE_PAIRS: usize = 64;

/// A row that a scan could not rule out for one query of its batch.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Pair {
    pub(crate) row: u32,
    pub(crate) query: u32,
}

/// The pairs that a scan has left.
#[derive(Default)]
pub(super) struct Candidates {
    /// Those that are scored at once.
    pub(super) likely: Vec<Pair>,
    /// Those that will probably need the filter. They pass it beside the likely ones, while their rows are in the
    /// cache.
    pub(super) close: Vec<Pair>,
    /// Each with an upper bound of its key.
    pub(super) doubtful: Vec<(Pair, f32)>,
}

impl DenseSearch<'_> {
    /// The answer to each query, given all rows that may be wanted.
    pub(in crate::dense) fn nearest_among(
        &self,
        queries: &[QueryRow<'_>],
        rows: impl Iterator<Item = Vec<u32>>,
    ) -> Vec<Vec<Neighbor>> {
        let mut candidates = Candidates::default();
        for (query, rows) in (0..).zip(rows) {
            let pairs = rows.iter().map(|&row| Pair { row, query });
            if self.spec.goal.k.is_none_or(|k| rows.len() / 2 <= k) {
                candidates.likely.extend(pairs);
            } else {
                candidates.doubtful.extend(pairs.map(|pair| (pair, f32::INFINITY)));
            }
        }
        self.rerank(queries, candidates, vec![Ranking::default(); queries.len()])
    }

    /// Keeps memory bounded where f32 cannot tell the rows of a shortlist apart.
    pub(in crate::dense) fn settle_if_crowded(&self, query: &QueryRow<'_>, list: &mut Shortlist) {
        if list.is_crowded() {
            list.settle(|rows| {
                let answers = self.nearest_among(&[*query], [rows].into_iter());
                answers[0].iter().map(|near| near.row).collect()
            });
        }
    }

    /// The answer to each query, from the candidates and the rows that have been scored already.
    pub(super) fn rerank(
        &self,
        queries: &[QueryRow<'_>],
        candidates: Candidates,
        mut rankings: Vec<Ranking>,
    ) -> Vec<Vec<Neighbor>> {
        self.add_candidates(queries, candidates, &mut rankings);

        let mut sorter = Sorter::new(self);
        let answer = |(query, mut ranking)| {
            sorter.order(query, &mut ranking);
            ranking.found.shrink_to(2 * ranking.found.len() + 8);
            ranking.found
        };
        queries.iter().zip(rankings).map(answer).collect()
    }

    /// Adds those candidates to the rankings that may be wanted.
    pub(super) fn add_candidates(
        &self,
        queries: &[QueryRow<'_>],
        candidates: Candidates,
        rankings: &mut [Ranking],
    ) {
        let Candidates { likely, close, doubtful } = candidates;
        count(&self.counts.candidates, likely.len());
        let filtered =
            self.score(queries, &in_row_order(likely, queries), &in_row_order(close, queries), rankings);
        if filtered.is_empty() && doubtful.is_empty() {
            return;
        }

        // The scores so far give each query a cutoff for its other candidates.
        let mut sorter = Sorter::new(self);
        let shortlist = |(query, ranking)| {
            let limit = sorter.limit(query, ranking);
            Shortlist::new(self.spec.goal.k, self.cutoff_of(limit))
        };
        let mut lists: Vec<_> = queries.iter().zip(&mut *rankings).map(shortlist).collect();
        for block in &filtered {
            for &(pair, key) in block {
                lists[pair.query as usize].offer(pair.row, key);
            }
        }

        // A doubtful row is read only if its bound reaches that cutoff.
        let mut open = Vec::new();
        for pairs in doubtful.chunks(64) {
            let reaching =
                mask_of(pairs, |&(pair, upper)| !below(upper, lists[pair.query as usize].cutoff()));
            open.extend(counted_bits(reaching).map(|at| pairs[at].0));
        }
        self.filter(queries, &in_row_order(open, queries), &mut lists);

        let pairs = |(query, list): (u32, Shortlist)| {
            list.into_rows().into_iter().map(move |row| Pair { row, query })
        };
        let left = in_row_order((0..).zip(lists).flat_map(pairs).collect(), queries);
        self.score(queries, &left, &[], rankings);
    }
}

/// The level at which this many pairs are computed.
fn level_for(level: Level, pairs: usize) -> Level {
    if pairs < MIN_WIDE_PAIRS { level.narrowed() } else { level }
}

/// Sorts by the leading bits of the rows, which is enough to bring the pairs of a row close together.
fn in_row_order(pairs: Vec<Pair>, queries: &[QueryRow<'_>]) -> Vec<Pair> {
    if queries.len() == 1 || !(MIN_SORTED_PAIRS..u32::MAX as usize).contains(&pairs.len()) {
        return pairs;
    }

    let (least, most) =
        pairs.iter().fold((u32::MAX, 0), |(least, most), pair| (pair.row.min(least), pair.row.max(most)));
    let rows_per_bucket = (most - least) / (pairs.len() as u32 / 2).min(MAX_BUCKETS);
    let shift = rows_per_bucket.next_power_of_two().ilog2();
    let key = |pair: &Pair| (pair.row - least) >> shift;

    let mut buckets = Buckets::of_keys(((most - least) >> shift) as usize + 1, pairs.iter().map(key));
    let mut sorted = vec![Pair::default(); pairs.len()];
    for pair in &pairs {
        sorted[buckets.place(key(pair))] = *pair;
    }
    sorted
}
