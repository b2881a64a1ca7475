//! The approximate search in a graph: walks it, and scores the rows of the nodes that are left. Rows that the graph
//! does not cover, because they came later or have no code, are searched exactly.

use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Instant;

use super::remoteness::RemotenessTest;
use crate::api::Kernels;
use crate::graph::{BeamOptions, Graph, widest_beam};
use crate::index::dense_rows::DenseSegmentRows;
use crate::index::merge::Merge;
use crate::index::search::Masks;
use crate::index::segment::{Segment, SegmentRows};
use crate::index::{Hit, Index};
use crate::planner::{Preparation, SearchJob, costs};
use crate::platform::isa::Level;
use crate::platform::pool::map_tasks;
use crate::run::Run;
use crate::types::{Answers, KernelError, RowMask, SearchRows, SearchSpec, SearchStats};

/// So many uncovered rows of a segment are simply compared with each query. More are worth a search of their own,
/// unless all queries together have only [`FEW_UNCOVERED_PAIRS`] with them.
pub(in crate::index) const FEW_UNCOVERED: usize = 32;
const FEW_UNCOVERED_PAIRS: usize = 256;
/// Identical rows are looked for in a node with more members.
const CROWDED_NODE: usize = 64;
/// Queries of one task.
const TASK_QUERIES: usize = 16;
/// The share of the progress for the walks, if many uncovered rows are searched after them.
const WALK_SHARE: f64 = 0.5;
/// The share of the progress that comes before the exact search for queries whose walks gave up. Those are rare.
const ANSWERED_SHARE: f64 = 0.95;

/// The rows that one call may return, as the graph sees them.
pub(super) struct GraphSearch<'a> {
    index: &'a Index,
    graph: &'a Graph,
    masks: &'a Masks<'a>,
    /// By segment, the rows that may be returned and that the graph does not cover.
    uncovered: Vec<Vec<u32>>,
    /// The rows that may be returned, and those of them that it covers.
    passing: usize,
    covered: usize,
    /// Whether the first segment holds just the graph's members.
    members_are_rows: bool,
    test: Option<RemotenessTest>,
}

impl Segment<DenseSegmentRows> {
    /// The rows that the graph does not cover, in ascending order. Removed ones may be among them.
    pub(in crate::index) fn uncovered(&self, graph: &Graph) -> &[u32] {
        self.rows.uncovered(|| {
            let mut covers = graph.covers();
            let is_uncovered = |&row: &u32| !covers(self.id(row as usize), self.rows.row(row as usize));
            (0..self.stored_rows() as u32).filter(is_uncovered).collect()
        })
    }
}

impl<'a> GraphSearch<'a> {
    /// The masks allow `passing` rows.
    pub(super) fn new(
        index: &'a Index,
        graph: &'a Graph,
        masks: &'a Masks<'a>,
        passing: usize,
        test: Option<RemotenessTest>,
    ) -> Self {
        let allowed = |(segment, mask): (&Segment<DenseSegmentRows>, &Option<_>)| {
            let rows = segment.uncovered(graph).iter().copied();
            rows.filter(|&row| allows(mask.as_deref(), row as usize)).collect()
        };
        let uncovered: Vec<Vec<u32>> = index.segments.list.iter().zip(masks).map(allowed).collect();
        let covered = passing - uncovered.iter().map(Vec::len).sum::<usize>();
        let members_are_rows = index.segments.list.first().is_some_and(|first| {
            first.stored_rows() == graph.ids().len()
                && first.live().is_none()
                && first.uncovered(graph).is_empty()
        });
        Self { index, graph, masks, uncovered, passing, covered, members_are_rows, test }
    }

    /// The beam that holds as many rows that may be returned as this one does without a filter or removals. `None` if
    /// an exact search is faster.
    pub(in crate::index) fn widened(&self, beam: usize) -> Option<usize> {
        if self.covered == 0 {
            return None;
        }
        let widened = (beam * self.graph.ids().len()).div_ceil(self.covered);
        (widened <= widest_beam(self.passing)).then_some(widened)
    }

