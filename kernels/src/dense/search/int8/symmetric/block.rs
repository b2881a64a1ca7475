//! The cutoffs and candidates of a block of rows, which any thread may add to, in bounded memory.

use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::dense::search::rerank::{Candidates, Pair, Ranking, Sorter, squares};
use crate::dense::search::{DenseSearch, QueryRow};
use crate::simd::{F32x16, FloatSimd, with_floats};
use crate::types::{Metric, Neighbor};

/// The space for each row's offers. A scan that works well leaves about two for each neighbour.
const OFFERS_PER_K: usize = 3;
const EXTRA_OFFERS: usize = 16;
const LANES: usize = 16;

/// A pair with the bounds of its key. Its query is a position in the block.
#[derive(Clone, Copy)]
pub(super) struct Offer {
    pub(super) pair: Pair,
    /// NaN if the pair has no bounds.
    pub(super) lower: f32,
    pub(super) upper: f32,
}

const fn offers_per_row(k: usize) -> usize {
    OFFERS_PER_K * k + EXTRA_OFFERS
}

const fn leaders_per_row(k: usize) -> usize {
    k.next_multiple_of(LANES) + 1
}

pub(super) const fn bytes_per_row(k: usize) -> usize {
    offers_per_row(k) * size_of::<Offer>() + leaders_per_row(k) * size_of::<f32>() + size_of::<Ranking>()
}

pub(super) struct Block<'a> {
    /// It has one thread. A thread that waited for others under the lock could take up a task that needs the lock.
    search: &'a DenseSearch<'a>,
    pub(super) rows: &'a [u32],
    k: usize,
    lists: Mutex<Lists>,
}

#[derive(Default)]
struct Lists {
    /// For each row, the least key that a wanted row may have.
    cutoffs: Vec<f32>,
    /// For each row its `k` greatest lower bounds, ascending, and then infinities. The first is a cutoff.
    leaders: Vec<f32>,
    /// Those of all rows together, so that adding one misses no cache. It never grows beyond its first capacity.
    offers: Vec<Offer>,
    /// The candidates that had to be scored early, to make space.
    rankings: Vec<Ranking>,
}

impl<'a> Block<'a> {
    pub(super) fn new(search: &'a DenseSearch<'a>, rows: &'a [u32], k: usize) -> Self {
        let mut leaders = vec![f32::INFINITY; leaders_per_row(k)];
        leaders[..k].fill(f32::NEG_INFINITY);

        let lists = Lists {
            cutoffs: vec![search.cutoff_of(search.threshold()); rows.len()],
            leaders: leaders.repeat(rows.len()),
            offers: Vec::with_capacity(rows.len() * offers_per_row(k)),
            rankings: vec![Ranking::default(); rows.len()],
        };
        Self { search, rows, k, lists: Mutex::new(lists) }
    }

