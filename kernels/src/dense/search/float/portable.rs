//! Exact search at the portable level: an f32 scan with the error bound of [`bounds`](super::bounds), then the
//! reference backend's ranking of the rows that are left.

use std::ops::Range;

use rayon::prelude::*;
use wide::f32x4;

use super::bounds::{RowTerms, epsilon, least_key, query_norm, row_terms};
use crate::convert::half::widen_f16;
use crate::dense::search::shortlist::{Shortlist, merge};
use crate::exact::Refiner;
use crate::simd::portable::{GROUP, Group, Padded, Product, depth};
use crate::types::{Cancellation, HalfKind, Neighbor, SearchRows, SearchSpec, SearchStats};

/// Queries that share one pass over the corpus.
const BATCH: usize = 64;
/// Rows between two checks for cancellation, and the fewest that get a thread of their own.
const BLOCK_ROWS: usize = 1_024;

/// For each query the wanted rows of the corpus, nearest first, ties by the lower row; and the row counts of each
/// stage.
pub(crate) fn search(
    corpus: SearchRows<'_>,
    queries: SearchRows<'_>,
    spec: SearchSpec<'_>,
    cancellation: &Cancellation,
) -> (Vec<Vec<Neighbor>>, SearchStats) {
    let corpus = corpus.for_metric(spec.metric);
    let queries = queries.for_metric(spec.metric);
    cancellation.begin(queries.rows() as u64 * corpus.rows() as u64);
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
        let fill = |query, out: &mut [f32]| widen(queries, first + query, out);
        let queries = Padded::new(BATCH.min(queries.rows() - first), corpus.dim(), fill);
        QueryBatch { corpus, queries, spec, cancellation }.answer(parts)
    };

    let (answers, counts): (Vec<_>, Vec<_>) = (0..batches).into_par_iter().flat_map_iter(answer).unzip();
    let mut stats = SearchStats::of(corpus.rows(), &answers);
    for counts in counts {
        stats += counts;
    }
    (answers, stats)
}

/// Writes a row in f32, as [`SearchRows::row`] does, but in loops that compile to vectors.
fn widen(rows: SearchRows<'_>, row: usize, out: &mut [f32]) {
    match rows {
        SearchRows::F32(rows) => out.copy_from_slice(rows.row(row)),
        SearchRows::Half(half) => {
            let values = out.iter_mut().zip(&half.bits()[row * rows.dim()..]);
            match half.kind() {
                HalfKind::F16 => {
                    for (out, &bits) in values {
                        *out = widen_f16(bits);
                    }
                }
                HalfKind::Bf16 => {
                    for (out, &bits) in values {
                        *out = f32::from_bits(u32::from(bits) << 16);
                    }
                }
            }
        }
        SearchRows::Bytes(bytes) => bytes.widen(row, bytes.row(row), out),
    }
}

/// Offers the rows of a group from `first` on, except those without `terms`.
#[inline(always)]
fn offer(
    list: &mut Shortlist,
    first: usize,
    terms: &[Option<RowTerms>; GROUP],
    dots: f32x4,
    query_norm: f32,
) {
    for (lane, (terms, dot)) in terms.iter().zip(dots.to_array()).enumerate() {
        if let Some(terms) = terms {
            list.offer((first + lane) as u32, terms.unfused_bounds(dot, query_norm));
        }
    }
}

struct QueryBatch<'a> {
    corpus: SearchRows<'a>,
    queries: Padded<Product>,
    spec: SearchSpec<'a>,
    cancellation: &'a Cancellation,
}

