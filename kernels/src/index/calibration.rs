//! The queries on which recall is measured, with their true neighbours.
//!
//! A query that is itself a row of the index trivially finds itself and its duplicates, which would inflate the recall.
//! They are therefore excluded, both from its true neighbours and from the measured searches.

use std::collections::HashSet;

use super::{Hit, Index, TrainOptions};
use crate::api::Kernels;
use crate::graph::KnownAnswer;
use crate::types::{DenseView, KernelError, Metric, SearchSpec};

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
    pub(super) queries: Vec<CalibrationQuery<'a>>,
    /// The neighbours that each query has.
    pub(super) max_k: usize,
    /// Whether most queries have copies. Their neighbours then have copies too, and are found or missed together.
    pub(super) has_copies: bool,
}

pub(super) struct CalibrationQuery<'a> {
    pub(super) vector: &'a [f32],
    /// The query's own row, its copies and its near copies; empty if it is no row.
    pub(super) copies: Vec<u64>,
    pub(super) neighbours: Vec<u64>,
}

impl CalibrationQuery<'_> {
    pub(super) fn answer(&self) -> KnownAnswer<'_> {
        KnownAnswer { query: self.vector, copies: &self.copies, neighbours: &self.neighbours }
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
    pub(super) fn new(
        kernels: &Kernels,
        index: &'a Index,
        options: &TrainOptions<'a>,
        own: &[u64],
    ) -> Result<Self, KernelError> {
        let mut vectors: Vec<&[f32]> = match options.queries {
            Some(queries) => queries.iter().collect(),
            None => own.iter().filter_map(|&id| index.get(id)).collect(),
        };
        // For a query of zeros, all cosines tie.
        vectors.retain(|vector| options.metric == Metric::L2 || vector.iter().any(|&x| x != 0.0));

        let spec = SearchSpec::new(options.metric, Some(options.max_k.saturating_add(MAX_COPIES + 1)), None);
        let mut all = Vec::with_capacity(vectors.len());
        for vectors in vectors.chunks(SEARCHED_AT_ONCE) {
            let values = vectors.concat();
            let view = DenseView::from_checked(&values, vectors.len(), index.dim());
            let found = index.search_once(kernels, view, spec)?;
            all.extend(found.iter().map(|hits| NearestIds::of(options, hits)));
        }

        let rule = (0..GAPS.len()).find(|&rule| {
            let with_copies =
                all.iter().filter(|nearest| nearest.copies[rule].is_none_or(|copies| copies > 1));
            with_copies.count() as f64 > GAPS[rule].min_share * all.len() as f64
        });
        let measured = |(vector, nearest): (_, NearestIds)| {
            let copy_count = match rule {
                Some(rule) => nearest.copies[rule]?,
                None => usize::from(nearest.is_row),
            };
            let (copies, neighbours) = nearest.ids.split_at(copy_count);
            let copies = copies.to_vec();
            let neighbours = neighbours[..neighbours.len().min(options.max_k)].to_vec();
            (!neighbours.is_empty()).then_some(CalibrationQuery { vector, copies, neighbours })
        };
        let mut queries: Vec<_> = vectors.into_iter().zip(all).filter_map(measured).collect();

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
        Ok(Self { queries, max_k, has_copies })
    }
}

/// The nearest rows of one query.
struct NearestIds {
    ids: Vec<u64>,
    /// Whether the first is the query itself.
    is_row: bool,
    /// By each of the [`GAPS`], how many are the query and its copies; `None` if they are too many to see beyond.
    copies: [Option<usize>; GAPS.len()],
}

impl NearestIds {
    /// There is at least one hit.
    fn of(options: &TrainOptions<'_>, hits: &[Hit]) -> Self {
        let least = if options.metric == Metric::L2 { 0.0 } else { MIN_COSINE_DISTANCE };
        let distance = |at: usize| match options.metric {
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

        let len = copies[0].unwrap_or(0).max(1).saturating_add(options.max_k);
        Self { ids: hits.iter().take(len).map(|hit| hit.id).collect(), is_row, copies }
    }
}
