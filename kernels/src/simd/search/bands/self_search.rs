//! The neighbours of every row, with each pair computed once.
//!
//! A pair may be dropped only if neither row wants it, so the looser of their floors decides. A first search in a few lists
//! gives every row a floor, and the rows are then put in order from tight to loose. Each searches the rows before it, with
//! little more than its own floor, and leaves what it finds in their shortlists too. The last rows go first, so a row's
//! list is complete when it has searched itself.

use std::ops::Range;

use rayon::prelude::*;

use super::codes::{BLOCK, Codes};
use super::scan::{Answered, Members, Scan, TASK_QUERIES};
use super::worker::{Mirrored, Worker, reach_of};
use crate::platform::isa::Level;
use crate::simd::search::shortlist::Shortlist;
use crate::simd::search::{CorpusView, Query, Search};
use crate::types::{SearchRows, SearchSpec, SearchStats, Watch};

/// Rows of about the same floor stay in the order of their lists.
const CLASSES: usize = 16;
/// The most pairs that a task may leave for other rows. There are more only among very many equal rows.
const MAX_MIRRORED: usize = 2_048 * TASK_QUERIES;

impl Scan<'_> {
    /// For each row a floor of its neighbours, from the lists that `nearest` gives for some rows. It is −∞ if there is none.
    pub(crate) fn floors(
        self,
        nearest: &(dyn Fn(SearchRows<'_>) -> Vec<Vec<u32>> + Sync),
        spec: SearchSpec<'_>,
        watch: &Watch,
    ) -> Vec<f32> {
        let search =
            Search::new(self.level, CorpusView { rows: self.rows, coded: None }, self.rows, spec, watch);
        let task = |rows: &[u32]| {
            let values = self.rows.gather(rows.iter().map(|&row| row as usize));
            let (queries, lists) = (queries_of(&search, &values), nearest(self.rows.view_of(&values).into()));
            let lists: Vec<&[u32]> = lists.iter().map(Vec::as_slice).collect();
            let floor = |list: Option<Shortlist>| list.map_or(f32::NEG_INFINITY, Shortlist::into_floor);
            Vec::from_iter(self.shortlists(&search, &queries, &lists, 1).into_iter().map(floor))
        };
        let tasks = self.members.rows.par_chunks(TASK_QUERIES).filter(|_| !watch.is_cancelled());
        let mut floors = vec![f32::NEG_INFINITY; self.rows.rows()];
        let found: Vec<f32> = tasks.flat_map_iter(task).collect();
        self.members.rows.iter().zip(found).for_each(|(&row, floor)| floors[row as usize] = floor);
        floors
    }
}

/// Puts rows in the order for [`search`]: those without a floor, and then the others from tight to loose.
pub(crate) fn sort(rows: &mut [u32], floors: &[f32]) {
    let mut sorted = floors.to_vec();
    sorted.sort_unstable_by(|a, b| b.total_cmp(a));
    let bounds: Vec<f32> = (1..CLASSES).map(|class| sorted[sorted.len() * class / CLASSES]).collect();
    let class = |floor: f32| floor.is_finite().then(|| bounds.partition_point(|&bound| bound > floor));
    rows.sort_by_cached_key(|&row| class(floors[row as usize]));
}

/// The result for each row, or `None` for one that must be searched for in another way. `codes` are in the `order` of [`sort`].
pub(crate) fn search(
    level: Level,
    (rows, order, codes): (SearchRows<'_>, Vec<u32>, &Codes),
    (floors, spec): (&[f32], SearchSpec<'_>),
    watch: &Watch,
) -> (Answered, SearchStats) {
    let (count, members) = (rows.rows(), Members { starts: Vec::new(), rows: order });
    let scan = Scan { level, rows, members: &members, codes, guard: None, is_exhaustive: false };
    let search = Search::new(level, CorpusView { rows, coded: None }, rows, spec, watch);
    watch.begin(count as u64 * count as u64 / 2);
    let floor = |&row: &u32| Some(floors[row as usize]).filter(|floor| floor.is_finite());
    let mut lists: Vec<_> =
        members.rows.iter().map(|row| Some(Shortlist::new(spec.goal.k, floor(row)?))).collect();
    let reach =
        |list: &Option<Shortlist>| list.as_ref().map_or(f64::NEG_INFINITY, |list| reach_of(list, codes));
    let mut reaches: Vec<f64> = lists.iter().map(reach).collect();
    let (mut answers, mut is_lost) = (vec![None; count], vec![false; count]);

    // The tasks of a wave run side by side, so each of them searches all its rows.
    let wave = TASK_QUERIES * rayon::current_num_threads();
    for start in (0..count).step_by(wave).rev() {
        let (mut own, blocks) =
            (lists.split_off(start), start / BLOCK..count.min(start + wave).div_ceil(BLOCK));
        let task = |(lists, picked): (&mut [Option<Shortlist>], &[u32])| {
            run_task((scan, &search), (picked, lists), blocks.clone(), &reaches)
        };
        let tasks = own.par_chunks_mut(TASK_QUERIES).zip(members.rows[start..].par_chunks(TASK_QUERIES));
        // Without all pairs of a wave, the rows before it cannot be answered.
        let Some(tasks) = tasks.map(task).collect::<Option<Vec<_>>>() else { break };
        for (first, (found, mirrored)) in (start..).step_by(TASK_QUERIES).zip(tasks) {
            for (position, found) in (first..).zip(found).filter(|&(position, _)| !is_lost[position]) {
                answers[members.rows[position] as usize] = found;
            }
            for Mirrored { position, query, bounds } in mirrored {
                let Some(list) = &mut lists[position as usize] else { continue };
                list.offer(members.rows[first + query as usize], bounds);
                reaches[position as usize] = reach_of(list, codes);
                if list.is_crowded() {
                    // It still searches for the sake of the rows before it.
                    (*list, is_lost[position as usize]) = (list.emptied(), true);
                }
            }
        }
    }
    (answers, search.counts.into_stats())
}

/// Takes some rows through their `own` blocks, and through all before those for both sides. `None` if one gives up.
fn run_task(
    (scan, search): (Scan<'_>, &Search<'_>),
    (picked, lists): (&[u32], &mut [Option<Shortlist>]),
    own: Range<usize>,
    reaches: &[f64],
) -> Option<(Answered, Vec<Mirrored>)> {
    let values = scan.rows.gather(picked.iter().map(|&row| row as usize));
    let (queries, searching) = (queries_of(search, &values), lists.iter().flatten().count());
    let (placed, mut worker) = Worker::start(scan, search, &queries);
    worker.resume(lists.iter_mut().map(Option::take));
    own.clone().for_each(|block| worker.visit_by_the_rest(&placed, block, &[]));
    for block in (0..own.start).rev() {
        worker.visit_for_both(&placed, block, &reaches[block * BLOCK..][..BLOCK]);
        if worker.mirrored.len() > MAX_MIRRORED {
            return None;
        }
    }
    let (mirrored, lists) = (std::mem::take(&mut worker.mirrored), worker.into_lists());
    (lists.iter().flatten().count() == searching && !search.watch.is_cancelled())
        .then(|| (scan.finish(search, &queries, lists), mirrored))
}

fn queries_of<'v>(search: &Search<'_>, values: &'v [f32]) -> Vec<Query<'v>> {
    values.chunks_exact(search.rows.dim()).map(|values| Query { values, limit: search.threshold() }).collect()
}
