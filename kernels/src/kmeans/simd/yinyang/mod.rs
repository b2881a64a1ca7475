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
use self::task::{MAX_TASK_ROWS, Round, Scan, Scratch, Task, root_above};
use super::Rows;
use crate::coding::{CodedRows, PANEL, Panels};
use crate::kmeans::Move;
use crate::kmeans::nearest::costs;
use crate::kmeans::nearest::narrow::FloatCentroids;
use crate::platform::aligned::AlignedBuf;
use crate::platform::memory::is_available;
use crate::simd::f32x8::Cpu;

const MAX_BOUND_BYTES: usize = 1 << 30;

pub(super) struct Yinyang<'a> {
    rows: &'a Rows<'a>,
    groups: Groups,
    /// Rows of a task: a multiple of sixteen.
    task_rows: usize,
    /// −∞ for padding, which therefore is never open.
    upper: Vec<f32>,
    /// `[task][group][row]`.
    lower: AlignedBuf<f32>,
    /// The codes of the rows, and of the centroids by slot. Short rows have none.
    codes: Option<(CodedRows, Panels)>,
    is_first_round: bool,
}

impl<'a> Yinyang<'a> {
    /// Groups the centroids. Nothing is known of any row yet.
    pub(super) fn new(rows: &'a Rows<'a>, centroids: &[f32]) -> Self {
        let view = rows.points.view();
        let centroids = rows.view_of(centroids);
        let count = view.rows();
        let dim = view.dim();
        let k = centroids.rows();
        let codes = (!costs::rounds_in_f32(rows.level, dim, k)).then(|| {
            (CodedRows::new(rows.level, &rows.frame, view, &rows.cancellation), Panels::zeroed(k, dim))
        });
        let mut most = max_groups(count, dim).min(k.div_ceil(PANEL));
        // Under a memory limit, leave enough for the lists of moves and the deviations.
        while most > 1 && !is_available(count * (4 * most + 48)) {
            most /= 2;
        }
        let unit = if codes.is_some() && Panels::suit_tiles(rows.level, k, dim) { 2 * PANEL } else { PANEL };
        let groups = Groups::new(&rows.frame, centroids, k.div_ceil(most).next_multiple_of(unit));
        // A task's codes stay in the second-level cache, and every thread gets several tasks.
        let fitting = ((1 << 17) / dim).min(count / (4 * rayon::current_num_threads()));
        let task_rows = fitting.clamp(64, MAX_TASK_ROWS - 16).next_multiple_of(16);
        let mut upper = vec![f32::INFINITY; count.next_multiple_of(task_rows)];
        upper[count..].fill(f32::NEG_INFINITY);
        let lower = AlignedBuf::zeroed(upper.len() * groups.len());
        Self { rows, groups, task_rows, upper, lower, codes, is_first_round: true }
    }

    /// Drops the bounds of a row whose label was changed from outside.
    pub(super) fn forget(&mut self, row: usize) {
        let len = self.task_rows;
        let groups = self.groups.len();
        self.upper[row] = f32::INFINITY;
        (0..groups).for_each(|group| self.lower[(row / len * groups + group) * len + row % len] = 0.0);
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
            Some((coded, panels)) => {
                let changed = |id: usize| (is_first_round || drifts[id] > 0.0).then(|| view.row(id));
                panels.update(rows.level, &rows.frame, &|slot| changed(groups.ids[slot] as usize));
                panels.add_tiles(rows.level);
                Filter::Wide(coded, panels)
            }
            None => Filter::Narrow(FloatCentroids::new(
                &rows.frame,
                groups.ids.iter().map(|&id| view.row(id as usize)),
            )),
        };
        let greatest = |ids: &[u32]| ids.iter().map(|&id| drifts[id as usize]).fold(0.0, f32::max);
        let group_drifts = groups.ids.chunks(groups.width).map(greatest).collect();
        let round = Round { rows, groups, centroids, drifts, group_drifts };
        let bounds = self.upper.par_chunks_mut(len).zip(self.lower.par_chunks_mut(len * groups.len()));
        // Open rows are spread unevenly, and rayon's default pieces are too long to even that out.
        let tasks = labels
            .par_chunks_mut(len)
            .zip(bounds)
            .enumerate()
            .with_max_len(8)
            .filter(|_| !rows.cancellation.is_cancelled());
        let scan = || -> Box<dyn Scan> {
            match &filter {
                Filter::Narrow(centroids) => {
                    Box::new(narrow::FloatScan::new(Cpu::of(rows.level), centroids, groups))
                }
                Filter::Wide(coded, panels) => Box::new(wide::ByteScan::new(rows.level, coded, panels)),
            }
        };
        let moves = tasks.map_init(
            || (scan(), Scratch::default()),
            |(scan, scratch), (number, (labels, (upper, lower)))| {
                Task::new(&round, number * len, labels, upper, lower, scratch).run(&mut **scan)
            },
        );
        moves.collect::<Vec<_>>().concat()
    }
}

/// The most groups for this many rows. For the shortest ones, more bounds would cost more time than they save.
fn max_groups(rows: usize, dim: usize) -> usize {
    let by_width = if dim <= 4 { 8 } else { (dim / 2).max(16) };
    by_width.min(MAX_BOUND_BYTES / size_of::<f32>() / rows).max(1)
}

/// At least the distance by which each centroid has moved; 0 if and only if it has not.
fn drifts(rows: &Rows<'_>, old: &[f32], new: &[f32]) -> Vec<f32> {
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

enum Filter<'a> {
    Narrow(FloatCentroids),
    Wide(&'a CodedRows, &'a Panels),
}
