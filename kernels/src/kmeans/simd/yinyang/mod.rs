//! Assignment with bounds that last from round to round: Yinyang k-means (Ding et al. 2015).
//!
//! Each row has an upper bound on its distance from the nearest centroid. For each [group](groups) of similar centroids
//! it has a lower bound on its distance from all of them except its own. A round has three steps:
//!
//! 1. By the triangle inequality, a centroid that has drifted by δ is at most δ nearer or farther. So the upper bound
//!    grows by the drift of the row's own centroid, and each lower bound shrinks by the greatest drift in its group.
//! 2. A filter scans the groups whose lower bound does not exceed the upper one. It lists the centroids that may be
//!    nearest as *rivals*, and bounds the others again. Equal bounds leave a group open, so ties are always seen.
//! 3. Each rival is compared with the row's centroid, in f32 and then exactly. The loser enters its group's bound.
//!
//! [`task`] runs these steps. The filter of step 2 is [`narrow`] for short rows and [`wide`] for long ones.
//!
//! # Memory
//! The lower bounds take four bytes for each row and group. Groups are widened until that is at most 64 bytes per row,
//! or half of the row's own size if that is more, and at most [`MAX_BOUND_BYTES`] in all, unless only one group is
//! left.

mod groups;
mod narrow;
mod task;
#[cfg(test)]
mod tests;
mod wide;

use rayon::prelude::*;

use self::groups::Groups;
use self::task::{GroupScan, MAX_TASK_ROWS, Round, RoundTask, TaskScratch, root_above};
use super::SimdPoints;
use crate::coding::{CodedRows, PANEL, Panels};
use crate::kmeans::Move;
use crate::kmeans::fit::DRIVER_BYTES_PER_ROW;
use crate::kmeans::nearest::costs;
use crate::kmeans::nearest::narrow::FloatCentroids;
use crate::platform::aligned::AlignedBuf;
use crate::platform::isa::Level;
use crate::simd::f32x8::Cpu;
use crate::types::MemoryBudget;

/// The most memory for the lower bounds of all rows.
const MAX_BOUND_BYTES: usize = 1 << 30;
/// Groups that a row may have even if their bounds take more than half of its own size.
const BASE_GROUPS: usize = 16;
/// Rows of up to this many columns have at most [`TINY_ROW_GROUPS`]: more bounds would cost more time than they save.
const TINY_ROW_COLUMNS: usize = 4;
const TINY_ROW_GROUPS: usize = 8;

/// The codes of one task, which stay in the second-level cache.
const TASK_CODE_BYTES: usize = 1 << 17;
const TASKS_PER_THREAD: usize = 4;
const MIN_TASK_ROWS: usize = 64;
/// Tasks that a thread takes at once. Open rows are spread unevenly, and rayon's default is too long to even that out.
const MAX_TASKS_AT_ONCE: usize = 8;

/// The bounds of one run.
pub(super) struct Yinyang<'a> {
    rows: &'a SimdPoints<'a>,
    groups: Groups,
    /// Rows of a task: a multiple of sixteen.
    task_rows: usize,
    /// −∞ for padding, which therefore is never open.
    upper: Vec<f32>,
    /// `[task][group][row]`.
    lower: AlignedBuf<f32>,
    /// Short rows have none.
    codes: Option<ByteCodes>,
    is_first_round: bool,
}

/// Both sides of the products of the filter for long rows.
struct ByteCodes {
    rows: CodedRows,
    /// By slot.
    centroids: Panels,
}

impl<'a> Yinyang<'a> {
    /// Groups the centroids. Nothing is known of any row yet.
    pub(super) fn new(rows: &'a SimdPoints<'a>, centroids: &[f32]) -> Self {
        let view = rows.points.view();
        let centroids = rows.view_of(centroids);
        let count = view.rows();
        let dim = view.dim();
        let k = centroids.rows();
        let codes = if costs::rounds_in_f32(rows.level, dim, k) {
            None
        } else {
            Some(ByteCodes {
                rows: CodedRows::new(rows.level, &rows.frame, view, &rows.cancellation),
                centroids: Panels::zeroed(k, dim),
            })
        };

        let unit = if codes.is_some() && Panels::suit_tiles(rows.level, k, dim) { 2 * PANEL } else { PANEL };
        let width =
            k.div_ceil(affordable_groups(count, dim, k, rows.cancellation.budget)).next_multiple_of(unit);
        let groups = Groups::new(&rows.frame, centroids, width);

        let task_rows = rows_per_task(count, dim);
        let mut upper = vec![f32::INFINITY; count.next_multiple_of(task_rows)];
        upper[count..].fill(f32::NEG_INFINITY);
        let lower = AlignedBuf::zeroed(upper.len() * groups.len());
        Self { rows, groups, task_rows, upper, lower, codes, is_first_round: true }
    }

