//! A corpus packed for repeated search.

pub(crate) mod batching;

use self::batching::SearchBatcher;
use crate::dense::kd_tree;
use crate::dense::search::int8::PackedRows;
use crate::planner::{Cache, SearchSource, costs};
use crate::platform::isa::Level;
use crate::simd::tile::DIM_LIMIT;
#[cfg(feature = "gpu")]
use crate::types::Residence;
use crate::types::{Cancellation, Metric, SearchRows};

/// The memory that packing adds to a [`Corpus`]: 68 bytes for 64 columns, and up to 60 more for each row.
#[must_use]
pub const fn packed_corpus_bytes(rows: usize, dim: usize) -> u64 {
    (rows as u64).saturating_mul(68 * (dim as u64).div_ceil(64) + 60)
}

/// The most memory that one search with many queries takes: packed and prepared rows, and for each query a copy or a
/// shortlist, and its `k` results.
#[must_use]
pub const fn dense_search_bytes(rows: usize, queries: usize, dim: usize, k: usize) -> u64 {
    let copies = (size_of::<f32>() as u64 * dim as u64).saturating_mul(rows as u64 + queries as u64);
    copies.saturating_add(queries as u64 * (64 * k as u64 + 1_024))
}

/// Rows to be searched: as they are ([`Corpus::unpacked`]), or packed by [`Kernels::corpus`](crate::Kernels::corpus).
///
/// Packing adds an int8 copy of the rows, a quarter of their f32 size, which a search scans instead; only the nearest
/// rows are read in full. Results are the same either way, and any [`Kernels`](crate::Kernels) may search a corpus that
/// another one packed.
///
/// A packed row takes 68 bytes for every 64 components or part of them, plus 12, plus 16 for each metric that it is
/// searched by. If the rows have a common mean or a few large columns, up to 8 such directions are kept in f32: 4 more
/// bytes each, for each metric. The first search by a metric then reads all rows once more. Int8 rows with a symmetric
/// scale are packed for the cosine, which ignores the scales, and again by the first search with another metric.
///
/// In up to 16 columns, many searches by distance or cosine add a k-d tree for that metric, of at most 4 · dim + 11
/// bytes per row. From 65,536 such rows on, they are packed only once a search needs that. One call with
/// tens of thousands of queries may [prepare](crate::Index::prepare) the rows for itself, and frees that memory again.
#[derive(Debug)]
pub struct Corpus<'a> {
    rows: SearchRows<'a>,
    pub(crate) cache: Cache,
    batcher: SearchBatcher,
    /// One for each metric.
    #[cfg(feature = "gpu")]
    residences: [Residence; 3],
}

impl<'a> Corpus<'a> {
    /// The rows as they are: nothing is read or kept. For a corpus that is searched once, or too large for memory.
    #[must_use]
    pub fn unpacked(rows: impl Into<SearchRows<'a>>) -> Self {
        Self::new(rows.into(), Cache::default())
    }

    /// Packs the rows for repeated search, unless a tree is likely to answer instead.
    pub(crate) fn pack(level: Level, rows: SearchRows<'a>, cancellation: &Cancellation) -> Self {
        let can_pack = (1..DIM_LIMIT).contains(&rows.dim());
        let awaits_tree =
            rows.rows() >= costs::MIN_LAZILY_PACKED_ROWS && kd_tree::serves(Metric::L2, rows.dim());

        let cache = Cache::new(true);
        // Only rows with a symmetric scale differ by metric, and they are mostly embeddings.
        let metric = Metric::Cosine;
        let threads = rayon::current_num_threads();
        if can_pack
            && !awaits_tree
            && let Some(packed) = PackedRows::new(level, rows.for_metric(metric), threads, cancellation)
        {
            cache.keep_packed(rows, metric, packed);
        }
        Self::new(rows, cache)
    }

    pub(crate) const fn new(rows: SearchRows<'a>, cache: Cache) -> Self {
        Self {
            rows,
            cache,
            batcher: SearchBatcher::new(),
            #[cfg(feature = "gpu")]
            residences: [const { Residence::new() }; 3],
        }
    }

    /// The original rows.
    #[must_use]
    pub const fn rows(&self) -> SearchRows<'a> {
        self.rows
    }

    /// Bytes that packing, and searching since, have added.
    #[must_use]
    pub fn packed_bytes(&self) -> usize {
        self.cache.bytes()
    }

    /// Whether it keeps what searches compute from its rows.
    pub(crate) fn is_packed(&self) -> bool {
        self.cache.keeps
    }

    pub(crate) const fn source(&self) -> SearchSource<'_> {
        SearchSource::new(self.rows, &self.cache)
    }

    /// The searches that are in flight.
    pub(crate) const fn batcher(&self) -> &SearchBatcher {
        &self.batcher
    }

    /// The device copy of the rows for a metric, cached from the first search there on.
    #[cfg(feature = "gpu")]
    pub(crate) const fn residence(&self, metric: Metric) -> &Residence {
        &self.residences[metric as usize]
    }
}
