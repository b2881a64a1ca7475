//! Turns the points that a walk has left into a query's answer.
//!
//! Distances whose sums in f64 are clearly apart are final. Near ties and all cosines go to the [`Refiner`].

use super::MAX_DIM;
use super::bounds::{MARGIN, ORTHOGONAL, bits, reach, squared_radius};
use super::points::lacks_direction;
use super::precise::PreciseWalk;
use super::search::TreeSearch;
use super::walk::Outcome;
use crate::dense::search::DenseSearch;
use crate::exact::{Candidate, Refiner};
use crate::simd::short_sort::{SHORT, ShortSort};
use crate::types::{
    Cancellation, DensePairs, Metric, Neighbor, ScoredPair, SearchRows, SearchSpec, SearchStats,
};

/// It is reused from query to query.
pub(super) struct Ranker<'a> {
    search: TreeSearch<'a>,
    squared_radius: f64,
    /// Positions, with their sums as scores.
    points: Vec<Neighbor>,
    /// The rows of a join's points, with the same.
    partners: Vec<Neighbor>,
    sorter: ShortSort,
    pub(super) stats: SearchStats,
}

impl<'a> Ranker<'a> {
    pub(super) fn new(search: TreeSearch<'a>) -> Self {
        Self {
            search,
            squared_radius: squared_radius(search.tree.metric, search.goal.threshold),
            points: Vec::new(),
            partners: Vec::new(),
            sorter: ShortSort::default(),
            stats: SearchStats::default(),
        }
    }

    /// The rows that a query wants, nearest first, ties by the lower row.
    pub(super) fn nearest(
        &mut self,
        queries: SearchRows<'_>,
        query: u32,
        outcome: &Outcome<'_>,
    ) -> Vec<Neighbor> {
        let TreeSearch { tree, goal, .. } = self.search;
        let k = goal.k.unwrap_or(usize::MAX);
        self.score_points(outcome);
        self.sort_points();

        // A point may stand for many rows, so the first few may be enough.
        let mut within = reach(tree.metric, self.squared_radius);
        let mut rows = Vec::with_capacity(self.points.len().min(k));
        let mut is_in_order = true;
        let mut before = f64::NEG_INFINITY;
        for &Neighbor { row: position, score } in &self.points {
            if score > within {
                break;
            }
            is_in_order &= before * MARGIN < score;
            before = score;
            match tree.rows_at(position) {
                &[row] => rows.push(Neighbor { row, score }),
                copies => rows.extend(copies.iter().take(k).map(|&row| Neighbor { row, score })),
            }
            if rows.len() >= k {
                within = within.min(reach(tree.metric, score));
            }
        }
        self.search.add_zero_cosines(outcome.point, within, 0, &mut rows);
        self.stats.scored += rows.len() as u64;

        if tree.metric == Metric::L2 && is_in_order && self.is_inside(before) {
            rows.truncate(k);
            rows.shrink_to_fit();
            for near in &mut rows {
                near.score = near.score.sqrt();
            }
            return rows;
        }
        self.refine(queries.row(query as usize, &mut [0.0; MAX_DIM][..tree.dim]), &rows)
    }

    /// Appends the pairs of a left row, in ascending order.
    pub(super) fn add_pairs(
        &mut self,
        pairs: DensePairs<'_>,
        left: u32,
        outcome: &Outcome<'_>,
        found: &mut Vec<ScoredPair>,
    ) {
        let TreeSearch { tree, level, rows, goal, .. } = self.search;
        let first = pairs.first_partner(left as usize) as u32;
        self.score_points(outcome);

        let partners = &mut self.partners;
        partners.clear();
        for &Neighbor { row: position, score } in &self.points {
            match tree.rows_at(position) {
                &[row] if row >= first => partners.push(Neighbor { row, score }),
                copies => partners.extend(from_row(copies, first).iter().map(|&row| Neighbor { row, score })),
            }
        }
        self.search.add_zero_cosines(outcome.point, self.squared_radius, first, partners);
        if partners.len() <= SHORT {
            self.sorter.sort(level, partners, |_, near| near.row.cast_signed() ^ i32::MIN);
        } else {
            partners.sort_unstable_by_key(|near| near.row);
        }

        let partners = &self.partners;
        if partners.iter().all(|near| tree.metric == Metric::L2 && self.is_inside(near.score)) {
            found.extend(partners.iter().map(|near| ScoredPair {
                left,
                right: near.row,
                score: near.score.sqrt(),
            }));
        } else if let Some(threshold) = goal.threshold {
            let scratch = &mut [0.0; MAX_DIM][..tree.dim];
            let refiner = Refiner::new(tree.metric, rows, pairs.left.row(left as usize, scratch));
            let candidates = partners.iter().map(|near| self.candidate(&refiner, near));
            found.extend(refiner.pairs_within(left, candidates, threshold));
        }
    }

