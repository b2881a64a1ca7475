//! Exact similarity search.

use std::time::Instant;

use super::query_slices::Lists;
use super::{Kernels, same_dim, same_len};
use crate::planner::corpus::Corpus;
use crate::planner::{Context, SearchJob};
use crate::run::Run;
use crate::types::{
    Answers, Cancellation, Filter, FloatSlice, Goal, IdFilter, KernelError, Metric, Neighbor, Query, RowMask,
    SearchOptions, SearchRows, SearchSpec, Threshold, Wanted,
};

impl Kernels {
    /// For each of the `vectors`, the rows of the corpus that the query wants: nearest first, ties by the lower row.
    ///
    /// The order is that of the real numbers, and scores are f64 sums in ascending dimension. Rows and vectors may be
    /// f32, f16, bf16 or int8 values. A short call stays on the caller's thread. The `search` methods are shorthands
    /// for this one.
    ///
    /// ```
    /// use tensor_kernels::{Corpus, DenseView, Filter, Kernels, Metric, Query};
    /// let corpus = Corpus::unpacked(DenseView::new(&[1.0, 0.0, 0.0, 1.0, 0.6, 0.8], 3, 2)?);
    /// let query = Query::new(Metric::Cosine).top(2).within("0.5".parse()?).among(Filter::Ids(&[0, 2]));
    /// let answers = Kernels::detect()?.query(&corpus, DenseView::new(&[0.0, 2.0], 1, 2)?, &query)?.value;
    /// assert_eq!(answers.nearest[0].iter().map(|near| near.row).collect::<Vec<_>>(), [2]);
    /// println!("{}", answers.stats); // ends with the method
    /// # Ok::<(), tensor_kernels::KernelError>(())
    /// ```
    ///
    /// # Errors
    /// Dimensions that differ (an empty corpus or no vectors fit any dimension); a mask for another number of rows; a
    /// forced method that cannot answer the query; [`KernelError::Cancelled`].
    pub fn query<'a>(
        &self,
        corpus: &Corpus<'_>,
        vectors: impl Into<SearchRows<'a>>,
        query: &Query<'_>,
    ) -> Result<Run<Answers<Neighbor>>, KernelError> {
        let rows = corpus.rows();
        let vectors = vectors.into();
        check_dim(rows, vectors)?;

        let listed;
        let only = match query.filter {
            None => None,
            Some(Filter::Mask(mask)) => {
                same_len("row mask", mask.rows(), rows.rows())?;
                Some(mask)
            }
            Some(Filter::Ids(ids)) => {
                listed = RowMask::of(rows.rows(), ids.iter().filter_map(|&id| usize::try_from(id).ok()));
                Some(&listed)
            }
            Some(Filter::Except(ids)) => {
                let except = IdFilter::except(ids.iter().copied());
                listed = RowMask::from_fn(rows.rows(), |row| except.allows(row as u64));
                Some(&listed)
            }
            Some(Filter::Kept(filter)) => {
                listed = RowMask::from_fn(rows.rows(), |row| filter.allows(row as u64));
                Some(&listed)
            }
        };

        let spec = SearchSpec { only, ..query.spec() };
        let job = SearchJob::new(self.context(), corpus.source(), vectors, spec);
        self.answer(corpus, &job)
    }

    /// The nearest rows of `corpus` for each query, nearest first, ties by the lower row.
    ///
    /// Agreement: exact: the order is that of the real numbers; scores are f64 sums in ascending
    /// dimension. Shape: `queries × dim`, `rows × dim` → one list a query. Cost: O(queries · rows · dim).
    /// Rows and queries may be f32, f16, bf16 or int8 values, each meaning exactly the numbers it holds.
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
        self.run(|engine| engine.corpus(rows, Cancellation::NONE))
    }

    /// [`corpus`](Self::corpus) that can be [cancelled](Self::with_control).
    ///
    /// # Errors
    /// [`KernelError::Cancelled`].
    pub fn try_corpus<'a>(&self, rows: impl Into<SearchRows<'a>>) -> Result<Run<Corpus<'a>>, KernelError> {
        let rows = rows.into();
        self.run_watched(|engine, cancellation| engine.corpus(rows, cancellation))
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
        let Goal { k, threshold } = options.wanted.into();
        let filter = options.only.map(Filter::Mask);
        let query = Query { k, threshold, filter, ..Query::new(options.metric) };
        self.nearest(corpus, queries.into(), &query)
    }

    /// [`query`](Self::query) in `rows × dim` values that are not checked yet, and are searched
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
    ) -> Result<Run<Lists>, KernelError> {
        let queries = queries.into();
        if let Some(rows) = values.shaped(rows, dim)
            && queries.dim() == dim
            && !self.may_accelerate()
        {
            let start = Instant::now();
            let corpus = Corpus::unpacked(rows);
            let job = SearchJob::new(
                self.context(),
                corpus.source(),
                queries,
                SearchSpec::new(metric, k, threshold),
            );
            if let Some(nearest) = self.watched(|_| job.run_unchecked())? {
                return Ok(self.ran(nearest, start));
            }
        }

        let corpus = Corpus::unpacked(values.checked(rows, dim)?);
        self.nearest(&corpus, queries, &Query { k, threshold, ..Query::new(metric) })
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
        self.nearest(corpus, queries.into(), &Query::new(metric).within(threshold))
    }

    /// The lists of [`query`](Self::query) alone.
    pub(super) fn nearest(
        &self,
        corpus: &Corpus<'_>,
        vectors: SearchRows<'_>,
        query: &Query<'_>,
    ) -> Result<Run<Lists>, KernelError> {
        Ok(self.query(corpus, vectors, query)?.map(|answers| answers.nearest))
    }

    /// For a dense search by a caller that may be outside the pool.
    pub(crate) fn context(&self) -> Context<'_> {
        let offload = self.accelerated.is_some().then_some(self as _);
        Context { pool: Some(&self.pool), offload, ..self.engine.context(&self.cancellation) }
    }

    pub(super) fn may_accelerate(&self) -> bool {
        self.accelerated.as_ref().is_some_and(|accelerated| accelerated.may_be_asked())
    }

    /// Runs a search of this corpus, whose shapes have been checked.
    pub(crate) fn answer(
        &self,
        corpus: &Corpus<'_>,
        job: &SearchJob<'_>,
    ) -> Result<Run<Answers<Neighbor>>, KernelError> {
        let start = Instant::now();
        self.watched(|_| {
            if self.is_delegated(job) {
                Ok(self.delegate(corpus, job))
            } else {
                self.ran(job.run(), start).transpose()
            }
        })?
    }
}

/// An empty corpus, or no queries, may have any dimension.
fn check_dim(rows: SearchRows<'_>, queries: SearchRows<'_>) -> Result<(), KernelError> {
    if rows.rows() > 0 && queries.rows() > 0 { same_dim(queries.dim(), rows.dim()) } else { Ok(()) }
}
