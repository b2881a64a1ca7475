//! Builds the tree: each box is cut across its longest side, near the median.
//!
//! Equal coordinates stay on one side of a cut, so all copies of a point end in one leaf, however many they are.

use super::{MAX_DIM, Point, point};
use crate::types::{Cancellation, RowMask, SearchRows};

/// The most rows of a leaf, unless they are all equal.
pub(super) const LEAF: usize = 32;
/// Fewer rows are not worth a second thread.
const PARALLEL_ROWS: usize = 8_192;
/// Queries in a box of so few rows read mostly the same leaves.
const PLACE_ROWS: u32 = 64;
/// Queries that are placed at once.
pub(super) const TOGETHER: usize = 8;

#[derive(Debug)]
pub(crate) struct Tree {
    pub(super) root: Node,
    /// The most cuts above a leaf.
    pub(super) depth: usize,
    /// The coordinates by axis, at least two, in the order of the leaves. [`LEAF`] zeros follow them and the rows, so
    /// that whole vectors can be read.
    pub(super) columns: Vec<Vec<f32>>,
    /// The row at each position. It ascends within a leaf of more than [`LEAF`] rows.
    pub(super) rows: Vec<u32>,
}

/// The least box around the rows at positions `start..start + len`.
#[derive(Debug)]
pub(super) struct Node {
    pub(super) low: Point,
    pub(super) high: Point,
    pub(super) start: u32,
    pub(super) len: u32,
    pub(super) split: Option<Box<Split>>,
}

#[derive(Debug)]
#[repr(C)] // what a descent reads comes first
pub(super) struct Split {
    pub(super) axis: usize,
    /// Seen from each half, where the other one begins.
    pub(super) edges: [f32; 2],
    /// The lower first.
    pub(super) halves: [Node; 2],
}

#[derive(Clone, Copy)]
struct Entry {
    point: Point,
    row: u32,
}

impl Tree {
    /// The tree of all rows, or those of a mask. `None` if the call is cancelled.
    pub(crate) fn new(
        rows: SearchRows<'_>,
        only: Option<&RowMask>,
        cancellation: &Cancellation,
    ) -> Option<Self> {
        let allowed = (0..rows.rows()).filter(|&row| only.is_none_or(|mask| mask.allows(row)));
        let mut entries = Vec::with_capacity(if only.is_none() { rows.rows() } else { 0 });
        entries.extend(allowed.map(|row| Entry { point: point(rows, row), row: row as u32 }));
        let root = Node::new(&mut entries, 0, cancellation);
        let column = |axis: usize| entries.iter().map(|entry| entry.point[axis]).chain([0.0; LEAF]).collect();
        (!cancellation.is_cancelled()).then(|| Self {
            depth: root.depth(),
            root,
            columns: (0..rows.dim().max(2)).map(column).collect(),
            rows: entries.iter().map(|entry| entry.row).chain([0; LEAF]).collect(),
        })
    }

    /// For each point a position near which it would lie. They descend side by side, so that their reads overlap.
    pub(super) fn places(&self, points: &[Point; TOGETHER]) -> [u32; TOGETHER] {
        let mut nodes = [&self.root; TOGETHER];
        for _ in 0..(self.root.len / PLACE_ROWS).checked_ilog2().map_or(0, |levels| levels + 1) {
            for (node, point) in nodes.iter_mut().zip(points) {
                if let Some(split) = &node.split {
                    *node = &split.halves[split.side_of(point)];
                }
            }
        }
        nodes.map(|node| node.start)
    }

    pub(crate) fn bytes(&self) -> usize {
        size_of_val(&self.rows[..]) * (1 + self.columns.len()) + self.root.splits() * size_of::<Split>()
    }
}

impl Split {
    /// The half on whose side of the cut a point lies.
    #[inline(always)]
    pub(super) fn side_of(&self, point: &Point) -> usize {
        usize::from(point[self.axis % MAX_DIM] >= self.edges[0])
    }
}

impl Node {
    fn new(entries: &mut [Entry], start: usize, cancellation: &Cancellation) -> Self {
        let (mut low, mut high) = ([f32::INFINITY; MAX_DIM], [f32::NEG_INFINITY; MAX_DIM]);
        for Entry { point, .. } in &*entries {
            for axis in 0..MAX_DIM {
                // Not `min` and `max`, whose care for NaN takes further instructions.
                low[axis] = if low[axis] < point[axis] { low[axis] } else { point[axis] };
                high[axis] = if high[axis] > point[axis] { high[axis] } else { point[axis] };
            }
        }
        let mut node = Self { low, high, start: start as u32, len: entries.len() as u32, split: None };
        if entries.len() <= LEAF || cancellation.is_cancelled() {
            return node;
        }
        if low == high {
            entries.sort_unstable_by_key(|entry| entry.row);
            return node;
        }
        let side = |axis: usize| f64::from(high[axis]) - f64::from(low[axis]);
        let axis = (1..MAX_DIM).fold(0, |best, axis| if side(axis) > side(best) { axis } else { best });
        let (is_large, at) = (entries.len() >= PARALLEL_ROWS, cut(entries, axis));
        let (lower, upper) = entries.split_at_mut(at);
        let (mut lower, mut upper) =
            (|| Self::new(lower, start, cancellation), || Self::new(upper, start + at, cancellation));
        let halves = if is_large { rayon::join(lower, upper) } else { (lower(), upper()) };
        node.split = Some(Box::new(Split {
            axis,
            edges: [halves.1.low[axis], halves.0.high[axis]],
            halves: halves.into(),
        }));
        node
    }

    fn depth(&self) -> usize {
        self.split.as_ref().map_or(0, |split| 1 + split.halves[0].depth().max(split.halves[1].depth()))
    }

    fn splits(&self) -> usize {
        self.split.as_ref().map_or(0, |split| 1 + split.halves.iter().map(Self::splits).sum::<usize>())
    }
}

/// Moves the lower coordinates to the front and counts them: some, but not all. They must not all be equal.
///
/// A side keeps more than seven eighths only if most rows share the median. Two such cuts leave those alone, and end
/// the cuts on this axis. So the depth is logarithmic for any input.
fn cut(entries: &mut [Entry], axis: usize) -> usize {
    let len = entries.len();
    let mut sample: [f32; 9] = std::array::from_fn(|i| entries[len / 9 * i + len / 18].point[axis]);
    let guess = *sample.select_nth_unstable_by(4, f32::total_cmp).1;
    let at = partition(entries, axis, guess);
    if at.min(len - at) >= len / 8 {
        return at;
    }
    let by_axis = |a: &Entry, b: &Entry| a.point[axis].total_cmp(&b.point[axis]);
    let median = entries.select_nth_unstable_by(len / 2, by_axis).1.point[axis];
    let below = partition(entries, axis, median);
    let through = below + partition(&mut entries[below..], axis, median.next_up());
    if below >= len - through { below } else { through }
}

/// Moves the coordinates below `limit` to the front and counts them, without a branch on their values.
fn partition(entries: &mut [Entry], axis: usize, limit: f32) -> usize {
    let mut below = 0;
    for at in 0..entries.len() {
        let is_below = entries[at].point[axis] < limit;
        entries.swap(below, at);
        below += usize::from(is_below);
    }
    below
}
