//! Search in bit planes. Each block is compared with many queries while it is in the cache.

use std::ops::Range;

use rayon::prelude::*;

use super::counts::{STEP, SlicedCounts};
use super::nearest::{NearestSets, SetGoal};
use super::planes::{Member, PlaneBlock, Planes};
use crate::platform::isa::Level;
use crate::simd::plane::{Logic, Plane, WithLogic};
use crate::sparse::columns::Vocabulary;
use crate::sparse::task_len;
use crate::types::{Cancellation, SparseBatch};

/// The most queries of a task, and about the most of their elements.
const TASK_QUERIES: usize = 2_048;
const TASK_ELEMENTS: usize = 1 << 17;

/// Sets to search for, by number.
pub(crate) trait SetQueries: Sync {
    /// The number of its elements.
    fn size(&self, query: u32) -> u32;
    /// Appends the columns of the planes that are elements of the query.
    fn append_columns(&self, query: u32, columns: &mut Vec<u32>);
}

/// Sparse rows as queries for the planes that were made with this vocabulary.
pub(crate) struct SparseQueries<'a> {
    pub(crate) rows: &'a SparseBatch<'a>,
    pub(crate) vocabulary: &'a Vocabulary,
}

impl SetQueries for SparseQueries<'_> {
    fn size(&self, query: u32) -> u32 {
        self.rows.row(query as usize).0.len() as u32
    }

    fn append_columns(&self, query: u32, columns: &mut Vec<u32>) {
        let numbers = self.vocabulary.numbers(self.rows.row(query as usize).0);
        let padding = self.vocabulary.len() as u32;
        columns.extend(numbers.iter().map(|&number| number.min(padding)));
    }
}

struct PlaneQuery {
    /// Its position in the task.
    place: usize,
    /// Its part of the task's columns, in steps.
    steps: Range<usize>,
    nearest: NearestSets,
}

impl Planes {
    /// What `finish` makes of the nearest rows of each chosen query. One query needs no thread pool.
    pub(crate) fn search<T: Send>(
        &self,
        level: Option<Level>,
        queries: &dyn SetQueries,
        chosen: &[u32],
        goal: SetGoal<'_>,
        cancellation: &Cancellation,
        finish: impl Fn(NearestSets) -> T + Sync,
    ) -> Vec<T> {
        let sized: Vec<_> = chosen.iter().map(|&query| (query, queries.size(query))).collect();
        if sized.len() == 1 {
            return self.task(level, queries, &sized, goal, cancellation).into_iter().map(finish).collect();
        }

        let mean_size = sized.iter().map(|&(_, size)| size as usize).sum::<usize>() / sized.len().max(1);
        let most = (TASK_ELEMENTS / (mean_size + 1)).clamp(1, TASK_QUERIES);

        let tasks = sized.par_chunks(task_len(sized.len(), most)).filter(|_| !cancellation.is_cancelled());
        let run = |task| self.task(level, queries, task, goal, cancellation).into_iter().map(&finish);
        tasks.flat_map_iter(run).collect()
    }

    /// The queries of a task, and all their columns, each query's padded to whole steps.
    fn prepare(
        &self,
        source: &dyn SetQueries,
        sized: &[(u32, u32)],
        goal: SetGoal<'_>,
    ) -> (Vec<PlaneQuery>, Vec<u32>) {
        // In order of size, the lengths of all loops are predictable.
        let mut order: Vec<_> = sized.iter().copied().enumerate().collect();
        order.sort_unstable_by_key(|&(_, (_, size))| size);

        let mut columns = Vec::with_capacity(sized.iter().map(|&(_, size)| size as usize + STEP).sum());
        let prepare = |(place, (query, size))| {
            let start = columns.len();
            source.append_columns(query, &mut columns);
            columns.resize(columns.len().next_multiple_of(STEP), self.padding);
            PlaneQuery {
                place,
                steps: start / STEP..columns.len() / STEP,
                nearest: NearestSets::new(goal, query, size),
            }
        };
        let queries = order.into_iter().map(prepare).collect();
        (queries, columns)
    }

