//! The queries on which recall is measured, with their true neighbours.
//!
//! A query that is itself a row of the index trivially finds itself and its duplicates, which would inflate the recall.
//! They are therefore excluded, both from its true neighbours and from the measured searches.

use std::borrow::Cow;
use std::collections::HashSet;

use crate::api::Kernels;
use crate::graph::KnownAnswer;
use crate::index::search::Masks;
use crate::index::{Hit, Index, TrainOptions};
use crate::types::{DenseView, Filter, KernelError, Metric, SearchSpec};

/// The most copies of a query that are recognised. A larger group of close rows counts as a cluster.
const MAX_COPIES: usize = 256;
/// The first of these rules that applies is taken for all queries.
const GAPS: [Gap; 3] = [
    Gap { factor: 2.0, min_share: 0.25 },
    Gap { factor: 4.0, min_share: 0.1 },
    Gap { factor: 8.0, min_share: 0.02 },
];
/// A group of n copies needs a gap of at least n over this.
const COPIES_PER_GAP_FACTOR: f64 = 24.0;
/// The least √(1 − cos) that counts. Rounding hides smaller angles.
const MIN_COSINE_DISTANCE: f64 = 1e-6;
/// A row is the query itself if its distance is at most this share of that of the farthest hit.
const SAME_ROW_SHARE: f64 = 1e-3;
/// The working memory of a search, for each component of a query and for each neighbour that it wants.
const BYTES_PER_COMPONENT: usize = 8;
const BYTES_PER_NEIGHBOUR: usize = 160;
/// Queries that are searched for at a time.
const SEARCHED_AT_ONCE: usize = 4_096;

/// A rule that tells the copies of a query from its neighbours.
struct Gap {
    /// The copies end where the distance grows by this factor.
    factor: f64,
    /// More than this share of the queries must have such copies. Fewer occur by chance, and hardly inflate the recall.
    min_share: f64,
}

pub(super) struct Calibration<'a> {
    pub(in crate::index) queries: Vec<CalibrationQuery<'a>>,
    /// The neighbours that each query has.
    pub(in crate::index) max_k: usize,
    /// Whether the queries are rows of the index, and not the user's.
    pub(super) are_rows: bool,
    /// Whether most queries have copies. Their neighbours then have copies too, and are found or missed together.
    pub(in crate::index) has_copies: bool,
}

pub(super) struct CalibrationQuery<'a> {
    pub(in crate::index) vector: Cow<'a, [f32]>,
    /// The query's own row, its copies and its near copies; empty if it is no row.
    pub(super) copies: Vec<u64>,
    pub(super) neighbours: Vec<u64>,
    /// Of those neighbours.
    pub(super) scores: Vec<f64>,
}

impl<'a> CalibrationQuery<'a> {
    /// Its neighbours are the first `max_k` hits that are no copies.
    fn new(vector: Cow<'a, [f32]>, copies: Vec<u64>, hits: Vec<Hit>, max_k: usize) -> Self {
        let others = hits.into_iter().filter(|hit| !copies.contains(&hit.id));
        let (neighbours, scores) = others.take(max_k).map(|hit| (hit.id, hit.score)).unzip();
        Self { vector, copies, neighbours, scores }
    }

    pub(in crate::index) fn answer(&self) -> KnownAnswer<'_> {
        KnownAnswer { query: &self.vector, copies: &self.copies, neighbours: &self.neighbours }
    }
}

impl<'a> Calibration<'a> {
    /// About the most memory that the search for this many queries takes: their copies and codes, and their candidates.
    pub(super) fn working_bytes(index: &Index, options: &TrainOptions<'_>, queries: usize) -> usize {
        let wanted = options.max_k.saturating_add(MAX_COPIES).min(index.len());
        let query_bytes = BYTES_PER_COMPONENT * index.dim() + BYTES_PER_NEIGHBOUR * wanted;
        queries.min(SEARCHED_AT_ONCE).min(index.len()).saturating_mul(query_bytes)
    }

