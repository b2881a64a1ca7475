//! Finds the nearest rows by their given values, among the candidates that a kernel finds in the shifted rows.
//!
//! The kernel is asked for a few more than `k`. If the last of them is farther than the `k`-th given distance plus the
//! margin of rounding, no other row can be nearer. The other queries ask again for more.

use std::ops::Range;

use tensor_kernels::{DenseView, KernelError, Kernels, Neighbor, Threshold};

use super::Visit;
use crate::tasks::rows::{Offset, RowsView};

/// The neighbours that wait for the slowest query of their chunk.
const CHUNK_RESULTS: usize = 1 << 22;
/// Each further search asks for this many times as many candidates.
const GROWTH: usize = 8;
/// The share of a chunk's progress for its first search.
const FIRST_SHARE: f64 = 0.9;

/// What a search among the shifted rows is asked for.
#[derive(Clone, Copy)]
pub(crate) struct Candidates<'a> {
    pub(crate) queries: DenseView<'a>,
    pub(crate) k: Option<usize>,
    pub(crate) threshold: Option<Threshold>,
}

/// Searches the shifted rows, and visits each query in order.
pub(crate) type Filter<'a, E> = dyn FnMut(&Kernels, Candidates<'_>, &mut Visit<'_, E>) -> Result<(), E> + 'a;

/// A search by Euclidean distance.
pub(crate) struct GivenSearch<'a> {
    pub(crate) corpus: RowsView<'a>,
    /// What was subtracted from the rows that the filter searches.
    pub(crate) offset: &'a Offset,
    pub(crate) queries: RowsView<'a>,
    pub(crate) k: Option<usize>,
    pub(crate) threshold: Option<Threshold>,
}

impl GivenSearch<'_> {
    /// Visits each query in order.
    pub(crate) fn run<E: From<KernelError>>(
        &self,
        kernels: &Kernels,
        filter: &mut Filter<'_, E>,
        visit: &mut Visit<'_, E>,
    ) -> Result<(), E> {
        let count = self.queries.rows();
        let Some(k) = self.k.filter(|k| (1..self.corpus.rows()).contains(k)) else {
            let shifted = self.offset.shift_all(self.queries)?;
            let threshold = self.threshold.map(|threshold| shifted.widen(threshold)).transpose()?;
            let candidates = Candidates { queries: shifted.view(), k: self.k, threshold };
            return filter(kernels, candidates, &mut |query, found| visit(query, self.decide(query, found)));
        };

        let chunk_size = CHUNK_RESULTS.div_ceil(first_candidates(k) + 2);
        for first in (0..count).step_by(chunk_size) {
            let chunk = first..count.min(first + chunk_size);
            let kernels = kernels.part(chunk.len() as f64 / (count - first) as f64);
            let lists = self.nearest(&kernels, chunk.clone(), k, filter)?;
            chunk.zip(lists).try_for_each(|(query, found)| visit(query, found))?;
        }
        Ok(())
    }

    fn nearest<E: From<KernelError>>(
        &self,
        kernels: &Kernels,
        chunk: Range<usize>,
        k: usize,
        filter: &mut Filter<'_, E>,
    ) -> Result<Vec<Vec<Neighbor>>, E> {
        let mut lists = vec![Vec::new(); chunk.len()];
        let mut open = Vec::from_iter(chunk.clone());
        let mut wanted = first_candidates(k);
        while !open.is_empty() {
            let asked = std::mem::take(&mut open);
            let shifted = self.offset.shift(self.queries, asked.iter().copied())?;
            let threshold = self.threshold.map(|threshold| shifted.widen(threshold)).transpose()?;
            let candidates = Candidates { queries: shifted.view(), k: Some(wanted), threshold };

            filter(&kernels.part(FIRST_SHARE), candidates, &mut |at, found| {
                // No row that is left out is nearer than this in the shifted rows.
                let rest = found.get(wanted - 1).map_or(f64::INFINITY, |last| last.score);
                let nearest = self.decide(asked[at], found);
                let reach = nearest.get(k - 1).map_or_else(|| self.limit(), |last| last.score);
                if rest == f64::INFINITY || rest > reach + shifted.margin_of(at, reach) {
                    lists[asked[at] - chunk.start] = nearest;
                } else {
                    open.push(asked[at]);
                }
                Ok(())
            })?;
            wanted = wanted.saturating_mul(GROWTH).min(self.corpus.rows() + 1);
        }
        Ok(lists)
    }

    fn limit(&self) -> f64 {
        self.threshold.map_or(f64::INFINITY, Threshold::to_f64)
    }

    /// The result among some candidates.
    fn decide(&self, query: usize, mut found: Vec<Neighbor>) -> Vec<Neighbor> {
        let limit = self.limit();
        found.retain_mut(|neighbor| {
            neighbor.score = self.queries.given_distance(query as u32, self.corpus, neighbor.row);
            neighbor.score <= limit
        });
        found.sort_unstable_by(|a, b| a.score.total_cmp(&b.score).then(a.row.cmp(&b.row)));

        if let Some(k) = self.k.filter(|&k| k < found.len()) {
            found.truncate(k);
            if found.capacity() > 4 * (k + 1) {
                found.shrink_to_fit();
            }
        }
        found
    }
}

const fn first_candidates(k: usize) -> usize {
    k + 2 + k / 8
}
