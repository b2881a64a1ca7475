//! Searches the graph for one query, and returns the few nodes to rerank exactly.

use std::mem::take;

use super::Graph;
use super::coder::{Code, CodeBuffer};
use super::codes::{NodeKey, UNRANKED};
use super::margins::Margins;
use super::walk::{GraphView, Walker};
use crate::platform::isa::Level;
use crate::platform::prefetch::prefetch;
use crate::simd::with_narrow_integers;

/// Walkers that are kept for later searches.
const MAX_IDLE: usize = 64;
/// A filtered beam is wide enough once it keeps this many eighths of the nodes that the recall needs.
const ENOUGH_EIGHTHS: usize = 7;
/// A beam that has grown by this factor ends among far more nodes at nearly one distance than the calibration saw.
const DEEP_WALK: usize = 4;
/// By dot product, the rows behind the best ones are shorter and have fewer edges to them, so they need a beam that is
/// wider by this factor. One part of it is for the rows that are left out.
const LATER_PAGE_FACTOR: usize = 3;
/// The k-th node is in a crowd if so many after it are near it.
const BEYOND_KTH: usize = 2;

/// The parameters of a graph search.
#[derive(Clone, Copy)]
pub(crate) struct BeamOptions<'a> {
    pub(crate) k: usize,
    /// The beam that reaches the recall if all rows count.
    pub(crate) beam: usize,
    /// The first and the widest beam to try. A wider one makes up for nodes that have no row that counts.
    pub(crate) first_beam: usize,
    pub(crate) widest_beam: usize,
    /// Whether it goes on from the last walk, which was for the same query.
    pub(crate) continues: bool,
    /// How many rows of a node count; `None` if all do.
    pub(crate) counted: Option<&'a (dyn Fn(u32) -> usize + Sync)>,
}

impl BeamOptions<'_> {
    /// The options that go on with a wider beam. `None` if an exact search is faster.
    pub(crate) fn continued(&self, factor: usize) -> Option<Self> {
        let first_beam = self.first_beam.checked_mul(factor).filter(|&beam| beam <= self.widest_beam)?;
        Some(Self { beam: self.beam * factor, first_beam, continues: true, ..*self })
    }

    /// Whether the filter passes most rows, but not half of the first `k` nodes, as on a later page of results.
    fn is_aimed_at(&self, beam: &[NodeKey]) -> bool {
        let Some(counted) = self.counted else { return false };
        let left_out = beam.iter().take(self.k).filter(|key| counted(key.node()) == 0).count();
        2 * self.first_beam <= 3 * self.beam && 2 * left_out > self.k
    }

    /// Removes the nodes that have no row that counts, and says whether enough are left.
    fn keep_counted(&self, graph: &Graph, beam: &mut Vec<NodeKey>) -> bool {
        let Some(counted) = self.counted else { return true };
        for key in &*beam {
            prefetch(graph.members_of(key.node()), 0);
        }
        beam.retain(|key| counted(key.node()) > 0);
        8 * beam.len() >= ENOUGH_EIGHTHS * self.beam && beam.len() >= self.k
    }
}

/// Searches for one query after the other.
pub(crate) struct Searcher<'a> {
    pub(super) graph: &'a Graph,
    pub(super) view: GraphView<'a>,
    pub(super) coded: CodeBuffer,
    pub(super) walker: Walker,
    /// The nodes whose distance it has estimated.
    pub(crate) visited: usize,
}

impl Graph {
    pub(crate) fn searcher(&self, level: Option<Level>) -> Searcher<'_> {
        // A forked process may have inherited the lock, so nobody waits for it.
        let idle = self.idle.try_lock().ok().and_then(|mut idle| idle.pop());
        let (walker, coded) = idle.unwrap_or_else(|| (Walker::default(), CodeBuffer::new(self.dim())));
        Searcher { graph: self, view: self.view(level), coded, walker, visited: 0 }
    }
}

impl Drop for Searcher<'_> {
    fn drop(&mut self) {
        if let Ok(mut idle) = self.graph.idle.try_lock()
            && idle.len() < MAX_IDLE
        {
            idle.push((take(&mut self.walker), take(&mut self.coded)));
        }
    }
}

