//! The task of searching: the nearest rows of each query, or each row's nearest other rows.
//!
//! Each block takes these steps:
//!
//! 1. The surplus copies of equal sparse rows are set aside.
//! 2. With a recall target, an approximate kernel finds the neighbours, where it applies. That rests only on the kind
//!    and shape of the rows and on the options.
//! 3. Otherwise `exact` picks the kernel and runs the queries through it in `batches`. Where rounding to f32 matters, the
//!    kernel only finds candidates, and `given` decides among them.
//! 4. Each list loses what is no result, such as the query's own row.

mod batches;
mod exact;
mod given;
mod given_index;
mod lists;
#[cfg(test)]
mod tests;

use tensor_kernels::{Kernels, Metric, Neighbor, RecallTarget, SearchRows, Threshold};

pub use self::batches::Batches;
pub use self::exact::FEW_QUERIES;
pub(super) use self::exact::search_exactly;
pub(super) use self::given::GivenSearch;
pub use self::given_index::GivenIndex;
use self::lists::visit_in_order;
use super::frontend::Frontend;
use super::metric::RowMetric;
use super::recall::{RecallReport, WhyExact, approximable};
use super::rows::{BlockRows, RowsView, Selection, Tables};
use super::task::{Outcome, Task};

/// For fewer queries than this, finding the equal rows of a corpus costs more than it can save.
const MIN_QUERIES_TO_FIND_COPIES: usize = 256;
/// The target that is suggested for a long exact search.
const SUGGESTED_RECALL: f64 = 0.95;

/// Which neighbours a [`search`] finds for each query.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct SearchOptions {
    pub metric: RowMetric,
    /// The most neighbours.
    pub k: Option<usize>,
    /// The least score of a neighbour, or its greatest distance.
    pub threshold: Option<Threshold>,
    /// Allows the search to miss neighbours.
    pub recall: Option<RecallTarget>,
    /// Leaves out the neighbours whose score is not above 0, such as texts that share no term.
    pub skip_zero_scores: bool,
    /// Leaves out the queries without any value. By Jaccard, they would find all other empty rows.
    pub skip_empty_queries: bool,
    /// The caller keeps all results, so small batches would save no memory.
    pub keeps_results: bool,
}

impl SearchOptions {
    /// All rows.
    #[must_use]
    pub const fn new(metric: RowMetric) -> Self {
        Self {
            metric,
            k: None,
            threshold: None,
            recall: None,
            skip_zero_scores: false,
            skip_empty_queries: false,
            keeps_results: false,
        }
    }

    fn needs_given_values(&self, corpus: RowsView<'_>, queries: Option<RowsView<'_>>) -> bool {
        corpus.needs_given_values(queries, self.metric, self.threshold)
    }
}

/// Takes a query and its neighbours. An error stops the search.
type Visit<'a, E> = dyn FnMut(usize, Vec<Neighbor>) -> Result<(), E> + 'a;

/// Searches the first table for the rows of the second, or without that for its own rows.
///
/// `visit` gets each query with its neighbours, nearest first. The queries come block by block, and ascend within a
/// block. A query that is in no block, or is skipped, is not visited.
pub fn search<F: Frontend>(
    kernels: &Kernels,
    frontend: &F,
    tables: Tables<'_>,
    options: &SearchOptions,
    visit: &mut Visit<'_, F::Error>,
) -> Result<Outcome, F::Error> {
    Task::run_on_blocks(kernels, frontend, tables, options.recall.is_some(), |task, kernels, block| {
        search_block(task, kernels, block, options, visit)
    })
}

fn search_block<F: Frontend>(
    task: &mut Task<'_, F>,
    kernels: &Kernels,
    block: BlockRows<'_>,
    options: &SearchOptions,
    visit: &mut Visit<'_, F::Error>,
) -> Result<(), F::Error> {
    let is_self_search = block.second.is_none();
    let all_queries = block.second.unwrap_or(block.first);
    // A table without rows still goes to the kernel, which checks the arguments.
    if all_queries.len() == 0 && all_queries.table.rows() > 0 {
        return Ok(());
    }

    let filled_queries = options.skip_empty_queries.then(|| without_empty_rows(all_queries));
    let queries =
        filled_queries.as_deref().map_or(all_queries, |rows| Selection::new(all_queries.table, rows));
    let query_rows = task.subset(queries)?;

    // A row need not come first in its own list: its earlier copies do. So it is removed by its number.
    let exact = SearchOptions { k: options.k.map(|k| k.saturating_add(is_self_search.into())), ..*options };
    let distinct_rows = without_surplus_copies(task, block.first, queries, &exact);
    let corpus = distinct_rows.as_deref().map_or(block.first, |rows| Selection::new(block.first.table, rows));
    let results = ResultFilter { corpus, queries, is_self_search, options };
    let visit = &mut |query, found| results.pass(query, found, visit);

    let is_one_table =
        is_self_search && corpus.len() == block.first.len() && queries.len() == block.first.len();
    let corpus_rows = if is_one_table { None } else { Some(task.subset(corpus)?) };
    let (rows, other_rows) = match &corpus_rows {
        Some(corpus_rows) => (corpus_rows.view(), Some(query_rows.view())),
        None => (query_rows.view(), None),
    };

    // Where some rows of a single table are skipped, the others come as queries, and each finds itself too.
    let approximate = if is_one_table { options } else { &exact };
    if let Some(lists) = search_approximately(task, kernels, rows, other_rows, approximate)? {
        let mut visited = 0;
        return visit_in_order(lists, task.threads, |found| {
            visited += 1;
            visit(visited - 1, found)
        });
    }
    search_exactly(task, kernels, rows, other_rows, &exact, visit)
}

