//! The [three steps](super) of a round for some consecutive rows, on one thread.
//!
//! # Error bound
//! Distances are in the frame. Each sum, difference or root of bounds rounds by at most u = 2⁻²⁴ of its result, and is
//! moved outwards by a factor of [`UP`] or [`DOWN`], which is 1 ± 4u.

use super::groups::Groups;
use crate::exact::nearest::nearest;
use crate::kmeans::simd::SimdPoints;
use crate::kmeans::{Move, PointRows};
use crate::simd::f32x8::{Cpu, F32x8, append};

pub(super) const MAX_TASK_ROWS: usize = 1024;
/// Rivals that a task collects before it resolves them, which bounds their memory.
const MAX_RIVALS: usize = if cfg!(test) { 64 } else { 4096 };
/// Prefetch distance, in rivals.
const PREFETCH_RIVALS: usize = 3;
/// Marks a row that has met no rival: an index beyond all contests.
const NO_CONTEST: u16 = u16::MAX;
/// Factors that move a bound outwards by more than its rounding error.
pub(super) const UP: f32 = 1.0 + 2.0 * f32::EPSILON;
const DOWN: f32 = 1.0 - 2.0 * f32::EPSILON;

/// At least the distance whose square is at most this.
#[inline(always)]
pub(super) fn root_above(square: f32) -> f32 {
    square.sqrt() * UP
}

/// At most the distance whose square is at least this.
#[inline(always)]
pub(super) fn root_below(square: f32) -> f32 {
    (if square > 0.0 { square } else { 0.0 }).sqrt() * DOWN
}

#[inline(always)]
pub(super) fn roots_above(cpu: Cpu, squares: F32x8) -> [f32; 8] {
    (squares.sqrt() * cpu.splat(UP)).to_array()
}

#[inline(always)]
pub(super) fn roots_below(cpu: Cpu, squares: F32x8) -> [f32; 8] {
    (squares.max(cpu.zero()).sqrt() * cpu.splat(DOWN)).to_array()
}

/// `f32::min` without its test for NaN.
#[inline(always)]
pub(super) fn lesser(a: f32, b: f32) -> f32 {
    if a < b { a } else { b }
}

/// Step 2, on one thread. Rows are counted from the task's first.
pub(super) trait GroupScan {
    /// Lowers the upper bounds of the rows that have an open group.
    fn tighten(&mut self, task: &mut RoundTask<'_>, rows: &[u32]);

    /// Lists the rivals of these rows in a group, and replaces their lower bounds by ones on its other centroids.
    fn scan(&mut self, task: &mut RoundTask<'_>, group: usize, rows: &[u32]);
}

/// What the tasks of a round share.
pub(super) struct Round<'a> {
    pub(super) rows: &'a SimdPoints<'a>,
    pub(super) groups: &'a Groups,
    pub(super) centroids: &'a [f32],
    /// At least the distance by which each centroid has moved.
    pub(super) drifts: Vec<f32>,
    /// The greatest drift in each group.
    pub(super) group_drifts: Vec<f32>,
}

impl Round<'_> {
    #[inline(always)]
    fn centroid(&self, id: u32) -> &[f32] {
        let dim = self.rows.frame.dim();
        &self.centroids[id as usize * dim..][..dim]
    }
}

/// A centroid that may be nearer to a row than its own, and a lower bound on their distance.
#[derive(Clone, Copy)]
struct Rival {
    row: u32,
    id: u32,
    lower: f32,
}

/// A row that has met a rival.
struct Contest {
    row: u32,
    old_label: u32,
    /// The squared distance from its present centroid.
    square: f32,
}

/// The lists of a task, which a thread reuses for its next one.
#[derive(Default)]
pub(super) struct TaskScratch {
    rivals: Vec<Rival>,
    contests: Vec<Contest>,
    /// The index of each row in `contests`, or [`NO_CONTEST`].
    contest_of_row: Vec<u16>,
    /// A row that had to be converted.
    row: Vec<f32>,
}

/// One round of some consecutive rows.
pub(super) struct RoundTask<'a> {
    pub(super) cpu: Cpu,
    pub(super) round: &'a Round<'a>,
    pub(super) first: usize,
    pub(super) view: PointRows<'a>,
    pub(super) labels: &'a mut [u32],
    pub(super) upper: &'a mut [f32],
    /// `[group][row]`.
    pub(super) lower: &'a mut [f32],
    scratch: &'a mut TaskScratch,
}

impl<'a> RoundTask<'a> {
    pub(super) fn new(
        round: &'a Round<'a>,
        first: usize,
        labels: &'a mut [u32],
        upper: &'a mut [f32],
        lower: &'a mut [f32],
        scratch: &'a mut TaskScratch,
    ) -> Self {
        let cpu = Cpu::of(round.rows.level);
        let view = round.rows.points.view().slice(first, labels.len());

        // Only the entries that the previous task has set need a reset.
        for contest in scratch.contests.drain(..) {
            scratch.contest_of_row[contest.row as usize] = NO_CONTEST;
        }
        scratch.contest_of_row.resize(upper.len(), NO_CONTEST);
        Self { cpu, round, first, view, labels, upper, lower, scratch }
    }

