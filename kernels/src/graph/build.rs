//! Builds the graph. Rows join in batches, and each sees only the graph from before its batch, so neither the number of
//! threads nor their timing changes an edge. That is the idea of ParlayANN (Manohar et al., PPoPP 2024).

use std::collections::{HashMap, HashSet};

use rayon::prelude::*;

use super::coder::{Coded, Coder, blocks};
use super::codes::{Codes, CodesView, Key, allocate, four};
use super::walk::{Network, Walker};
use super::{DEGREE, Graph, mix};
use crate::platform::aligned::AlignedBuf;
use crate::platform::isa::{Level, compiled_for};
use crate::search::Context;
use crate::simd::byte_dots::ByteBlock;
use crate::types::{KernelError, Metric};

/// With more, a product of two codes could overflow.
pub(crate) const MAX_DIM: usize = 1 << 16;
/// A [`Key`] has 31 bits for the node.
pub(crate) const MAX_ROWS: usize = (1 << 31) - 1;

/// The edges of a node may pile up to this many before they are pruned.
const STRIDE: usize = DEGREE + 16;
/// The beam with which a new node looks for its neighbours.
const BEAM: usize = 160;
/// An edge is dropped if another one ends nearer to its end, by this factor in squared distances.
const SLACK: f32 = 1.2;
/// A batch adds this fraction to the graph.
const BATCH_FRACTION: usize = 50;
/// Rows from which the coder takes its centre.
const SAMPLE: usize = 1_024;
/// Rows or nodes of one task.
const TASK: usize = 16;

/// The most memory that building takes, beside the rows.
pub(crate) const fn building_bytes(rows: usize, dim: usize) -> usize {
    rows.saturating_mul(Codes::node_bytes(blocks(dim)) + 4 * (STRIDE + DEGREE) + 128)
}

impl Graph {
    /// The graph of those rows that have a code. `rows` are in ascending order of id. The caller is in its pool.
    ///
    /// The rows with the ids `late` join last. The edges of the others then hardly depend on them, so a walk that
    /// ignores them is like one in a graph that never had them.
    ///
    /// # Errors
    /// [`KernelError::Cancelled`], [`KernelError::OutOfMemory`].
    pub(crate) fn build(
        context: Context<'_>,
        metric: Metric,
        dim: usize,
        rows: &[(u64, &[f32])],
        late: &HashSet<u64>,
        seed: u64,
    ) -> Result<Self, KernelError> {
        let place = |(row, &(id, _)): (u32, _)| (late.contains(&id), mix(id ^ mix(seed)), row);
        let mut order = Vec::from_iter((0..).zip(rows).map(place));
        order.par_sort_unstable();
        let order: Vec<u32> = order.into_iter().map(|place| place.2).collect();
        let shuffled: Vec<&[f32]> = order.iter().map(|&row| rows[row as usize].1).collect();
        let coder = Coder::fit(metric, dim, &shuffled[..shuffled.len().min(SAMPLE)]);
        let (codes, nodes) = distinct_codes(context, &coder, &shuffled)?;

        let mut node_of_row = vec![None; rows.len()];
        order.into_iter().zip(nodes).for_each(|(row, node)| node_of_row[row as usize] = node);
        let (ids, node_of) =
            rows.iter().zip(node_of_row).filter_map(|(row, node)| Some((row.0, node?))).unzip();
        let edges = link(context, &codes)?;
        Ok(Self::new(coder, codes, edges, ids, node_of))
    }
}

/// The distinct codes in the order of the rows, and the one of each row.
fn distinct_codes(
    context: Context<'_>,
    coder: &Coder,
    rows: &[&[f32]],
) -> Result<(Codes, Vec<Option<u32>>), KernelError> {
    let dim = coder.centre.len();
    let blocks = blocks(coder.centre.len());
    let mut bytes = allocate::<ByteBlock>(rows.len() * blocks)?;
    let encode = |coded: &mut Coded, (row, out): (&&[f32], &mut [ByteBlock])| {
        (!context.cancellation.is_cancelled() && coder.encode(context.simd, row, coded)).then(|| {
            out.copy_from_slice(coded.code().bytes);
            coded.code().terms.step
        })
    };
    let steps: Vec<Option<f32>> =
        rows.par_iter().zip(bytes.par_chunks_mut(blocks)).map_init(|| Coded::new(dim), encode).collect();
    context.cancellation.check()?;

    let mut known = HashMap::with_capacity(rows.len());
    let mut firsts = Vec::new();
    let node = |(code, step): (_, Option<f32>)| {
        let step = step?;
        Some(*known.entry((code, step.to_bits())).or_insert_with(|| {
            firsts.push((code, step));
            firsts.len() as u32 - 1
        }))
    };
    let nodes = bytes.chunks(blocks).zip(steps).map(node).collect();
    drop(known);
    let steps: Vec<f32> = firsts.iter().map(|first| first.1).collect();
    if firsts.len() < rows.len() {
        let mut distinct = allocate(firsts.len() * blocks)?;
        distinct.chunks_mut(blocks).zip(firsts).for_each(|(out, first)| out.copy_from_slice(first.0));
        bytes = distinct;
    }
    Ok((Codes::new(blocks, bytes, &steps)?, nodes))
}

