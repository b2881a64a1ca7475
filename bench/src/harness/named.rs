//! The table of the named workloads, w1 to w9.
//!
//! `search`, `dense`, `sparse`, `kmeans` and `int8` time its rows at each instruction set, and `peers` times them
//! beside other libraries.

use tensor_datasets::generate::GenerateError;
use tensor_kernels::{KMeansOptions, Metric, SearchOptions, Similarity, SparseBatch, Wanted};

use super::inputs;
use crate::record::work::Work;

/// The neighbours that a search finds for each query.
pub const TOP: usize = 10;
pub const SEARCH_OPTIONS: SearchOptions<'static> = SearchOptions::new(Metric::Dot, Wanted::Top(TOP));
/// Rounds of Lloyd's algorithm.
pub const ROUNDS: usize = 20;
/// The share of non-zero components in `sparse-even` and `sparse-one-pair`.
pub const DENSITY: f64 = 0.05;

pub const fn kmeans_options(k: usize) -> KMeansOptions {
    KMeansOptions { k, max_iterations: ROUNDS, seed: 1, metric: Metric::L2 }
}

/// Every named workload, in the order in which `peers` runs them.
#[rustfmt::skip] // a table
pub fn all(sizes: &Sizes) -> Vec<Named> {
    use Pattern::{Even, PercentZeros, Transactions, Zipf};
    use Similarity::{Cosine, Jaccard};
    use Task::*;

    let Sizes { queries, k, .. } = *sizes;
    let row = |id, task, rows, dim| Named { id, task, rows, dim };
    vec![
        //  id                         task                                  rows                dim
        row("search-one",              Search { queries: 1 },                sizes.search,       768),
        row("search-batch/128",        Search { queries },                   sizes.search,       128),
        row("search-batch/768",        Search { queries },                   sizes.search,       768),
        row("search-batch-int8/128",   SearchInt8 { queries },               sizes.search,       128),
        row("search-batch-int8/768",   SearchInt8 { queries },               sizes.search,       768),

        row("classes/128",             Classes,                              sizes.classes,      128),
        row("classes/768",             Classes,                              sizes.classes,      768),
        row("classes-int8/128",        ClassesInt8,                          sizes.classes,      128),
        row("classes-int8/768",        ClassesInt8,                          sizes.classes,      768),

        row("sparse-even/cosine",      SparseScores(Even(DENSITY), Cosine),  sizes.even,         768),
        row("sparse-even/jaccard",     SparseScores(Even(DENSITY), Jaccard), sizes.even,         768),
        row("sparse-even/classes",     SparseClasses(Even(DENSITY)),         sizes.even,         768),
        row("sparse-zipf/cosine",      SparseScores(Zipf, Cosine),           sizes.zipf,         65_536),
        row("sparse-zipf/jaccard",     SparseScores(Zipf, Jaccard),          sizes.zipf,         65_536),
        row("sparse-zipf/classes",     SparseClasses(Zipf),                  sizes.zipf,         65_536),
        row("sparse-transactions",     SparseClasses(Transactions),          sizes.transactions, 65_536),
        row("sparse-small-batch/10",   SparseClasses(PercentZeros(10)),      50,                 128),
        row("sparse-small-batch/50",   SparseClasses(PercentZeros(50)),      50,                 128),
        row("sparse-small-batch/90",   SparseClasses(PercentZeros(90)),      50,                 128),
        row("sparse-small-batch/99",   SparseClasses(PercentZeros(99)),      50,                 128),
        row("scaling/1000",            SparseClasses(Transactions),          1_000,              65_536),
        row("scaling/3000",            SparseClasses(Transactions),          3_000,              65_536),
        row("scaling/10000",           SparseClasses(Transactions),          10_000,             65_536),
        row("scaling/30000",           SparseClasses(Transactions),          30_000,             65_536),
        row("scaling/100000",          SparseClasses(Transactions),          100_000,            65_536),

        row("kmeans-train",            KMeans { k },                         sizes.kmeans,       128),
        row("nearest-centroid",        NearestCentroid { k },                sizes.kmeans,       128),

        row("int8-convert/quantize",   Quantize,                             sizes.int8,         768),
        row("int8-convert/dequantize", Dequantize,                           sizes.int8,         768),

        row("sparse-one-pair",         SinglePairs { density: DENSITY },     sizes.single_pairs, 768),
    ]
}

/// The numbers of queries and centroids, and the rows of each group of workloads.
#[derive(Debug, Clone, Copy)]
pub struct Sizes {
    pub queries: usize,
    pub k: usize,
    pub search: usize,
    pub classes: usize,
    pub even: usize,
    pub zipf: usize,
    pub transactions: usize,
    pub kmeans: usize,
    pub int8: usize,
    pub single_pairs: usize,
}

impl Sizes {
    /// For the commands that time only our kernels.
    pub fn new(quick: bool) -> Self {
        let size = |full, small| if quick { small } else { full };
        Self {
            queries: size(1_000, 20),
            k: size(256, 16),
            search: size(100_000, 2_000),
            classes: size(4_096, 256),
            even: size(4_096, 256),
            zipf: size(20_000, 500),
            transactions: size(100_000, 1_000),
            kmeans: size(100_000, 2_000),
            int8: size(100_000, 1_000),
            single_pairs: size(4_000, 200),
        }
    }

