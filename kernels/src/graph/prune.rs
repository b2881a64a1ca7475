//! Chooses the edges of a node among candidates, so that they lead in different directions.

use super::DEGREE;
use super::codes::{CodesView, NodeKey, four};
use crate::platform::isa::Level;
use crate::simd::with_narrow_integers;

/// An edge is dropped if another one ends nearer to its end, by this factor in squared distances.
const SLACK: f32 = 1.2;

/// The edges of a node that lead to others.
pub(super) fn used_edges(node: u32, edges: &[u32]) -> &[u32] {
    &edges[..edges.iter().map(|&end| usize::from(end != node)).sum()]
}

/// The scratch memory of one thread.
pub(super) struct Pruner<'a> {
    level: Option<Level>,
    codes: CodesView<'a>,
    pub(super) candidates: Vec<NodeKey>,
    rivals: Vec<Rival>,
}

/// The chosen node that is nearest to a candidate, among the first `compared`.
#[derive(Clone, Copy)]
struct Rival {
    distance: f32,
    compared: usize,
}

impl<'a> Pruner<'a> {
    pub(super) const fn new(level: Option<Level>, codes: CodesView<'a>) -> Self {
        Self { level, codes, candidates: Vec::new(), rivals: Vec::new() }
    }

    /// Leaves at most [`DEGREE`] of a node's edges.
    pub(super) fn prune(&mut self, node: u32, edges: &mut [u32]) {
        self.candidates.clear();
        self.candidates.extend(used_edges(node, edges).iter().map(|&end| NodeKey::new(0.0, end)));
        self.choose(node, edges);
    }

    /// Replaces a node's edges by the nearest candidates, except those that are nearer to a chosen one than to the
    /// node.
    pub(super) fn choose(&mut self, node: u32, edges: &mut [u32]) {
        self.choose_more(node, edges, 0);
    }

    /// The same if the first `len` edges, fewer than [`DEGREE`], are chosen already.
    pub(super) fn choose_more(&mut self, node: u32, edges: &mut [u32], mut len: usize) {
        let Self { level, codes, .. } = *self;
        let candidates = &mut self.candidates;
        let rivals = &mut self.rivals;
        rivals.clear();
        rivals.resize(candidates.len(), Rival { distance: f32::INFINITY, compared: 0 });

        with_narrow_integers!(level, |simd| {
            codes.measure(simd, codes.get(node), candidates);
            candidates.sort_unstable();

            // The first pass has no slack, or else near copies would take all edges.
            for slack in [1.0, SLACK] {
                for (candidate, rival) in candidates.iter().zip(&mut *rivals) {
                    let limit = candidate.distance() / slack;
                    let code = codes.get(candidate.node());
                    while rival.compared < len && rival.distance > limit {
                        let chosen = four(&edges[..len], rival.compared);
                        for distance in codes.distances(simd, code, chosen) {
                            rival.distance =
                                if distance < rival.distance { distance } else { rival.distance };
                        }
                        rival.compared = len.min(rival.compared + 4);
                    }

                    if rival.distance > limit {
                        edges[len] = candidate.node();
                        rival.distance = 0.0;
                        len += 1;
                        if len == DEGREE {
                            return;
                        }
                    }
                }
            }
        });
        edges[len..].fill(node);
    }
}
