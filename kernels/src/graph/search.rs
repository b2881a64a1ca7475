//! Searches the graph for one query, and returns the few nodes to rerank exactly.

use std::mem::take;

use super::coder::{Code, Coded};
use super::codes::Key;
use super::walk::{Network, Walker};
use super::{DEGREE, Graph};
use crate::platform::isa::{Level, compiled_for};
use crate::platform::prefetch::prefetch;

/// Walkers that are kept for later searches.
const MAX_IDLE: usize = 64;

/// The parameters of a graph search.
#[derive(Clone, Copy)]
pub(crate) struct Wanted<'a> {
    pub(crate) k: usize,
    /// The beam that reaches the recall if all rows count.
    pub(crate) beam: usize,
    /// The first and the widest beam to try. A wider one makes up for nodes that have no row that counts.
    pub(crate) first_beam: usize,
    pub(crate) widest_beam: usize,
    /// How many rows of a node count; `None` if all do.
    pub(crate) counted: Option<&'a (dyn Fn(u32) -> usize + Sync)>,
}

/// Searches for one query after the other.
pub(crate) struct Searcher<'a> {
    pub(super) graph: &'a Graph,
    pub(super) network: Network<'a>,
    pub(super) coded: Coded,
    pub(super) walker: Walker,
    /// The nodes whose distance it has estimated.
    pub(crate) met: usize,
}

impl Graph {
    pub(crate) fn searcher(&self, level: Option<Level>) -> Searcher<'_> {
        // A forked process may have inherited the lock, so nobody waits for it.
        let idle = self.idle.try_lock().ok().and_then(|mut idle| idle.pop());
        let (walker, coded) = idle.unwrap_or_else(|| (Walker::default(), Coded::new(self.dim())));
        let level = level.map(Level::narrowed);
        let network = Network { level, codes: self.codes.view(), edges: &self.edges, stride: DEGREE };
        Searcher { graph: self, network, coded, walker, met: 0 }
    }
}

impl Drop for Searcher<'_> {
    fn drop(&mut self) {
        if let Some(mut idle) = self.graph.idle.try_lock().ok().filter(|idle| idle.len() < MAX_IDLE) {
            idle.push((take(&mut self.walker), take(&mut self.coded)));
        }
    }
}

impl Searcher<'_> {
    /// Nodes with at least `k` rows, among which the nearest ones of the beam are. `None` if the query has no code, or
    /// too few rows near it count: it then needs an exact search.
    pub(crate) fn nodes(&mut self, query: &[f32], wanted: &Wanted<'_>) -> Option<impl Iterator<Item = u32>> {
        let graph = self.graph;
        let network = self.network;
        graph.coder.encode(network.level, query, &mut self.coded).then_some(())?;
        let query = self.coded.code();
        let mut width = wanted.first_beam;
        loop {
            self.met += self.walker.walk(network, query, width, &[]);
            let Some(counted) = wanted.counted else { break };
            self.walker.beam.retain(|key| counted(key.node()) > 0);
            if 8 * self.walker.beam.len() >= 7 * wanted.beam && self.walker.beam.len() >= wanted.k {
                break;
            }
            width = Some(2 * width).filter(|&width| width <= wanted.widest_beam)?;
        }
        // In a loop of their own, these loads wait for memory together.
        self.walker.beam.iter().take(2 * wanted.k).for_each(|key| prefetch(graph.members_of(key.node()), 0));
        let rows_of =
            |node| wanted.counted.map_or_else(|| graph.members_of(node).len(), |counted| counted(node));
        let beam = &mut self.walker.beam;
        let margins = Margins::of(query);
        let cutoff = margins.of_nibbles(kth_distances(beam, &rows_of).nth(wanted.k - 1)?);
        beam.truncate(beam.partition_point(|key| key.distance() <= cutoff));
        by_bytes(network, query, beam);
        beam.sort_unstable();
        let cutoff = margins.of_bytes(kth_distances(beam, &rows_of).nth(wanted.k - 1)?);
        Some(beam.iter().take_while(move |key| key.distance() <= cutoff).map(|key| key.node()))
    }
}

pub(super) fn by_bytes(network: Network<'_>, query: Code<'_>, keys: &mut [Key]) {
    compiled_for(
        network.level,
        #[inline(always)]
        || network.codes.measure(network.level, query, keys),
    );
}

/// The distance of the first, the second and every further row of sorted nodes.
pub(super) fn kth_distances(keys: &[Key], rows_of: &impl Fn(u32) -> usize) -> impl Iterator<Item = f32> {
    keys.iter().flat_map(|key| std::iter::repeat_n(key.distance(), rows_of(key.node())))
}

/// How far behind the k-th row another one may seem and still be nearer: about three standard errors of the codes. A
/// fixed number of rows instead would lose near copies. The margins prove nothing, so the measured recall includes
/// them.
#[derive(Clone, Copy)]
pub(super) struct Margins {
    square: f32,
    components: f32,
}

impl Margins {
    pub(super) fn of(query: Code<'_>) -> Self {
        Self { square: query.terms.square, components: size_of_val(query.bytes) as f32 }
    }

    /// The root mean square of the components of a row at this squared distance.
    fn deviation(self, distance: f32) -> f32 {
        (self.square.max(distance) / self.components).sqrt()
    }

    /// The greatest estimate that counts beside this one. Nibbles are off by a tenth of the deviation.
    pub(super) fn of_nibbles(self, distance: f32) -> f32 {
        distance + 0.8 * self.square.sqrt() * self.deviation(distance)
    }

    /// The same for bytes, whose step is about a 25th of the deviation.
    pub(super) fn of_bytes(self, distance: f32) -> f32 {
        let step = 0.04 * self.deviation(distance);
        distance + 3.0 * distance.sqrt() * step + self.components * step * step / 12.0
    }
}