    /// `beam` is the width that the calibration found, and `first_beam` the [widened](Self::widened) one.
    pub(in crate::index) fn run(
        &self,
        kernels: &Kernels,
        queries: SearchRows<'_>,
        spec: SearchSpec<'_>,
        beam: usize,
        first_beam: usize,
    ) -> Result<Run<Answers<Hit>>, KernelError> {
        let queries = queries.for_metric(spec.metric);
        let start = Instant::now();
        let segments = &self.index.segments.list;
        let counted = |node| self.rows_of(node).count();
        let options = BeamOptions {
            k: spec.goal.k.unwrap_or(usize::MAX),
            beam,
            first_beam,
            widest_beam: widest_beam(self.passing),
            continues: false,
            counted: (self.covered < self.graph.ids().len()).then_some(&counted),
        };
        let answering = kernels.part(ANSWERED_SHARE);
        let is_walk_enough = self.uncovered.iter().all(|rows| are_few(rows, queries.rows()));
        let walking = answering.part(if is_walk_enough { 1.0 } else { WALK_SHARE });
        let WalkResults { mut nearest, unanswered, mut stats } =
            self.walk(&walking, queries, spec, &options)?;

        // Where a segment has many uncovered rows, they are searched exactly.
        let mut masks = Vec::new();
        for (segment, rows) in segments.iter().zip(&self.uncovered) {
            if !are_few(rows, queries.rows()) {
                let mask = RowMask::of(segment.stored_rows(), rows.iter().map(|&row| row as usize));
                masks.push((segment, mask));
            }
        }
        if !masks.is_empty() {
            let parts = Vec::from_iter(masks.iter().map(|(segment, mask)| (*segment, Some(mask))));
            let answer = |kernels: &Kernels, rows: &DenseSegmentRows, job: SearchJob<'_>| {
                kernels.answer(rows.corpus(), &job)
            };
            let joined = self.index.search_parts(&answering, queries, spec, nearest, &parts, &answer)?.value;
            nearest = joined.nearest;
            stats += joined.stats;
        }

        if !unanswered.is_empty() {
            let values = queries.gather(unanswered.iter().copied());
            let exact = self.index.exact(kernels, queries.view_of(&values).into(), spec, self.masks)?.value;
            for (query, hits) in unanswered.into_iter().zip(exact.nearest) {
                nearest[query] = hits;
            }
            stats += exact.stats;
        }
        kernels.complete_progress();

