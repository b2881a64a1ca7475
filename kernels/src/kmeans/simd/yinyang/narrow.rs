//! Scans a group for short rows, in f32. With rows in the lanes it finds only the least key of the other
//! centroids. The few rows for which that is near enough are then looked at one by one.

use super::groups::Groups;
use super::task::{
    GroupScan, MAX_TASK_ROWS, RoundTask, lesser, root_above, root_below, roots_above, roots_below,
};
use crate::coding::{FAR, PANEL, Rounding};
use crate::kmeans::PointRows;
use crate::kmeans::nearest::narrow::{FloatCentroids, LaneRows, MAX_VECTORS, TILE, row_vectors};
use crate::simd::f32x8::{Cpu, EightRows, F32x8, bits};
use crate::simd::{F32x16, FloatSimd, with_floats};
use crate::types::DenseView;

/// With fewer columns, gathering the rows takes most of the time, and the widest vectors only lower the clock.
const MIN_WIDE_COLUMNS: usize = 16;
/// Prefetch distance, in open rows.
const PREFETCH_ROWS: usize = 8;

pub(super) struct FloatScan<'a> {
    centroids: &'a FloatCentroids,
    lanes: LaneRows,
    /// The rows that may have a rival.
    close: [u16; MAX_TASK_ROWS],
    /// One row's squared distances from a group.
    squares: Vec<[F32x8; 2]>,
    /// Space for all rows of a task that have to be converted. Only the open ones are written, and only they are read.
    converted: Vec<f32>,
}

impl<'a> FloatScan<'a> {
    pub(super) fn new(cpu: Cpu, centroids: &'a FloatCentroids, groups: &Groups) -> Self {
        let squares = vec![[cpu.zero(); 2]; groups.width / PANEL];
        Self { centroids, lanes: LaneRows::ZERO, close: [0; MAX_TASK_ROWS], squares, converted: Vec::new() }
    }

    /// Converts the open rows of a task, once for all their groups.
    #[inline(always)]
    fn convert(&mut self, cpu: Cpu, view: &PointRows<'_>, rows: &[u32]) {
        let dim = view.dim();
        self.converted.resize(view.rows() * dim, 0.0);
        for (at, &row) in rows.iter().enumerate() {
            if let Some(&later) = rows.get(at + PREFETCH_ROWS) {
                view.prefetch(later as usize);
            }
            view.write_with(cpu, row as usize, &mut self.converted[row as usize * dim..][..dim]);
        }
    }

    /// Lower bounds on the distances of some rows from a group's centroids, except their own.
    #[inline(always)]
    fn bound_others<S: FloatSimd>(
        &mut self,
        simd: S,
        task: &RoundTask<'_>,
        group: usize,
        rows: &[u32],
    ) -> [f32; 16 * MAX_VECTORS] {
        let cpu = task.cpu;
        let view = as_floats(&task.view, &self.converted);
        let frame = &task.round.rows.frame;
        let groups = task.round.groups;

        let mut own = [[0; 16]; MAX_VECTORS];
        for (v, rows) in rows.chunks(16).map(padded::<16>).enumerate() {
            for lane in 0..16 {
                own[v][lane] = task.labels[rows[lane] as usize];
            }
            self.lanes.fill(simd, frame, v, |lane| view.row(rows[lane] as usize));
        }

        let slots = groups.slots_in(group);
        let mut least = [simd.splat(FAR); MAX_VECTORS];
        for (tile, ids) in (slots.start / TILE..).zip(groups.ids[slots].chunks(TILE)) {
            let keys = self.centroids.keys(simd, &self.lanes, tile);
            let ids = padded::<TILE>(ids);
            for at in 0..TILE {
                for v in 0..row_vectors(simd) {
                    least[v] = keys[at][v].without(simd.equal(&own[v], ids[at])).min(least[v]);
                }
            }
        }

        let mut bounds = [[[0.0; 8]; 2]; MAX_VECTORS];
        for v in 0..row_vectors(simd) {
            let [low, high] = self.lanes.lower(simd, frame, v, least[v]).halves();
            bounds[v] = [roots_below(cpu, low), roots_below(cpu, high)];
        }
        bytemuck::cast(bounds)
    }

