//! The beam search: keeps the nearest nodes that it has met, and follows their edges until none is left to follow.

use super::DEGREE;
use super::coder::Code;
use super::codes::{CodesView, Key};
use crate::platform::isa::{Level, compiled_for};
use crate::platform::vectors::prefetch;

/// Nodes whose edges are followed together, so that the waits for their neighbours overlap.
const EXPANDED_AT_ONCE: usize = 4;
/// The entry nodes are divided into so many groups, and the nearest of each starts the beam.
const STARTS: usize = 8;

/// A graph, which may be unfinished.
#[derive(Clone, Copy)]
pub(super) struct Network<'a> {
    pub(super) level: Option<Level>,
    pub(super) codes: CodesView<'a>,
    /// `stride` for each node that is linked.
    pub(super) edges: &'a [u32],
    pub(super) stride: usize,
}

/// The state of a walk, and after it the result.
#[derive(Default)]
pub(super) struct Walker {
    /// The nearest nodes by their nibbles, in order.
    pub(super) beam: Vec<Key>,
    /// The nodes whose edges were followed.
    pub(super) trail: Vec<Key>,
    /// A bit for each node that has been met. All are clear between walks.
    seen: Vec<u64>,
    /// Those nodes, and space for more.
    met: Vec<u32>,
    keys: Vec<Key>,
}

impl Walker {
    /// Walks with a beam of `width` nodes, as if the `hidden` ones were not there. Returns how many nodes it has met.
    pub(super) fn walk(
        &mut self,
        network: Network<'_>,
        query: Code<'_>,
        width: usize,
        hidden: &[u32],
    ) -> usize {
        compiled_for(
            network.level,
            #[inline(always)]
            || {
                let mut len = self.start(network, query, hidden);
                let mut next = 0;
                loop {
                    next = next.min(self.admit(network, width));
                    let (before, trailed) = (len, self.trail.len());
                    while next < self.beam.len() && self.trail.len() < trailed + EXPANDED_AT_ONCE {
                        if !self.beam[next].is_expanded() {
                            len = self.expand(network, next, len);
                        }
                        next += 1;
                    }
                    if self.trail.len() == trailed {
                        break;
                    }
                    let limit = self.beam.get(width - 1).copied().unwrap_or(Key::LAST);
                    network.codes.estimate(
                        network.level,
                        query,
                        &self.met[before..len],
                        limit,
                        &mut self.keys,
                    );
                }
                for &node in &self.met[..len] {
                    self.seen[node as usize / 64] = 0;
                }
                len
            },
        )
    }

    /// Puts the keys of the starting nodes in `keys`, and returns how many nodes count as met. The first nodes are the
    /// entries: they are a random sample, and lie side by side.
    #[inline(always)]
    fn start(&mut self, network: Network<'_>, query: Code<'_>, hidden: &[u32]) -> usize {
        let nodes = network.edges.len() / network.stride;
        let entries = (nodes.isqrt() / 2).max(64).min(nodes);
        self.beam.clear();
        self.trail.clear();
        self.seen.resize(nodes.div_ceil(64), 0);
        self.met.resize(self.met.len().max(entries + hidden.len()), 0);
        (0..).zip(&mut self.met[..entries]).for_each(|(entry, node)| *node = entry);
        network.codes.estimate(network.level, query, &self.met[..entries], Key::LAST, &mut self.keys);

        let mut starts = [Key::LAST; STARTS];
        for &key in self.keys.iter().filter(|key| hidden.is_empty() || !hidden.contains(&key.node())) {
            let start = &mut starts[key.node() as usize % STARTS];
            *start = key.min(*start);
        }
        self.keys.clear();
        self.keys.extend(starts.into_iter().filter(|&key| key != Key::LAST));
        let nodes = self.keys.iter().map(|key| key.node()).chain(hidden.iter().copied());
        for (node, met) in nodes.zip(&mut self.met) {
            *met = node;
            self.seen[node as usize / 64] |= 1 << (node % 64);
        }
        self.keys.len() + hidden.len()
    }

    /// Sorts the `keys` into the beam, and returns the first position that has changed.
    #[inline(always)]
    fn admit(&mut self, network: Network<'_>, width: usize) -> usize {
        let mut first = self.beam.len();
        for &key in &self.keys {
            if self.beam.len() == width {
                if key > self.beam[width - 1] {
                    continue;
                }
                self.beam.pop();
            }
            let at = self.beam.partition_point(|&other| other < key);
            self.beam.insert(at, key);
            first = first.min(at);
            for line in 0..DEGREE / 16 {
                prefetch(network.edges, 4 * key.node() as usize * network.stride + 64 * line);
            }
        }
        first
    }

    /// Adds the new neighbours of the node at a position of the beam to the `len` that have been met, and returns the sum.
    #[inline(always)]
    fn expand(&mut self, network: Network<'_>, at: usize, mut len: usize) -> usize {
        let key = self.beam[at];
        self.beam[at] = key.expanded();
        self.trail.push(key);
        if self.met.len() < len + network.stride {
            self.met.resize(2 * (len + network.stride), 0);
        }
        let (met, seen) = (&mut self.met[..], &mut self.seen[..]);
        let edges = &network.edges[key.node() as usize * network.stride..][..network.stride];
        // All loads come first, so that none waits for a store. The only end that can repeat is the node itself.
        let mut known = 0_u64;
        for &node in edges.iter().rev() {
            known = known << 1 | seen[node as usize / 64] >> (node % 64) & 1;
        }
        let mut new = !known & ((1 << edges.len()) - 1);
        while new != 0 {
            let node = edges[new.trailing_zeros() as usize];
            seen[node as usize / 64] |= 1 << (node % 64);
            met[len] = node;
            (len, new) = (len + 1, new & (new - 1));
        }
        len
    }
}