    /// On the user's queries, or else on the rows with the ids `own`.
    pub(in crate::index) fn new(
        kernels: &Kernels,
        index: &'a Index,
        options: &TrainOptions<'a>,
        own: &[u64],
    ) -> Result<Self, KernelError> {
        let vectors: Vec<_> = match options.queries {
            Some(queries) => queries.iter().map(Cow::Borrowed).collect(),
            None => own.iter().filter_map(|&id| Some(index.segments.get(id)?.values())).collect(),
        };
        let samples = vectors.into_iter().map(|vector| Sample { vector, held_out_id: None });
        Self::of(kernels, index, options, samples.collect())
    }

    /// On the rows with these ids, for a graph that lacks them. None of them is a neighbour.
    pub(super) fn held_out(
        kernels: &Kernels,
        index: &'a Index,
        options: &TrainOptions<'_>,
        ids: &[u64],
    ) -> Result<Self, KernelError> {
        let sample =
            |&id: &u64| Some(Sample { vector: index.segments.get(id)?.values(), held_out_id: Some(id) });
        Self::of(kernels, index, options, ids.iter().filter_map(sample).collect())
    }

    fn of(
        kernels: &Kernels,
        index: &Index,
        options: &TrainOptions<'_>,
        mut samples: Vec<Sample<'a>>,
    ) -> Result<Self, KernelError> {
        let held_out = Vec::from_iter(samples.iter().filter_map(|sample| sample.held_out_id));
        let masks = index.segments.masks(Some(Filter::Except(&held_out)));
        // For a query of zeros, all cosines and dot products tie.
        samples.retain(|sample| options.metric == Metric::L2 || sample.vector.iter().any(|&x| x != 0.0));

        let mut all = Vec::with_capacity(samples.len());
        for batch in samples.chunks(SEARCHED_AT_ONCE) {
            let kernels = kernels.part(batch.len() as f64 / (samples.len() - all.len()) as f64);
            all.extend(NearestRows::search(&kernels, index, options, batch, &masks)?);
        }

        let rule = (0..GAPS.len()).find(|&rule| {
            let with_copies =
                all.iter().filter(|nearest| nearest.copies[rule].is_none_or(|copies| copies > 1));
            with_copies.count() as f64 > GAPS[rule].min_share * all.len() as f64
        });
        let measured = |(Sample { vector, .. }, nearest): (Sample<'a>, NearestRows)| {
            let copy_count = match rule {
                Some(rule) => nearest.copies[rule]?,
                None => usize::from(nearest.is_row),
            };
            let copies = nearest.hits[..copy_count].iter().map(|hit| hit.id).collect();
            let query =
                CalibrationQuery::new(vector, copies, nearest.by_dot.unwrap_or(nearest.hits), options.max_k);
            (!query.neighbours.is_empty()).then_some(query)
        };
        let mut queries: Vec<_> = samples.into_iter().zip(all).filter_map(measured).collect();

        let has_copies = 2 * queries.iter().filter(|query| query.copies.len() > 1).count() > queries.len();
        if has_copies {
            // Copies of one query would pass for independent measurements.
            let mut seen = HashSet::new();
            queries.retain(|query| query.copies.iter().min().is_none_or(|&first| seen.insert(first)));
        }

        let max_k = queries.iter().map(|query| query.neighbours.len()).min().unwrap_or(0);
        for query in &mut queries {
            query.neighbours.truncate(max_k);
        }
        Ok(Self { queries, max_k, are_rows: options.queries.is_none(), has_copies })
    }

    /// The same queries less the `centre`, with their neighbours by dot product.
    pub(super) fn centred(
        &self,
        kernels: &Kernels,
        index: &Index,
        centre: &[f32],
    ) -> Result<Calibration<'static>, KernelError> {
        let components = self.queries.iter().flat_map(|query| query.vector.iter().zip(centre));
        let values: Vec<f32> = components.map(|(x, centre)| (x - centre).clamp(f32::MIN, f32::MAX)).collect();
        let vectors = DenseView::from_checked(&values, self.queries.len(), index.dim());
        let most_copies = self.queries.iter().map(|query| query.copies.len()).max().unwrap_or(0);
        let spec = SearchSpec::new(Metric::Dot, Some(self.max_k + most_copies), None);
        let nearest = index.search_once(kernels, vectors, spec, &index.segments.masks(None))?;