    /// Only the nearest centroids of a group can be rivals.
    #[inline(always)]
    fn find_rivals(&mut self, task: &mut RoundTask<'_>, group: usize, row: usize) {
        let cpu = task.cpu;
        let x = as_floats(&task.view, &self.converted).row(row);
        let panels = task.round.groups.panels_in(group);
        let rounding = Rounding::of_chain(x.len());
        let squares = &mut self.squares[..panels.len()];
        let least = self.centroids.distances(cpu, &task.round.rows.frame, x, panels.start, squares);
        let reach = rounding.reach(cpu, least);

        let mut others = cpu.splat(FAR);
        for (first, squares) in (panels.start * PANEL..).step_by(32).zip(squares.as_flattened().chunks(4)) {
            let mut nearest = 0;
            for (part, &squares) in squares.iter().enumerate() {
                nearest |= squares.at_most(reach) << (8 * part);
                others = (squares | squares.le(reach)).min(others);
            }
            for lane in bits(nearest) {
                task.add_rival(row, first + lane, rounding.lower(least.first()));
            }
        }

        task.upper[row] = lesser(task.upper[row], root_above(rounding.upper(least.first())));
        task.lower[group * task.upper.len() + row] = root_below(rounding.lower(others.least().first()));
    }
}

impl GroupScan for FloatScan<'_> {
    /// Computes the distance of each row from its own centroid.
    fn tighten(&mut self, task: &mut RoundTask<'_>, rows: &[u32]) {
        if task.view.direct().is_none() {
            task.cpu.run(
                #[inline(always)]
                || self.convert(task.cpu, &task.view, rows),
            );
        }

        task.cpu.run(
            #[inline(always)]
            || {
                let cpu = task.cpu;
                let view = as_floats(&task.view, &self.converted);
                let frame = &task.round.rows.frame;
                let centroids = task.round.rows.view_of(task.round.centroids);
                let rounding = Rounding::of_chain(view.dim());

                for rows in rows.chunks(8).map(padded::<8>) {
                    let x = EightRows::new(view.dim(), |lane| view.row(rows[lane] as usize));
                    let own = EightRows::new(view.dim(), |lane| {
                        centroids.row(task.labels[rows[lane] as usize] as usize)
                    });
                    let mut sum = cpu.zero();
                    for quad in 0..view.dim().div_ceil(4) {
                        for (&x, &c) in cpu.columns(&x, quad).iter().zip(&cpu.columns(&own, quad)) {
                            sum = frame.add_square(cpu, sum, x, c);
                        }
                    }

                    let upper = roots_above(cpu, rounding.reach(cpu, sum));
                    for lane in 0..8 {
                        task.upper[rows[lane] as usize] = upper[lane];
                    }
                }
            },
        );
    }

    fn scan(&mut self, task: &mut RoundTask<'_>, group: usize, rows: &[u32]) {
        let widest = task.round.rows.level;
        let level = if task.view.dim() < MIN_WIDE_COLUMNS { widest.narrowed() } else { widest };
        with_floats!(level, |simd| {
            let mut close = 0;
            for rows in rows.chunks(16 * row_vectors(simd)) {
                let bounds = self.bound_others(simd, task, group, rows);
                let upper = &*task.upper;
                let lower = &mut task.lower[group * upper.len()..][..upper.len()];
                for (&row, &bound) in rows.iter().zip(&bounds) {
                    lower[row as usize] = bound;
                    self.close[close] = row as u16;
                    close += usize::from(bound <= upper[row as usize]);
                }
            }

            for at in 0..close {
                self.find_rivals(task, group, self.close[at].into());
            }
        });
    }
}

/// The rows of a task: where they are, or else as they were `converted`.
#[inline(always)]
fn as_floats<'a>(view: &PointRows<'a>, converted: &'a [f32]) -> DenseView<'a> {
    view.direct().unwrap_or_else(|| DenseView::from_checked(converted, view.rows(), view.dim()))
}

/// From 1 to `N` numbers, with the last one repeated.
#[inline(always)]
fn padded<const N: usize>(numbers: &[u32]) -> [u32; N] {
    match numbers.first_chunk() {
        Some(&all) => all,
        None => std::array::from_fn(|at| numbers[at.min(numbers.len() - 1)]),
    }
}