    /// The number of points that would have to be ranked.
    pub(super) fn count_points(&mut self, outcome: &Outcome<'_>) -> usize {
        if let Some(hits) = outcome.hits {
            return hits.len();
        }
        self.score_points(outcome);
        self.points.len()
    }

    /// Lists points that include the wanted ones, with their sums in f64.
    fn score_points(&mut self, outcome: &Outcome<'_>) {
        let tree = self.search.tree;
        let query = &mut [0.0; MAX_DIM][..tree.dim];
        for (wide, &x) in query.iter_mut().zip(outcome.point) {
            *wide = f64::from(x);
        }

        self.points.clear();
        if let Some(hits) = outcome.hits {
            let positions = hits.iter().map(|hit| hit.position);
            self.points.extend(positions.map(|row| Neighbor { row, score: tree.precise_sum(row, query) }));
        } else if !lacks_direction(tree.metric, outcome.point) {
            let within = reach(tree.metric, self.squared_radius);
            self.stats.candidates += PreciseWalk::new(self.search, query, within, &mut self.points).run();
        }
    }

    fn sort_points(&mut self) {
        // The leading bits nearly always give the order, and the second sort then only confirms it.
        if self.points.len() <= SHORT {
            let key = |at: usize, near: &Neighbor| bits(near.score as f32) & !0xFF | i32::from(at as u8);
            self.sorter.sort(self.search.level, &mut self.points, key);
        }
        self.points.sort_unstable_by_key(|near| near.score.to_bits());
    }

    /// Whether a distance with this sum is certainly within the threshold.
    fn is_inside(&self, sum: f64) -> bool {
        sum * MARGIN < self.squared_radius
    }

    /// Decides what the sums leave open.
    fn refine(&mut self, query: &[f32], found: &[Neighbor]) -> Vec<Neighbor> {
        let TreeSearch { tree, level, rows, goal, .. } = self.search;
        if let (Metric::Cosine, Some(level)) = (tree.metric, level) {
            // The scans' last stage tells nearly parallel rows apart without big integers.
            let spec = SearchSpec::new(tree.metric, goal.k, goal.threshold);
            let search = DenseSearch::new(level, rows, spec, 1, Cancellation::NONE);
            let nearest = search.rank(query, &Vec::from_iter(found.iter().map(|near| near.row)));
            self.stats.exact += search.stats().exact;
            return nearest;
        }

        let refiner = Refiner::new(tree.metric, rows, query);
        let candidates = found.iter().map(|near| self.candidate(&refiner, near));
        let nearest = refiner.nearest(candidates.collect(), goal);
        self.stats.exact += refiner.exact_rows();
        nearest
    }

    fn candidate(&self, refiner: &Refiner<'_>, near: &Neighbor) -> Candidate {
        let tree = self.search.tree;
        match tree.metric {
            Metric::L2 => refiner.scored(near.row, near.score, 0.0),
            _ => refiner.candidate(near.row, &mut [0.0; MAX_DIM][..tree.dim]),
        }
    }
}

impl TreeSearch<'_> {
    /// Appends the rows from `first` on whose cosine is 0 because they or the query are zero, if such a cosine is
    /// `within` reach. They tie, so only the first `k` can be wanted.
    fn add_zero_cosines(&self, query: &[f32], within: f64, first: u32, found: &mut Vec<Neighbor>) {
        if self.tree.metric == Metric::L2 || within < ORTHOGONAL {
            return;
        }

        let k = self.goal.k.unwrap_or(usize::MAX);
        let orthogonal = |row| Neighbor { row, score: ORTHOGONAL };
        if lacks_direction(self.tree.metric, query) {
            let is_allowed = |&row: &u32| self.only.is_none_or(|mask| mask.allows(row as usize));
            found.extend((first..self.rows.rows() as u32).filter(is_allowed).take(k).map(orthogonal));
        } else {
            found.extend(from_row(&self.tree.zero_rows, first).iter().copied().take(k).map(orthogonal));
        }
    }
}

/// Those of some ascending rows that are at least `first`.
fn from_row(rows: &[u32], first: u32) -> &[u32] {
    &rows[rows.partition_point(|&row| row < first)..]
}
