//! Joins the members of each list on all threads, from the rarest column to the commonest.

use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use rayon::prelude::*;

use super::lists::Member;
use super::overlap::ScatteredProbe;
use super::planes::{PREFETCH_DISTANCE, PlaneHit, TargetPlanes, block_len, prefetch_suffix};
use super::{CandidatePair, CandidateSink, PrefixFilter, least_mass, least_probe_mass};
use crate::sparse::buffer_pool::BufferPool;
use crate::types::helpers::buckets::Buckets;

/// A posting takes about as long as this many pairs in a list.
const PAIRS_PER_POSTING: f64 = 1_000.0;
/// The least work of a task, in pairs.
const TASK_PAIRS: f64 = 1e6;
/// From this many pairs on, idle threads may take blocks of a list.
const SHARED_LIST_PAIRS: usize = if cfg!(test) { 1 << 16 } else { 1 << 24 };
/// So few pairs are multiplied sooner than planes are cleared.
const FEW_PAIRS: usize = 9;
/// Members are sorted by this many classes of mass.
const MASS_CLASSES: u32 = 256;
/// So few members are sorted by comparison.
const FEW_MEMBERS: usize = 24;

/// Ascends with the mass.
fn mass_class(mass: u32) -> u32 {
    (mass >> 17).min(MASS_CLASSES - 1)
}

/// What the probes of a meeting are.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ProbeSide {
    Left,
    Right,
    /// The targets themselves, in their order.
    Targets,
}

/// Probes in descending class of mass, and targets roughly in ascending order of the mass that they demand.
#[derive(Clone, Copy)]
pub(super) struct Meeting<'m, 'a> {
    pub(super) probes: &'m [Member<'a>],
    pub(super) targets: &'m [Member<'a>],
    side: ProbeSide,
}

impl<'m, 'a> Meeting<'m, 'a> {
    /// Includes all probes with this much mass.
    pub(super) fn probes_for(&self, needed_mass: u32) -> &'m [Member<'a>] {
        &self.probes[..self.probes.partition_point(|probe| mass_class(probe.mass) >= mass_class(needed_mass))]
    }
}

/// The members of one list.
#[derive(Default)]
pub(super) struct ListMembers<'a> {
    left: Vec<Member<'a>>,
    right: Vec<Member<'a>>,
    spare: Vec<Member<'a>>,
}

impl<'a> ListMembers<'a> {
    /// Visits meetings that hold all pairs of these left rows in a list, with either row as the probe.
    pub(super) fn for_each_meeting(
        &mut self,
        filter: &'a PrefixFilter,
        rank: u32,
        rows: Range<usize>,
        sink: &dyn CandidateSink,
        mut visit: impl FnMut(Meeting<'_, 'a>),
    ) {
        let Self { left, right, spare } = self;
        let is_one_table = filter.left.is_none();
        if filter.right.list_len(rank) <= usize::from(is_one_table) {
            return;
        }

        let by_mass = |member: &Member<'_>| MASS_CLASSES - 1 - mass_class(member.mass);
        filter.left().read(rank, rows.clone(), |row| sink.cutoff(row).max(filter.cutoff), left);
        left.retain(|member| member.mass >= least_mass(member.cutoff, filter.max_mass));
        sort_by_class(left, spare, by_mass);
        if is_one_table && left.len() > 1 {
            visit(Meeting { probes: left, targets: left, side: ProbeSide::Targets });
        }

        let right_rows = if is_one_table { rows.end } else { 0 }..filter.right.rows.len();
        if left.is_empty() || right_rows.is_empty() {
            return;
        }
        filter.right.read(rank, right_rows, |_| filter.cutoff, right);
        sort_by_class(right, spare, by_mass);
        visit(Meeting { probes: left, targets: right, side: ProbeSide::Left });

        sort_by_class(left, spare, |member| mass_class(least_probe_mass(member.cutoff, member.mass)));
        visit(Meeting { probes: right, targets: left, side: ProbeSide::Right });
    }
}

fn sort_by_class<'a>(
    members: &mut Vec<Member<'a>>,
    spare: &mut Vec<Member<'a>>,
    class: impl Fn(&Member<'_>) -> u32,
) {
    if members.len() <= FEW_MEMBERS {
        members.iter().for_each(prefetch_suffix);
        return members.sort_unstable_by_key(class);
    }

    let mut buckets = Buckets::of_keys(MASS_CLASSES as usize, members.iter().map(&class));
    spare.resize(members.len(), Member::default());
    for member in members.iter() {
        spare[buckets.place(class(member))] = *member;
    }
    std::mem::swap(members, spare);
}

/// Joins blocks of targets on one thread.
pub(super) struct BlockJoin<'a> {
    filter: &'a PrefixFilter,
    sink: &'a dyn CandidateSink,
    pub(super) block_len: usize,
    planes: TargetPlanes,
    scattered: ScatteredProbe<'a>,
    hits: Vec<PlaneHit>,
    found: Vec<CandidatePair>,
    /// Up to this many pairs, a block skips the planes.
    pub(super) few_pairs: usize,
    pub(super) counts: BlockCounts,
}

/// What has come out of the planes so far.
#[derive(Default)]
pub(super) struct BlockCounts {
    pub(super) hits: usize,
    /// The entries of the targets that were multiplied.
    pub(super) products: usize,
    pub(super) candidates: usize,
}

