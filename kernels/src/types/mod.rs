//! The types of the kernels: validated inputs, compact outputs and the error.
//!
//! Fields are private and constructors check everything once, so no kernel repeats a check and no
//! kernel can be reached with data it would misread.
//!
//! | folder | main types |
//! |---|---|
//! | `dense` | [`DenseView`], [`HalfView`], [`ByteView`], and any of them as [`SearchRows`]; [`BitView`]. Their owners are [`DenseRows`], [`HalfRows`], [`Int8Rows`], [`MappedRows`] and [`NarrowRows`] |
//! | `sparse` | [`SparseVec`], [`SparseBatch`], [`PreparedSparse`] |
//! | `deltas` | [`DeltaVector`], [`DeltaBatch`], [`DeltaSum`], [`DeltaWindow`] |
//! | `search` | [`Query`], [`Metric`], [`Threshold`], [`RowMask`], [`Answers`] |
//! | `joins` | [`Pairs`], [`DensePairs`], [`BitPairs`], [`ScoredPair`] |
//! | `grouping` | [`grouping::RowGroups`], and the [`grouping::Grouping`] that finds them from the pairs of a join |
//! | `conflicts` | [`Thresholds`], [`KeySets`], [`ConflictClass`], [`ConflictList`], [`ClassMatrix`] |
//! | `centroids` | [`Codebook`], [`ConsensusCodebook`] |
//! | `helpers` | what the kernels share internally, such as [`EqualRows`] |
//!
//! Any call can have a [`Control`], and can fail with a [`KernelError`].

mod centroids;
mod conflicts;
mod control;
pub(crate) mod deltas;
mod dense;
mod error;
pub(crate) mod grouping;
pub(crate) mod helpers;
mod joins;
mod memory_budget;
mod search;
pub(crate) mod sparse;

pub use centroids::codebook::Codebook;
pub use centroids::consensus_codebook::ConsensusCodebook;
pub(crate) use centroids::consensus_codebook::MAX_ENTRIES;
pub use conflicts::chunk::ConflictChunk;
pub(crate) use conflicts::chunk::{ChunkContent, ChunkSink, RuleStrip};
pub use conflicts::class_matrix::ClassMatrix;
pub(crate) use conflicts::class_shape::{BLOCK as CLASS_BLOCK, ClassShape};
pub use conflicts::conflict::{ConflictClass, ConflictCounts, ConflictList, ConflictPair, Rule};
pub(crate) use conflicts::key_sets::{KeyIndex, relation};
pub use conflicts::key_sets::{KeyRelation, KeySets};
pub use conflicts::thresholds::{Decimal, Thresholds, ThresholdsBuilder};
pub use conflicts::vectors::{ConflictRows, Vectors};
pub use control::Cancellation;
pub use control::{Control, Progress};
pub use deltas::delta_batch::DeltaBatch;
pub use deltas::delta_sum::DeltaSum;
pub use deltas::delta_vector::{DeltaVector, MAX_EXPONENT, MAX_NNZ, MIN_EXPONENT};
pub(crate) use deltas::delta_vector::{exact_power_of_two, smallest_exponent};
pub use deltas::delta_window::{DeltaWindow, WindowConflicts};
pub(crate) use deltas::delta_window::{Layout, Segment};
pub use dense::bit_view::{BitMetric, BitPairs, BitView};
pub(crate) use dense::byte_view::ByteKind;
pub use dense::byte_view::ByteView;
pub use dense::cosine_rows::CosineRows;
pub use dense::dense_rows::DenseRows;
pub use dense::dense_view::DenseView;
pub(crate) use dense::dense_view::{check_dense, check_shape};
pub use dense::float_slice::FloatSlice;
pub use dense::half_view::{HalfKind, HalfRows, HalfView};
pub(crate) use dense::int8_mapping::{Mapping, scale_of};
pub use dense::int8_rows::{Int8Mode, Int8Rows, Int8Scale};
pub(crate) use dense::mapped::Bytes;
pub use dense::mapped::{MapError, MappedRows};
pub use dense::narrow_rows::{NarrowRows, NarrowType};
pub use dense::row_buffer::RowBuffer;
pub use dense::row_type::RowType;
pub use dense::search_rows::SearchRows;
pub(crate) use dense::stored_rows::{StoredRow, StoredRows};
pub use error::KernelError;
#[cfg(feature = "gpu")]
pub(crate) use helpers::device_cache::Residence;
pub use helpers::equal_rows::EqualRows;
pub use helpers::row_hash::RowHash;
pub(crate) use helpers::validate::{
    check_finite, check_indices, check_on, check_sparse_values, first_position,
};
pub use joins::dense_pairs::DensePairs;
pub use joins::pairs::{Pairs, ScoredPair, Similarity};
pub use joins::sparse_join::{
    PrefixFilterEstimate, SparseJoinExplanation, SparseJoinMethod, SparseJoinOptions,
};
pub use memory_budget::AvailableMemory;
pub(crate) use memory_budget::MemoryBudget;
pub use search::id_filter::IdFilter;
pub use search::neighbor::{Metric, Neighbor, Wanted};
pub use search::query::{Answers, Filter, Probing, Query, SearchMethod};
pub use search::recall::{ExactReason, RecallTarget, WithRecall};
pub use search::row_mask::RowMask;
pub use search::search_options::{Goal, SearchOptions, SearchSpec};
pub use search::search_stats::SearchStats;
pub use search::sparse_metric::SparseMetric;
pub use search::threshold::Threshold;
pub use sparse::measure::Measure;
pub(crate) use sparse::prepared_sparse::{GROUP, scores};
pub use sparse::prepared_sparse::{PairScores, PreparedSparse};
pub use sparse::sparse_batch::SparseBatch;
pub use sparse::sparse_vec::SparseVec;
