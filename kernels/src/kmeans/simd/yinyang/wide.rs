//! Scans a group for long rows, by the products of their byte codes.

use super::task::{GroupScan, RoundTask, UP, lesser, roots_above, roots_below};
use crate::coding::{BATCH, CodedRows, FAR, Multiplier, PANEL, Panels};
use crate::kmeans::Clusters;
use crate::platform::isa::Level;
use crate::simd::f32x8::{EightRows, bits};
use crate::simd::{F32x16, FloatSimd, Mask16, with_floats};

pub(super) struct ByteScan<'a> {
    coded: &'a CodedRows,
    panels: &'a Panels,
    multiplier: Multiplier<'a>,
}

impl<'a> ByteScan<'a> {
    pub(super) fn new(level: Level, coded: &'a CodedRows, panels: &'a Panels) -> Self {
        Self { coded, panels, multiplier: Multiplier::new(level, panels) }
    }

    /// Compares squared distances, and takes the roots of all rows at the end.
    #[inline(always)]
    fn scan_batch(&mut self, simd: impl FloatSimd, task: &mut RoundTask<'_>, group: usize, rows: &[u32]) {
        let cpu = task.cpu;
        let groups = task.round.groups;
        let rounding = task.round.rows.frame.rounding();
        let panels = groups.panels_in(group);
        let terms = &self.coded.terms[..];

        let mut list = [0; BATCH];
        let mut own = [0; BATCH];
        let mut reaches = [0.0; BATCH];
        for (at, &row) in (0..BATCH).zip(rows) {
            let upper = task.upper[row as usize];
            let label = task.labels[row as usize];
            list[at] = task.first as u32 + row;
            own[at] = groups.slots[label as usize];
            reaches[at] = upper * upper * UP;
        }

        // For each row, the least bounds of the centroids that are neither its own nor rivals.
        let mut others = [[FAR; 8]; BATCH];
        let infinity = simd.splat(f32::INFINITY);
        for panel in panels.clone() {
            let dots = self.multiplier.times(self.coded, &list[..rows.len()], panel, &panels);
            let lanes = &self.panels.terms[panel];
            for (at, dots) in (0..BATCH).zip(dots) {
                let terms = &terms[list[at] as usize];
                let own_lane = own[at].wrapping_sub((panel * PANEL) as u32);
                let squares = lanes.lower(terms, dots);
                let mut open = simd.load(&squares);

                // The row's own centroid, if it is in this panel, only tightens the upper bound.
                if let Some(&square) = squares.get(own_lane as usize) {
                    reaches[at] =
                        lesser(reaches[at], lanes.upper(rounding, terms, own_lane as usize, square));
                    open = open.replace(simd.mask(1 << own_lane), infinity);
                }

                // Those that are still within that bound are rivals.
                if open.at_most(simd.splat(reaches[at])) != 0 {
                    let (least, lane) = simd.least(open);
                    reaches[at] = lesser(reaches[at], lanes.upper(rounding, terms, lane, least));
                    let rivals = open.le(simd.splat(reaches[at]));
                    open = open.replace(rivals, infinity);
                    for lane in bits(rivals.bits()) {
                        task.add_rival(rows[at] as usize, panel * PANEL + lane, squares[lane]);
                    }
                }
                let [low, high] = open.halves();
                others[at] = low.min(high).min(cpu.load(&others[at])).to_array();
            }
        }

        // Reduce each row's lanes to one bound, for eight rows at a time.
        let lower = &mut task.lower[group * task.upper.len()..];
        for ((rows, others), reaches) in
            rows.chunks(8).zip(others.as_chunks::<8>().0).zip(reaches.as_chunks().0)
        {
            let others = EightRows::new(8, |lane| &others[lane]);
            let [a, b, c, d] = cpu.columns(&others, 0);
            let [e, f, g, h] = cpu.columns(&others, 1);
            let least = a.min(b).min(c.min(d)).min(e.min(f).min(g.min(h)));
            let below = roots_below(cpu, least);
            let above = roots_above(cpu, cpu.load(reaches));
            for (lane, &row) in (0..8).zip(rows) {
                lower[row as usize] = below[lane];
                task.upper[row as usize] = lesser(task.upper[row as usize], above[lane]);
            }
        }
    }
}

impl GroupScan for ByteScan<'_> {
    /// Scans each row's own group. That is cheaper than reading the row in f32, and the group is usually open anyway.
    fn tighten(&mut self, task: &mut RoundTask<'_>, rows: &[u32]) {
        let groups = task.round.groups;
        for &row in rows {
            self.coded.prefetch(task.first + row as usize);
        }
        if groups.len() == 1 {
            return;
        }

        let own: Vec<u32> = rows.iter().map(|&row| groups.of(task.labels[row as usize]) as u32).collect();
        let (starts, mut sorted) = Clusters::group(&own, groups.len()).into_parts();
        for at in &mut sorted {
            *at = rows[*at as usize];
        }
        for group in 0..groups.len() {
            self.scan(task, group, &sorted[starts[group]..starts[group + 1]]);
        }
    }

    fn scan(&mut self, task: &mut RoundTask<'_>, group: usize, rows: &[u32]) {
        for batch in rows.chunks(BATCH) {
            with_floats!(task.round.rows.level, |simd| self.scan_batch(simd, task, group, batch));
        }
    }
}