        let mut queries = Vec::new();
        for ((query, vector), hits) in self.queries.iter().zip(values.chunks(index.dim())).zip(nearest) {
            queries.push(CalibrationQuery::new(
                vector.to_vec().into(),
                query.copies.clone(),
                hits,
                self.max_k,
            ));
        }
        Ok(Calibration { queries, max_k: self.max_k, are_rows: false, has_copies: self.has_copies })
    }
}

/// A query whose neighbours are not yet known.
struct Sample<'a> {
    vector: Cow<'a, [f32]>,
    /// Its id, if it is a row that the searches leave out.
    held_out_id: Option<u64>,
}

/// The nearest rows of one query.
struct NearestRows {
    /// By cosine or by distance.
    hits: Vec<Hit>,
    /// As many by dot product, if that is the metric. It does not show which rows are copies.
    by_dot: Option<Vec<Hit>>,
    /// Whether the first is the query itself.
    is_row: bool,
    /// By each of the [`GAPS`], how many are the query and its copies; `None` if they are too many to see beyond.
    copies: [Option<usize>; GAPS.len()],
}

impl NearestRows {
    fn search(
        kernels: &Kernels,
        index: &Index,
        options: &TrainOptions<'_>,
        samples: &[Sample<'_>],
        masks: &Masks<'_>,
    ) -> Result<Vec<Self>, KernelError> {
        let values = Vec::from_iter(samples.iter().flat_map(|sample| sample.vector.iter()).copied());
        let queries = DenseView::from_checked(&values, samples.len(), index.dim());
        let search = |share, metric, k| {
            index.search_once(&kernels.part(share), queries, SearchSpec::new(metric, Some(k), None), masks)
        };
        let first_share = if options.metric == Metric::Dot { 0.5 } else { 1.0 };

        let metric = if options.metric == Metric::Cosine { Metric::Cosine } else { Metric::L2 };
        let own_score = if metric == Metric::Cosine { 1.0 } else { 0.0 };
        let mut all = Vec::with_capacity(samples.len());
        for (sample, mut hits) in
            samples.iter().zip(search(first_share, metric, options.max_k.saturating_add(MAX_COPIES + 1))?)
        {
            if let Some(id) = sample.held_out_id {
                hits.insert(0, Hit { id, score: own_score });
            }
            all.push(Self::of(metric, options.max_k, &hits));
        }

        if options.metric == Metric::Dot {
            let most = all.iter().map(|nearest| nearest.hits.len()).max().unwrap_or(0);
            for (nearest, hits) in all.iter_mut().zip(search(1.0, Metric::Dot, most)?) {
                nearest.by_dot = Some(hits.into_iter().take(nearest.hits.len()).collect());
            }
        }
        Ok(all)
    }

    /// There is at least one hit, by cosine or by distance.
    fn of(metric: Metric, max_k: usize, hits: &[Hit]) -> Self {
        let least = if metric == Metric::L2 { 0.0 } else { MIN_COSINE_DISTANCE };
        let distance = |at: usize| match metric {
            Metric::L2 => hits[at].score,
            _ => (1.0 - hits[at].score).max(0.0).sqrt().max(least),
        };
        let is_equal = distance(0) <= least;
        // A row may have been rounded on its way to becoming a query.
        let is_row = is_equal || distance(0) <= SAME_ROW_SHARE * distance(hits.len() - 1);

        // In a tiny index, a group of most rows is no group of copies.
        let most = if hits.len() > MAX_COPIES { MAX_COPIES } else { hits.len() / 2 };
        let copies = GAPS.map(|Gap { factor, .. }| {
            if !is_row {
                return Some(0);
            }
            // The larger a group is, the likelier it is a cluster into which new queries fall too.
            let is_end = |&count: &usize| {
                distance(count) > factor.max(count as f64 / COPIES_PER_GAP_FACTOR) * distance(count - 1)
            };
            match (1..=most).rfind(is_end) {
                Some(count) => Some(count),
                None if is_equal => None,
                None => Some(1),
            }
        });

        let len = copies[0].unwrap_or(0).max(1).saturating_add(max_k);
        Self { hits: hits[..len.min(hits.len())].to_vec(), by_dot: None, is_row, copies }
    }
}
