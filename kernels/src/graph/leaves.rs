//! Links nodes without walking the graph, which multiplies small blocks instead of reading scattered codes.
//!
//! 1. In the leaves of a partition, the nodes get [offers](crate::approximate::edge_offers). They also get new numbers,
//!    so that near ones lie together in memory.
//! 2. Each node [prunes](super::prune) its offers.
//! 3. It takes an edge back for each one that leads to it, and prunes again if these are too many.

use rayon::prelude::*;

use super::DEGREE;
use super::array::allocate;
use super::build::STRIDE;
use super::codes::{NodeCodes, NodeKey};
use super::prune::{Pruner, used_edges};
use super::walk::entry_count;
use crate::approximate::edge_offers::EdgeOffers;
use crate::coding::canonical;
use crate::planner::Context;
use crate::platform::aligned::AlignedBuf;
use crate::simd::byte_dots::ByteBlock;
use crate::types::helpers::groups::Groups;
use crate::types::{ByteView, Int8Mode, Int8Scale, KernelError, Metric};

/// Fewer nodes are inserted, which takes hardly longer.
pub(super) const MIN_NODES: usize = 2_048;
/// The edges of more nodes could not be counted in 32 bits.
const MAX_NODES: usize = u32::MAX as usize / DEGREE;
/// The memory that a node needs besides two copies of its codes.
pub(super) const NODE_BYTES: usize = EdgeOffers::POINT_BYTES + 4 * STRIDE;
/// The share of the progress for the offers, and of what is left for each round of pruning.
const OFFERS_SHARE: f64 = 0.6;
const PRUNING_SHARE: f64 = 0.7;
/// Nodes of one task.
const TASK_NODES: usize = 256;

/// Whether a graph can be linked in leaves, and gains by it.
pub(crate) const fn suits_leaves(metric: Metric, rows: usize, dim: usize) -> bool {
    // By dot product, edges among near nodes need three times the beam for the same recall.
    !matches!(metric, Metric::Dot) && dim <= canonical::MAX_DIM && rows >= MIN_NODES && rows <= MAX_NODES
}

/// Nodes under their new numbers.
pub(super) struct Linked {
    /// The new number of each node.
    pub(super) numbers: Vec<u32>,
    pub(super) codes: NodeCodes,
    /// [`STRIDE`] for each node.
    pub(super) edges: AlignedBuf<u32>,
}

/// Links so many of the first nodes. The entries and the later nodes keep their numbers.
pub(super) fn link_by_leaves(
    context: Context<'_>,
    codes: NodeCodes,
    linked: usize,
    seed: u64,
) -> Result<Linked, KernelError> {
    let offers = offers_among(context, &codes, linked, seed)?;
    let order = Vec::from_iter(offers.order.iter().copied().chain(linked as u32..codes.len() as u32));
    let mut numbers = vec![0; order.len()];
    for (number, &node) in (0..).zip(&order) {
        numbers[node as usize] = number;
    }
    let sorted = NodeCodes::gather([&codes, &codes], &order)?;
    drop(codes);

    let mut edges = allocate::<u32>(sorted.len() * STRIDE)?;
    let own_edges = &mut edges[..linked * STRIDE];
    update_each(context, &sorted, own_edges, |pruner, node, own| {
        pruner.candidates.clear();
        pruner.candidates.extend(offers.of(node).map(|other| NodeKey::new(0.0, other)));
        pruner.choose(node, own);
    })?;
    drop(offers);

    add_reverse_edges(context, &sorted, own_edges)?;
    Ok(Linked { numbers, codes: sorted, edges })
}

fn offers_among(
    context: Context<'_>,
    codes: &NodeCodes,
    nodes: usize,
    seed: u64,
) -> Result<EdgeOffers, KernelError> {
    let bytes = codes.bytes[..nodes * codes.blocks].as_flattened();
    let scales =
        Vec::from_iter(codes.terms[..nodes].iter().map(|terms| Int8Scale { scale: terms.step, offset: 0.0 }));
    let dim = codes.blocks * size_of::<ByteBlock>();
    let points = ByteView::quantized(Int8Mode::Symmetric, dim, bytes, &scales)?;

    let cancellation = &context.cancellation.part(OFFERS_SHARE);
    EdgeOffers::collect(Context { cancellation, ..context }, points.into(), entry_count(codes.len()), seed)
}

fn add_reverse_edges(context: Context<'_>, codes: &NodeCodes, edges: &mut [u32]) -> Result<(), KernelError> {
    let lists = (0..).zip(edges.chunks(STRIDE));
    let reversed = lists.flat_map(|(node, own)| used_edges(node, own).iter().map(move |&end| (end, node)));
    let sources = Groups::new(edges.len() / STRIDE, reversed);

    update_each(context, codes, edges, |pruner, node, own| {
        let known = used_edges(node, own);
        let new = sources.members(node as usize).iter().filter(|source| !known.contains(source));
        pruner.candidates.clear();
        pruner.candidates.extend(known.iter().chain(new).map(|&end| NodeKey::new(0.0, end)));

        if pruner.candidates.len() > DEGREE {
            pruner.choose(node, own);
        } else {
            for (edge, candidate) in own.iter_mut().zip(&pruner.candidates) {
                *edge = candidate.node();
            }
        }
    })
}

/// Updates the edges of each node, on all threads.
fn update_each(
    context: Context<'_>,
    codes: &NodeCodes,
    edges: &mut [u32],
    update: impl Fn(&mut Pruner<'_>, u32, &mut [u32]) + Sync,
) -> Result<(), KernelError> {
    let cancellation = context.cancellation.part(PRUNING_SHARE);
    cancellation.begin(edges.len().div_ceil(TASK_NODES * STRIDE) as u64);

    let run_task = |pruner: &mut Pruner<'_>, (task, edges): (usize, &mut [u32])| {
        if !cancellation.is_cancelled() {
            for (node, own) in ((task * TASK_NODES) as u32..).zip(edges.chunks_mut(STRIDE)) {
                update(pruner, node, own);
            }
            cancellation.advance(1);
        }
    };
    let tasks = edges.par_chunks_mut(TASK_NODES * STRIDE).enumerate();
    tasks.for_each_init(|| Pruner::new(context.simd, codes.view()), run_task);
    cancellation.check()
}
