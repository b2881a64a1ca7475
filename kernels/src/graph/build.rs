//! Builds the graph. Rows join in batches, and each sees only the graph from before its batch, so neither the number of
//! threads nor their timing changes an edge. That is the idea of ParlayANN (Manohar et al., PPoPP 2024).

use std::collections::HashSet;

use rayon::prelude::*;

use super::array::allocate;
use super::coder::{Centring, CodeBuffer, NodeCoder, blocks};
use super::codes::NodeCodes;
use super::leaves;
use super::prune::{Pruner, used_edges};
use super::walk::{GraphView, Walker};
use super::{DEGREE, Graph};
use crate::planner::Context;
use crate::platform::aligned::AlignedBuf;
use crate::simd::byte_dots::ByteBlock;
use crate::types::helpers::seed::mix;
use crate::types::{Cancellation, EqualRows, KernelError, Metric, RowHash, StoredRow};

/// With more, a product of two codes could overflow.
pub(crate) const MAX_DIM: usize = 1 << 16;
/// A [`NodeKey`](super::codes::NodeKey) has 31 bits for the node.
pub(crate) const MAX_ROWS: usize = (1 << 31) - 1;

/// The edges of a node may pile up to this many before they are pruned.
pub(super) const STRIDE: usize = DEGREE + 16;
/// The beam with which a new node looks for its neighbours.
const BEAM: usize = 160;
/// A batch adds this fraction to the nodes that have joined.
const BATCH_FRACTION: usize = 50;
/// Rows from which the coder takes its centre.
const SAMPLE: usize = 1_024;
/// Rows or nodes of one task.
const TASK: usize = 16;
/// An allowance for all that building needs for a row besides its codes and edges.
const BOOKKEEPING_BYTES: usize = 128;

/// How a new node finds the candidates for its edges.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Linking {
    /// It walks the graph of the earlier nodes.
    Insertion,
    /// It is offered near nodes in [`leaves`]. The caller has asked [`suits_leaves`](leaves::suits_leaves).
    Leaves,
}

/// What decides a graph besides its rows.
#[derive(Clone, Copy)]
pub(crate) struct BuildOptions {
    pub(crate) metric: Metric,
    pub(crate) centring: Centring,
    pub(crate) linking: Linking,
    pub(crate) seed: u64,
}

