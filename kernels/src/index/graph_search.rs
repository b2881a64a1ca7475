//! The approximate search in a graph: walks it, and scores the rows of the nodes that are left. Rows that the graph does
//! not cover, because they came later or have no code, are searched exactly.

use std::time::Instant;

use super::dense_rows::Dense;
use super::search::{Masks, Part, Scope};
use super::segment::Segment;
use super::{Hit, Index};
use crate::api::Kernels;
use crate::graph::{Graph, Wanted, widest_beam};
use crate::platform::pool::map_tasks;
use crate::run::{Run, RunInfo};
use crate::search::{Job, costs};
use crate::types::{Answers, KernelError, RowMask, SearchRows, SearchSpec};

/// So many uncovered rows of a segment are simply scored. More are worth a search of their own.
pub(super) const FEW_UNCOVERED: usize = 32;
/// Queries of one task.
const TASK_QUERIES: usize = 16;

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
}

impl Segment<Dense> {
    /// The rows for which the graph does not stand, in ascending order. Removed ones may be among them.
    pub(super) fn uncovered(&self, graph: &Graph) -> &[u32] {
        self.rows.uncovered(|| {
            let mut covers = graph.covers();
            let is_uncovered =
                |&row: &u32| !covers(self.id(row as usize), self.rows.view().row(row as usize));
            (0..self.stored_rows() as u32).filter(is_uncovered).collect()
        })
    }
}

impl<'a> GraphSearch<'a> {
    /// The masks allow `passing` rows.
    pub(super) fn new(index: &'a Index, graph: &'a Graph, masks: &'a Masks<'a>, passing: usize) -> Self {
        let allowed = |(segment, mask): (&Segment<Dense>, &Option<_>)| {
            let rows = segment.uncovered(graph).iter().copied();
            rows.filter(|&row| allows(mask.as_deref(), row as usize)).collect()
        };
        let uncovered: Vec<Vec<u32>> = index.segments.list.iter().zip(masks).map(allowed).collect();
        let covered = passing - uncovered.iter().map(Vec::len).sum::<usize>();
        Self { index, graph, masks, uncovered, passing, covered }
    }

    /// The beam that holds as many rows that may be returned as this one does without a filter or removals. `None` if an
    /// exact search is faster.
    pub(super) fn widened(&self, beam: usize) -> Option<usize> {
        let widened = (self.covered > 0).then(|| (beam * self.graph.ids().len()).div_ceil(self.covered))?;
        (widened <= widest_beam(self.passing)).then_some(widened)
    }