    fn lock(&self) -> MutexGuard<'_, Lists> {
        self.lists.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Passes the block's rows as queries.
    pub(super) fn with_queries<T>(&self, work: impl FnOnce(&[QueryRow<'_>]) -> T) -> T {
        let table = self.search.rows;
        let mut scratches = vec![table.scratch(); self.rows.len()];
        let rows = self.rows.iter().zip(&mut scratches);
        let values = Vec::from_iter(rows.map(|(&row, scratch)| table.row(row as usize, scratch)));
        let squares = squares(self.search.level, &values);

        let limit = self.search.threshold();
        let query = |((&row, &values), square)| QueryRow { index: row as usize, values, square, limit };
        work(&Vec::from_iter(self.rows.iter().zip(&values).zip(squares).map(query)))
    }

    /// Copies the cutoffs from position `start` on.
    pub(super) fn copy_cutoffs(&self, start: usize, out: &mut [f32]) {
        out.copy_from_slice(&self.lock().cutoffs[start..][..out.len()]);
    }

    pub(super) fn add(&self, mut offers: &[Offer]) {
        if offers.is_empty() {
            return;
        }

        let lists = &mut *self.lock();
        with_floats!(self.search.level, |simd| lists.raise_cutoffs(simd, offers, self.k));

        while let Some(fitting) = offers.split_off(..lists.offers.capacity() - lists.offers.len()) {
            lists.offers.extend(fitting);
            lists.drop_below_cutoffs();
            if lists.offers.len() > lists.offers.capacity() * 3 / 4 {
                self.with_queries(|queries| lists.settle(self.search, queries, self.k));
            }
        }
        lists.offers.extend(offers);
    }

    /// The answer for each row, once all blocks have made their offers. `zeros` are further rows, whose score is 0.
    pub(super) fn finish(self, zeros: &[u32]) -> Vec<Vec<Neighbor>> {
        if self.search.cancellation.is_cancelled() {
            return Vec::new();
        }

        let mut lists = std::mem::take(&mut *self.lock());
        lists.drop_below_cutoffs();
        let mut candidates = lists.take_candidates();

        let key_of_zeros = if self.search.spec.metric == Metric::Cosine { -1.0 } else { 0.0 };
        for (query, &cutoff) in (0..).zip(&lists.cutoffs) {
            if cutoff <= key_of_zeros {
                candidates.likely.extend(zeros.iter().map(|&row| Pair { row, query }));
            }
        }
        self.with_queries(|queries| self.search.rerank(queries, candidates, lists.rankings))
    }
}

impl Lists {
    /// Inserts each lower bound among the leaders of its row, without a branch.
    #[inline(always)]
    fn raise_cutoffs(&mut self, simd: impl FloatSimd, offers: &[Offer], k: usize) {
        let stride = leaders_per_row(k);
        for offer in offers {
            let query = offer.pair.query as usize;
            let leaders = &mut self.leaders[query * stride..][..stride];
            let lower = simd.splat(offer.lower).max(simd.splat(f32::NEG_INFINITY));
            for vector in 0..stride / LANES {
                let greater = simd.load(&leaders[1..].as_chunks().0[vector]);
                let own = &mut leaders.as_chunks_mut().0[vector];
                *own = lower.min(greater).max(simd.load(own)).to_array();
            }
            self.cutoffs[query] = self.cutoffs[query].max(leaders[0]);
        }
    }

    /// Without a branch on each offer, which could not be predicted.
    fn drop_below_cutoffs(&mut self) {
        let offers = &mut self.offers[..];
        let mut kept = 0;
        for at in 0..offers.len() {
            let offer = offers[at];
            offers[kept] = offer;
            kept += usize::from(offer.upper >= self.cutoffs[offer.pair.query as usize]);
        }
        self.offers.truncate(kept);
    }

    /// Scores the offers now, since the codes cannot tell them apart.
    fn settle(&mut self, search: &DenseSearch<'_>, queries: &[QueryRow<'_>], k: usize) {
        let candidates = self.take_candidates();
        search.add_candidates(queries, candidates, &mut self.rankings);

        let mut sorter = Sorter::new(search);
        for ((query, ranking), cutoff) in queries.iter().zip(&mut self.rankings).zip(&mut self.cutoffs) {
            *cutoff = cutoff.max(search.cutoff_of(sorter.prune(query, ranking)));
            // Deciding a tie is slow, and nearer rows will probably end it.
            if ranking.found.len() > offers_per_row(k) {
                sorter.order(query, ranking);
            }
            ranking.found.shrink_to(2 * k);
        }
    }

    fn take_candidates(&mut self) -> Candidates {
        let mut candidates = Candidates::default();
        for Offer { pair, lower, upper } in self.offers.drain(..) {
            if lower >= self.cutoffs[pair.query as usize] {
                candidates.likely.push(pair);
            } else {
                candidates.doubtful.push((pair, upper));
            }
        }
        candidates
    }
}
