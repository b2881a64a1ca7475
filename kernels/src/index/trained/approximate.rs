//! Approximate search with a target recall: chooses among IVF lists, the graph and an exact search.

use super::graph_search::GraphSearch;
use super::list_search::ListEffort;
use super::training::{Structure, Training};
use crate::api::Kernels;
use crate::index::{Hit, Index, IndexError};
use crate::run::Run;
use crate::types::{Answers, Filter, KernelError, Metric, Probing, Query, SearchRows};

/// A training is stale once more than one row in this many has changed.
const STALE_ONE_IN: usize = 5;

/// The result of [`Index::search_approximate`].
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct Approximate {
    /// For each query its neighbours, nearest first, ties by the lower id.
    pub hits: Vec<Vec<Hit>>,
    /// How many lists or nodes were probed, and the recall that was measured for that.
    pub probing: Probing,
}

impl Index {
    /// For each query `k` near rows with their exact scores, which on average are the share `recall` of the `k`
    /// nearest.
    ///
    /// The answer is the same on every machine, for any thread count and any order of the changes after
    /// [`train`](Self::train) or a [`refresh`](Self::refresh). With `only`, rows of other ids do not count, and the
    /// search goes on until it has met as many rows that pass as it would meet without it. If so few pass that reading
    /// all of them is faster, the search is exact.
    ///
    /// With lists, the answer is the exact top `k` within the nearest lists, of which there are as many as `recall` and
    /// `k` need. A row is in the list whose centroid is exactly nearest to it, and lists are ordered exactly too; ties
    /// go to the lower list. Once a hundredth of the rows has been removed or replaced, a list with less than the mean
    /// number of rows counts only as that share of one, and a query whose neighbours are unusually far probes twice as
    /// many lists. The first search [prepares](Self::prepare) the rows that are not yet.
    ///
    /// A query whose k-th row is further away than those of nearly all calibration queries gets more effort, up to an exact
    /// search.
    ///
    /// With a graph, it is the exact top `k` of the rows that a walk finds and of those that it has not yet linked.
    ///
    /// ```
    /// use tensor_kernels::{DenseView, Index, Kernels, Metric, TrainOptions};
    /// let kernels = Kernels::detect()?;
    /// let values: Vec<f32> = (0..2_000).flat_map(|n| [(n % 50) as f32, (n / 50) as f32]).collect();
    /// let mut index = Index::new(2)?;
    /// index.add(&Vec::from_iter(0..2_000), DenseView::new(&values, 2_000, 2)?)?;
    /// index.train(&kernels, &TrainOptions::new(Metric::L2))?;
    ///
    /// let query = DenseView::new(&[7.1, 3.0], 1, 2)?;
    /// let found = index.search_approximate(&kernels, query, Metric::L2, 5, 0.95, None)?.value;
    /// assert_eq!(found.hits[0][0].id, 157);
    /// assert!(found.probing.recall >= 0.95 && found.probing.lists < 5);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// The index is not trained, or for another metric; `recall` is not above 0 and at most 1; the queries have another
    /// dimension.
    pub fn search_approximate<'a>(
        &self,
        kernels: &Kernels,
        queries: impl Into<SearchRows<'a>>,
        metric: Metric,
        k: usize,
        recall: f64,
        only: Option<&[u64]>,
    ) -> Result<Run<Approximate>, IndexError> {
        let query = Query { filter: only.map(Filter::Ids), ..Query::new(metric).top(k) };
        let (run, probing) = self.approximate(kernels, queries.into(), &query, recall)?;
        Ok(run.map(|answers| Approximate { hits: answers.nearest, probing }))
    }

    pub(in crate::index) fn approximate(
        &self,
        kernels: &Kernels,
        queries: SearchRows<'_>,
        query: &Query<'_>,
        recall: f64,
    ) -> Result<(Run<Answers<Hit>>, Probing), IndexError> {
        let training = self.training().ok_or(IndexError::NotTrained)?;
        if query.metric != training.metric() {
            return Err(IndexError::OtherMetric { got: query.metric, trained: training.metric() });
        }

        let wanted = training.probing(query.k.unwrap_or(usize::MAX), recall)?;
        Ok(self.search_with_effort(kernels, queries, query, training, wanted, true)?)
    }

    /// With `adapts`, a [remote](super::remoteness) query gets more than the `wanted` effort.
    pub(super) fn search_with_effort(
        &self,
        kernels: &Kernels,
        queries: SearchRows<'_>,
        query: &Query<'_>,
        training: &Training,
        wanted: Probing,
        adapts: bool,
    ) -> Result<(Run<Answers<Hit>>, Probing), KernelError> {
        let masks = self.segments.masks(query.filter);
        let passing = match query.filter {
            Some(_) => {
                let segments = self.segments.list.iter().zip(&masks);
                segments
                    .map(|(segment, mask)| mask.as_ref().map_or(segment.live_rows(), |mask| mask.count()))
                    .sum()
            }
            None => self.len(),
        };
        if queries.rows() > 0 {
            self.segments.check_dim(queries.dim())?;
        }

        let test = match query.k {
            Some(k) if adapts && !wanted.is_exact && queries.rows() > 0 => {
                self.remoteness_test(kernels, training, k, passing)?
            }
            _ => None,
        };

        // `None` where an exact search takes its place.
        let approximate = || match &training.structure {
            _ if wanted.is_exact => None,
            Structure::Lists(lists) => {
                if !self.is_probing_faster(passing, wanted.lists, lists.len()) {
                    return None;
                }
                let run = self.search_lists(
                    kernels,
                    queries,
                    query,
                    &masks,
                    lists,
                    ListEffort { probed: wanted.lists, test },
                );
                Some((run, wanted))
            }
            Structure::Graph(graph, _) => {
                let search = GraphSearch::new(self, graph, &masks, passing, test);
                let beam = search.widened(wanted.beam)?;
                let run = search.run(kernels, queries, query.spec(), wanted.beam, beam);
                Some((run, Probing { beam, ..wanted }))
            }
        };
        let (run, probing) = match self.guarded(|| Ok::<_, KernelError>(approximate()))? {
            Some(found) => found,
            None => (self.exact(kernels, queries, query.spec(), &masks), training.structure.exact()),
        };
        Ok((run?, Probing { is_stale: self.is_stale(), ..probing }))
    }

    /// Whether to probe some of the lists, rather than search exactly all rows that pass the filter.
    ///
    /// If a share f of the rows passes, an exact search reads that share, and probing 1 / f times its usual share.
    fn is_probing_faster(&self, passing: usize, probed: usize, lists: usize) -> bool {
        let passing = passing as u128;
        let all = self.len() as u128;
        2 * passing * passing * lists as u128 > probed as u128 * all * all
    }

    /// [`Probing::is_stale`].
    pub(in crate::index) fn is_stale(&self) -> bool {
        self.training().is_some_and(|training| training.changed_rows() > self.len() / STALE_ONE_IN)
    }
}