impl<'a> BlockJoin<'a> {
    pub(super) fn new(filter: &'a PrefixFilter, sink: &'a dyn CandidateSink) -> Self {
        Self {
            filter,
            sink,
            block_len: block_len(filter.level),
            planes: TargetPlanes::new(filter.level),
            scattered: ScatteredProbe::new(filter.rank_count),
            hits: Vec::new(),
            found: Vec::new(),
            few_pairs: FEW_PAIRS,
            counts: BlockCounts::default(),
        }
    }

    pub(super) const fn blocks(&self, meeting: Meeting<'_, '_>) -> Range<usize> {
        0..meeting.targets.len().div_ceil(self.block_len)
    }

    /// Passes the candidates of one block of a meeting's targets to the sink.
    pub(super) fn run(&mut self, meeting: Meeting<'_, 'a>, block: usize) {
        let targets = &meeting.targets[block * self.block_len..];
        let targets = &targets[..targets.len().min(self.block_len)];
        let max_mass = targets.iter().map(|target| target.mass).max().unwrap_or(0);
        let needed = targets.iter().map(|target| least_probe_mass(target.cutoff, target.mass)).min();
        let probes = meeting.probes_for(needed.unwrap_or(u32::MAX));
        if self.sink.is_closed()
            || probes.iter().all(|probe| probe.mass < least_probe_mass(probe.cutoff, max_mass))
        {
            return;
        }

        let uses_planes = probes.len() * targets.len() > self.few_pairs;
        if uses_planes {
            self.planes.fill(self.filter, targets);
        }
        for (chunk, probes) in probes.chunks(self.block_len).enumerate() {
            let are_targets = meeting.side == ProbeSide::Targets && chunk == block;
            probes.iter().take(PREFETCH_DISTANCE).for_each(prefetch_suffix);
            self.hits.clear();
            if uses_planes {
                self.planes.find_hits(self.filter, probes, are_targets, &mut self.hits);
            } else {
                self.hit_all(probes.len(), targets.len(), are_targets);
            }

            self.multiply_hits(Meeting { probes, targets, side: meeting.side });
            if self.sink.is_closed() {
                return;
            }
        }
    }

    fn hit_all(&mut self, probes: usize, targets: usize, are_targets: bool) {
        for probe in 0..probes as u16 {
            let others = (0..targets as u16).filter(|&target| !are_targets || target != probe);
            self.hits.extend(others.map(|target| PlaneHit { probe, target }));
        }
    }

    fn multiply_hits(&mut self, Meeting { probes, targets, side }: Meeting<'_, 'a>) {
        let Self { sink, scattered, hits, found, counts, .. } = self;
        let mut loaded = None;
        for hit in hits.iter() {
            let probe = &probes[usize::from(hit.probe)];
            let target = &targets[usize::from(hit.target)];
            if loaded != Some(hit.probe) {
                scattered.load(*probe);
                loaded = Some(hit.probe);
            }

            let probe_is_left = match side {
                ProbeSide::Left => true,
                ProbeSide::Right => false,
                ProbeSide::Targets => probe.row < target.row,
            };
            if scattered.reports(target, probe_is_left) {
                let (left, right) = if probe_is_left { (probe, target) } else { (target, probe) };
                found.push(CandidatePair { left: left.row, right: right.row });
            }
            counts.products += target.suffix().len();
        }

        counts.hits += hits.len();
        counts.candidates += found.len();
        if !found.is_empty() {
            sink.take(found);
            found.clear();
        }
    }
}

/// Consecutive lists.
struct ListTask {
    ranks: Range<u32>,
    /// The work of this task and all earlier ones.
    work: f64,
}

impl PrefixFilter {
    /// Passes the candidates of these left rows to the sink, each once.
    pub(crate) fn walk(&self, rows: Range<usize>, sink: &dyn CandidateSink) {
        let tasks = self.tasks();
        let total_work = tasks.last().map_or(0.0, |task| task.work).max(1.0);
        let joins = BufferPool::default();
        let new_join = || BlockJoin::new(self, sink);

        // The tasks start in order, because the pairs of rare columns raise a sink's cutoffs soonest.
        let next = AtomicUsize::new(0);
        (0..rayon::current_num_threads().min(tasks.len())).into_par_iter().for_each(|_| {
            let mut members = ListMembers::default();
            let mut join = new_join();
            while let Some(task) = tasks.get(next.fetch_add(1, Relaxed))
                && !sink.is_closed()
            {
                for rank in task.ranks.clone() {
                    members.for_each_meeting(self, rank, rows.clone(), sink, |meeting| {
                        let blocks = join.blocks(meeting);
                        if meeting.probes.len() * meeting.targets.len() < SHARED_LIST_PAIRS {
                            blocks.for_each(|block| join.run(meeting, block));
                        } else {
                            let run = |block| joins.lend(new_join, |join| join.run(meeting, block));
                            blocks.into_par_iter().with_max_len(1).for_each(run);
                        }
                    });
                }
                sink.progress(task.work / total_work);
            }
        });
    }

    fn tasks(&self) -> Vec<ListTask> {
        let mut tasks: Vec<ListTask> = Vec::new();
        let mut work = 0.0;
        for rank in 0..self.rank_count as u32 {
            let left = self.left().list_len(rank) as f64;
            let right = self.right.list_len(rank) as f64;
            work += left * right + PAIRS_PER_POSTING * (left + right);

            let (first, earlier_work) = tasks.last().map_or((0, 0.0), |task| (task.ranks.end, task.work));
            if work >= earlier_work + TASK_PAIRS || rank as usize + 1 == self.rank_count {
                tasks.push(ListTask { ranks: first..rank + 1, work });
            }
        }
        tasks
    }
}