    /// Drops the bounds of a row whose label was changed from outside.
    pub(super) fn forget(&mut self, row: usize) {
        let task = row / self.task_rows;
        let row_in_task = row % self.task_rows;
        let groups = self.groups.len();
        self.upper[row] = f32::INFINITY;
        for group in 0..groups {
            self.lower[(task * groups + group) * self.task_rows + row_in_task] = 0.0;
        }
    }

    /// Gives each row its nearest centroid, after they have moved from `old`.
    pub(super) fn reassign(&mut self, old: &[f32], centroids: &[f32], labels: &mut [u32]) -> Vec<Move> {
        let rows = self.rows;
        let groups = &self.groups;
        let len = self.task_rows;
        let view = rows.view_of(centroids);
        let drifts = drifts(rows, old, centroids);

        let is_first_round = std::mem::take(&mut self.is_first_round);
        let filter = match &mut self.codes {
            Some(ByteCodes { rows: coded, centroids: panels }) => {
                // Only the centroids that have moved are coded again.
                panels.update(rows.level, &rows.frame, &|slot| {
                    let id = groups.ids[slot] as usize;
                    if is_first_round || drifts[id] > 0.0 { Some(view.row(id)) } else { None }
                });
                panels.add_tiles(rows.level);
                GroupFilter::Wide(coded, panels)
            }
            None => {
                let by_slot = groups.ids.iter().map(|&id| view.row(id as usize));
                GroupFilter::Narrow(FloatCentroids::new(&rows.frame, by_slot))
            }
        };

        let greatest = |ids: &[u32]| ids.iter().map(|&id| drifts[id as usize]).fold(0.0, f32::max);
        let group_drifts = groups.ids.chunks(groups.width).map(greatest).collect();
        let round = Round { rows, groups, centroids, drifts, group_drifts };

        let bounds = self.upper.par_chunks_mut(len).zip(self.lower.par_chunks_mut(len * groups.len()));
        let tasks = labels.par_chunks_mut(len).zip(bounds).enumerate().with_max_len(MAX_TASKS_AT_ONCE);
        let tasks = tasks.filter(|_| !rows.cancellation.is_cancelled());
        let moves = tasks.map_init(
            || (filter.scan(rows.level, groups), TaskScratch::default()),
            |(scan, scratch), (number, (labels, (upper, lower)))| {
                RoundTask::new(&round, number * len, labels, upper, lower, scratch).run(&mut **scan)
            },
        );
        moves.collect::<Vec<_>>().concat()
    }
}

/// Few enough rows to stay in the cache, and to give every thread several tasks.
fn rows_per_task(rows: usize, dim: usize) -> usize {
    let by_cache = TASK_CODE_BYTES / dim;
    let by_threads = rows / (TASKS_PER_THREAD * rayon::current_num_threads());
    by_cache.min(by_threads).clamp(MIN_TASK_ROWS, MAX_TASK_ROWS - 16).next_multiple_of(16)
}

/// The most groups of `k` centroids whose bounds leave enough memory for the lists of moves and the deviations.
fn affordable_groups(rows: usize, dim: usize, k: usize, budget: MemoryBudget) -> usize {
    let mut groups = max_groups(rows, dim).min(k.div_ceil(PANEL));
    while groups > 1 && !budget.allows(rows * (size_of::<f32>() * groups + DRIVER_BYTES_PER_ROW)) {
        groups /= 2;
    }
    groups
}

/// The most groups for rows of this shape.
fn max_groups(rows: usize, dim: usize) -> usize {
    let by_width = if dim <= TINY_ROW_COLUMNS { TINY_ROW_GROUPS } else { (dim / 2).max(BASE_GROUPS) };
    by_width.min(MAX_BOUND_BYTES / size_of::<f32>() / rows).max(1)
}

/// At least the distance by which each centroid has moved; 0 if and only if it has not.
fn drifts(rows: &SimdPoints<'_>, old: &[f32], new: &[f32]) -> Vec<f32> {
    let cpu = Cpu::of(rows.level);
    let frame = &rows.frame;
    let dim = rows.frame.dim();
    let drift = |(old, new): (&[f32], &[f32])| {
        if bytemuck::cast_slice::<_, u8>(old) == bytemuck::cast_slice::<_, u8>(new) {
            return 0.0;
        }
        cpu.run(
            #[inline(always)]
            || root_above(frame.rounding().upper(frame.squared_distance(cpu, old, new))),
        )
    };
    old.chunks_exact(dim).zip(new.chunks_exact(dim)).map(drift).collect()
}

/// The centroids of one round, laid out for step 2.
enum GroupFilter<'a> {
    Narrow(FloatCentroids),
    Wide(&'a CodedRows, &'a Panels),
}

impl GroupFilter<'_> {
    /// A scan with its own scratch space, for one thread.
    fn scan(&self, level: Level, groups: &Groups) -> Box<dyn GroupScan + '_> {
        match self {
            Self::Narrow(centroids) => Box::new(narrow::FloatScan::new(Cpu::of(level), centroids, groups)),
            Self::Wide(coded, panels) => Box::new(wide::ByteScan::new(level, coded, panels)),
        }
    }
}
