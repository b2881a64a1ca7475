//! What a tree costs. A walk with a sample of queries shows how much its boxes rule out.

use super::search::{TreeSearch, Worker};
use super::tree::{LEAF, Tree};
use crate::coding::sample;
use crate::platform::cpu_level::CpuLevel;
use crate::types::SearchRows;

/// The queries of a trial.
const QUERIES: usize = 32;
/// A point takes about this many times as long in the precise walk.
const PRECISE_SLOWDOWN: u64 = 6;

/// The mean work of a query.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Effort {
    /// The points that it is compared with.
    pub(crate) compared: f64,
    /// The points that remain to be ranked.
    pub(crate) ranked: f64,
}

impl Effort {
    /// What is expected of a search for about ten neighbours before there is a tree.
    pub(crate) fn guess(rows: usize, dim: usize) -> Self {
        const GROWTH_PER_COLUMN: f64 = 1.6;
        const MAX_SHARE: f64 = 0.6;

        let compared = (0..dim).fold(LEAF as f64, |points, _| points * GROWTH_PER_COLUMN);
        Self { compared: compared.min(MAX_SHARE * rows as f64), ranked: 0.0 }
    }

    /// The nanoseconds of the comparisons, with their share of the boxes, on the scale of the planner's costs.
    pub(crate) fn comparing_ns(self, level: CpuLevel, dim: usize) -> f64 {
        const POINT_NS: f64 = 0.15;
        const VECTOR_NS: f64 = 0.25;

        self.compared * (POINT_NS + VECTOR_NS * dim as f64 / level.lanes() as f64)
    }
}

impl Tree {
    /// The nanoseconds of building a tree, on the scale of the planner's costs.
    pub(crate) fn building_ns(rows: usize, dim: usize) -> f64 {
        const CALL_NS: f64 = 15_000.0;
        const ROW_NS: f64 = 10.0;
        const ROW_LEVEL_NS: f64 = 1.0;
        const VALUE_LEVEL_NS: f64 = 0.8;

        let levels = f64::from(rows.max(1).ilog2());
        CALL_NS + rows as f64 * (ROW_NS + levels * (ROW_LEVEL_NS + VALUE_LEVEL_NS * dim as f64))
    }
}

impl TreeSearch<'_> {
    /// Tries some of the tree's own rows as queries.
    pub(crate) fn trial_of_own_rows(&self) -> Effort {
        let rows = &self.tree.rows;
        self.effort_of(
            self.rows,
            (0..QUERIES.min(rows.len())).map(|drawn| rows[sample::nth(rows.len(), drawn)]),
        )
    }

    /// Tries some of these queries.
    pub(crate) fn trial(&self, queries: SearchRows<'_>) -> Effort {
        self.effort_of(queries, (0..QUERIES).map(|drawn| sample::nth(queries.rows(), drawn) as u32))
    }

    fn effort_of(&self, queries: SearchRows<'_>, sampled: impl ExactSizeIterator<Item = u32>) -> Effort {
        let count = sampled.len().max(1) as f64;
        let Worker { mut walk, mut ranker } = self.worker();
        let mut compared = 0;
        let mut ranked = 0;
        // One at a time, since each may find all points.
        for query in sampled {
            if !walk.run(queries, &[query], usize::MAX) {
                break;
            }
            compared += walk.compared;
            ranked += ranker.count_points(&walk.outcome(0));
        }

        compared += PRECISE_SLOWDOWN * ranker.stats.candidates;
        Effort { compared: compared as f64 / count, ranked: ranked as f64 / count }
    }
}
