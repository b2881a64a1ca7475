//! Searches every segment of an index and merges the results in exact order.

use std::borrow::Cow;
use std::time::{Duration, Instant};

use super::dense_rows::DenseSegmentRows;
use super::merge::Merge;
use super::segment::{Segment, SegmentRows};
use super::segments::take_share;
use super::trained::graph_search::FEW_UNCOVERED;
use super::{Index, IndexError, Training};
use crate::api::Kernels;
use crate::graph::Graph;
use crate::planner::corpus::Corpus;
use crate::planner::{Preparation, SearchJob, SearchSource, costs};
use crate::platform::pool::map_tasks;
use crate::run::{Run, RunInfo};
use crate::types::{
    Answers, DenseView, Filter, Goal, KernelError, Metric, Neighbor, Query, RowMask, SearchRows, SearchSpec,
    SearchStats, Threshold, Wanted,
};

/// By segment, the rows that a search may return; `None` for all its rows.
pub(super) type Masks<'a> = [Option<Cow<'a, RowMask>>];

/// Runs the job of one segment.
type RunJob<'a> =
    dyn Fn(&Kernels, &DenseSegmentRows, SearchJob<'_>) -> Result<Run<Answers<Neighbor>>, KernelError> + 'a;

/// A segment, and the rows of it that are searched; `None` for all.
pub(super) type MaskedSegment<'a> = (&'a Segment<DenseSegmentRows>, Option<&'a RowMask>);

/// The nanoseconds of merging one result into those of other segments.
const MERGING_NS: f64 = 20.0;

/// A filter that passes one row in this many or more leaves a walk in a graph short.
const MAX_ROWS_PER_ALLOWED: usize = 4;

/// One row found in an [`Index`]. Results are ordered nearest first, ties by the lower id.
#[derive(Debug, Clone, Copy, PartialEq)]
#[non_exhaustive]
pub struct Hit {
    /// Id of the row.
    pub id: u64,
    /// Dot product, cosine or distance, as in [`Neighbor::score`].
    pub score: f64,
}

impl<R: SegmentRows> Segment<R> {
    pub(super) fn hits(&self, nearest: Vec<Neighbor>) -> Vec<Hit> {
        nearest.into_iter().map(|near| Hit { id: self.id(near.row as usize), score: near.score }).collect()
    }
}

impl Index {
    /// For each of the `vectors`, the rows that the query wants: nearest first, ties by the lower id.
    ///
    /// Without a target recall, the result is that of [`Kernels::query`] on all rows sorted by id. With one, it is as
    /// [`search_approximate`](Self::search_approximate) defines it. The `search` methods are shorthands for this one.
    ///
    /// ```
    /// use tensor_kernels::{DenseView, Filter, Index, Kernels, Metric, Query};
    /// let mut index = Index::new(1)?;
    /// index.add(&[10, 20, 30], DenseView::new(&[1.0, 2.0, 3.0], 3, 1)?)?;
    /// let query = Query::new(Metric::L2).top(1).among(Filter::Ids(&[20, 30]));
    /// let answers = index.query(&Kernels::detect()?, DenseView::new(&[0.0], 1, 1)?, &query)?.value;
    /// assert_eq!((answers.nearest[0][0].id, answers.nearest[0][0].score), (20, 2.0));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// As [`Kernels::query`], and with a recall as [`search_approximate`](Self::search_approximate).
    pub fn query<'a>(
        &self,
        kernels: &Kernels,
        vectors: impl Into<SearchRows<'a>>,
        query: &Query<'_>,
    ) -> Result<Run<Answers<Hit>>, IndexError> {
        let answers = match query.recall {
            Some(recall) => self
                .approximate(kernels, vectors.into(), query, recall)
                .map(|(run, probing)| run.map(|answers| Answers { probing: Some(probing), ..answers })),
            None => {
                let masks = self.segments.masks(query.filter);
                self.exact(kernels, vectors.into(), query.spec(), &masks).map_err(Into::into)
            }
        };
        self.unless_damaged(answers)
    }

    /// Roughly how long a [`query`](Self::query) for so many vectors would take now on one thread, with any packing or
    /// preparing that it would do. An event loop or an interpreter can run short calls in place, and hand long ones on.
    #[must_use]
    pub fn expected_time(&self, kernels: &Kernels, vectors: usize, query: &Query<'_>) -> Duration {
        let allowed = match query.filter {
            Some(Filter::Ids(ids)) => ids.len(),
            Some(Filter::Mask(mask)) => mask.count(),
            Some(Filter::Kept(filter)) => filter.most_ids(),
            Some(Filter::Except(_)) | None => usize::MAX,
        };
        let scanning = |segment: &Segment<DenseSegmentRows>, allowed: usize| {
            let source = segment.rows.source(self.preparation(query.metric));
            source.expected_time(kernels.context(), vectors, query, allowed)
        };
        let walk = self.expected_walk(query, allowed);
        let time = |segment: &Segment<DenseSegmentRows>| match walk {
            None => scanning(segment, allowed),
            Some(_) if !segment.rows.knows_uncovered() => {
                scanning(segment, allowed) + costs::coding_for_graph(segment.stored_rows(), self.dim())
            }
            Some((graph, _)) => match segment.uncovered(graph).len() {
                ..=FEW_UNCOVERED => 0.0,
                rows => scanning(segment, rows),
            },
        };

        let walking =
            walk.map_or(0.0, |(_, beam)| costs::walking(kernels.level(), vectors, beam, self.dim()));
        Duration::from_nanos((walking + self.segments.list.iter().map(time).sum::<f64>()) as u64)
    }

    /// The graph and the beam, if the query is expected to walk one. At most `allowed` rows pass its filter.
    fn expected_walk(&self, query: &Query<'_>, allowed: usize) -> Option<(&Graph, usize)> {
        let training = self.training()?;
        // With a narrow filter or stale rows, the walk may give way to an exact search.
        if allowed < self.len() / MAX_ROWS_PER_ALLOWED || self.is_stale() {
            return None;
        }
        let k = query.k?;
        let recall = query.recall?;
        let probing = training.probing(k, recall).ok()?;
        if probing.is_exact {
            return None;
        }
        training.as_graph().map(|graph| (graph, probing.beam))
    }

    /// The nearest rows for each query, nearest first, ties by the lower id.
    ///
    /// The result is that of [`Kernels::search`] on all rows sorted by id. The [`RunInfo`] names the backend that
    /// searched the largest segment, and the time of the whole call.
    ///
    /// # Errors
    /// The queries have another dimension than the index.
    pub fn search<'a>(
        &self,
        kernels: &Kernels,
        queries: impl Into<SearchRows<'a>>,
        metric: Metric,
        wanted: Wanted,
    ) -> Result<Run<Vec<Vec<Hit>>>, KernelError> {
        let Goal { k, threshold } = wanted.into();
        self.search_among(kernels, queries, metric, k, threshold, None)
    }

    /// [`search`](Self::search) among the rows whose ids pass `filter`, which is called once for each row.
    ///
    /// The filter is applied before ranking, so `Top(k)` returns k rows whenever k rows pass.
    ///
    /// ```
    /// use tensor_kernels::{DenseView, Index, Kernels, Metric, Wanted};
    /// let mut index = Index::new(1)?;
    /// index.add(&[1, 2, 3, 4], DenseView::new(&[1.0, 2.0, 3.0, 4.0], 4, 1)?)?;
    /// let (kernels, query) = (Kernels::detect()?, DenseView::new(&[0.0], 1, 1)?);
    /// let hits = index.search_filtered(&kernels, query, Metric::L2, Wanted::Top(2), |id| id % 2 == 0)?.value;
    /// assert_eq!(hits[0].iter().map(|hit| (hit.id, hit.score)).collect::<Vec<_>>(), [(2, 2.0), (4, 4.0)]);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// The queries have another dimension than the index.
    pub fn search_filtered<'a>(
        &self,
        kernels: &Kernels,
        queries: impl Into<SearchRows<'a>>,
        metric: Metric,
        wanted: Wanted,
        mut filter: impl FnMut(u64) -> bool,
    ) -> Result<Run<Vec<Vec<Hit>>>, KernelError> {
        let Goal { k, threshold } = wanted.into();
        let spec = SearchSpec::new(metric, k, threshold);
        let masks = self.segments.list.iter().map(|segment| Some(Cow::Owned(segment.passing(&mut filter))));
        let masks: Vec<_> = masks.collect();
        Ok(self.exact(kernels, queries.into(), spec, &masks)?.map(|answers| answers.nearest))
    }

    /// For each query the `k` nearest rows within `threshold`, among those with the ids `only`. Each limit may be
    /// absent.
    ///
    /// The threshold may have any size and precision. Ids that the index does not hold are ignored.
    ///
    /// ```
    /// use tensor_kernels::{DenseView, Index, Kernels, Metric};
    /// let mut index = Index::new(1)?;
    /// index.add(&[1, 2, 3], DenseView::new(&[1e-6, 2e-6, 3e-6], 3, 1)?)?;
    /// let (kernels, query) = (Kernels::detect()?, DenseView::new(&[0.0], 1, 1)?);
    /// let hits = index.search_among(&kernels, query, Metric::L2, None, Some("2.5e-6".parse()?), Some(&[2, 3]))?.value;
    /// assert_eq!(hits[0].iter().map(|hit| hit.id).collect::<Vec<_>>(), [2]);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// The queries have another dimension than the index.
    pub fn search_among<'a>(
        &self,
        kernels: &Kernels,
        queries: impl Into<SearchRows<'a>>,
        metric: Metric,
        k: Option<usize>,
        threshold: Option<Threshold>,
        only: Option<&[u64]>,
    ) -> Result<Run<Vec<Vec<Hit>>>, KernelError> {
        let spec = SearchSpec::new(metric, k, threshold);
        let masks = self.segments.masks(only.map(Filter::Ids));
        Ok(self.exact(kernels, queries.into(), spec, &masks)?.map(|answers| answers.nearest))
    }

    /// Makes later searches by this metric faster, and changes none of their results.
    ///
    /// The rows are sorted into IVF lists and coded in four bits along their PCA directions, so that a search reads
    /// only as many columns as it needs. That takes about 0.65 bytes per component, instead of the 1.1 of packed rows,
    /// and as long as several thousand queries. An index does it by itself once its searches would have repaid it.
    ///
    /// Nothing is kept for the dot product, for a flat spectrum, for fewer than 4,096 rows, or outside 112 to 4,096
    /// components, unless the index has [trained](Self::train) lists for the metric. Fewer rows than dim² / 128 get no
    /// codes either way, because their PCA would take longer than it can save.
    ///
    /// # Errors
    /// [`KernelError::Cancelled`].
    pub fn prepare(&self, kernels: &Kernels, metric: Metric) -> Result<(), KernelError> {
        let prepare = |_: &_| {
            let mut rows_left = self.segments.stored_rows();
            for segment in &self.segments.list {
                let kernels = kernels.part(take_share(segment.stored_rows(), &mut rows_left));
                segment.rows.source(self.preparation(metric)).prepare(kernels.context(), metric);
            }
        };
        self.guarded(|| kernels.watched(prepare))
    }

    /// Whether searches [prepare](Self::prepare) the index once that is repaid, as they do at first. One of them then
    /// takes as long as thousands, which a server may not want.
    pub const fn set_prepares_by_itself(&mut self, prepares: bool) {
        self.prepares_by_itself = prepares;
    }

    /// Bytes that packing, preparing and a graph have added to the rows, in memory or mapped.
    #[must_use]
    pub fn prepared_bytes(&self) -> usize {
        let graph = self.training().and_then(Training::as_graph).map_or(0, Graph::bytes);
        graph + self.segments.list.iter().map(|segment| segment.rows.corpus().packed_bytes()).sum::<usize>()
    }

    pub(super) fn preparation(&self, metric: Metric) -> Preparation<'_> {
        let prepared = self.segments.list.first().and_then(|segment| segment.rows.prepared(metric));
        let codes = prepared.and_then(|prepared| prepared.codes.get());
        let lists = match self.training() {
            Some(training) if training.metric() == metric => training.as_lists(),
            _ => None,
        };
        Preparation {
            centroids: lists.map(|lists| &lists.centroids),
            projection: codes.map(|codes| &codes.projection),
            is_automatic: self.prepares_by_itself,
        }
    }

    /// An exact search that leaves nothing in memory.
    pub(super) fn search_once(
        &self,
        kernels: &Kernels,
        queries: DenseView<'_>,
        spec: SearchSpec<'_>,
        masks: &Masks<'_>,
    ) -> Result<Vec<Vec<Hit>>, KernelError> {
        let run = |kernels: &Kernels, rows: &DenseSegmentRows, job: SearchJob<'_>| {
            let corpus = Corpus::unpacked(rows.view());
            let preparation = Some(Preparation::default());
            kernels.answer(
                &corpus,
                &SearchJob { source: SearchSource { preparation, ..corpus.source() }, ..job },
            )
        };
        Ok(self.search_segments(kernels, queries.into(), spec, masks, &run)?.value.nearest)
    }

    pub(super) fn exact(
        &self,
        kernels: &Kernels,
        queries: SearchRows<'_>,
        spec: SearchSpec<'_>,
        masks: &Masks<'_>,
    ) -> Result<Run<Answers<Hit>>, KernelError> {
        self.guarded(|| {
            self.search_segments(kernels, queries, spec, masks, &|kernels, rows, job| {
                kernels.answer(rows.corpus(), &job)
            })
        })
    }

    /// Searches all segments, the largest first.
    pub(super) fn search_segments(
        &self,
        kernels: &Kernels,
        queries: SearchRows<'_>,
        spec: SearchSpec<'_>,
        masks: &Masks<'_>,
        run: &RunJob<'_>,
    ) -> Result<Run<Answers<Hit>>, KernelError> {
        let parts = Vec::from_iter(self.segments.list.iter().zip(masks.iter().map(Option::as_deref)));
        self.search_parts(kernels, queries, spec, vec![Vec::new(); queries.rows()], &parts, run)
    }

    /// Adds to the `known` results, which have no row of the parts. Each part is asked only for rows that can join
    /// them.
    pub(super) fn search_parts(
        &self,
        kernels: &Kernels,
        queries: SearchRows<'_>,
        spec: SearchSpec<'_>,
        mut known: Vec<Vec<Hit>>,
        parts: &[MaskedSegment<'_>],
        run: &RunJob<'_>,
    ) -> Result<Run<Answers<Hit>>, KernelError> {
        let start = Instant::now();
        let context = kernels.context();
        if queries.rows() > 0 {
            self.segments.check_dim(queries.dim())?;
        }

        // The merge must rank by the same values as the segments do.
        let queries = queries.for_metric(spec.metric);
        let needs_merging = parts.len() > 1 || known.iter().any(|hits| !hits.is_empty());
        let values = if needs_merging { queries.gather(0..queries.rows()) } else { Vec::new() };
        let merges: Vec<_> =
            values.chunks_exact(self.dim()).map(|query| Merge::new(self, query, spec)).collect();

        let mut stats = SearchStats::default();
        let mut info = None;
        let mut rows_left = parts.iter().map(|(segment, _)| segment.stored_rows()).sum();
        for &(segment, only) in parts {
            let kernels = kernels.part(take_share(segment.stored_rows(), &mut rows_left));
            let limits: Vec<_> = merges.iter().zip(&known).map(|(merge, hits)| merge.limit(hits)).collect();
            let limits = if limits.iter().any(Option::is_some) { &limits[..] } else { &[] };
            let source = segment.rows.source(self.preparation(spec.metric));
            let job = SearchJob::new(kernels.context(), source, queries, SearchSpec { only, limits, ..spec });
            let found = run(&kernels, &segment.rows, job)?;

            let add = |(query, (known, found)): (usize, (&mut Vec<Hit>, Vec<Neighbor>))| {
                let found = segment.hits(found);
                if known.is_empty() {
                    *known = found;
                } else if !found.is_empty() && !context.cancellation.is_cancelled() {
                    *known = merges[query].join(known, &found);
                }
            };
            let lists = known.iter_mut().zip(found.value.nearest).enumerate();
            context.on_threads(stats.returned as f64 * MERGING_NS, |threads| map_tasks(threads, lists, add));
            stats += found.value.stats;
            info = info.or(Some(found.info));
        }
        context.cancellation.finish()?;

        stats.returned = known.iter().map(|hits| hits.len() as u64).sum();
        let own = kernels.ran(Answers { nearest: known, stats, probing: None }, start);
        Ok(Run { info: RunInfo { elapsed: own.info.elapsed, ..info.unwrap_or(own.info) }, ..own })
    }
}
