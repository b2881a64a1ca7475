//! A proximity graph for approximate search that is the same on every machine.
//!
//! # Building
//! 1. The [`coder`] quantises each row. Rows with equal [`codes`], of eight and of four bits, are one node.
//! 2. [`build`] links the nodes in the order of a hash, with the edges that [`prune`] chooses. Each finds its
//!    candidates in the [`leaves`] of a partition, or by a walk.
//! 3. [`recall`] is measured against exact search for beams of several widths. It chooses the beam of later searches.
//!
//! A [`change`] derives the graph of other rows from this one.
//!
//! # Searching
//! 1. A beam search [walks](walk) the graph by the four-bit codes. It is widened while it ends in one of the [`crowds`].
//! 2. [`search`] reranks the beam by the int8 codes, as far as it lies within their [`margins`].
//! 3. The caller gives the remaining rows their exact scores.
//!
//! # Dot products
//! A graph for the dot product is both linked and walked by it, as in ip-NSW (Morozov and Babenko, NeurIPS 2018). Its
//! edges lead to the long rows, which are the answers; edges that are chosen by distance lead away from them. The
//! *distance* of two vectors is then the reciprocal of their dot product, so all that ranks or prunes stays the same.
//!
//! If the rows share a direction, all edges would lead to those that are longest in it. Subtracting one vector from all
//! rows changes no ranking, so the rows of such a graph are [centred](Centring), and its queries are not.
//!
//! # Determinism
//! The codes define the answers, so all that is computed here is frozen with the file format. It consists of integer
//! sums and of single IEEE operations in a fixed order, and ties go to the lower node. Nothing may be fused or
//! reordered. [`stored`] has the arrays that a file holds.
//!
//! A [`mapped`] graph gives the same answers, and [`checks`] each node that a walk reaches.

mod array;
mod build;
mod change;
mod checks;
mod coder;
mod codes;
mod crowds;
mod leaves;
mod mapped;
mod margins;
mod prune;
mod recall;
mod search;
mod stored;
mod walk;

use std::sync::Mutex;

use self::array::Array;
pub(crate) use self::build::{BuildOptions, Linking, MAX_DIM, MAX_ROWS, building_bytes};
pub(crate) use self::checks::NodeArray;
pub(crate) use self::coder::Centring;
use self::coder::{CodeBuffer, NodeCoder};
use self::codes::NodeCodes;
use self::crowds::CrowdSpread;
pub(crate) use self::leaves::suits_leaves;
pub(crate) use self::mapped::{MappedArrays, TABLES};
pub(crate) use self::recall::{BeamRecall, KnownAnswer, widest_beam};
pub(crate) use self::search::BeamOptions;
pub(crate) use self::stored::{GraphArrays, GraphCounts};
use self::walk::{GraphView, Walker};
use crate::kmeans::Clusters;
use crate::platform::aligned::AlignedBuf;
use crate::platform::isa::Level;
use crate::types::{Metric, StoredRow};

/// The most edges of a node: a multiple of 16, as a walk reads them.
const DEGREE: usize = 32;

/// The graph of some rows, which are its *members*. They are numbered in ascending order of id.
pub(crate) struct Graph {
    coder: NodeCoder,
    codes: NodeCodes,
    /// [`DEGREE`] for each node. Unused ones lead to the node itself.
    edges: Array<u32>,
    /// The id and the node of each member.
    ids: Array<u64>,
    node_of: Array<u32>,
    /// The members in the order of their nodes, and where those of each node start and the last ones end.
    members: Array<u32>,
    member_starts: Array<u32>,
    crowd_spread: CrowdSpread,
    /// Scratch memory of searches that have ended.
    idle: Mutex<Vec<(Walker, CodeBuffer)>>,
}

impl Graph {
    fn new(coder: NodeCoder, codes: NodeCodes, edges: AlignedBuf<u32>, ids: &[u64], node_of: &[u32]) -> Self {
        let (starts, members) = Clusters::group(node_of, codes.len()).into_parts();
        Self {
            coder,
            codes,
            edges: edges.into(),
            ids: Array::copy(ids),
            node_of: Array::copy(node_of),
            members: Array::copy(&members),
            member_starts: Array::copy(&Vec::from_iter(starts.into_iter().map(|start| start as u32))),
            crowd_spread: CrowdSpread::default(),
            idle: Mutex::default(),
        }
    }

    fn view(&self, level: Option<Level>) -> GraphView<'_> {
        let level = level.map(Level::narrowed);
        GraphView { level, codes: self.codes.view(), edges: &self.edges, stride: DEGREE }
    }

    pub(crate) const fn metric(&self) -> Metric {
        self.coder.metric
    }

    pub(crate) fn dim(&self) -> usize {
        self.coder.centre.len()
    }

    /// What is subtracted from the rows of a graph for the dot product, if anything is.
    pub(crate) fn centre_of_rows(&self) -> Option<&[f32]> {
        let centre = &self.coder.centre;
        (self.metric() == Metric::Dot && centre.iter().any(|&x| x != 0.0)).then_some(centre)
    }

    /// The id of each member.
    pub(crate) fn ids(&self) -> &[u64] {
        &self.ids
    }

    #[inline]
    pub(crate) fn members_of(&self, node: u32) -> &[u32] {
        let starts = &self.member_starts[node as usize..][..2];
        &self.members[starts[0] as usize..starts[1] as usize]
    }

    fn node_of_id(&self, id: u64) -> Option<u32> {
        self.ids.binary_search(&id).ok().map(|member| self.node_of[member])
    }

    /// A test of whether an id is no member's, for ids that ascend.
    pub(crate) fn lacks_ascending_ids(&self) -> impl FnMut(u64) -> bool {
        let mut rest = &self.ids[..];
        move |id| {
            if rest.first().is_some_and(|&first| first < id) {
                rest = &rest[rest.partition_point(|&other| other < id)..];
            }
            let is_member = rest.first() == Some(&id);
            rest = &rest[usize::from(is_member)..];
            !is_member
        }
    }

    /// A test of whether the graph stands for a row: its id is a member's, and it has that member's code.
    pub(crate) fn covers(&self) -> impl FnMut(u64, StoredRow<'_>) -> bool {
        let mut coded = CodeBuffer::new(self.dim());
        let mut scratch = Vec::new();
        move |id, row| {
            self.node_of_id(id).is_some_and(|node| {
                self.coder.encode(None, row.values_in(&mut scratch), &mut coded)
                    && coded.code() == self.codes.get(node)
            })
        }
    }

    /// Bytes in memory, or mapped.
    pub(crate) fn bytes(&self) -> usize {
        /// The edges of a node, and where its members start.
        const NODE_BYTES: usize = 4 * DEGREE + 4;
        /// The id and the node of a member, and its entry among that node's members.
        const MEMBER_BYTES: usize = 8 + 4 + 4;
        self.codes.bytes() + self.codes.len() * NODE_BYTES + self.ids.len() * MEMBER_BYTES
    }
}

impl std::fmt::Debug for Graph {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Graph({} rows in {} nodes)", self.ids.len(), self.codes.len())
    }
}
