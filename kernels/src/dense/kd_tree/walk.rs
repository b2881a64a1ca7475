//! One query's walk through the tree, nearer boxes first.
//!
//! # The bound
//! A squared distance is summed as [`Refiner`] sums it: in f64, in ascending dimension. With u = 2⁻⁵³, the rounding of
//! a difference moves its square by a relative 2u, squaring by u, and at most three additions by u each; nothing
//! overflows or underflows. So a sum is within 6u of the truth, to first order, and a row that is truly no farther than
//! another has a sum of at most 1 + 12u times the other's. [`MARGIN`] is 1 + 14u: one u for multiplying by it, one for
//! higher orders. The square of a threshold is within 3u, so the same margin serves. If it underflows, it still lies
//! below every sum but 0.
//!
//! A box needs no margin. Its sum takes the same steps from its nearest point, whose differences are no larger than
//! those of any row in it, and rounding is monotonic. The same holds for one term of that sum.

use super::build::{LEAF, Node, Tree};
use super::{MAX_DIM, Point};
use crate::exact::Refiner;
use crate::platform::isa::{Level, compiled_for};
use crate::simd::short_sort::{SHORT, ShortSort};
use crate::simd::vectors::Points;
use crate::types::{Goal, Metric, Neighbor, ScoredPair, SearchRows, SearchStats};

const MARGIN: f64 = 1.0 + 7.0 * f64::EPSILON;
/// Up to this `k`, the least sums are kept in order; beyond it they are selected now and then.
const FEW: usize = 32;

/// The state of a walk, reused from query to query.
pub(super) struct Walk<'a> {
    level: Option<Level>,
    tree: &'a Tree,
    rows: SearchRows<'a>,
    goal: Goal,
    /// The square of the threshold: infinite without one, negative for a negative one.
    radius: f64,
    /// No wanted row has a greater sum.
    reach: f64,
    /// Lower rows are not wanted.
    first: u32,
    /// The `k` least sums in ascending order behind zeros, if `k` is at most [`FEW`].
    least: [f64; FEW],
    /// The stack of boxes still to visit, each with a lower bound on its squared distance.
    waiting: Vec<(&'a Node, f64)>,
    prune_at: usize,
    /// Rows that were within reach, with their sums as scores.
    found: Vec<Neighbor>,
    sorter: ShortSort,
    pub(super) stats: SearchStats,
}

impl<'a> Walk<'a> {
    /// The tree is of these rows. The goal's `k` is not 0.
    pub(super) fn new(level: Option<Level>, tree: &'a Tree, rows: SearchRows<'a>, goal: Goal) -> Self {
        let radius = match goal.threshold.map(|threshold| threshold.clamped()) {
            None => f64::INFINITY,
            Some(t) if t < 0.0 => -1.0,
            Some(t) => t * t,
        };
        let (least, waiting) = ([0.0; FEW], vec![(&tree.root, 0.0); tree.depth + 1]);
        let (found, sorter, stats) = Default::default();
        Self {
            level,
            tree,
            rows,
            goal,
            radius,
            reach: 0.0,
            first: 0,
            least,
            waiting,
            prune_at: 0,
            found,
            sorter,
            stats,
        }
    }

    /// The wanted rows, nearest first, ties by the lower row.
    pub(super) fn nearest(&mut self, query: &Point) -> Vec<Neighbor> {
        self.collect(query, 0);
        // Sums are not negative, so their bits are in the same order.
        self.found.sort_unstable_by_key(|near| near.score.to_bits());
        let is_in_order = self.found.is_sorted_by(|a, b| a.score * MARGIN < b.score);
        if is_in_order && self.is_inside() {
            self.roots().take(self.goal.k.unwrap_or(usize::MAX)).collect()
        } else {
            self.refine(query)
        }
    }

    /// Appends the pairs of a query, the row `left`, with the rows from `first` on that are within the threshold, in
    /// ascending order. The goal has no `k`.
    pub(super) fn within(&mut self, query: &Point, (left, first): (u32, u32), pairs: &mut Vec<ScoredPair>) {
        self.collect(query, first);
        let pair = |near: Neighbor| ScoredPair { left, right: near.row, score: near.score };
        if !self.is_inside() {
            let mut found = self.refine(query);
            found.sort_unstable_by_key(|near| near.row);
            return pairs.extend(found.into_iter().map(pair));
        }
        if self.found.len() <= SHORT {
            self.sorter.sort(self.level, &mut self.found, |_, near| near.row.cast_signed() ^ i32::MIN);
        } else {
            self.found.sort_unstable_by_key(|near| near.row);
        }
        pairs.extend(self.roots().map(pair));
    }

    /// Whether all rows found are certainly within the threshold.
    fn is_inside(&self) -> bool {
        self.found.iter().all(|near| near.score * MARGIN < self.radius)
    }

    fn roots(&self) -> impl Iterator<Item = Neighbor> {
        self.found.iter().map(|near| Neighbor { row: near.row, score: near.score.sqrt() })
    }

    /// Decides what the sums leave open.
    fn refine(&mut self, query: &Point) -> Vec<Neighbor> {
        let refiner = Refiner::new(Metric::L2, self.rows, &query[..self.rows.dim()]);
        let candidates = self.found.iter().map(|near| refiner.scored(near.row, near.score, 0.0));
        let nearest = refiner.nearest(candidates.collect(), self.goal);
        self.stats.exact += refiner.exact_rows();
        nearest
    }

