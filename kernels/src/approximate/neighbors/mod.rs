//! The approximate neighbours of every row.
//!
//! 1. Each point keeps the nearest partners that it has been offered in one of the [`lists`].
//! 2. The [`join`] of a group multiplies all its members, and sorts the best [`offers`] into their lists.
//! 3. The first groups are the leaves of a partition. The later ones are the [`neighborhoods`] of points, as in
//!    NN-descent.
//! 4. After each step, a [`sample`] is compared with its exact answers. If the recall stalls, the lists grow.
//! 5. The [`ranking`] scores the best partners exactly, and the [`output`] puts the [`copies`] back.

mod copies;
mod join;
mod lists;
mod neighborhoods;
mod offers;
mod output;
mod ranking;
mod sample;

use self::join::Join;
use self::lists::Lists;
use self::neighborhoods::{Neighborhoods, STEPS_PER_CYCLE};
use self::offers::Group;
use self::output::Output;
use self::ranking::Ranking;
use self::sample::{SAMPLE_POINTS, Sample};
use super::job::Job;
use super::partition::{Partition, Region, Shape, sort_by_place};
use super::points::Points;
use crate::coding::PANEL;
use crate::coding::canonical::Codes;
use crate::planner::Context;
use crate::types::{
    DensePairs, ExactReason, KernelError, Metric, Neighbor, RecallTarget, SearchRows, Threshold, WithRecall,
};

const PARTITION: Shape = Shape { first_cells: 0.4, overlap: [4, 4], leaf: 176, later_rounds: 1 };
const MIN_LIST_LEN: usize = 32;
const MAX_LIST_LEN: usize = 256;
/// The lists are too short if a cycle leaves more than this share of the neighbours that were missing before it.
const STALLED: f64 = 0.6;

/// The shares of the remaining progress that a partition and a step take.
const PARTITION_PROGRESS: f64 = 0.35;
const STEP_PROGRESS: f64 = 0.6 / STEPS_PER_CYCLE as f64;

/// The `k` nearest other rows of each row, as far as they are within the threshold.
#[derive(Clone, Copy)]
pub(crate) struct Request<'a> {
    pub(crate) rows: SearchRows<'a>,
    pub(crate) metric: Metric,
    pub(crate) k: usize,
    pub(crate) threshold: Option<Threshold>,
}

impl Request<'_> {
    /// Codes rank the last neighbours imprecisely, so a list has a few more.
    fn first_list_len(self) -> usize {
        (self.k + self.k / 6).next_multiple_of(PANEL).max(MIN_LIST_LEN)
    }

    /// Checks the memory of the whole call, with lists of this length.
    fn reserve(self, job: &Job<'_>, list_len: usize) -> Result<(), KernelError> {
        let codes = Codes::row_bytes(self.rows.dim());
        let lists = Lists::row_bytes(list_len);
        let output = Output::row_bytes(self.k);
        let result = size_of::<Vec<Neighbor>>() + size_of::<Neighbor>() * (self.k + 1);

        // The groups of a step take less than the lists, and so do lists that are being outgrown.
        let while_sorting = 2 * codes;
        let with_lists = codes + lists + lists.max(output);
        let row_bytes = Points::ROW_BYTES + while_sorting.max(with_lists).max(output + result);
        job.reserve("finding neighbours with a recall", row_bytes.saturating_mul(self.rows.rows()))
    }
}

