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
//! # Tasks
//!
//! | to | call | types |
//! |---|---|---|
//! | search a matrix that you hold | [`Kernels::query`] | [`searching`] |
//! | add, remove, save and search rows by id | [`Index::query`], [`TypedIndex`] | [`searching`] |
//! | search approximately (IVF lists or a graph), or in a file larger than memory | [`Index::train`], [`MappedIndex`] | [`searching`] |
//! | search sparse rows or packed bits | [`Kernels::search_sparse`], [`Kernels::search_bits`] | [`searching`] |
//! | find all pairs that meet a threshold | [`Kernels::dense_join`], [`Kernels::sparse_join`] | [`joining`] |
//! | compute all distances | [`Kernels::score_matrix`], [`Kernels::score_matrix_f32`] | [`joining`] |
//! | cluster rows | [`Kernels::kmeans_fit`] | [`clustering`] |
//! | classify pairs of changes | [`Kernels::conflict_matrix`] | [`conflicts`] |
//! | check new changes against the recent ones | [`Kernels::conflict_window`] | [`conflicts`] |
//! | store rows in fewer bits | [`Kernels::int8_quantize`] | [`Int8Rows`], [`wire`] |
//! | choose threads, a CPU level or a GPU; cancel a call | [`Kernels::at_level`], [`Kernels::with_control`] | [`devices`] |
//!
//! Inputs such as [`DenseView`] and [`SparseBatch`] are checked once, by their constructors. [`OPERATIONS`] gives the
//! formula and cost of most operations. Sparse search, rows of bits and score matrices state theirs at their methods.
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
mod kmeans;
mod planner;
mod platform;
mod run;
mod simd;
mod sparse;
mod types;
pub mod wire;

/// Peak-throughput loops for the benchmark runner.
#[doc(hidden)]
pub mod roofs {
    pub use crate::simd::roofs::{Unit, arithmetic, common_bits, copy, read};
}

/// File operations that the index shares with the ledger and the commands.
#[doc(hidden)]
pub mod files {
    pub use crate::platform::files::{Directory, ignore_unsupported, replace, sync_file};
    pub use crate::platform::leftovers::{claim_folder, remove_abandoned};
}

/// The grouping of equal rows, which deduplication shares with the kernels.
#[doc(hidden)]
pub mod equal_rows {
    pub use crate::types::{EqualRows, RowHash};
}

/// The memory that is available, and upper bounds of the kernels' needs, by which the tasks choose between kernels and
/// size their batches.
#[doc(hidden)]
pub mod working_memory {
    pub use crate::dense::join::dense_join_bytes;
    pub use crate::planner::corpus::{dense_search_bytes, packed_corpus_bytes};
    pub use crate::sparse::{sparse_index_bytes, sparse_queries_bytes};
    pub use crate::types::AvailableMemory;
}

/// Joins of rows that need not be in memory together, for deduplication on one machine and on Dask.
#[doc(hidden)]
pub mod batched {
    pub use crate::approximate::pairs::batched::{
        BATCHED_ROW_BYTES, Batch, BatchError, BatchedJoin, Copies, Pass, Reply, Store, Task, batch_row_bytes,
    };
    pub use crate::types::RowBuffer;
}

/// The groups that close pairs connect, for chains of duplicates and DBSCAN.
#[doc(hidden)]
pub mod grouping {
    pub use crate::types::grouping::{Density, Grouping, RowGroups};
}

/// The steps of k-means that the Python package runs on Dask.
#[doc(hidden)]
pub mod partitioned_kmeans {
    pub use crate::kmeans::partitioned::{Partition, run_seeds, sample};
}

/// The allocator of this project's programs.
#[doc(hidden)]
pub mod allocator {
    pub use crate::platform::allocator::{Watched, exit_at_once, on_failure, use_one_arena};
}