    /// Finds rows that include the wanted ones.
    fn collect(&mut self, query: &Point, first: u32) {
        (self.first, self.reach) = (first, self.radius * MARGIN);
        self.prune_at = self.goal.k.filter(|&k| k > FEW).unwrap_or(usize::MAX);
        if let Some(k) = self.goal.k.filter(|&k| k <= FEW) {
            self.least[FEW - k..].fill(f64::INFINITY);
        }
        self.found.clear();
        let [x, y, z, w] = query.map(f64::from);
        compiled_for(
            self.level,
            #[inline(always)]
            || match self.rows.dim() {
                1 | 2 => self.visit(query, &[x, y]),
                3 => self.visit(query, &[x, y, z]),
                _ => self.visit(query, &[x, y, z, w]),
            },
        );
        if self.goal.k.is_some() {
            self.prune();
        }
        self.stats.scored += self.found.len() as u64;
    }

    #[inline(always)]
    fn visit<const D: usize>(&mut self, point: &Point, query: &[f64; D]) {
        // One coordinate of each cut finds the first leaf, and bounds what is passed by.
        let (mut node, mut waiting) = (&self.tree.root, 0);
        while let Some(split) = &node.split {
            let (axis, near) = (split.axis % MAX_DIM, split.side_of(point));
            let gap = f64::from(point[axis]) - f64::from(split.edges[near]);
            self.waiting[waiting] = (&split.halves[1 - near], gap * gap);
            waiting += usize::from(gap * gap <= self.reach);
            node = &split.halves[near];
        }
        loop {
            if let Some(split) = &node.split {
                // Whole boxes give the order from here on: cuts would lead a query beside a line all along it.
                let sums = [to_box(&split.halves[0], query), to_box(&split.halves[1], query)];
                let near = usize::from(sums[1] < sums[0]);
                self.waiting[waiting] = (&split.halves[1 - near], sums[1 - near]);
                waiting += usize::from(sums[1 - near] <= self.reach);
                if sums[near] <= self.reach {
                    node = &split.halves[near];
                    continue;
                }
            } else {
                self.read(node, query);
            }
            node = loop {
                let Some(last) = waiting.checked_sub(1) else { return };
                waiting = last;
                let (node, least) = self.waiting[last];
                if least <= self.reach && to_box(node, query) <= self.reach {
                    break node;
                }
            };
        }
    }

    #[inline(always)]
    fn read<const D: usize>(&mut self, leaf: &Node, query: &[f64; D]) {
        let (tree, start, len) = (self.tree, leaf.start as usize, leaf.len as usize);
        let known = self.found.len();
        if len > LEAF {
            // Copies of one point, in ascending order: only the first k can be wanted.
            let (score, rows) = (to_box(leaf, query), &tree.rows[start..][..len]);
            let rows = &rows[rows.partition_point(|&row| row < self.first)..];
            let wanted = if score <= self.reach { self.goal.k.unwrap_or(usize::MAX) } else { 0 };
            self.found.extend(rows.iter().take(wanted).map(|&row| Neighbor { row, score }));
            self.stats.candidates += (self.found.len() - known) as u64;
        } else {
            self.stats.candidates += len as u64;
            // Always a whole leaf's length, and masks: both the length and the rows within reach are unpredictable.
            let rows = &tree.rows[start..];
            let mut sums = [0.0; LEAF];
            let points = Points::new(&tree.columns, &tree.rows, start);
            let mut open = points.near(self.level, query, self.reach, self.first, &mut sums);
            open &= ((1_u64 << len) - 1) as u32;
            while open != 0 {
                let lane = open.trailing_zeros() as usize;
                open &= open - 1;
                self.found.push(Neighbor { row: rows[lane], score: sums[lane] });
            }
        }
        match self.goal.k {
            Some(..=4) => self.insert::<4>(known),
            Some(5..=12) => self.insert::<12>(known),
            Some(13..=FEW) => self.insert::<FEW>(known),
            _ if self.found.len() >= self.prune_at => self.prune(),
            _ => {}
        }
    }

    /// Merges the rows behind the `known` ones into the least sums, for a `k` of at most `N`: in registers, without a
    /// branch.
    #[inline(always)]
    fn insert<const N: usize>(&mut self, known: usize) {
        let mut least = [0.0; N];
        least.copy_from_slice(&self.least[FEW - N..]);
        for near in &self.found[known..] {
            let old = least;
            least[0] = lesser(old[0], near.score);
            for at in 1..N {
                least[at] = greater(old[at - 1], lesser(old[at], near.score));
            }
        }
        self.least[FEW - N..].copy_from_slice(&least);
        self.reach = lesser(self.reach, least[N - 1] * MARGIN);
    }

    /// Drops the rows that are out of reach by now.
    fn prune(&mut self) {
        if let Some(k) = self.goal.k.filter(|&k| k > FEW && k <= self.found.len()) {
            let kth = self.found.select_nth_unstable_by_key(k - 1, |near| near.score.to_bits()).1;
            self.reach = lesser(self.reach, kth.score * MARGIN);
        }
        let mut kept = 0;
        for at in 0..self.found.len() {
            let near = self.found[at];
            self.found[kept] = near;
            kept += usize::from(near.score <= self.reach);
        }
        self.found.truncate(kept);
        self.prune_at = kept + kept / 2;
    }
}

/// The sum of the nearest point of a box.
#[inline(always)]
fn to_box<const D: usize>(node: &Node, query: &[f64; D]) -> f64 {
    let mut sum = 0.0;
    for (axis, &q) in query.iter().enumerate() {
        let difference = q - lesser(greater(q, node.low[axis].into()), node.high[axis].into());
        sum += difference * difference;
    }
    sum
}

/// One instruction, unlike `min`, which cares for NaN.
#[inline(always)]
fn lesser(a: f64, b: f64) -> f64 {
    if a < b { a } else { b }
}

#[inline(always)]
fn greater(a: f64, b: f64) -> f64 {
    if a > b { a } else { b }
}