fn without_empty_rows(rows: Selection<'_>) -> Vec<u32> {
    rows.rows().filter(|&row| !rows.table.is_zero(row as usize)).collect()
}

/// The rows of a corpus that can be among the `k` nearest of a query; `None` if all are searched.
///
/// Ties go to the lower row, so only the first `k` of equal rows can be found. The sparse kernels and a search by given
/// values would rank all of them for each query. The dense kernel leaves them out by itself.
fn without_surplus_copies<F>(
    task: &Task<'_, F>,
    corpus: Selection<'_>,
    queries: Selection<'_>,
    options: &SearchOptions,
) -> Option<Vec<u32>> {
    let ranks_copies = matches!(corpus.table, RowsView::Sparse(_))
        || options.needs_given_values(corpus.table, Some(queries.table));
    if !ranks_copies || queries.len() < MIN_QUERIES_TO_FIND_COPIES {
        return None;
    }
    let k = options.k.filter(|&k| k > 0)?;

    // Without memory for finding them, the search is only slower.
    let mut rows = Vec::from_iter(corpus.rows());
    let copies = corpus.table.set_copies_aside(&mut rows, k, task.threads).ok()?;
    (!copies.is_empty()).then_some(rows)
}

/// The `k` nearest rows of each query, or without queries of each row; `None` if they must be searched exactly.
fn search_approximately<F: Frontend>(
    task: &mut Task<'_, F>,
    kernels: &Kernels,
    rows: RowsView<'_>,
    queries: Option<RowsView<'_>>,
    options: &SearchOptions,
) -> Result<Option<Vec<Vec<Neighbor>>>, F::Error> {
    let Some(target) = options.recall else {
        let target = RecallTarget::new(SUGGESTED_RECALL)?;
        if ApproximateCall::new(rows, queries, options, target).is_ok() {
            task.frontend.suggest_recall(target);
        }
        return Ok(None);
    };

    let size = queries.unwrap_or(rows).rows();
    match ApproximateCall::new(rows, queries, options, target) {
        Ok(ApproximateCall { rows, queries, metric, k }) => {
            let run = match queries {
                Some(queries) => {
                    kernels.approximate_search(rows, queries, metric, k, options.threshold, target)?
                }
                None => kernels.approximate_neighbors(rows, metric, k, options.threshold, target)?,
            };
            task.record_run(run.info);
            task.record_recall(RecallReport::of_kernel(&run.value, size));
            Ok(Some(run.value.found))
        }
        Err(reason) => {
            task.record_recall(RecallReport::Exact { reason, rows: size });
            Ok(None)
        }
    }
}

/// The arguments of an approximate kernel.
struct ApproximateCall<'a> {
    rows: SearchRows<'a>,
    queries: Option<SearchRows<'a>>,
    metric: Metric,
    k: usize,
}

impl<'a> ApproximateCall<'a> {
    fn new(
        rows: RowsView<'a>,
        queries: Option<RowsView<'a>>,
        options: &SearchOptions,
        target: RecallTarget,
    ) -> Result<Self, WhyExact> {
        if options.needs_given_values(rows, queries) {
            return Err(WhyExact::GivenValues);
        }
        let (rows, metric) = approximable(rows, options.metric)?;
        let queries = queries.map(|queries| queries.dense().ok_or(WhyExact::SparseRows)).transpose()?;
        let k = options.k.ok_or(WhyExact::UnlimitedNeighbors)?;
        let reason = match queries {
            Some(queries) => target.why_exact_search(rows, queries, metric, k),
            None => target.why_exact_neighbors(rows, metric, k),
        };
        reason.map_or(Ok(Self { rows, queries, metric, k }), |reason| Err(WhyExact::Kernel(reason)))
    }
}

/// Turns a kernel's lists into results.
struct ResultFilter<'a> {
    corpus: Selection<'a>,
    queries: Selection<'a>,
    is_self_search: bool,
    options: &'a SearchOptions,
}

impl ResultFilter<'_> {
    /// Gives the query and its neighbours their numbers in the tables, and visits those that count.
    fn pass<E>(
        &self,
        position: usize,
        mut neighbors: Vec<Neighbor>,
        visit: &mut Visit<'_, E>,
    ) -> Result<(), E> {
        let query = self.filter(position, &mut neighbors);
        visit(query as usize, neighbors)
    }

    /// Returns the query's number. It is not generic, so that it is optimised with this crate and not with the caller's.
    fn filter(&self, position: usize, neighbors: &mut Vec<Neighbor>) -> u32 {
        let query = self.queries.row(position as u32);
        neighbors.retain_mut(|neighbor| {
            neighbor.row = self.corpus.row(neighbor.row);
            let is_own_row = self.is_self_search && neighbor.row == query;
            let is_skipped = self.options.skip_zero_scores && neighbor.score <= 0.0;
            !is_own_row && !is_skipped
        });
        neighbors.truncate(self.options.k.unwrap_or(usize::MAX));
        query
    }
}
