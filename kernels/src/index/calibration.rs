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
/// The copies of a query end where the distance grows by a factor. Each factor comes with the share of the queries that
/// must have such copies: fewer occur by chance, and hardly flatter. The first rule that applies is taken for all
/// queries.
const GAPS: [(f64, f64); 3] = [(2.0, 0.25), (4.0, 0.1), (8.0, 0.02)];
/// Queries that are searched for at a time.
const SEARCHED_AT_ONCE: usize = 4_096;

pub(super) struct Calibration<'a> {
    pub(super) queries: Vec<Measured<'a>>,
    /// The neighbours that each query has.
    pub(super) max_k: usize,
    /// Whether most queries have copies. Their neighbours then have copies too, and are found or missed together.
    pub(super) has_copies: bool,
}

pub(super) struct Measured<'a> {
    pub(super) vector: &'a [f32],
    /// The query's own row, its copies and its near copies; empty if it is no row.
    pub(super) copies: Vec<u64>,
    pub(super) neighbours: Vec<u64>,
}

impl Measured<'_> {
    pub(super) fn answer(&self) -> KnownAnswer<'_> {
        KnownAnswer { query: self.vector, copies: &self.copies, neighbours: &self.neighbours }
    }
}

impl<'a> Calibration<'a> {
    /// About the most memory that the search for this many queries takes: their copies and codes, and their candidates.
    pub(super) fn working_bytes(index: &Index, options: &TrainOptions<'_>, queries: usize) -> usize {
        let wanted = options.max_k.saturating_add(MAX_COPIES).min(index.len());
        queries.min(SEARCHED_AT_ONCE).min(index.len()).saturating_mul(8 * index.dim() + 160 * wanted)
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
            all.extend(index.search_once(kernels, view, spec)?.iter().map(|hits| Nearest::of(options, hits)));
        }
        let rule = (0..GAPS.len()).find(|&rule| {
            let with_copies =
                all.iter().filter(|nearest| nearest.copies[rule].is_none_or(|copies| copies > 1));
            with_copies.count() as f64 > GAPS[rule].1 * all.len() as f64
        });
        let measured = |(vector, nearest): (_, Nearest)| {
            let (copies, neighbours) =
                nearest.ids.split_at(rule.map_or(Some(nearest.is_row.into()), |rule| nearest.copies[rule])?);
            let copies = copies.to_vec();
            let neighbours = neighbours[..neighbours.len().min(options.max_k)].to_vec();
            (!neighbours.is_empty()).then_some(Measured { vector, copies, neighbours })
        };
        let mut queries: Vec<_> = vectors.into_iter().zip(all).filter_map(measured).collect();
        let has_copies = 2 * queries.iter().filter(|query| query.copies.len() > 1).count() > queries.len();
        if has_copies {
            // Copies of one query would pass for independent measurements.
            let mut seen = HashSet::new();
            queries.retain(|query| query.copies.iter().min().is_none_or(|&first| seen.insert(first)));
        }
        let max_k = queries.iter().map(|query| query.neighbours.len()).min().unwrap_or(0);
        queries.iter_mut().for_each(|query| query.neighbours.truncate(max_k));
        Ok(Self { queries, max_k, has_copies })
    }
}

/// The nearest rows of one query.
struct Nearest {
    ids: Vec<u64>,
    /// Whether the first is the query itself.
    is_row: bool,
    /// By each of the [`GAPS`], how many are the query and its copies; `None` if they are too many to see beyond.
    copies: [Option<usize>; GAPS.len()],
}

impl Nearest {
    /// There is at least one hit.
    fn of(options: &TrainOptions<'_>, hits: &[Hit]) -> Self {
        // Rounding hides smaller angles.
        let least = if options.metric == Metric::L2 { 0.0 } else { 1e-6 };
        let distance = |at: usize| match options.metric {
            Metric::L2 => hits[at].score,
            _ => (1.0 - hits[at].score).max(0.0).sqrt().max(least),
        };
        let is_equal = distance(0) <= least;
        // A row may have been rounded on its way to becoming a query.
        let is_row = is_equal || distance(0) <= 1e-3 * distance(hits.len() - 1);
        // In a tiny index, a group of most rows is no group of copies.
        let most = if hits.len() > MAX_COPIES { MAX_COPIES } else { hits.len() / 2 };
        let copies = GAPS.map(|(factor, _)| {
            // The larger a group is, the likelier it is a cluster into which new queries fall too.
            let is_end =
                |&count: &usize| distance(count) > factor.max(count as f64 / 24.0) * distance(count - 1);
            if is_row { (1..=most).rfind(is_end).or((!is_equal).then_some(1)) } else { Some(0) }
        });
        let len = copies[0].unwrap_or(0).max(1).saturating_add(options.max_k);
        Self { ids: hits.iter().take(len).map(|hit| hit.id).collect(), is_row, copies }
    }
}