    /// The beams are the one of the calibration, and the [widened](Self::widened) one.
    pub(super) fn run(
        &self,
        kernels: &Kernels,
        queries: SearchRows<'_>,
        spec: SearchSpec<'_>,
        (beam, first_beam): (usize, usize),
    ) -> Result<Run<Answers<Hit>>, KernelError> {
        let queries = queries.for_metric(spec.metric);
        let (start, segments) = (Instant::now(), &self.index.segments.list);
        let counted = |node| self.rows_of(node).count();
        let wanted = Wanted {
            k: spec.goal.k.unwrap_or(usize::MAX),
            beam,
            first_beam,
            widest_beam: widest_beam(self.passing),
            counted: (self.covered < self.graph.ids().len()).then_some(&counted),
        };
        let (walked, met) = self.walk(kernels, queries, &wanted)?;

        let mut listed = vec![vec![Vec::new(); queries.rows()]; segments.len()];
        for (query, rows) in walked.iter().enumerate() {
            rows.iter().flatten().for_each(|&(segment, row)| listed[segment][query].push(row));
        }
        let mut masks = Vec::new();
        for ((segment, listed), rows) in segments.iter().zip(&mut listed).zip(&self.uncovered) {
            if rows.len() <= FEW_UNCOVERED {
                listed.iter_mut().for_each(|listed| listed.extend(rows));
            } else {
                masks.push((
                    segment,
                    RowMask::of(segment.stored_rows(), rows.iter().map(|&row| row as usize)),
                ));
            }
        }
        let listed =
            segments.iter().zip(&listed).filter(|(_, rows)| rows.iter().any(|rows| !rows.is_empty()));
        let parts = listed.map(|(segment, rows)| Part { segment, scope: Scope::Listed(rows) });
        let parts = parts
            .chain(masks.iter().map(|(segment, mask)| Part { segment, scope: Scope::Masked(Some(mask)) }));
        let answer = |rows: &Dense, job: Job<'_>| kernels.answer(rows.corpus(), &job);
        let mut run = self.index.search_parts(kernels, queries, spec, &Vec::from_iter(parts), &answer)?;
        run.value.stats.candidates += met as u64;

        let unanswered = || (0..queries.rows()).filter(|&query| walked[query].is_none());
        if unanswered().next().is_some() {
            let values = queries.gather(unanswered());
            let exact = self.index.exact(kernels, queries.view_of(&values).into(), spec, self.masks)?;
            unanswered().zip(exact.value.nearest).for_each(|(query, hits)| run.value.nearest[query] = hits);
            run.value.stats += exact.value.stats;
        }
        // A scan of the other rows must not pass for the method of the search.
        run.value.stats.method = None;
        run.value.stats.pairs = queries.rows() as u64 * self.index.len() as u64;
        run.value.stats.returned = run.value.nearest.iter().map(|hits| hits.len() as u64).sum();
        Ok(Run { info: RunInfo { elapsed: start.elapsed(), ..run.info }, ..run })
    }

    /// The result for each query, and the number of nodes that the walks have met.
    fn walk(
        &self,
        kernels: &Kernels,
        queries: SearchRows<'_>,
        wanted: &Wanted<'_>,
    ) -> Result<(Vec<Walked>, usize), KernelError> {
        let context = kernels.context();
        let task = |first: usize| {
            let (mut searcher, end) =
                (self.graph.searcher(context.simd), queries.rows().min(first + TASK_QUERIES));
            let mut scratch = queries.scratch();
            let rows = (first..end).take_while(|_| !context.watch.is_cancelled()).map(|query| {
                Some(
                    searcher
                        .nodes(queries.row(query, &mut scratch), wanted)?
                        .flat_map(|node| self.rows_of(node))
                        .collect(),
                )
            });
            let rows = Vec::from_iter(rows);
            context.watch.advance(rows.len() as u64);
            (rows, searcher.met)
        };
        context.watch.begin(queries.rows() as u64);
        let (time, firsts) = (
            costs::walking(queries.rows(), wanted.first_beam, queries.dim()),
            (0..queries.rows()).step_by(TASK_QUERIES),
        );
        let tasks = context.on_threads(time, |threads| map_tasks(threads, firsts, task));
        context.watch.check()?;
        let met = tasks.iter().map(|task| task.1).sum();
        Ok((tasks.into_iter().flat_map(|task| task.0).collect(), met))
    }

    /// The rows of a node that may be returned.
    fn rows_of(&self, node: u32) -> impl Iterator<Item = Place> {
        self.graph.members_of(node).iter().filter_map(|&member| {
            let id = self.graph.ids()[member as usize];
            // Until the rows change, a member's number is its row.
            let mut segments = self.index.segments.list.iter().enumerate();
            let (at, row) =
                segments.find_map(|(at, segment)| Some((at, segment.find_from(member as usize, id)?)))?;
            let is_covered = self.uncovered[at].binary_search(&(row as u32)).is_err();
            (is_covered && allows(self.masks[at].as_deref(), row)).then_some((at, row as u32))
        })
    }
}

/// A segment, and a row of it.
type Place = (usize, u32);
/// The rows to score for one query; `None` if it needs an exact search.
type Walked = Option<Vec<Place>>;

fn allows(mask: Option<&RowMask>, row: usize) -> bool {
    mask.is_none_or(|mask| mask.allows(row))
}