/// Answers a request that no rule has made exact.
pub(crate) fn find(
    context: Context<'_>,
    request: Request<'_>,
    target: RecallTarget,
) -> Result<WithRecall<Vec<Vec<Neighbor>>>, KernelError> {
    let job = &Job::new(context, target);
    request.reserve(job, request.first_list_len())?;
    let mut points = Points::new(job, DensePairs::of(request.rows), request.metric)?;
    if points.len() <= SAMPLE_POINTS {
        let found = Ranking::new(job, &points, request).all_exact()?.by_row();
        return Ok(WithRecall::exact(found, ExactReason::SmallTable));
    }

    let codes = sort_and_code(job, &mut points)?;
    let lists = Lists::new(points.len(), request.first_list_len());
    let mut descent = Descent { job, request, points: &points, codes, lists };
    if let Some(recall) = descent.reach_target()? {
        let output = Ranking::new(job, &points, request).all_listed(&descent.codes, &descent.lists)?;
        drop(descent);
        Ok(WithRecall::approximate(output.by_row(), recall))
    } else {
        drop(descent);
        Ok(WithRecall::exact(Ranking::new(job, &points, request).all_exact()?.by_row(), ExactReason::NoGain))
    }
}

/// Gives near points near ids, and returns their codes.
fn sort_and_code(job: &Job<'_>, points: &mut Points<'_>) -> Result<Codes, KernelError> {
    let codes = points.code(job, &points.ids())?;
    let order = sort_by_place(job, &codes, &points.ids(), 0, job.seed());
    job.check_cancellation()?;
    points.reorder(&order);
    Ok(codes.select(&order))
}

/// The lists while they improve.
struct Descent<'a> {
    job: &'a Job<'a>,
    request: Request<'a>,
    points: &'a Points<'a>,
    codes: Codes,
    lists: Lists,
}

impl Descent<'_> {
    /// The recall that was reached, or `None` if the longest lists stall, or the exact answer would have been as fast.
    fn reach_target(&mut self) -> Result<Option<f64>, KernelError> {
        let len = self.points.len();
        self.join_leaves(0)?;
        // A threshold could leave the sample no neighbours to measure. Those within it are the easier ones to find.
        let ranking = Ranking::new(self.job, self.points, Request { threshold: None, ..self.request });
        let sample = Sample::new(self.job, &ranking, &self.codes, &self.lists)?;

        let mut missing_before = f64::INFINITY;
        let mut step = 0;
        loop {
            let recall = sample.measure(&self.codes, &self.lists);
            if recall.lower_bound >= self.job.target.recall {
                return Ok(Some(recall.mean));
            }
            if self.job.has_exceeded((len as u64).pow(2), len) {
                return Ok(None);
            }

            if step > 0 && step % STEPS_PER_CYCLE == 0 {
                let missing = 1.0 - recall.mean;
                if missing > STALLED * missing_before {
                    if self.lists.len == MAX_LIST_LEN {
                        return Ok(None);
                    }
                    self.grow_lists()?;
                    self.join_leaves(step)?;
                }
                missing_before = missing;
            }
            self.join_neighborhoods(step)?;
            step += 1;
        }
    }

    fn join_leaves(&mut self, step: usize) -> Result<(), KernelError> {
        let join = Join::new(self.job, self.points, &self.codes, &mut self.lists, self.request.k);
        let visit = &|region: Region<'_>, leaves: &[&[u32]]| {
            let leaves = Vec::from_iter(leaves.iter().map(|leaf| region.ids(leaf)));
            join.run(&Vec::from_iter(leaves.iter().map(|members| Group::all_new(members))))
        };
        let partition = Partition { job: self.job, points: self.points, shape: PARTITION, visit };
        partition.run(&self.codes, self.job.seed().part(step), PARTITION_PROGRESS)
    }

    fn join_neighborhoods(&mut self, step: usize) -> Result<(), KernelError> {
        let neighborhoods = Neighborhoods::new(self.job, &mut self.lists, step)?;
        let join = Join::new(self.job, self.points, &self.codes, &mut self.lists, self.request.k);
        let stage = self.job.stage(STEP_PROGRESS, neighborhoods.len());
        neighborhoods.try_for_each(|groups| {
            stage.advance(groups.len());
            join.run(groups)
        })
    }

    fn grow_lists(&mut self) -> Result<(), KernelError> {
        let len = (self.lists.len * 3 / 2).next_multiple_of(PANEL).min(MAX_LIST_LEN);
        self.request.reserve(self.job, len)?;
        self.lists = self.lists.with_len(len);
        Ok(())
    }
}