    /// Gives each row its nearest centroid, and returns the changes.
    pub(super) fn run(&mut self, filter: &mut dyn GroupScan) -> Vec<Move> {
        let cpu = self.cpu;
        let len = self.upper.len();
        cpu.run(
            #[inline(always)]
            || {
                let mut least = [f32::INFINITY; MAX_TASK_ROWS];
                let mut list = [0; MAX_TASK_ROWS + 8];
                self.loosen(&mut least);
                let open = open_rows(cpu, &least, self.upper, &mut list);
                if open.is_empty() {
                    return;
                }

                filter.tighten(self, open);
                let groups = self.round.groups.len();
                for group in 0..groups {
                    let open = open_rows(cpu, &self.lower[group * len..], self.upper, &mut list);
                    filter.scan(self, group, open);
                    if self.scratch.rivals.len() > MAX_RIVALS || group + 1 == groups {
                        self.resolve();
                    }
                }
            },
        );
        self.moves()
    }

    /// The rows that a rival has won.
    fn moves(&self) -> Vec<Move> {
        let mut moves = Vec::with_capacity(self.scratch.contests.len());
        for contest in &self.scratch.contests {
            let from = contest.old_label;
            let to = self.labels[contest.row as usize];
            if from != to {
                moves.push(Move { row: self.first as u32 + contest.row, from, to });
            }
        }
        moves
    }

    /// Step 1. `least` gets each row's least lower bound.
    #[inline(always)]
    fn loosen(&mut self, least: &mut [f32]) {
        let cpu = self.cpu;
        let drifts = &self.round.drifts[..];
        for (upper, &label) in self.upper.iter_mut().zip(&*self.labels) {
            *upper = (*upper + drifts[label as usize]) * UP;
        }

        for (lower, &drift) in self.lower.chunks_exact_mut(self.upper.len()).zip(&self.round.group_drifts) {
            for (lower, least) in lower.as_chunks_mut().0.iter_mut().zip(least.as_chunks_mut().0) {
                let loosened = cpu.load(lower).mul_sub(cpu.splat(DOWN), cpu.splat(drift));
                *lower = loosened.to_array();
                *least = loosened.min(cpu.load(least)).to_array();
            }
        }
    }

    /// Step 3.
    #[inline(always)]
    fn resolve(&mut self) {
        for at in 0..self.scratch.rivals.len() {
            if let Some(later) = self.scratch.rivals.get(at + PREFETCH_RIVALS) {
                self.view.prefetch(later.row as usize);
            }
            let Rival { row, id, lower } = self.scratch.rivals[at];
            let row = row as usize;
            if id != self.labels[row] {
                let (loser, lower) =
                    if lower > self.upper[row] { (id, lower) } else { self.compare(row, id) };
                let bound = &mut self.lower[self.round.groups.of(loser) * self.upper.len() + row];
                *bound = lesser(*bound, lower);
            }
        }
        self.scratch.rivals.clear();
    }

    /// Gives a row the nearer of its centroid and a rival. Returns the other, and a lower bound on its distance.
    #[inline(always)]
    fn compare(&mut self, row: usize, rival: u32) -> (u32, f32) {
        let round = self.round;
        let x = self.view.read(row, &mut self.scratch.row);
        let own = self.labels[row];
        let frame = &round.rows.frame;
        let rounding = round.rows.frame.rounding();

        // The distance from the row's own centroid is computed once, for its first rival.
        if usize::from(self.scratch.contest_of_row[row]) >= self.scratch.contests.len() {
            let square = frame.squared_distance(self.cpu, x, round.centroid(own));
            self.scratch.contest_of_row[row] = self.scratch.contests.len() as u16;
            self.scratch.contests.push(Contest { row: row as u32, old_label: own, square });
        }
        let contest = &mut self.scratch.contests[usize::from(self.scratch.contest_of_row[row])];

        let own_square = contest.square;
        let square = frame.squared_distance(self.cpu, x, round.centroid(rival));
        let mut wins = rounding.surely_less(square, own_square);
        if wins == rounding.surely_less(own_square, square) {
            // Neither is surely nearer in f32.
            wins = nearest(x, round.centroids, [own.min(rival), own.max(rival)].into_iter()) == rival;
        }

        let (winner, winner_square) = if wins { (rival, square) } else { (own, own_square) };
        let (loser, loser_square) = if wins { (own, own_square) } else { (rival, square) };
        self.labels[row] = winner;
        contest.square = winner_square;
        self.upper[row] = lesser(self.upper[row], root_above(rounding.upper(winner_square)));
        (loser, root_below(rounding.lower(loser_square)))
    }

    /// Notes the centroid in a slot as a rival, unless it is the row's own. `square` is at most its squared distance.
    #[inline(always)]
    pub(super) fn add_rival(&mut self, row: usize, slot: usize, square: f32) {
        let id = self.round.groups.ids[slot];
        if id != self.labels[row] {
            self.scratch.rivals.push(Rival { row: row as u32, id, lower: root_below(square) });
        }
    }
}

/// Lists the rows whose lower bound does not exceed their upper one.
#[inline(always)]
fn open_rows<'l>(cpu: Cpu, lower: &[f32], upper: &[f32], list: &'l mut [u32]) -> &'l [u32] {
    let mut len = 0;
    for (part, (lower, upper)) in lower.as_chunks().0.iter().zip(upper.as_chunks().0).enumerate() {
        len = append(list, len, 8 * part, cpu.load(lower).at_most(cpu.load(upper)));
    }
    &list[..len]
}