#[doc(hidden)]
pub use accelerator::host::{HostCosts, HostTimes};
pub use accelerator::selector::{Calibration, Key, Line, Rates, Selector, Work};
pub use accelerator::{Accelerator, JoinChunks, Link, Opened, Request};
pub use api::Kernels;
pub use api::sha256::Sha256;
pub use api::single::{ClassifiedPair, CodebookLookup};
pub use catalog::{Agreement, OPERATIONS, Operation};
pub use conflict::check_regions::{Outside, Point, RecentEntries, Region, check_regions};
pub use conflict::independent_set::independent_set;
pub use exact::ConflictInput;
pub use half::{bf16, f16};
pub use index::{
    Approximate, BitIndex, Hit, Index, IndexError, IndexSnapshot, MappedIndex, NewTraining, SparseIndex,
    TrainMethod, TrainOptions, Training, TypedIndex,
};
pub use kmeans::local::{LloydReason, LocalKMeans, LocalKMeansOptions};
pub use kmeans::residual::{HierarchicalCodes, entry_is_within, residual};
pub use kmeans::stream::{KMeansStream, StreamRate};
pub use kmeans::{
    KMeans, KMeansCodes, KMeansCodesOptions, KMeansFitOptions, KMeansInit, KMeansOptions, KMeansPrediction,
    KMeansRows,
};
pub use planner::corpus::Corpus;
pub use platform::aligned::AlignedBuf;
pub use platform::cpu_level::CpuLevel;
pub use platform::isa::{ISA_ENV, Isa};
pub use run::{BackendKind, Choice, Class, Fallback, Run, RunInfo, Threads};
pub use sparse::search::SparseCorpus;
pub use sparse::variant::{Explanation, Variant};
pub use types::{Answers, Filter, IdFilter, Probing, Query, SearchMethod};
pub use types::{BitMetric, BitPairs, BitView, DensePairs};
pub use types::{
    ByteView, ClassMatrix, Codebook, ConflictClass, ConflictCounts, ConflictList, ConflictPair,
    ConsensusCodebook, CosineRows, Decimal, DeltaBatch, DeltaSum, DeltaVector, DenseRows, DenseView,
    HalfKind, HalfRows, HalfView, Int8Mode, Int8Rows, Int8Scale, KernelError, KeyRelation, KeySets,
    MAX_EXPONENT, MAX_NNZ, MIN_EXPONENT, MapError, MappedRows, Measure, Metric, NarrowRows, NarrowType,
    Neighbor, PairScores, Pairs, PreparedSparse, RowMask, RowType, Rule, ScoredPair, SearchOptions,
    SearchRows, SearchStats, Similarity, SparseBatch, SparseVec, Threshold, Thresholds, ThresholdsBuilder,
    Vectors, Wanted,
};
pub use types::{ConflictChunk, ConflictRows};
pub use types::{Control, DeltaWindow, FloatSlice, Progress, SparseMetric, WindowConflicts};
pub use types::{ExactReason, RecallTarget, WithRecall};
pub use types::{PrefixFilterEstimate, SparseJoinExplanation, SparseJoinMethod, SparseJoinOptions};

/// Nearest rows: dense, sparse or bits; in a matrix, an index or a file.
pub mod searching {
    #[doc(no_inline)]
    pub use crate::{
        Answers, BitMetric, BitView, Corpus, Filter, Hit, Index, MappedIndex, Metric, Neighbor, Query,
        RecallTarget, RowMask, SearchMethod, SearchRows, SearchStats, SparseCorpus, SparseIndex,
        SparseMetric, Threshold, TrainMethod, TrainOptions, TypedIndex, WithRecall,
    };
}

/// Pairs of rows that meet a threshold.
pub mod joining {
    #[doc(no_inline)]
    pub use crate::{
        BitPairs, DensePairs, Pairs, RecallTarget, ScoredPair, Similarity, SparseJoinMethod,
        SparseJoinOptions, Threshold, WithRecall,
    };
}

/// k-means and codebooks.
pub mod clustering {
    #[doc(no_inline)]
    pub use crate::{
        Codebook, KMeans, KMeansFitOptions, KMeansInit, KMeansPrediction, KMeansRows, KMeansStream,
        LloydReason, LocalKMeans, LocalKMeansOptions,
    };
}

/// Classes of pairs of changes.
pub mod conflicts {
    #[doc(no_inline)]
    pub use crate::{
        ClassMatrix, ConflictChunk, ConflictClass, ConflictInput, ConflictList, ConflictRows, DeltaBatch,
        DeltaVector, DeltaWindow, KeySets, Thresholds, WindowConflicts,
    };
}

/// What computes, and the report of it. The feature `gpu` adds a module of that name with an accelerator.
pub mod devices {
    pub use crate::types::{Cancellation, Goal, SearchSpec};
    #[doc(no_inline)]
    pub use crate::{Accelerator, Control, CpuLevel, Kernels, Run, RunInfo, Selector, Threads};
}
