//! The points that each query of a batch has found so far, and the limit that a further one must stay below.

use super::bounds::{bits, limit, squared_radius};
use super::distances::Sums;
use super::search::TreeSearch;
use super::tree::{LEAF, Tree};
use crate::platform::cpu_level::CpuLevel;
use crate::platform::isa::Level;
use crate::simd::LaneSimd;
use crate::simd::bit_count::{counted_bits, mask_of};
use crate::simd::integers::MAX_LINE_VECTORS;
use crate::types::Metric;

/// The sums of a cache line.
const LINE: usize = 16;
/// The `k` least sums are kept in order if they fit this many vectors. More are selected now and then.
const MAX_SORTED_VECTORS: usize = 8;
/// Inserting this many surplus points takes about as long as ruling them out by [`Sums::bound_on_kth`].
const MAX_SURPLUS: usize = 16;
/// A query gives up if more points are too close to its limit for f32 to decide.
const MAX_UNDECIDED: usize = 256;
/// The limit of a query that has given up. No sum is below it.
const GIVEN_UP: i32 = 0;

/// A point that was below the limit when it was met.
#[derive(Clone, Copy)]
pub(super) struct Hit {
    pub(super) sum: i32,
    pub(super) position: u32,
}

struct List {
    hits: Vec<Hit>,
    /// The length at which it is pruned next.
    prune_at: usize,
}

/// They are reused from batch to batch.
pub(super) struct Shortlists {
    metric: Metric,
    /// `usize::MAX` if all points within the threshold are wanted.
    k: usize,
    /// The limit that the threshold gives.
    first_limit: i32,
    /// The lines of `least` that each query has.
    lines: usize,
    pub(super) limits: Vec<i32>,
    /// The `k` least sums in ascending order behind zeros, if they fit [`MAX_SORTED_VECTORS`].
    least: Vec<Sums<LINE>>,
    lists: Vec<List>,
    /// The hits of the batch, including those that were pruned.
    pub(super) total_hits: usize,
}

impl Shortlists {
    pub(super) fn new(search: &TreeSearch<'_>) -> Self {
        let metric = search.tree.metric;
        let k = search.goal.k.unwrap_or(usize::MAX);
        let squared_radius = squared_radius(metric, search.goal.threshold);
        let lanes = search.level.map_or(CpuLevel::Portable, Level::cpu_level).lanes();
        Self {
            metric,
            k,
            first_limit: limit(metric, bits(squared_radius.max(0.0) as f32)),
            lines: if k <= MAX_SORTED_VECTORS * lanes { k.div_ceil(LINE) } else { 0 },
            limits: Vec::new(),
            least: Vec::new(),
            lists: Vec::new(),
            total_hits: 0,
        }
    }

    /// Starts a batch.
    pub(super) fn reset(&mut self, queries: usize) {
        self.total_hits = 0;
        self.limits.clear();
        self.limits.resize(queries, self.first_limit);
        self.least.clear();
        self.least.resize(queries * self.lines, Sums([bits(f32::INFINITY); LINE]));
        if self.lines > 0 {
            let zeros = self.lines * LINE - self.k;
            let first = Sums(std::array::from_fn(|at| if at < zeros { 0 } else { bits(f32::INFINITY) }));
            self.least.iter_mut().step_by(self.lines).for_each(|line| *line = first);
        }

        let prune_at = if self.lines == 0 { self.k.min(MAX_UNDECIDED) } else { MAX_UNDECIDED };
        self.lists.resize_with(queries, || List { hits: Vec::with_capacity(LEAF), prune_at });
        for list in &mut self.lists {
            list.hits.clear();
            list.prune_at = prune_at;
        }
    }

    /// Keeps a query from entering any further box.
    pub(super) fn give_up(&mut self, query: usize) {
        self.limits[query] = GIVEN_UP;
    }

    /// Tightens the limit if the nearest point of a query's first leaf stands for `k` equal rows. Otherwise the
    /// walk would go on until it has `k` points.
    #[inline(always)]
    pub(super) fn limit_by_copies<S: LaneSimd>(
        &mut self,
        simd: S,
        query: usize,
        tree: &Tree,
        leaf: usize,
        sums: &Sums<LEAF>,
    ) {
        if self.k > tree.rows.len() || !self.lists[query].hits.is_empty() {
            return;
        }

        let least = sums.0.iter().fold(bits(f32::INFINITY), |least, &sum| least.min(sum));
        let lane = sums.below(simd, least + 1).trailing_zeros() as usize;
        if lane < tree.leaf_len(leaf) && tree.rows_at((leaf * LEAF + lane) as u32).len() >= self.k {
            self.limits[query] = limit(self.metric, least).min(self.limits[query]);
        }
    }