        // A scan of the other rows must not pass for the method of the search.
        stats.method = None;
        stats.pairs = queries.rows() as u64 * self.index.len() as u64;
        stats.returned = nearest.iter().map(|hits| hits.len() as u64).sum();
        Ok(kernels.ran(Answers { nearest, stats, probing: None }, start))
    }

    fn walk(
        &self,
        kernels: &Kernels,
        queries: SearchRows<'_>,
        spec: SearchSpec<'_>,
        options: &BeamOptions<'_>,
    ) -> Result<WalkResults, KernelError> {
        let context = kernels.context();
        let count = queries.rows();
        let compared: usize = self.uncovered.iter().filter(|rows| are_few(rows, count)).map(Vec::len).sum();
        let task = |range: Range<usize>| {
            let mut searcher = self.graph.searcher(context.simd);
            let mut scratch = queries.scratch();
            let mut walked = WalkResults::default();
            let mut listed = Vec::from_iter(self.uncovered.iter().map(|_| Vec::with_capacity(options.beam)));
            for at in range {
                if context.cancellation.is_cancelled() {
                    break;
                }
                let query = queries.row(at, &mut scratch);
                let mut answer = |options: &BeamOptions<'_>| {
                    self.list_rows(searcher.nodes(query, options)?, options.k, &mut listed);
                    let hits = self.rank(context.simd, query, spec, &listed, count);
                    for rows in &mut listed {
                        walked.stats.scored += rows.len() as u64;
                        rows.clear();
                    }
                    Some(hits)
                };
                let hits = answer(options).and_then(|hits| {
                    match self.test.map_or(1, |test| test.effort_factor(query, &hits)) {
                        1 => Some(hits),
                        factor => answer(&options.continued(factor)?),
                    }
                });
                if hits.is_none() {
                    walked.unanswered.push(at);
                }
                walked.nearest.push(hits.unwrap_or_default());
                context.cancellation.advance(1);
            }
            walked.stats.candidates =
                (searcher.visited + compared * walked.nearest.len()) as u64 + walked.stats.scored;
            walked
        };

        context.cancellation.begin(count as u64);
        let time = costs::walking(context.level, count, options.first_beam, queries.dim());
        let walked = context.on_threads(time, |threads| {
            if threads == 1 {
                return task(0..count);
            }
            let ranges = (0..count).step_by(TASK_QUERIES).map(|first| first..count.min(first + TASK_QUERIES));
            map_tasks(threads, ranges, task)
                .into_iter()
                .fold(WalkResults::default(), WalkResults::followed_by)
        });
        context.cancellation.finish()?;
        Ok(walked)
    }

    /// Lists by segment the rows of the nodes.
    fn list_rows(&self, nodes: impl Iterator<Item = u32>, k: usize, listed: &mut [Vec<u32>]) {
        for node in nodes {
            if self.graph.members_of(node).len() > CROWDED_NODE {
                self.list_crowd(node, k, listed);
            } else {
                self.rows_of(node).for_each(|(segment, row)| listed[segment].push(row));
            }
        }
    }

    /// Lists the rows of a node, but only the first `k` of identical ones in a segment, since ties go to the lower id.
    fn list_crowd(&self, node: u32, k: usize, listed: &mut [Vec<u32>]) {
        let mut counts = BTreeMap::new();
        for (segment, row) in self.rows_of(node) {
            let equal_rows = self.index.segments.list[segment].rows.equal_rows();
            let first = equal_rows.map_or(row, |equal| equal.first(row as usize));
            let count = counts.entry((segment, first)).or_insert(0);
            if *count < k {
                *count += 1;
                listed[segment].push(row);
            }
        }
    }

    /// The wanted ones of the rows that are listed for each segment, and of the uncovered ones where they are few for
    /// a call with so many queries.
    fn rank(
        &self,
        level: Option<Level>,
        query: &[f32],
        spec: SearchSpec<'_>,
        listed: &[Vec<u32>],
        queries: usize,
    ) -> Vec<Hit> {
        let segments = || self.index.segments.list.iter();
        let uncovered = segments().zip(&self.uncovered).filter(|(_, rows)| are_few(rows, queries));
        let merge = LazyCell::new(|| Merge::new(self.index, query, spec));

        let mut known = Vec::new();
        for (segment, rows) in segments().zip(listed).chain(uncovered).filter(|(_, rows)| !rows.is_empty()) {
            let limits = [if known.is_empty() { None } else { merge.limit(&known) }];
            let source = segment.rows.source(Preparation::default());
            let hits = segment.hits(source.rank(level, query, SearchSpec { limits: &limits, ..spec }, rows));
            if known.is_empty() {
                known = hits;
            } else if !hits.is_empty() {
                known = merge.join(&known, &hits);
            }
        }
        known
    }

    /// The rows of a node that may be returned.
    fn rows_of(&self, node: u32) -> impl Iterator<Item = RowPosition> {
        self.graph.members_of(node).iter().filter_map(|&member| {
            if self.members_are_rows {
                return allows(self.masks[0].as_deref(), member as usize).then_some((0, member));
            }

            let id = self.graph.ids()[member as usize];
            let mut segments = self.index.segments.list.iter().enumerate();
            let (at, row) = segments
                .find_map(|(at, segment)| segment.find_from(member as usize, id).map(|row| (at, row)))?;
            let is_covered = self.uncovered[at].binary_search(&(row as u32)).is_err();
            (is_covered && allows(self.masks[at].as_deref(), row)).then_some((at, row as u32))
        })
    }
}

/// A segment, and a row of it.
type RowPosition = (usize, u32);

/// What the walks of some queries have found.
#[derive(Default)]
struct WalkResults {
    nearest: Vec<Vec<Hit>>,
    /// The queries that need an exact search.
    unanswered: Vec<usize>,
    stats: SearchStats,
}

impl WalkResults {
    fn followed_by(mut self, next: Self) -> Self {
        self.nearest.extend(next.nearest);
        self.unanswered.extend(next.unanswered);
        self.stats += next.stats;
        self
    }
}

fn are_few(uncovered: &[u32], queries: usize) -> bool {
    uncovered.len() <= FEW_UNCOVERED || uncovered.len() * queries <= FEW_UNCOVERED_PAIRS
}

fn allows(mask: Option<&RowMask>, row: usize) -> bool {
    mask.is_none_or(|mask| mask.allows(row))
}
