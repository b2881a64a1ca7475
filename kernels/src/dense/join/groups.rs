//! The scan of a self-join for a [`Grouping`], which spares it the pairs that would change nothing.
//!
//! Rows that are known to be in one group are dropped at three points: whole tiles before their products, the filter's
//! survivors before they are listed, and candidates before they are scored. So a crowd costs about one score a row.

use std::ops::Range;

use rayon::prelude::*;

use super::filter::United;
use super::job::TASK_ROWS;
use super::scan_order::ScanOrder;
use super::{CodedJoin, JoinJob, JoinSpace};
use crate::dense::reference;
use crate::platform::isa::Level;
use crate::platform::pool::install;
use crate::types::grouping::Grouping;

/// The candidates of a row that are scored first. One pair among them often makes most others needless.
const FIRST_CANDIDATES: usize = 8;
/// Each further run of candidates is twice as long, up to this.
const MAX_CANDIDATES: usize = 512;

impl JoinJob<'_> {
    /// Makes one pass of a grouping, over the pairs whose left row is not below `first_row`.
    pub(crate) fn scan_into(self, grouping: &Grouping<'_>, first_row: usize) {
        let Self { level, pool, pairs, metric, threshold, cancellation } = self;
        if pairs.count() == 0 {
            return;
        }
        cancellation.begin(pairs.count() - pairs.before(first_row));

        install(pool, || {
            let coded = level.map(|level| GroupScan::new(&self, level, first_row));
            let tasks = first_row / TASK_ROWS..pairs.left.rows().div_ceil(TASK_ROWS);
            tasks.into_par_iter().with_max_len(1).filter(|_| !cancellation.is_cancelled()).for_each(|task| {
                let rows = first_row.max(task * TASK_ROWS)..pairs.left.rows().min((task + 1) * TASK_ROWS);
                match &coded {
                    Some(scan) => _ = scan.add_pairs_of(rows.clone(), grouping),
                    None => rows.clone().for_each(|row| {
                        grouping.add(&reference::join::pairs_of(
                            pairs,
                            row..row + 1,
                            metric,
                            threshold,
                            cancellation,
                        ));
                    }),
                }
                cancellation.advance(pairs.before(rows.end) - pairs.before(rows.start));
            });
        });
    }
}

/// A self-join whose rows are coded in the order of its scan.
struct GroupScan<'a> {
    join: CodedJoin<'a>,
    order: ScanOrder,
}

impl<'a> GroupScan<'a> {
    fn new(job: &JoinJob<'a>, level: Level, first_row: usize) -> Self {
        let JoinJob { pairs, metric, threshold, cancellation, .. } = *job;
        // If the pairs of the first rows are done, only the rows' own order keeps the other pairs together.
        let order = match first_row {
            0 => ScanOrder::by_crowds(job, level),
            _ => ScanOrder::ascending(pairs.left.rows()),
        };
        let space = JoinSpace::new(level, pairs, metric, threshold, cancellation);
        let join = CodedJoin::in_order(space, pairs, &|position| order.rows[position] as usize);
        Self { join, order }
    }

    /// For each of these positions, the later ones that may connect something new. They start at a multiple of 32.
    fn candidates(&self, positions: Range<usize>, grouping: &Grouping<'_>) -> Vec<Vec<u32>> {
        let end = self.order.end_of_partners(&positions);
        self.join.candidates(
            positions,
            end,
            Some(United { forest: &grouping.forest, items: &self.order.rows }),
        )
    }

    /// Adds the pairs that the grouping needs of those between some positions and later ones. Returns how many
    /// candidates were scored.
    fn add_pairs_of(&self, positions: Range<usize>, grouping: &Grouping<'_>) -> usize {
        let cancellation = self.join.space.cancellation;
        let whole_tiles = positions.start / TASK_ROWS * TASK_ROWS..positions.end;
        let lists = self.candidates(whole_tiles.clone(), grouping);

        let mut scored = 0;
        for (position, list) in whole_tiles.zip(lists).filter(|(position, _)| positions.contains(position)) {
            let left = self.order.rows[position];
            let candidates = list.into_iter().map(|position| self.order.rows[position as usize]);
            let mut needed = candidates.filter(|&right| grouping.needs(left, right));
            let mut run_len = FIRST_CANDIDATES;
            loop {
                let run = Vec::from_iter(needed.by_ref().take(run_len));
                if run.is_empty() || cancellation.is_cancelled() {
                    break;
                }
                scored += run.len();
                grouping.add(&self.join.scorer.pairs_among([(left as usize, run)].into_iter(), cancellation));
                run_len = MAX_CANDIDATES.min(2 * run_len);
            }
        }
        scored
    }
}

#[cfg(test)]
mod tests {

    use super::*;
    use crate::types::grouping::Density;
    use crate::types::{Cancellation, DensePairs, DenseView, MemoryBudget, Metric};

    #[test]
    fn a_crowd_costs_a_few_scores_for_each_row() {
        const ROWS: usize = 1_500;
        const DIM: usize = 24;

        // Three crowds, whose rows take turns.
        let value = |at: usize| f32::from(at / DIM % 3 == at % DIM) + (at as f32).sin() / 1_000.0;
        let values = Vec::from_iter((0..ROWS * DIM).map(value));
        let pairs = DensePairs::of(DenseView::new(&values, ROWS, DIM).unwrap());
        let pool = &rayon::ThreadPoolBuilder::new().num_threads(1).build().unwrap();
        let metric = Metric::L2;
        let threshold = "0.1".parse().unwrap();
        let job = JoinJob { level: None, pool, pairs, metric, threshold, cancellation: Cancellation::NONE };

        for (level, least) in Level::all().flat_map(|level| [(level, 1), (level, 4)]) {
            let scan = GroupScan::new(&job, level, 0);
            let density = Density::of_rows(least);
            let mut scored = 0;
            let Ok(groups) = Grouping::new(ROWS, &density, MemoryBudget::NONE).unwrap().run(|grouping, _| {
                for first in (0..ROWS).step_by(TASK_ROWS) {
                    scored += scan.add_pairs_of(first..ROWS.min(first + TASK_ROWS), grouping);
                }
                let listed = scan.candidates(TASK_ROWS..ROWS, grouping).concat().len();
                // A few rows are united with their crowd, but not yet through the same parent.
                assert!(listed < 3 * ROWS, "{listed}");
                Ok::<_, !>(())
            });

            assert!((0..ROWS).all(|row| groups.first_core(row) == Some(row as u32 % 3)));
            assert!(scored < (least as usize + 1) * ROWS, "{scored}");
        }
    }
}