/// [`DEGREE`] edges for each node.
fn link(context: Context<'_>, codes: &Codes) -> Result<AlignedBuf<u32>, KernelError> {
    let level = context.simd.map(Level::narrowed);
    let cancellation = context.cancellation;
    let nodes = codes.len();
    let mut edges = allocate::<u32>(nodes * STRIDE)?;
    let mut finished = allocate::<u32>(nodes * DEGREE)?;
    let pruner = || Pruner { level, codes: codes.view(), candidates: Vec::new(), rivals: Vec::new() };
    cancellation.begin(nodes as u64);
    let mut linked = 1;
    while linked < nodes {
        let batch = (linked / BATCH_FRACTION + 1).min(nodes - linked);
        let (old, new) = edges[..(linked + batch) * STRIDE].split_at_mut(linked * STRIDE);
        let network = Network { level, codes: codes.view(), edges: old, stride: STRIDE };
        let join = |(walker, pruner): &mut (Walker, Pruner<'_>), (at, own): (usize, &mut [u32])| {
            if !cancellation.is_cancelled() {
                let node = (linked + at) as u32;
                walker.walk(network, codes.get(node), BEAM, &[]);
                std::mem::swap(&mut pruner.candidates, &mut walker.trail);
                pruner.choose(node, own);
                cancellation.advance(1);
            }
        };
        new.par_chunks_mut(STRIDE).enumerate().for_each_init(|| (Walker::default(), pruner()), join);
        cancellation.check()?;

        // Each new edge gets one back. A node takes those in ascending order, whichever thread it is on.
        let sources = (linked as u32..).zip(new.chunks(STRIDE));
        let mut back: Vec<(u32, u32)> =
            sources.flat_map(|(node, own)| used(node, own).iter().map(move |&end| (end, node))).collect();
        back.par_sort_unstable();
        let part = linked.div_ceil(TASK * rayon::current_num_threads()).max(TASK);
        old.par_chunks_mut(part * STRIDE).enumerate().for_each_init(pruner, |pruner, (at, edges)| {
            let [first, end] =
                [at, at + 1].map(|at| back.partition_point(|edge| (edge.0 as usize) < at * part));
            for &(node, end) in back[first..end].iter().take_while(|_| !cancellation.is_cancelled()) {
                let own = &mut edges[(node as usize - at * part) * STRIDE..][..STRIDE];
                let degree = used(node, own).len();
                own[degree] = end;
                if degree + 1 == STRIDE {
                    pruner.prune(node, own);
                }
            }
        });
        linked += batch;
    }
    let lists = edges.par_chunks_mut(STRIDE).zip(finished.par_chunks_mut(DEGREE)).enumerate();
    lists.for_each_init(pruner, |pruner, (node, (own, out))| {
        if used(node as u32, own).len() > DEGREE && !cancellation.is_cancelled() {
            pruner.prune(node as u32, own);
        }
        out.copy_from_slice(&own[..DEGREE]);
    });
    cancellation.check().map(|()| finished)
}

/// The edges of a node that lead to others.
fn used(node: u32, edges: &[u32]) -> &[u32] {
    &edges[..edges.iter().map(|&end| usize::from(end != node)).sum()]
}

/// Chooses edges that lead in different directions.
struct Pruner<'a> {
    level: Option<Level>,
    codes: CodesView<'a>,
    candidates: Vec<Key>,
    rivals: Vec<Rival>,
}

/// The chosen node that is nearest to a candidate, among the first `compared`.
#[derive(Clone, Copy)]
struct Rival {
    distance: f32,
    compared: usize,
}

impl Pruner<'_> {
    /// Leaves at most [`DEGREE`] of a node's edges.
    fn prune(&mut self, node: u32, edges: &mut [u32]) {
        self.candidates.clear();
        self.candidates.extend(used(node, edges).iter().map(|&end| Key::new(0.0, end)));
        self.choose(node, edges);
    }

    /// Replaces a node's edges by the nearest candidates, except those that are nearer to a chosen one than to the
    /// node.
    fn choose(&mut self, node: u32, edges: &mut [u32]) {
        let Self { level, codes, .. } = *self;
        let candidates = &mut self.candidates;
        let rivals = &mut self.rivals;
        let mut len = 0;
        rivals.clear();
        rivals.resize(candidates.len(), Rival { distance: f32::INFINITY, compared: 0 });
        compiled_for(
            level,
            #[inline(always)]
            || {
                codes.measure(level, codes.get(node), candidates);
                candidates.sort_unstable();
                // The first pass has no slack, or else near copies would take all edges.
                for slack in [1.0, SLACK] {
                    for (candidate, rival) in candidates.iter().zip(&mut *rivals) {
                        let limit = candidate.distance() / slack;
                        let code = codes.get(candidate.node());
                        while rival.compared < len && rival.distance > limit {
                            for distance in codes.distances(level, code, four(&edges[..len], rival.compared))
                            {
                                rival.distance =
                                    if distance < rival.distance { distance } else { rival.distance };
                            }
                            rival.compared = len.min(rival.compared + 4);
                        }
                        if rival.distance > limit {
                            (edges[len], rival.distance) = (candidate.node(), 0.0);
                            len += 1;
                            if len == DEGREE {
                                return;
                            }
                        }
                    }
                }
            },
        );
        edges[len..].fill(node);
    }
}