    /// The nearest rows of some queries, given by number and size; nothing if the call is cancelled.
    fn task(
        &self,
        level: Option<Level>,
        source: &dyn SetQueries,
        sized: &[(u32, u32)],
        goal: SetGoal<'_>,
        cancellation: &Cancellation,
    ) -> Vec<NearestSets> {
        let (mut queries, columns) = self.prepare(source, sized, goal);
        let steps = columns.as_chunks().0;

        let counts = &mut SlicedCounts::new();
        let first_row = queries.iter().map(|query| query.nearest.first_row).min().unwrap_or(0);
        for block in self.blocks.iter().filter(|block| block.last_row >= first_row) {
            if cancellation.is_cancelled() {
                return Vec::new();
            }
            let queries = &mut queries[..];
            let planes = &block.planes[..];
            if let Some(slots) = block.slots.as_deref() {
                let plane = move |column: u32| &planes[usize::from(slots[column as usize])];
                Visit { block, plane, queries, steps, counts, goal }.run(level);
            } else {
                let plane = move |column: u32| &planes[column as usize];
                Visit { block, plane, queries, steps, counts, goal }.run(level);
            }
        }

        queries.sort_by_cached_key(|query| query.place);
        for query in &mut queries {
            query.nearest.add_disjoint_rows(goal, self.rows);
        }
        queries.into_iter().map(|query| query.nearest).collect()
    }
}

/// All queries of a task against one block.
struct Visit<'a, P> {
    block: &'a PlaneBlock,
    plane: P,
    queries: &'a mut [PlaneQuery],
    steps: &'a [[u32; STEP]],
    counts: &'a mut SlicedCounts,
    goal: SetGoal<'a>,
}

impl<'p, P: Fn(u32) -> &'p Plane + Copy> WithLogic for Visit<'_, P> {
    #[inline(always)]
    fn with_logic(self, logic: impl Logic) {
        let Self { block: PlaneBlock { members, last_row, .. }, plane, queries, steps, counts, goal } = self;
        let smallest = members[0].size;
        let largest = members[members.len() - 1].size;
        let all_compete = goal.only.is_none() && !goal.triangle && goal.k < members.len() / 2;

        for PlaneQuery { steps: own, nearest, .. } in queries {
            // A row is at least as large as what it shares.
            let mut needed = nearest.needed(smallest.max(nearest.needed(smallest)));
            if needed > nearest.size || nearest.needed(largest) > largest || nearest.first_row > *last_row {
                continue;
            }

            let mut found = counts.count(logic, &steps[own.clone()], plane, needed);
            if found.is_zero() {
                continue;
            }

            // With many hits, tighten the limit from the counts before offering any row.
            if all_compete && found.count_ones() > 2 * goal.k {
                let kth_count = counts.kth_greatest(logic, goal.k);
                nearest.tighten(nearest.score(kth_count, largest));
                needed = nearest.needed(smallest);
                found = counts.at_least(logic, needed);
            }
            offer(logic, members, counts, found, needed, nearest, goal);
        }
    }
}

/// Offers the members that were `found` to share `needed` elements.
#[inline(always)]
fn offer(
    logic: impl Logic,
    members: &[Member],
    counts: &SlicedCounts,
    mut found: Plane,
    mut needed: u32,
    nearest: &mut NearestSets,
    goal: SetGoal<'_>,
) {
    let mut words = (0..8).fold(0_u8, |words, word| words | u8::from(found.0[word] != 0) << word);
    while words != 0 {
        let word = words.trailing_zeros() as usize;
        let mut bits = found.0[word];
        while bits != 0 {
            let bit = bits.trailing_zeros();
            bits &= bits - 1;
            let Some(&Member { row, size }) = members.get(64 * word + bit as usize) else { return };
            if row < nearest.first_row || !goal.allows(row) {
                continue;
            }

            let shared = counts.of(word, bit);
            needed = needed.max(nearest.needed(size));
            if shared >= needed {
                nearest.offer(row, nearest.score(shared, size));
            } else {
                // The later members are no smaller, so they need as much.
                found = counts.at_least(logic, needed);
                bits &= found.0[word];
            }
        }
        words &= words - 1;
    }
}
