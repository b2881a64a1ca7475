//! Beam search: keeps the nearest nodes found so far, and expands them until all have been visited.

use super::coder::Code;
use super::codes::{CodesView, Key};
use crate::platform::isa::{Level, compiled_for};
use crate::platform::prefetch::prefetch;

/// Nodes whose edges are followed together, so that the waits for their neighbours overlap.
const EXPANDED_AT_ONCE: usize = 4;
/// The entry nodes are divided into this many groups, and the nearest of each starts the beam.
const STARTS: usize = 8;
/// Up to this width, a key finds its place faster step by step than by bisection.
const NARROW_BEAM: usize = 32;

/// A graph, which may be unfinished.
#[derive(Clone, Copy)]
pub(super) struct Network<'a> {
    pub(super) level: Option<Level>,
    pub(super) codes: CodesView<'a>,
    /// `stride`, a multiple of 16, for each node that is linked.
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
                    next = self.admit(width, next);
                    let before = len;
                    let trailed = self.trail.len();
                    next = self.choose(network, next);
                    if self.trail.len() == trailed {
                        break;
                    }
                    for at in trailed..self.trail.len() {
                        len = self.expand(network, self.trail[at], len);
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
                match &mut self.seen[..] {
                    seen if seen.len() < 4 * len => seen.fill(0),
                    seen => self.met[..len].iter().for_each(|&node| seen[node as usize / 64] = 0),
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

    /// Sorts the `keys` into the beam. Returns the first position that has changed, or `next` if that is lower.
    #[inline(always)]
    fn admit(&mut self, width: usize, mut next: usize) -> usize {
        let len = width.min(self.beam.len() + self.keys.len());
        self.beam.resize(len, Key::LAST);
        let beam = &mut self.beam[..];
        for &key in &self.keys {
            if key < beam[len - 1] {
                let mut at = len - 1;
                if len > NARROW_BEAM {
                    at = beam.partition_point(|&other| other < key);
                    beam.copy_within(at..len - 1, at + 1);
                } else {
                    while at > 0 && beam[at - 1] > key {
                        beam[at] = beam[at - 1];
                        at -= 1;
                    }
                }
                beam[at] = key;
                next = next.min(at);
            }
        }
        next
    }

    /// Adds the nearest nodes that are not expanded to the trail. None lies before `next`, whose new value is returned.
    #[inline(always)]
    fn choose(&mut self, network: Network<'_>, mut next: usize) -> usize {
        let mut chosen = [Key::LAST; EXPANDED_AT_ONCE];
        let mut len = 0;
        while len < EXPANDED_AT_ONCE
            && let Some(key) = self.beam.get_mut(next)
        {
            chosen[len] = *key;
            len += usize::from(!key.is_expanded());
            (*key, next) = (key.expanded(), next + 1);
        }
        for &key in &chosen[..len] {
            for edge in (0..network.stride).step_by(16) {
                prefetch(network.edges, 4 * (key.node() as usize * network.stride + edge));
            }
            self.trail.push(key);
        }
        next
    }

    /// Adds the new neighbours of a node to the `len` that have been met, and returns the sum.
    #[inline(always)]
    fn expand(&mut self, network: Network<'_>, key: Key, mut len: usize) -> usize {
        if self.met.len() < len + network.stride {
            self.met.resize(2 * (len + network.stride), 0);
        }
        let met = &mut self.met[..];
        let seen = &mut self.seen[..];
        let edges = &network.edges[key.node() as usize * network.stride..][..network.stride];
        // All loads come first, so that none waits for a store. The only end that can repeat is the node itself.
        let mut known = 0_u64;
        for nodes in edges.as_chunks::<16>().0.iter().rev() {
            for &node in nodes.iter().rev() {
                known = known << 1 | seen[node as usize / 64] >> (node % 64) & 1;
            }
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
