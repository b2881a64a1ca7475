//! Exact similarity search, joins, k-means, conflict matrices and int8 quantisation, on SIMD and the GPU.
//!
//! ```
//! use tensor_kernels::{DenseView, Index, Kernels, Metric, Query};
//! let kernels = Kernels::detect()?;
//! let mut index = Index::new(2)?;
//! index.add(&[10, 20, 30], DenseView::new(&[1.0, 0.0, 0.0, 1.0, 0.6, 0.8], 3, 2)?)?;
//!
//! let run = index.query(&kernels, DenseView::new(&[0.0, 2.0], 1, 2)?, &Query::new(Metric::Cosine).top(2))?;
//! assert_eq!(run.value.nearest[0].iter().map(|hit| hit.id).collect::<Vec<_>>(), [20, 30]);
//! println!("{}", run.info); // e.g. simd (avx512, 2 threads) in 3.2µs
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! **Build with `--release`.** A debug build is far slower. To keep one usable, set `opt-level = 3` under
//! `[profile.dev.package.tensor-kernels]`.
//!
//! # Methods
//!
//! These methods of [`Kernels`] are the library. Its others are shorthands, forms that write to a buffer or a sink, and
//! special cases.
//!
//! | to | call | types |
//! |---|---|---|
//! | choose threads, a CPU level or a GPU; cancel a call | [`detect`](Kernels::detect), [`at_level`](Kernels::at_level), [`with_accelerator`](Kernels::with_accelerator), [`with_control`](Kernels::with_control) | [`devices`] |
//! | search dense rows | [`query`](Kernels::query), [`search`](Kernels::search), [`corpus`](Kernels::corpus) | [`searching`] |
//! | search sparse rows or packed bits | [`sparse_corpus`](Kernels::sparse_corpus), [`search_sparse`](Kernels::search_sparse), [`search_bits`](Kernels::search_bits) | [`searching`] |
//! | find all pairs that meet a threshold | [`dense_join`](Kernels::dense_join), [`sparse_join`](Kernels::sparse_join), [`bit_join`](Kernels::bit_join) | [`joining`] |
//! | score all pairs, or listed ones | [`score_matrix`](Kernels::score_matrix), [`sparse_pair`](Kernels::sparse_pair) | [`joining`] |
//! | find neighbours or pairs to a recall | [`approximate_neighbors`](Kernels::approximate_neighbors), [`approximate_search`](Kernels::approximate_search), [`approximate_join`](Kernels::approximate_join) | [`searching`] |
//! | cluster rows, and assign others | [`kmeans_fit`](Kernels::kmeans_fit), [`kmeans_local`](Kernels::kmeans_local), [`kmeans_predict`](Kernels::kmeans_predict), [`quantize`](Kernels::quantize) | [`clustering`] |
//! | classify pairs of changes | [`conflict_matrix`](Kernels::conflict_matrix), [`conflict_chunks`](Kernels::conflict_chunks), [`conflict_window`](Kernels::conflict_window) | [`conflicts`] |
//! | store rows in fewer bits | [`delta`](Kernels::delta), [`int8_quantize`](Kernels::int8_quantize), [`int8_dequantize`](Kernels::int8_dequantize) | [`Int8Rows`], [`wire`] |
//!
//! An [`Index`] owns rows under ids: it adds, removes, saves and [searches](Index::query) them. [`Index::train`] makes
//! its searches approximate, a [`TypedIndex`] keeps narrower rows, and a [`MappedIndex`] searches a file larger than
//! memory.
//!
//! Inputs such as [`DenseView`] and [`SparseBatch`] are checked once, by their constructors.
//!
//! # A million rows
//!
//! The exact neighbours or pairs of a whole table take quadratic time, and k-means is slow for thousands of clusters.
//! These methods take about linear time. Their scores are exact, and they too give one answer on every machine.
//!
//! | to find | call |
//! |---|---|
//! | the neighbours of every row, to a measured recall | [`Kernels::approximate_neighbors`] |
//! | the neighbours of many queries in another table | [`Kernels::approximate_search`] |
//! | nearly all pairs that meet a threshold | [`Kernels::approximate_join`] |
//! | thousands of clusters | [`Kernels::kmeans_local`] |
//!
//! ```
//! use tensor_kernels::{DensePairs, DenseView, KMeansFitOptions, Kernels, LocalKMeansOptions, Metric, RecallTarget};
//!
//! // Your table, row after row. These rows lie on a winding curve.
//! let (count, dim) = (20_000, 32);
//! let value = |row: usize, column: usize| (row as f32 * ((column + 1) as f32).sqrt() / 300.0).sin();
//! let values: Vec<f32> = (0..count * dim).map(|at| value(at / dim, at % dim)).collect();
//! let rows = DenseView::new(&values, count, dim)?;
//! let kernels = Kernels::detect()?;
//!
//! let nearest = kernels.approximate_neighbors(rows, Metric::L2, 15, None, RecallTarget::new(0.95)?)?.value;
//! assert_eq!(nearest.found[0][0].row, 1);
//! println!("measured recall: {}", nearest.recall);
//!
//! let close = kernels.approximate_join(DensePairs::of(rows), Metric::Cosine, "0.99".parse()?, RecallTarget::new(0.99)?)?;
//! println!("{} pairs of near copies", close.value.found.len());
//!
//! let clusters = kernels.kmeans_local(rows.into(), &KMeansFitOptions::new(200), LocalKMeansOptions::default())?;
//! assert_eq!(clusters.value.kmeans.codebook.len(), 200);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # Features
//!
//! | feature | adds |
//! |---|---|
//! | `gpu` | the module `gpu`, which runs the exact kernels through wgpu. A default build has no GPU backend |
//! | `ndarray` | rows from `ndarray` matrices |
//!
//! # No answer depends on the hardware
//!
//! Every operation gives the same result, byte for byte, on the scalar reference backend and on every SIMD level, for
//! any number of threads. Only the cosines of [`Kernels::all_pairs_scores`] may differ, within its stated bound. Low
//! precision and reordered sums are used only as filters with a proved error bound; cases inside the bound are decided
//! exactly.

