//! The f64 filter: reads the rows that a scan could not rule out, most promising first, and drops most of them.

use pulp::{Simd, WithSimd};

use super::shortlist::{Entry, Shortlist, below, enclose};
use super::{Search, count, fetch, wide};
use crate::exact::{Interval, Refiner};
use crate::platform::aligned::AlignedBuf;
use crate::simd::lanes::ROWS;
use crate::types::{Metric, Neighbor};

/// Reading one row again costs about as much as the f32 scan of this many.
const REREAD_COST: usize = 8;

impl Search<'_> {
    /// An empty shortlist whose floor is the key of the score `limit`, rounded down.
    pub(super) fn shortlist(&self, limit: Option<f64>) -> Shortlist {
        let floor = limit.map_or(f32::NEG_INFINITY, |t| match self.spec.metric {
            Metric::Dot => enclose(t, 0.0).0,
            Metric::Cosine => enclose(t - 1.0, f64::EPSILON).0,
            Metric::L2 => enclose(-t * t / 2.0, 0.0).0,
        });
        Shortlist::new(self.spec.goal.k, floor)
    }

    /// The result for a query after the int8 scan, or `None` if that left so many rows that the f32 scan is faster.
    pub(super) fn nearest(&self, query: &[f32], list: Shortlist) -> Option<Vec<Neighbor>> {
        let budget = self.budget(&list);
        self.finish(query, list, budget)
    }

    /// The result for a query, given all rows that may be wanted.
    pub(super) fn nearest_among(&self, query: &[f32], rows: &[u32]) -> Vec<Neighbor> {
        let mut list = self.shortlist(self.threshold());
        for &row in rows {
            list.offer(row, (f32::NEG_INFINITY, f32::INFINITY));
        }
        self.finish(query, list, usize::MAX).unwrap_or_default()
    }

    /// A crowded list made short during the int8 scan; `None` if the f32 scan would be faster.
    pub(super) fn cut_back(&self, query: &[f32], mut list: Shortlist) -> Option<Shortlist> {
        let (budget, before) = (self.budget(&list), list.len());
        list.compact();
        let (best, others) = self.take_best(&mut list);
        self.reread(query, &best, &mut list);
        self.reread_within(query, others, &mut list, budget)?;
        if list.len() > before / 2 {
            list.settle(|rows| self.rank(query, rows).iter().map(|near| near.row).collect());
        }
        Some(list)
    }

    /// Rows that may still be read again for a list. The rows scanned so far are the sample that shows whether the int8
    /// scan pays for this query.
    fn budget(&self, list: &Shortlist) -> usize {
        let usual = self.spec.goal.k.unwrap_or(0).saturating_mul(8).saturating_add(128);
        usual.saturating_add(list.seen / REREAD_COST).saturating_sub(list.reread)
    }

    fn finish(&self, query: &[f32], mut list: Shortlist, budget: usize) -> Option<Vec<Neighbor>> {
        list.compact();
        if self.spec.goal.k.is_none_or(|k| list.len() <= k.next_multiple_of(ROWS)) {
            count(&self.counts.candidates, list.len());
            return Some(self.rank(query, &list.into_rows()));
        }
        // Nearly all of the best are wanted, so they skip the filter.
        let (best, mut others) = self.take_best(&mut list);
        let best: Vec<u32> = best.iter().map(|entry| entry.row).collect();
        let refiner = Refiner::new(self.spec.metric, self.rows, query);
        let mut scored = self.score(&refiner, query, &best);
        count(&self.counts.candidates, best.len());
        let keys = scored.iter().map(|candidate| refiner.nearness(candidate));
        list.raise_floor(keys.map(|key| enclose(key.value, key.bound).0));
        others.retain(|entry| !below(entry.upper, list.floor()));
        let rest = if (ROWS / 2..=best.len()).contains(&others.len()) {
            // Scoring sixteen rows costs about as much as filtering them, so the filter pays only if it drops most.
            count(&self.counts.candidates, others.len());
            others.iter().map(|entry| entry.row).collect()
        } else {
            self.reread_within(query, others, &mut list, budget)?;
            list.into_rows()
        };
        scored.extend(self.score(&refiner, query, &rest));
        Some(self.order(&refiner, scored))
    }

    /// Removes the doubtful rows from a compacted list, and returns those with the best estimates and the others. The best set a
    /// floor close to the final one, below which most of the others need not be read.
    fn take_best(&self, list: &mut Shortlist) -> (Vec<Entry>, Vec<Entry>) {
        let mut doubtful = list.take_doubtful();
        let best =
            self.spec.goal.k.map_or(0, |k| (k + k / 16 + 1).next_multiple_of(ROWS)).min(doubtful.len());
        if best > 0 {
            let estimate = |entry: &Entry| entry.lower + entry.upper;
            doubtful.select_nth_unstable_by(best - 1, |a, b| estimate(b).total_cmp(&estimate(a)));
        }
        let others = doubtful.split_off(best);
        (doubtful, others)
    }

    /// Reads the entries that reach the floor of the list, or fails if there are more than `budget`.
    fn reread_within(
        &self,
        query: &[f32],
        mut entries: Vec<Entry>,
        list: &mut Shortlist,
        budget: usize,
    ) -> Option<()> {
        entries.retain(|entry| !below(entry.upper, list.floor()));
        (entries.len() <= budget).then(|| self.reread(query, &entries, list))
    }

    /// Offers the entries to the list with the bounds of f64.
    fn reread(&self, query: &[f32], entries: &[Entry], list: &mut Shortlist) {
        if !entries.is_empty() {
            self.level.dispatch(Reread { search: self, query, entries, list: &mut *list });
            list.reread += entries.len();
            count(&self.counts.candidates, entries.len());
            list.compact();
        }
    }
}

