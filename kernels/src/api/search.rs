//! Exact similarity search.

use super::{Kernels, same_dim};
use crate::accelerator::{Accelerator, Request};
use crate::corpus::Corpus;
use crate::corpus::batching::BatchKey;
use crate::run::{BackendKind, Run};
use crate::shared::kd_tree::TreeSearch;
use crate::types::{
    FloatSlice, Goal, KernelError, Metric, Neighbor, SearchOptions, SearchRows, SearchSpec, SearchStats,
    Threshold, Wanted, Watch,
};

/// For each query its neighbours.
type Answers = Vec<Vec<Neighbor>>;

impl Kernels {
    /// The nearest rows of `corpus` for each query, nearest first, ties by the lower row.
    ///
    /// Agreement: exact: the order is that of the real numbers; scores are f64 sums in ascending
    /// dimension. Shape: `queries × dim`, `rows × dim` → one list a query. Cost: O(queries · rows · dim).
    /// Rows and queries may be f32, f16, bf16 or signed bytes, each meaning exactly the numbers it holds.
    ///
    /// # Errors
    /// Dimensions that differ (an empty corpus or no queries fit any dimension).
    pub fn search<'a>(
        &self,
        corpus: impl Into<SearchRows<'a>>,
        queries: impl Into<SearchRows<'a>>,
        metric: Metric,
        wanted: Wanted,
    ) -> Result<Run<Vec<Vec<Neighbor>>>, KernelError> {
        self.search_corpus(&Corpus::unpacked(corpus), queries, &SearchOptions::new(metric, wanted))
    }

    /// Packs rows for repeated search: each search then reads about a quarter of their f32 size. [`Corpus`] gives the
    /// memory that this takes.
    #[must_use]
    pub fn corpus<'a>(&self, rows: impl Into<SearchRows<'a>>) -> Run<Corpus<'a>> {
        let rows = rows.into();
        self.run(|engine| engine.corpus(rows, Watch::NONE))
    }

    /// [`corpus`](Self::corpus) that can be [cancelled](Self::with_control).
    ///
    /// # Errors
    /// [`KernelError::Cancelled`].
    pub fn try_corpus<'a>(&self, rows: impl Into<SearchRows<'a>>) -> Result<Run<Corpus<'a>>, KernelError> {
        let rows = rows.into();
        self.run_watched(|engine, watch| engine.corpus(rows, watch))
    }

    /// [`search`](Self::search) in a corpus that is kept, or among some of its rows.
    ///
    /// ```
    /// use tensor_kernels::{DenseView, Kernels, Metric, RowMask, SearchOptions, Wanted};
    /// let kernels = Kernels::detect()?;
    /// let rows = [1.0, 0.0, 0.0, 1.0, 0.6, 0.8];
    /// let corpus = kernels.corpus(DenseView::new(&rows, 3, 2)?).value;
    /// let query = DenseView::new(&[0.0, 2.0], 1, 2)?;
    /// let nearest = SearchOptions::new(Metric::Cosine, Wanted::Top(1));
    /// assert_eq!(kernels.search_corpus(&corpus, query, &nearest)?.value[0][0].row, 1);
    /// let not_1 = RowMask::from_fn(3, |row| row != 1);
    /// assert_eq!(kernels.search_corpus(&corpus, query, &nearest.only(&not_1))?.value[0][0].row, 2);
    /// # Ok::<(), tensor_kernels::KernelError>(())
    /// ```
    ///
    /// With an accelerator, small searches of several threads in one corpus wait for each other, no longer than a
    /// millisecond, and are answered together; a lone one goes at once.
    ///
    /// # Errors
    /// As [`search`](Self::search), and a mask for another number of rows.
    pub fn search_corpus<'a>(
        &self,
        corpus: &Corpus<'_>,
        queries: impl Into<SearchRows<'a>>,
        options: &SearchOptions<'_>,
    ) -> Result<Run<Vec<Vec<Neighbor>>>, KernelError> {
        let (rows, queries) = (corpus.rows(), queries.into());
        check_dim(rows, queries)?;
        match options.only {
            Some(mask) if mask.rows() != rows.rows() => {
                Err(KernelError::LengthMismatch { what: "row mask", got: mask.rows(), expected: rows.rows() })
            }
            _ => self.watched(|_| {
                let mut run = self.search_together(corpus, queries.for_metric(options.metric), options);
                options.metric.clamp_lists(&mut run.value);
                run
            }),
        }
    }

    /// [`search_with_stats`](Self::search_with_stats) in `rows × dim` values that are not checked yet, and are searched
    /// only once.
    ///
    /// Making a view reads all values, which takes as long as searching them for a few queries. This checks them during
    /// the search.
    ///
    /// ```
    /// use tensor_kernels::{DenseView, FloatSlice, KernelError, Kernels, Metric};
    /// let (kernels, query) = (Kernels::detect()?, DenseView::new(&[0.0, 2.0], 1, 2)?);
    /// let nearest = |values| kernels.search_slice(FloatSlice::F32(values), (2, 2), query, Metric::L2, Some(1), None);
    /// assert_eq!(nearest(&[1.0, 0.0, 0.0, 1.0])?.value[0][0].row, 1);
    /// assert_eq!(nearest(&[1.0, 0.0, f32::NAN, 1.0]), Err(KernelError::NonFinite { position: 2 }));
    /// # Ok::<(), KernelError>(())
    /// ```
    ///
    /// # Errors
    /// As [`DenseView::new`](crate::DenseView::new) and [`search`](Self::search).
    pub fn search_slice<'a>(
        &self,
        values: FloatSlice<'_>,
        (rows, dim): (usize, usize),
        queries: impl Into<SearchRows<'a>>,
        metric: Metric,
        k: Option<usize>,
        threshold: Option<Threshold>,
    ) -> Result<Run<Answers>, KernelError> {
        let queries = queries.into();
        let spec = SearchSpec::new(metric, k, threshold);
        if !self.may_accelerate()
            && let Some(search) = self.engine.one_pass_search(values, (rows, dim), queries, spec)
            && let Run { value: Some(mut value), info } = self.run_watched(|_, watch| search(watch))?
        {
            metric.clamp_lists(&mut value);
            return Ok(Run { value, info });
        }
        let corpus = Corpus::unpacked(values.checked(rows, dim)?);
        Ok(self.search_with_stats(&corpus, queries, metric, k, threshold)?.0)
    }

    /// [`search_corpus`](Self::search_corpus) for any goal. The caller has checked the shapes.
    pub(crate) fn search_to_spec(
        &self,
        corpus: &Corpus<'_>,
        queries: SearchRows<'_>,
        spec: SearchSpec<'_>,
    ) -> Result<Run<Answers>, KernelError> {
        if let Some(wanted) =
            spec.goal.to_wanted().filter(|_| spec.limits.is_empty() || self.may_accelerate())
        {
            return self.search_corpus(
                corpus,
                queries,
                &SearchOptions { metric: spec.metric, wanted, only: spec.only },
            );
        }
        let by_scan = |watch: &Watch| self.run(|engine| engine.search_to_spec(corpus, queries, spec, watch));
        let run = self
            .watched(|watch| self.search_by_tree(corpus, queries, spec).unwrap_or_else(|| by_scan(watch)))?;
        let mut run = run.map(|(answers, _)| answers);
        spec.metric.clamp_lists(&mut run.value);
        Ok(run)
    }

    pub(crate) fn may_accelerate(&self) -> bool {
        self.accelerated.as_ref().is_some_and(|accelerated| accelerated.may_be_asked())
    }

    /// For each query, every row at least as near as `threshold`: a dot product or cosine of at least that, or a
    /// distance of at most that. The comparison is exact, and the order is that of [`search`](Self::search).
    ///
    /// ```
    /// use tensor_kernels::{DenseView, Kernels, Metric};
    /// let kernels = Kernels::detect()?;
    /// let rows = DenseView::new(&[0.0, 0.0, 3e5, 4e5, 1e-6, 0.0], 3, 2)?;
    /// let corpus = kernels.corpus(rows).value;
    /// let found = kernels.search_within(&corpus, rows, Metric::L2, "1e-5".parse()?)?.value;
    /// assert_eq!(found.iter().map(Vec::len).collect::<Vec<_>>(), [2, 1, 2]);
    /// # Ok::<(), tensor_kernels::KernelError>(())
    /// ```
    ///
    /// # Errors
    /// As [`search`](Self::search).
    pub fn search_within<'a>(
        &self,
        corpus: &Corpus<'_>,
        queries: impl Into<SearchRows<'a>>,
        metric: Metric,
        threshold: Threshold,
    ) -> Result<Run<Vec<Vec<Neighbor>>>, KernelError> {
        Ok(self.search_with_stats(corpus, queries, metric, None, Some(threshold))?.0)
    }

    /// For each query the `k` nearest of the rows within `threshold`, and how many rows each stage of the search left.
    /// Either limit may be absent; without both, all rows are returned.
    ///
    /// An accelerator is used only for `k` alone, or for a threshold alone that is a [`Decimal`](crate::Decimal).
    /// Otherwise the CPU computes, and the [`RunInfo`](crate::RunInfo) says so.
    ///
    /// # Errors
    /// As [`search`](Self::search).
    pub fn search_with_stats<'a>(
        &self,
        corpus: &Corpus<'_>,
        queries: impl Into<SearchRows<'a>>,
        metric: Metric,
        k: Option<usize>,
        threshold: Option<Threshold>,
    ) -> Result<(Run<Answers>, SearchStats), KernelError> {
        let queries = queries.into();
        check_dim(corpus.rows(), queries)?;
        let on_cpu = || {
            self.run(|engine| engine.search_with_stats(corpus, queries, metric, k, threshold, &self.watch))
        };
        let Run { value: (mut value, stats), info } =
            self.watched(|_| match (Goal { k, threshold }).to_wanted() {
                _ if let Some(run) =
                    self.search_by_tree(corpus, queries, SearchSpec::new(metric, k, threshold)) =>
                {
                    run
                }
                None => on_cpu(),
                Some(wanted) => {
                    let options = SearchOptions::new(metric, wanted);
                    let on_device = |accelerator: &dyn Accelerator| {
                        let answers = accelerator.search(corpus, queries, &options)?;
                        let stats = SearchStats::of(corpus.rows().rows(), &answers);
                        Ok((answers, stats))
                    };
                    self.run_accelerated(&Request::Search(corpus, queries, &options), on_device, on_cpu)
                }
            })?;
        metric.clamp_lists(&mut value);
        Ok((Run { value, info }, stats))
    }

    /// A search that may go to an accelerator, batched with those of other callers.
    fn search_together(
        &self,
        corpus: &Corpus<'_>,
        queries: SearchRows<'_>,
        options: &SearchOptions<'_>,
    ) -> Run<Vec<Vec<Neighbor>>> {
        if let Some(run) = self.search_by_tree(corpus, queries, options.into()) {
            return run.map(|(answers, _)| answers);
        }
        let search = |queries: SearchRows<'_>| {
            self.run_accelerated(
                &Request::Search(corpus, queries, options),
                |accelerator| accelerator.search(corpus, queries, options),
                || self.run(|engine| engine.search(corpus, queries, options, &self.watch)),
            )
        };
        match &self.accelerated {
            // A thread of the pool must not wait for another caller, who may need the pool. A call that can be
            // cancelled must not answer for others.
            Some(accelerated)
                if accelerated.may_be_asked()
                    && corpus.is_packed()
                    && options.only.is_none()
                    && self.control().is_none()
                    && self.pool.current_thread_index().is_none() =>
            {
                let SearchOptions { metric, wanted, .. } = *options;
                let key = BatchKey { accelerator: accelerated.id(), dim: queries.dim(), metric, wanted };
                corpus.batcher().search(key, queries, search)
            }
            _ => search(queries),
        }
    }

    /// The result of a search, if a tree is the fastest way to it. The reference backend always scans, and an accelerator
    /// without a selector is always asked.
    fn search_by_tree(
        &self,
        corpus: &Corpus<'_>,
        queries: SearchRows<'_>,
        spec: SearchSpec<'_>,
    ) -> Option<Run<(Vec<Vec<Neighbor>>, SearchStats)>> {
        if self.kind() == BackendKind::Scalar || self.accelerator().is_some() && self.selector().is_none() {
            return None;
        }
        let search = TreeSearch::choose(corpus.rows(), corpus.tree(), queries, spec)?;
        Some(self.run(|engine| engine.search_tree(&search, &self.watch)))
    }
}

/// An empty corpus, or no queries, may have any dimension.
fn check_dim(rows: SearchRows<'_>, queries: SearchRows<'_>) -> Result<(), KernelError> {
    if rows.rows() > 0 && queries.rows() > 0 { same_dim(queries.dim(), rows.dim()) } else { Ok(()) }
}
