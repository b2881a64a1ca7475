//! Exact sparse and dense similarity, conflict, codebook, int8 and search kernels.
//!
//! Every operation gives the same result, byte for byte, on the scalar reference backend and on every SIMD level, for
//! any number of threads. Only the cosines of [`Kernels::all_pairs_scores`] may differ, within its stated bound. Low
//! precision and reordered sums are used only as filters with a proved error bound; cases inside the bound are decided
//! exactly.
//!
//! ```
//! use tensor_kernels::{DenseView, Kernels, Metric, Wanted};
//! let corpus = [1.0, 0.0, 0.0, 1.0, 0.6, 0.8];
//! let run = Kernels::detect()?.search(
//!     DenseView::new(&corpus, 3, 2)?, DenseView::new(&[0.0, 2.0], 1, 2)?, Metric::Cosine, Wanted::Top(2))?;
//! assert_eq!(run.value[0].iter().map(|near| near.row).collect::<Vec<_>>(), [1, 2]);
//! println!("{}", run.info); // e.g. simd (avx512, 2 threads) in 21.3µs
//! # Ok::<(), tensor_kernels::KernelError>(())
//! ```
//!
//! [`Kernels`] is the entry point and [`OPERATIONS`] lists the operations. The input types ([`SparseVec`],
//! [`SparseBatch`], [`DenseView`], [`DeltaVector`], …) document what their constructors check. [`Index`] owns rows by
//! id and saves them to a file, and [`wire`] serialises vectors. The feature `gpu` adds a module of that name with an
//! [`Accelerator`] that filters candidates for the CPU; a [`Selector`] picks the faster of the two.

#![deny(unsafe_code)]

mod accelerator;
mod api;
mod backend;
mod catalog;
mod corpus;
mod exact;
#[cfg(feature = "gpu")]
pub mod gpu;
mod index;
mod kmeans;
mod platform;
mod run;
mod scalar;
mod shared;
mod simd;
mod types;
pub mod wire;

/// Peak-throughput loops for the benchmark runner.
#[doc(hidden)]
pub mod roofs {
    pub use crate::simd::roofs::{Unit, arithmetic, common_bits, copy, read};
}

pub use accelerator::selector::{Calibration, Key, Line, Rates, Selector, Work};
pub use accelerator::{Accelerator, JoinChunks, Link, Opened, Request, Task};
pub use api::Kernels;
pub use api::single::{ClassifiedPair, CodebookLookup};
pub use backend::{Backend, ScalarBackend, SimdBackend};
pub use catalog::{Agreement, OPERATIONS, Operation};
pub use corpus::Corpus;
pub use exact::ConflictInput;
pub use half::{bf16, f16};
pub use index::{
    Approximate, Hit, Index, IndexError, MappedIndex, Probing, SparseIndex, TrainOptions, Training,
};
pub use kmeans::{
    KMeans, KMeansCodes, KMeansCodesOptions, KMeansFitOptions, KMeansInit, KMeansOptions, KMeansPrediction,
    KMeansRows,
};
pub use platform::aligned::AlignedBuf;
pub use platform::cpu_level::CpuLevel;
pub use platform::isa::{ISA_ENV, Isa};
pub use run::{BackendKind, Choice, Class, Fallback, Run, RunInfo, Threads};
pub use shared::check_regions::{Outside, Point, RecentEntries, Region, check_regions};
pub use shared::independent_set::independent_set;
pub use shared::kmeans_stream::{KMeansStream, StreamRate};
pub use shared::quantize::{HierarchicalCodes, entry_is_within, residual};
pub use shared::sparse_search::SparseCorpus;
pub use simd::variant::{Explanation, Variant};
pub use types::{BitMetric, BitPairs, BitView, DensePairs};
pub use types::{
    ByteView, ClassMatrix, Codebook, ConflictClass, ConflictCounts, ConflictList, ConflictPair,
    ConsensusCodebook, CosineRows, Decimal, DeltaBatch, DeltaSum, DeltaVector, DenseRows, DenseView,
    HalfKind, HalfRows, HalfView, Int8Mode, Int8Rows, Int8Scale, KernelError, KeyRelation, KeySets,
    MAX_EXPONENT, MAX_NNZ, MIN_EXPONENT, MapError, MappedRows, Measure, Metric, Neighbor, PairScores, Pairs,
    PreparedSparse, RowMask, Rule, ScoredPair, SearchOptions, SearchRows, SearchStats, Similarity,
    SparseBatch, SparseVec, Threshold, Thresholds, ThresholdsBuilder, Vectors, Wanted,
};
pub use types::{Control, FloatSlice, Progress, SparseMetric};
pub use types::{PrefixFilterEstimate, SparseJoinExplanation, SparseJoinMethod, SparseJoinOptions};