/// Offers rows to a list with the bounds of f64.
struct Reread<'a> {
    search: &'a Search<'a>,
    query: &'a [f32],
    entries: &'a [Entry],
    list: &'a mut Shortlist,
}

impl WithSimd for Reread<'_> {
    type Output = ();

    #[inline(always)]
    fn with_simd<S: Simd>(self, simd: S) {
        let Search { level, rows, spec, .. } = *self.search;
        let (mut probe, mut room) = (Probe::new(simd, spec.metric, self.query), rows.room());
        for (index, entry) in self.entries.iter().enumerate() {
            if let Some(next) = self.entries.get(index + 1) {
                fetch::prefetch_row(rows, next.row as usize);
            }
            let key = probe.key(simd, fetch::row(level, rows, entry.row as usize, &mut room));
            self.list.offer(entry.row, enclose(key.value, key.bound));
        }
    }
}

/// Computes the keys of rows for one query in f64.
pub(super) struct Probe {
    metric: Metric,
    gamma: f64,
    /// A unit vector for the cosine.
    query: AlignedBuf<f64>,
    query_norm: f64,
    row: AlignedBuf<f64>,
}

impl Probe {
    #[inline(always)]
    pub(super) fn new<S: Simd>(simd: S, metric: Metric, values: &[f32]) -> Self {
        let (mut query, row) = (wide::vector(values.len()), wide::vector(values.len()));
        wide::widen(values, &mut query);
        let query_norm = match metric {
            Metric::Cosine => wide::normalise(simd, &mut query),
            Metric::Dot | Metric::L2 => wide::dot(simd, &query, &query).sqrt(),
        };
        Self { metric, gamma: wide::gamma(values.len()), query, query_norm, row }
    }

    /// The key of a row.
    ///
    /// # Error bound
    /// With γ from [`wide::gamma`], a dot product is off by γ/2 · ‖q‖‖x‖ (Cauchy–Schwarz) and a squared distance by γ/2 of
    /// itself. The cosine minus 1 is −D²/2, where D is the distance of the unit vectors. Each is off by γ/2, so D is off
    /// by γ, and D²/2 by γD + γ²/2 plus γ/2 of itself. For near copies that is far below the γ of a plain cosine. The
    /// bounds are twice these, which covers their own rounding.
    #[inline(always)]
    pub(super) fn key<S: Simd>(&mut self, simd: S, values: &[f32]) -> Interval {
        let (query, row, gamma) = (&self.query[..], &mut self.row[..], self.gamma);
        wide::widen(values, row);
        if self.metric == Metric::L2 {
            let half = wide::squared_distance(simd, query, 1.0, row) / 2.0;
            return Interval { value: -half, bound: gamma * half };
        }
        let norm = wide::dot(simd, row, row).sqrt();
        if self.metric == Metric::Dot {
            return Interval { value: wide::dot(simd, query, row), bound: gamma * self.query_norm * norm };
        }
        if norm == 0.0 || self.query_norm == 0.0 {
            return Interval { value: -1.0, bound: 0.0 };
        }
        let square = wide::squared_distance(simd, query, 1.0 / norm, row);
        Interval { value: -square / 2.0, bound: gamma * (2.0 * square.sqrt() + gamma + square) }
    }
}