    /// For `peers`. The differences stay because `--compare` matches saved cases by their sizes.
    pub fn with_peers(quick: bool) -> Self {
        let sizes = Self::new(quick);
        if quick {
            Self { queries: 40, classes: 300, even: 200, zipf: 300, int8: 500, single_pairs: 40, ..sizes }
        } else {
            Self { single_pairs: 2_000, ..sizes }
        }
    }
}

/// A task on rows of one shape.
#[derive(Debug, Clone, Copy)]
pub struct Named {
    /// The workload's name. After a slash follows what distinguishes its cases, if it has several.
    pub id: &'static str,
    pub task: Task,
    pub rows: usize,
    pub dim: usize,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Task {
    /// The exact top 10 by dot product.
    Search { queries: usize },
    /// The same on int8 codes, without their scales.
    SearchInt8 { queries: usize },
    /// The conflict classes of all pairs of dense rows.
    Classes,
    /// The same on int8 codes.
    ClassesInt8,
    /// The scores of all pairs of sparse rows.
    SparseScores(Pattern, Similarity),
    /// The conflict classes of all pairs of sparse rows.
    SparseClasses(Pattern),
    /// Cosine and Jaccard index of the sparse rows (0, 1), (2, 3), …, with one call for each pair.
    SinglePairs { density: f64 },
    /// k-means++ and Lloyd's algorithm.
    KMeans { k: usize },
    /// The nearest of `k` centroids for every row.
    NearestCentroid { k: usize },
    /// From f32 to int8.
    Quantize,
    /// From int8 to f32.
    Dequantize,
}

impl Named {
    /// The name under which the case is recorded.
    pub fn name(&self) -> &'static str {
        self.id.split_once('/').map_or(self.id, |(name, _)| name)
    }

    pub fn work(&self) -> Work {
        let Self { rows, dim, .. } = *self;
        let name = self.name();
        let sparse = |what, pattern: Pattern| {
            Work::sparse_pairs(name, what, rows, dim as u32, pattern.density(dim), &pattern.label())
        };
        match self.task {
            Task::Search { queries } => Work::search(name, queries, rows, dim),
            Task::SearchInt8 { queries } => Work::search_codes(name, queries, rows, dim),
            Task::Classes => Work::dense_pairs(name, rows, dim, "f32"),
            Task::ClassesInt8 => Work::dense_pairs(name, rows, dim, "int8 codes"),
            Task::SparseScores(pattern, Similarity::Cosine) => sparse("cosine", pattern),
            Task::SparseScores(pattern, Similarity::Jaccard) => sparse("jaccard", pattern),
            Task::SparseClasses(pattern) => sparse("classes", pattern),
            Task::SinglePairs { density } => Work::sparse_pair(name, rows / 2, dim as u32, density),
            Task::KMeans { k } => Work::kmeans(name, rows, dim, k, ROUNDS),
            Task::NearestCentroid { k } => Work::nearest(name, rows, dim, k),
            Task::Quantize => Work::int8(name, "quantize", rows, dim),
            Task::Dequantize => Work::int8(name, "dequantize", rows, dim),
        }
    }

    /// Generates sparse rows of this shape.
    pub fn sparse_rows(&self, pattern: Pattern) -> Result<SparseBatch<'static>, GenerateError> {
        let dim = self.dim as u32;
        match pattern {
            Pattern::Even(_) | Pattern::PercentZeros(_) => {
                inputs::even_sparse(self.rows, dim, pattern.density(self.dim))
            }
            Pattern::Zipf => inputs::zipf_rows(self.rows, dim),
            Pattern::Transactions => inputs::transaction_rows(self.rows, dim),
        }
    }
}

/// Where the components of generated sparse rows lie.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Pattern {
    /// Each is present with this probability.
    Even(f64),
    /// The same, described by the share that is absent.
    PercentZeros(u8),
    /// See [`inputs::zipf_rows`].
    Zipf,
    /// See [`inputs::transaction_rows`].
    Transactions,
}

/// The mean number of components in a row.
const ZIPF_WIDTH: f64 = 64.0;
const TRANSACTION_WIDTH: f64 = 7.15;

impl Pattern {
    fn density(self, dim: usize) -> f64 {
        match self {
            Self::Even(density) => density,
            Self::PercentZeros(percent) => f64::from(100 - percent) / 100.0,
            Self::Zipf => ZIPF_WIDTH / dim as f64,
            Self::Transactions => TRANSACTION_WIDTH / dim as f64,
        }
    }

    fn label(self) -> String {
        match self {
            Self::Even(density) => format!("{} %", density * 100.0),
            Self::PercentZeros(percent) => format!("{percent} % zeros"),
            Self::Zipf => format!("{ZIPF_WIDTH} a row, zipf"),
            Self::Transactions => format!("{TRANSACTION_WIDTH} a row, zipf"),
        }
    }
}