    /// Takes those points of a leaf that are below the query's limit. Only those with a bit in `eligible` count.
    /// With a `k`, that must be all of them.
    #[inline(always)]
    pub(super) fn offer<S: LaneSimd>(
        &mut self,
        simd: S,
        query: usize,
        leaf: usize,
        eligible: u64,
        sums: &Sums<LEAF>,
    ) {
        let Self { metric, k, lines, .. } = *self;
        let own_limit = &mut self.limits[query];
        let mut open = sums.below(simd, *own_limit) & eligible;
        if open.count_ones() as usize > k.saturating_add(MAX_SURPLUS) {
            open &= sums.below(simd, limit(metric, sums.bound_on_kth(simd, k)));
        }
        self.total_hits += open.count_ones() as usize;

        let list = &mut self.lists[query];
        let known = list.hits.len();
        for lane in counted_bits(open) {
            list.hits.push(Hit { sum: sums.0[lane % LEAF], position: (leaf * LEAF + lane) as u32 });
        }
        if lines > 0 {
            let kth = merge(simd, &mut self.least[query * lines..][..lines], &list.hits[known..]);
            *own_limit = limit(metric, kth).min(*own_limit);
        }
        if list.hits.len() >= list.prune_at {
            self.make_room(query);
        }
    }

    /// The points among which are all that a query wants, once the walk has ended. `None` if it has given up.
    pub(super) fn finish(&mut self, query: usize) -> Option<&[Hit]> {
        if self.limits[query] == GIVEN_UP {
            return None;
        }
        if self.lists[query].hits.len() > self.k {
            self.prune(query);
        }
        Some(&self.lists[query].hits)
    }

    /// Prunes a list that has grown, and gives up if f32 cannot shorten it.
    #[inline(never)]
    fn make_room(&mut self, query: usize) {
        self.prune(query);

        let Self { metric, k, .. } = *self;
        let List { hits, prune_at } = &mut self.lists[query];
        let len = hits.len();
        *prune_at = match self.lines {
            0 if len < k => (2 * len).min(k),
            0 => 2 * len,
            _ => len + MAX_UNDECIDED,
        };

        let own_limit = self.limits[query];
        let undecided = hits.iter().filter(|hit| limit(metric, limit(metric, hit.sum)) >= own_limit);
        let surplus = len.checked_sub(k).unwrap_or(len);
        if surplus > MAX_UNDECIDED && undecided.count() > MAX_UNDECIDED {
            self.give_up(query);
        }
    }

    /// Drops the points that are no longer below the limit.
    fn prune(&mut self, query: usize) {
        let hits = &mut self.lists[query].hits;
        if self.lines == 0 && hits.len() >= self.k {
            let kth = hits.select_nth_unstable_by_key(self.k - 1, |hit| hit.sum).1;
            self.limits[query] = limit(self.metric, kth.sum).min(self.limits[query]);
        }

        // Not `retain`, whose branch would be unpredictable.
        let own_limit = self.limits[query];
        let all = &mut hits[..];
        let mut kept = 0;
        for start in (0..all.len()).step_by(u64::BITS as usize) {
            let part = &all[start..all.len().min(start + u64::BITS as usize)];
            for at in counted_bits(mask_of(part, |hit| hit.sum < own_limit)) {
                all[kept] = all[start + at];
                kept += 1;
            }
        }
        hits.truncate(kept);
    }
}

/// Merges the sums of some hits into the least ones, and returns the greatest of those.
#[inline(always)]
fn merge<S: LaneSimd>(simd: S, least: &mut [Sums<LINE>], hits: &[Hit]) -> i32 {
    // The same loop twice: where the compiler knows of a single line, it keeps that in registers.
    if let [line] = least {
        let mut copy = [*line];
        for hit in hits {
            insert(simd, &mut copy, hit.sum);
        }
        [*line] = copy;
        return copy[0].0[LINE - 1];
    }

    for hit in hits {
        insert(simd, least, hit.sum);
    }
    least[least.len() - 1].0[LINE - 1]
}

/// Inserts a sum among ascending ones and drops the greatest, without a branch on their values.
#[inline(always)]
fn insert<S: LaneSimd>(simd: S, least: &mut [Sums<LINE>], sum: i32) {
    let sum = simd.splat(sum);
    let mut before = simd.zero();
    for line in least {
        for v in 0..S::LINE_VECTORS {
            let old = simd.load(&line.0, v);
            let shifted = simd.shift_in(before, old);
            // Integers have the shorter latency, but SSE2 has these instructions only for floats.
            let new = if S::LINE_VECTORS == MAX_LINE_VECTORS {
                simd.max_f32(shifted, simd.min_f32(old, sum))
            } else {
                simd.max(shifted, simd.min(old, sum))
            };
            simd.store(&mut line.0, v, new);
            before = old;
        }
    }
}