impl QueryBatch<'_> {
    /// The result and the counts of each query. The corpus is scanned in at most `parts` parts at once.
    fn answer(&self, parts: usize) -> Vec<(Vec<Neighbor>, SearchStats)> {
        let rows = self.corpus.rows();
        let part = rows.div_ceil(parts).max(BLOCK_ROWS);
        let scan = |first: usize| self.scan(first..(first + part).min(rows));
        let lists = merge((0..rows).into_par_iter().step_by(part).map(scan).collect());
        lists.into_iter().enumerate().map(|(query, list)| self.rank(query, &list.into_rows())).collect()
    }

    /// For each query, those of `rows` that may be wanted.
    fn scan(&self, rows: Range<usize>) -> Vec<Shortlist> {
        let SearchSpec { metric, goal, .. } = self.spec;
        let dim = self.corpus.dim();
        let begin = |query| {
            let square = self.queries.row(query).iter().map(|&x| f64::from(x) * f64::from(x)).sum();
            let cutoff = goal.threshold.map_or(f32::NEG_INFINITY, |t| least_key(metric, t.clamped(), square));
            (query_norm(square), Shortlist::new(goal.k, cutoff))
        };
        let (norms, mut lists): (Vec<_>, Vec<_>) = (0..self.queries.rows()).map(begin).unzip();

        let epsilon = epsilon(dim, depth(dim));
        let mut scratch = Padded::scratch(dim);
        for first in rows.clone().step_by(BLOCK_ROWS) {
            if self.cancellation.is_cancelled() {
                break;
            }
            let block = first..(first + BLOCK_ROWS).min(rows.end);
            for first in block.clone().step_by(GROUP) {
                let group = self.group(first..block.end, &mut scratch);
                let [squares, dots] = group.with_itself_and_first(&self.queries);
                let mut terms = [None; GROUP];
                for (lane, row) in (0..GROUP).zip(first..block.end) {
                    if !self.spec.allows(row) {
                        continue;
                    }
                    let square = squares.as_array()[lane];
                    let row = group.0[lane].as_flattened();
                    terms[lane] = Some(row_terms(metric, epsilon, square, row));
                }

                offer(&mut lists[0], first, &terms, dots, norms[0]);
                group.with_each(&self.queries, 1, |query, dots| {
                    offer(&mut lists[query], first, &terms, dots, norms[query]);
                });
            }

            // Ties pass every filter. Ranking them now bounds the memory.
            for (query, list) in lists.iter_mut().enumerate() {
                if list.is_crowded() {
                    list.settle(|rows| self.rank(query, &rows).0.iter().map(|near| near.row).collect());
                }
            }
            self.cancellation.advance((block.len() * self.queries.rows()) as u64);
        }
        lists
    }

    /// The first [`GROUP`] of `rows`: in place if they are whole vectors of f32, otherwise copied to `scratch`.
    #[inline(always)]
    fn group<'r>(&'r self, rows: Range<usize>, scratch: &'r mut Padded<Product>) -> Group<'r, Product> {
        match self.corpus {
            SearchRows::F32(view) if view.dim().is_multiple_of(4) && rows.len() >= GROUP => {
                Group(std::array::from_fn(|lane| view.row(rows.start + lane).as_chunks().0))
            }
            corpus => scratch.group(rows, |row, out| widen(corpus, row, out)),
        }
    }

    /// The wanted ones of `rows`, exactly.
    fn rank(&self, query: usize, rows: &[u32]) -> (Vec<Neighbor>, SearchStats) {
        let refiner = Refiner::new(self.spec.metric, self.corpus, self.queries.row(query));
        let mut scratch = self.corpus.scratch();
        let until_cancelled = rows.iter().take_while(|_| !self.cancellation.is_cancelled());
        let candidates = until_cancelled.map(|&row| refiner.candidate(row, &mut scratch)).collect();
        let nearest = refiner.nearest(candidates, self.spec.goal);

        let scored = rows.len() as u64;
        let exact = refiner.exact_rows();
        (nearest, SearchStats { candidates: scored, scored, exact, f32_queries: 1, ..SearchStats::default() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::HalfView;

    #[test]
    fn every_finite_half_is_widened_as_the_reference_does() {
        for kind in HalfKind::ALL {
            let bits: Vec<u16> = (0..=u16::MAX).filter(|&bits| kind.is_finite(&[bits])).collect();
            let rows = SearchRows::from(HalfView::from_bits(kind, &bits, 2, bits.len() / 2).unwrap());
            let mut out = rows.scratch();
            let mut scratch = rows.scratch();
            for row in 0..2 {
                widen(rows, row, &mut out);
                assert!(
                    out.iter().zip(rows.row(row, &mut scratch)).all(|(a, b)| a.to_bits() == b.to_bits()),
                    "{kind}"
                );
            }
        }
    }
}