impl Searcher<'_> {
    /// Nodes with at least `k` rows, among which the nearest ones of the beam are. `None` if the query has no code, or
    /// too few rows near it count or have a positive dot product: it then needs an exact search.
    pub(crate) fn nodes(
        &mut self,
        query: &[f32],
        options: &BeamOptions<'_>,
    ) -> Option<impl Iterator<Item = u32>> {
        let graph = self.graph;
        let view = self.view;
        if !graph.coder.encode_query(view.level, query, &mut self.coded) {
            return None;
        }
        let query = self.coded.code();
        let rows_of = |node| match options.counted {
            Some(counted) => counted(node),
            None => graph.members_of(node).len(),
        };

        // Walk on with ever wider beams, until enough of their nodes count and the codes can rank them.
        let mut options = *options;
        let mut width = options.first_beam;
        let mut has_met_crowd = false;
        loop {
            let is_deep = width >= DEEP_WALK * options.first_beam && !has_met_crowd;
            // By dot product, edges lead to the long rows, and few to those that are left without them.
            if is_deep && view.codes.is_dot {
                return None;
            }
            if width == options.first_beam && !options.continues {
                self.walker.walk(view, query, width, &[]);
            } else {
                self.visited -= self.walker.visits();
                self.walker.walk_on(view, query, width);
            }
            self.visited += self.walker.visits();

            let beam = &mut self.walker.beam;
            if view.codes.is_dot && width == options.first_beam && options.is_aimed_at(beam) {
                width *= LATER_PAGE_FACTOR;
                options.beam *= LATER_PAGE_FACTOR - 1;
                if width > options.widest_beam {
                    return None;
                }
                continue;
            }

            let reach =
                beam.last().filter(|_| beam.len() == width).map_or(f32::INFINITY, |last| last.distance());
            if options.keep_counted(graph, beam) {
                let margins = Margins::of(view.codes, query, beam);
                let kth = || kth_distances(beam, &rows_of).nth(options.k - 1).unwrap_or(0.0);
                let is_cut_short = is_deep && reach < margins.of_deep_walk(kth());
                let is_crowded = reach.is_finite() && graph.ends_in_crowd(view, beam, margins);
                // By dot product, edges lead only to the longest rows of a crowd, so a wider beam does not find the rest.
                let to_kth = &beam[..beam.len().min(options.k + BEYOND_KTH)];
                if view.codes.is_dot && (is_crowded || graph.ends_in_crowd(view, to_kth, margins)) {
                    return None;
                }
                has_met_crowd |= is_crowded;
                if !is_crowded && !is_cut_short {
                    break;
                }
            }
            width *= 2;
            if width > options.widest_beam {
                return None;
            }
        }

        // In a crowd, it may be that no edge leads to the query's own copy.
        if has_met_crowd
            && let Some(copy) = view.codes.find(query).filter(|&node| rows_of(node) > 0)
            && self.walker.beam.iter().all(|key| key.node() != copy)
        {
            self.walker.beam.insert(0, NodeKey::new(0.0, copy));
        }

        // In a loop of their own, these loads wait for memory together.
        for key in self.walker.beam.iter().take(2 * options.k) {
            prefetch(graph.members_of(key.node()), 0);
        }

        // Keep the nodes within a margin of the k-th row: first by their nibbles, then by their bytes.
        let beam = &mut self.walker.beam;
        let margins = Margins::of(view.codes, query, beam);
        let kth = kth_distances(beam, &rows_of).nth(options.k - 1)?;
        if view.codes.is_dot && kth >= UNRANKED {
            return None;
        }
        let cutoff = margins.of_nibbles(kth);
        beam.truncate(beam.partition_point(|key| key.distance() <= cutoff));

        measure_by_bytes(view, query, beam);
        beam.sort_unstable();
        let kth = kth_distances(beam, &rows_of).nth(options.k - 1)?;
        let cutoff = margins.of_bytes(kth);
        Some(beam.iter().take_while(move |key| key.distance() <= cutoff).map(|key| key.node()))
    }
}

/// Replaces the distances of the keys by those of their int8 codes.
pub(super) fn measure_by_bytes(view: GraphView<'_>, query: Code<'_>, keys: &mut [NodeKey]) {
    with_narrow_integers!(view.level, |simd| view.codes.measure(simd, query, keys));
}

/// The distance of the first, the second and every further row of sorted nodes.
pub(super) fn kth_distances(keys: &[NodeKey], rows_of: &impl Fn(u32) -> usize) -> impl Iterator<Item = f32> {
    keys.iter().flat_map(|key| std::iter::repeat_n(key.distance(), rows_of(key.node())))
}