#![deny(unsafe_code)]

mod accelerator;
mod api;
mod approximate;
mod backend;
mod catalog;
mod coding;
mod conflict;
mod convert;
mod dense;
mod exact;
#[cfg(feature = "gpu")]
pub mod gpu;
mod graph;
mod index;
#[doc(hidden)]
pub mod internal;
mod kmeans;
mod planner;
mod platform;
mod run;
mod simd;
mod sparse;
mod types;
pub mod wire;

pub use accelerator::Accelerator;
pub use accelerator::selector::Selector;
pub use api::Kernels;
pub use api::sha256::Sha256;
pub use api::single::CodebookLookup;
pub use conflict::check_regions::{Outside, Point, RecentEntries, Region, check_regions};
pub use conflict::independent_set::independent_set;
pub use exact::ConflictInput;
pub use half::{bf16, f16};
pub use index::{
    BitIndex, Hit, Index, IndexError, MappedIndex, SparseIndex, TrainMethod, TrainOptions, Training,
    TypedIndex,
};
pub use kmeans::local::LocalKMeansOptions;
pub use kmeans::stream::{KMeansStream, StreamRate};
pub use kmeans::{KMeans, KMeansCodesOptions, KMeansFitOptions, KMeansInit, KMeansOptions, KMeansRows};
pub use planner::corpus::Corpus;
pub use platform::aligned::AlignedBuf;
pub use platform::cpu_level::CpuLevel;
pub use platform::isa::Isa;
pub use run::{BackendKind, Fallback, Run, RunInfo, Threads};
pub use sparse::search::SparseCorpus;
pub use types::{
    Answers, BitMetric, BitPairs, BitView, ByteView, ClassMatrix, Codebook, ConflictChunk, ConflictClass,
    ConflictList, ConflictPair, ConflictRows, ConsensusCodebook, Control, CosineRows, Decimal, DeltaBatch,
    DeltaSum, DeltaVector, DeltaWindow, DensePairs, DenseRows, DenseView, Filter, FloatSlice, HalfKind,
    HalfRows, HalfView, IdFilter, Int8Mode, Int8Rows, Int8Scale, KernelError, KeyRelation, KeySets, MapError,
    MappedRows, Measure, Metric, NarrowRows, NarrowType, Neighbor, Pairs, PreparedSparse, Progress, Query,
    RecallTarget, RowMask, RowType, Rule, ScoredPair, SearchMethod, SearchOptions, SearchRows, SearchStats,
    Similarity, SparseBatch, SparseJoinMethod, SparseJoinOptions, SparseMetric, SparseVec, Threshold,
    Thresholds, ThresholdsBuilder, Vectors, Wanted, WithRecall,
};

/// Nearest rows: dense, sparse or bits; in a matrix, an index or a file.
pub mod searching {
    pub use crate::index::{Approximate, IndexSnapshot, NewTraining};
    pub use crate::types::{ExactReason, Probing};
    #[doc(no_inline)]
    pub use crate::{
        Answers, BitMetric, BitView, Corpus, Filter, Hit, Index, MappedIndex, Metric, Neighbor, Query,
        RecallTarget, RowMask, SearchMethod, SearchRows, SearchStats, SparseCorpus, SparseIndex,
        SparseMetric, Threshold, TrainMethod, TrainOptions, TypedIndex, WithRecall,
    };
}

/// Pairs of rows that meet a threshold.
pub mod joining {
    pub use crate::types::{PairScores, PrefixFilterEstimate, SparseJoinExplanation};
    #[doc(no_inline)]
    pub use crate::{
        BitPairs, DensePairs, Pairs, RecallTarget, ScoredPair, Similarity, SparseJoinMethod,
        SparseJoinOptions, Threshold, WithRecall,
    };
}

/// k-means and codebooks.
pub mod clustering {
    pub use crate::kmeans::local::{LloydReason, LocalKMeans};
    pub use crate::kmeans::residual::{entry_is_within, residual};
    pub use crate::kmeans::{KMeansCodes, KMeansPrediction};
    #[doc(no_inline)]
    pub use crate::{
        Codebook, KMeans, KMeansFitOptions, KMeansInit, KMeansRows, KMeansStream, LocalKMeansOptions,
    };
}

/// Classes of pairs of changes.
pub mod conflicts {
    pub use crate::api::single::ClassifiedPair;
    pub use crate::types::{ConflictCounts, MAX_EXPONENT, MAX_NNZ, MIN_EXPONENT, WindowConflicts};
    #[doc(no_inline)]
    pub use crate::{
        ClassMatrix, ConflictChunk, ConflictClass, ConflictInput, ConflictList, ConflictRows, DeltaBatch,
        DeltaVector, DeltaWindow, KeySets, Thresholds,
    };
}

/// What computes, and the report of it. The feature `gpu` adds a module of that name with an accelerator.
pub mod devices {
    pub use crate::accelerator::selector::{Calibration, Key, Line, Rates, Work};
    pub use crate::accelerator::{JoinChunks, Link, Opened, Request};
    pub use crate::platform::isa::ISA_ENV;
    pub use crate::run::{Choice, Class};
    pub use crate::types::{Cancellation, Goal, SearchSpec};
    #[doc(no_inline)]
    pub use crate::{Accelerator, Control, CpuLevel, Kernels, Run, RunInfo, Selector, Threads};
}