/// The most memory that building takes, beside the rows.
pub(crate) const fn building_bytes(rows: usize, dim: usize, linking: Linking) -> usize {
    let codes = NodeCodes::node_bytes(blocks(dim));
    let while_linking = match linking {
        Linking::Insertion => 4 * (STRIDE + DEGREE),
        Linking::Leaves => codes + leaves::NODE_BYTES,
    };
    rows.saturating_mul(codes + while_linking + BOOKKEEPING_BYTES)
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
        BuildOptions { metric, centring, linking, seed }: BuildOptions,
        dim: usize,
        rows: &[(u64, StoredRow<'_>)],
        late: &HashSet<u64>,
    ) -> Result<Self, KernelError> {
        let sort_key = |(row, &(id, _)): (u32, _)| (late.contains(&id), mix(id ^ mix(seed)), row);
        let mut order = Vec::from_iter((0..).zip(rows).map(sort_key));
        order.par_sort_unstable();
        let early_rows = order.partition_point(|&(is_late, ..)| !is_late);
        let order: Vec<u32> = order.into_iter().map(|(_, _, row)| row).collect();
        let shuffled = Vec::from_iter(order.iter().map(|&row| rows[row as usize].1));

        let coder = NodeCoder::fit(metric, centring, dim, &shuffled[..shuffled.len().min(SAMPLE)]);
        let (codes, mut nodes) = distinct_codes(context, &coder, &shuffled)?;
        drop(shuffled);

        let early_nodes = nodes[..early_rows].iter().flatten().max().map_or(0, |&last| last as usize + 1);
        let (codes, edges) = if linking == Linking::Leaves && early_nodes >= leaves::MIN_NODES {
            let linked = leaves::link_by_leaves(context, codes, early_nodes, seed)?;
            for node in nodes.iter_mut().flatten() {
                *node = linked.numbers[*node as usize];
            }
            let edges = link(context, &linked.codes, linked.edges, early_nodes)?;
            (linked.codes, edges)
        } else {
            let edges = link(context, &codes, allocate(codes.len() * STRIDE)?, 0)?;
            (codes, edges)
        };

        let mut node_of_row = vec![None; rows.len()];
        for (row, node) in order.into_iter().zip(nodes) {
            node_of_row[row as usize] = node;
        }
        let (ids, node_of): (Vec<u64>, Vec<u32>) =
            rows.iter().zip(node_of_row).filter_map(|(&(id, _), node)| node.map(|node| (id, node))).unzip();
        Ok(Self::new(coder, codes, edges, &ids, &node_of))
    }
}

/// The distinct codes in the order of the rows, and the one of each row.
pub(super) fn distinct_codes(
    context: Context<'_>,
    coder: &NodeCoder,
    rows: &[StoredRow<'_>],
) -> Result<(NodeCodes, Vec<Option<u32>>), KernelError> {
    let dim = coder.centre.len();
    let blocks = blocks(dim);
    let mut bytes = allocate::<ByteBlock>(rows.len() * blocks)?;
    let encode = |(coded, scratch): &mut (CodeBuffer, Vec<f32>),
                  (row, out): (&StoredRow<'_>, &mut [ByteBlock])| {
        if context.cancellation.is_cancelled() || !coder.encode(context.simd, row.values_in(scratch), coded) {
            return None;
        }
        out.copy_from_slice(coded.code().bytes);
        Some(coded.code().terms.step)
    };
    let buffers = || (CodeBuffer::new(dim), Vec::new());
    let steps: Vec<Option<f32>> =
        rows.par_iter().zip(bytes.par_chunks_mut(blocks)).map_init(buffers, encode).collect();
    context.cancellation.check()?;

    let code = |row: usize| &bytes[row * blocks..][..blocks];
    let hash = |row| RowHash::default().bytes(bytemuck::cast_slice(code(row))).floats(steps[row].as_slice());
    let are_equal =
        |a: usize, b: usize| steps[a].map(f32::to_bits) == steps[b].map(f32::to_bits) && code(a) == code(b);
    let equal =
        EqualRows::by(rows.len(), hash, are_equal, rayon::current_num_threads(), context.cancellation)?;

    let mut firsts = Vec::new();
    let mut nodes = vec![None; rows.len()];
    for (row, &step) in steps.iter().enumerate() {
        let first = equal.first(row) as usize;
        if first < row {
            nodes[row] = nodes[first];
        } else if let Some(step) = step {
            nodes[row] = Some(firsts.len() as u32);
            firsts.push((code(row), step));
        }
    }
    drop(equal);

    let steps: Vec<f32> = firsts.iter().map(|&(_, step)| step).collect();
    if firsts.len() < rows.len() {
        let mut distinct = allocate(firsts.len() * blocks)?;
        for (out, (code, _)) in distinct.chunks_mut(blocks).zip(firsts) {
            out.copy_from_slice(code);
        }
        bytes = distinct;
    }
    Ok((NodeCodes::new(coder.metric, blocks, bytes, &steps)?, nodes))
}

/// [`DEGREE`] edges for each node, given space for [`STRIDE`] in which the first `known` nodes have theirs.
pub(super) fn link(
    context: Context<'_>,
    codes: &NodeCodes,
    mut edges: AlignedBuf<u32>,
    known: usize,
) -> Result<AlignedBuf<u32>, KernelError> {
    let level = context.simd;
    let cancellation = context.cancellation;
    let nodes = codes.len();
    let mut finished = allocate::<u32>(nodes * DEGREE)?;
    let pruner = || Pruner::new(level, codes.view());

    cancellation.begin((nodes - known) as u64);
    let mut linked = known.max(1);
    while linked < nodes {
        // The nodes of a batch do not see each other, and the new ones may all be of one topic.
        let batch = ((linked - known) / BATCH_FRACTION + 1).min(nodes - linked);
        let (old, new) = edges[..(linked + batch) * STRIDE].split_at_mut(linked * STRIDE);
        let view = GraphView { level, codes: codes.view(), edges: old, stride: STRIDE };
        let join = |(walker, pruner): &mut (Walker, Pruner<'_>), (at, own): (usize, &mut [u32])| {
            if !cancellation.is_cancelled() {
                let node = (linked + at) as u32;
                walker.walk(view, codes.get(node), BEAM, &[]);
                std::mem::swap(&mut pruner.candidates, &mut walker.expanded);
                pruner.choose(node, own);
                cancellation.advance(1);
            }
        };
        new.par_chunks_mut(STRIDE).enumerate().for_each_init(|| (Walker::default(), pruner()), join);
        cancellation.check()?;

        add_reverse_edges(old, new, pruner, cancellation);
        linked += batch;
    }

    // Prune the edges that have piled up, and drop the spare slots.
    let lists = edges.par_chunks_mut(STRIDE).zip(finished.par_chunks_mut(DEGREE)).enumerate();
    lists.for_each_init(pruner, |pruner, (node, (own, out))| {
        if used_edges(node as u32, own).len() > DEGREE && !cancellation.is_cancelled() {
            pruner.prune(node as u32, own);
        }
        out.copy_from_slice(&own[..DEGREE]);
    });
    cancellation.check()?;
    Ok(finished)
}

/// Gives each edge of the `new` nodes one back from the `old` node at its end. A node takes those in ascending order,
/// whichever thread it is on.
fn add_reverse_edges<'a>(
    old: &mut [u32],
    new: &[u32],
    pruner: impl Fn() -> Pruner<'a> + Send + Sync,
    cancellation: &Cancellation,
) {
    let linked = old.len() / STRIDE;
    let sources = (linked as u32..).zip(new.chunks(STRIDE));
    let mut back: Vec<(u32, u32)> =
        sources.flat_map(|(node, own)| used_edges(node, own).iter().map(move |&end| (end, node))).collect();
    back.par_sort_unstable();
    let edges_before = |node: usize| back.partition_point(|&(start, _)| (start as usize) < node);

    let task_nodes = linked.div_ceil(TASK * rayon::current_num_threads()).max(TASK);
    old.par_chunks_mut(task_nodes * STRIDE).enumerate().for_each_init(pruner, |pruner, (task, edges)| {
        let first = task * task_nodes;
        for &(node, end) in &back[edges_before(first)..edges_before(first + task_nodes)] {
            if cancellation.is_cancelled() {
                break;
            }
            let own = &mut edges[(node as usize - first) * STRIDE..][..STRIDE];
            let degree = used_edges(node, own).len();
            own[degree] = end;
            if degree + 1 == STRIDE {
                pruner.prune(node, own);
            }
        }
    });
}
