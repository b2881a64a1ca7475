//! Exact search at the portable level: an f32 scan with the error bound of [`bounds`](super::bounds), then the
//! reference backend's ranking of the rows that are left.

use std::ops::Range;

use rayon::prelude::*;

use super::bounds::{epsilon, least_key, query_norm, row_terms};
use super::shortlist::Shortlist;
use crate::exact::Refiner;
use crate::simd::portable::{Padded, Product};
use crate::types::{Neighbor, SearchRows, SearchSpec, SearchStats, Watch};

/// Queries that share one pass over the corpus.
const BATCH: usize = 64;
/// Rows between two looks at the cancellation flag, and the fewest that get a thread of their own.
const STRETCH: usize = 1_024;

/// For each query the wanted rows of the corpus, nearest first, ties by the lower row; and the row counts of each stage.
pub(crate) fn search_with_stats(
    corpus: SearchRows<'_>,
    queries: SearchRows<'_>,
    spec: SearchSpec<'_>,
) -> (Vec<Vec<Neighbor>>, SearchStats) {
    let watch = Watch::claim();
    let (corpus, queries) = (corpus.for_metric(spec.metric), queries.for_metric(spec.metric));
    watch.begin(queries.rows() as u64 * corpus.rows() as u64);
    // An empty corpus may have any dimension.
    if spec.goal.k == Some(0) || corpus.rows() == 0 {
        let answers = vec![Vec::new(); queries.rows()];
        let stats = SearchStats::of(corpus.rows(), &answers);
        return (answers, stats);
    }
    let batches = queries.rows().div_ceil(BATCH);
    let parts = rayon::current_num_threads().div_ceil(batches.max(1));
    let answer = |batch: usize| {
        let first = batch * BATCH;
        let queries = Padded::new(BATCH.min(queries.rows() - first), corpus.dim(), copier(queries, first));
        Batch { corpus, queries, spec, watch: &watch }.answer(parts)
    };
    let (answers, counts): (Vec<_>, Vec<_>) = (0..batches).into_par_iter().flat_map_iter(answer).unzip();
    let mut stats = SearchStats::of(corpus.rows(), &answers);
    counts.into_iter().for_each(|counts| stats += counts);
    (answers, stats)
}

/// Writes rows in f32, counted from `first`.
fn copier(rows: SearchRows<'_>, first: usize) -> impl FnMut(usize, &mut [f32]) {
    let mut room = rows.room();
    move |row, out| out.copy_from_slice(rows.row(first + row, &mut room))
}

struct Batch<'a> {
    corpus: SearchRows<'a>,
    queries: Padded<Product>,
    spec: SearchSpec<'a>,
    watch: &'a Watch,
}

impl Batch<'_> {
    /// The result and the counts of each query. The corpus is scanned in at most `parts` parts at once.
    fn answer(&self, parts: usize) -> Vec<(Vec<Neighbor>, SearchStats)> {
        let rows = self.corpus.rows();
        let part = rows.div_ceil(parts).max(STRETCH);
        let scan = |first: usize| self.scan(first..(first + part).min(rows));
        let merge = |mut lists: Vec<Shortlist>, others: Vec<Shortlist>| {
            lists.iter_mut().zip(others).for_each(|(list, other)| list.merge(other));
            lists
        };
        let lists = (0..rows).into_par_iter().step_by(part).map(scan).reduce_with(merge).unwrap_or_default();
        lists.into_iter().enumerate().map(|(query, list)| self.rank(query, &list.into_rows())).collect()
    }

    /// For each query, those of `rows` that may be wanted.
    fn scan(&self, rows: Range<usize>) -> Vec<Shortlist> {
        let (SearchSpec { metric, goal, .. }, dim) = (self.spec, self.corpus.dim());
        let begin = |query| {
            let square = self.queries.row(query).iter().map(|&x| f64::from(x) * f64::from(x)).sum();
            let floor = goal.threshold.map_or(f32::NEG_INFINITY, |t| least_key(metric, t, square));
            (query_norm(square), Shortlist::new(goal.k, floor))
        };
        let (norms, mut lists): (Vec<_>, Vec<_>) = (0..self.queries.rows()).map(begin).unzip();
        let (epsilon, mut terms) = (epsilon(dim, Product::depth(dim)), Vec::new());
        for first in rows.clone().step_by(STRETCH).take_while(|_| !self.watch.is_cancelled()) {
            let stretch = first..(first + STRETCH).min(rows.end);
            Padded::in_blocks(stretch.clone(), dim, copier(self.corpus, 0), |first, block| {
                terms.clear();
                block.with_themselves(|row, square| {
                    let is_allowed = self.spec.allows(first + row);
                    terms.push(is_allowed.then(|| row_terms(metric, epsilon, square, block.row(row))));
                });
                self.queries.with_all(block, |query, row, dot| {
                    if let Some(terms) = terms[row] {
                        lists[query].offer((first + row) as u32, terms.unfused_bounds(dot, norms[query]));
                    }
                });
            });
            // Ties pass every filter. Ranking them now bounds the memory.
            for (query, list) in lists.iter_mut().enumerate().filter(|(_, list)| list.is_crowded()) {
                list.settle(|rows| self.rank(query, rows).0.iter().map(|near| near.row).collect());
            }
            self.watch.advance((stretch.len() * self.queries.rows()) as u64);
        }
        lists
    }

    /// The wanted ones of `rows`, exactly.
    fn rank(&self, query: usize, rows: &[u32]) -> (Vec<Neighbor>, SearchStats) {
        let refiner = Refiner::new(self.spec.metric, self.corpus, self.queries.row(query));
        let mut room = self.corpus.room();
        let asked = rows.iter().take_while(|_| !self.watch.is_cancelled());
        let nearest =
            refiner.nearest(asked.map(|&row| refiner.candidate(row, &mut room)).collect(), self.spec.goal);
        let (scored, exact) = (rows.len() as u64, refiner.exact_rows());
        (nearest, SearchStats { candidates: scored, scored, exact, f32_queries: 1, ..SearchStats::default() })
    }
}
