//! The types of the kernels: validated inputs, compact outputs and the error.
//!
//! Fields are private and constructors check everything once, so no kernel repeats a check and no
//! kernel can be reached with data it would misread.
//!
//! | Subject | Main types |
//! |---|---|
//! | Dense rows | [`DenseView`], [`HalfView`], [`ByteView`], and any of them as [`SearchRows`]; [`BitView`] |
//! | Their owners | [`DenseRows`], [`HalfRows`], [`Int8Rows`], [`MappedRows`], [`NarrowRows`] |
//! | Sparse rows | [`SparseVec`], [`SparseBatch`], [`PreparedSparse`] |
//! | Deltas | [`DeltaVector`], [`DeltaBatch`], [`DeltaSum`], [`DeltaWindow`] |
//! | Search | [`Query`], [`Metric`], [`Threshold`], [`RowMask`], [`Answers`] |
//! | Joins | [`Pairs`], [`DensePairs`], [`BitPairs`], [`ScoredPair`] |
//! | Conflicts | [`Thresholds`], [`KeySets`], [`ConflictClass`], [`ConflictList`], [`ClassMatrix`] |
//! | Centroids | [`Codebook`], [`ConsensusCodebook`] |
//! | Any call | [`Control`], [`KernelError`] |

#[cfg(any(test, feature = "ndarray"))]
mod arrays;
mod bit_view;
pub(crate) mod buckets;
mod byte_view;
mod class_matrix;
mod codebook;
mod conflict;
mod consensus_codebook;
mod control;
mod cosine_rows;
mod delta_batch;
pub(crate) mod delta_panels;
mod delta_sum;
mod delta_vector;
mod delta_window;
mod dense_pairs;
mod dense_rows;
mod dense_view;
#[cfg(feature = "gpu")]
mod device_cache;
mod equal_rows;
mod error;
mod float_slice;
pub(crate) mod groups;
mod half_view;
mod id_filter;
mod int8_mapping;
mod int8_rows;
mod key_sets;
mod mapped;
mod measure;
mod narrow_rows;
mod neighbor;
mod pairs;
mod prepared_sparse;
mod query;
mod recall;
mod rounding;
mod row_hash;
mod row_mask;
mod search_options;
mod search_rows;
mod search_stats;
pub(crate) mod seed;
mod sparse_algebra;
mod sparse_batch;
mod sparse_join;
mod sparse_metric;
pub(crate) mod sparse_score;
mod sparse_vec;
mod threshold;
mod thresholds;
mod validate;
mod vectors;

pub use bit_view::{BitMetric, BitPairs, BitView};
pub(crate) use byte_view::ByteKind;
pub use byte_view::ByteView;
pub use class_matrix::ClassMatrix;
pub(crate) use class_matrix::{BLOCK as CLASS_BLOCK, ClassShape};
pub use codebook::Codebook;
pub use conflict::{ConflictClass, ConflictCounts, ConflictList, ConflictPair, Rule};
pub use consensus_codebook::ConsensusCodebook;
pub(crate) use consensus_codebook::MAX_ENTRIES;
pub(crate) use control::Cancellation;
pub use control::{Control, Progress};
pub use cosine_rows::CosineRows;
pub use delta_batch::DeltaBatch;
pub use delta_sum::DeltaSum;
pub use delta_vector::{DeltaVector, MAX_EXPONENT, MAX_NNZ, MIN_EXPONENT};
pub(crate) use delta_vector::{exact_power_of_two, smallest_exponent};
pub use delta_window::{DeltaWindow, WindowConflicts};
pub(crate) use delta_window::{Layout, Segment};
pub use dense_pairs::DensePairs;
pub use dense_rows::DenseRows;
pub use dense_view::DenseView;
pub(crate) use dense_view::check_dense;
#[cfg(feature = "gpu")]
pub(crate) use device_cache::Residence;
pub use equal_rows::EqualRows;
pub use error::KernelError;
pub use float_slice::FloatSlice;
pub use half_view::{HalfKind, HalfRows, HalfView};
pub use id_filter::IdFilter;
pub(crate) use int8_mapping::{Mapping, scale_of};
pub use int8_rows::{Int8Mode, Int8Rows, Int8Scale};
pub(crate) use key_sets::relation;
pub use key_sets::{KeyRelation, KeySets};
pub(crate) use mapped::Bytes;
pub use mapped::{MapError, MappedRows};
pub use measure::Measure;
pub use narrow_rows::{NarrowRows, NarrowType};
pub use neighbor::{Metric, Neighbor, Wanted};
pub use pairs::{Pairs, ScoredPair, Similarity};
pub(crate) use prepared_sparse::{GROUP, scores};
pub use prepared_sparse::{PairScores, PreparedSparse};
pub use query::{Answers, Filter, Probing, Query, SearchMethod};
pub use recall::{ExactReason, RecallTarget, WithRecall};
pub use row_hash::RowHash;
pub use row_mask::RowMask;
pub use search_options::SearchOptions;
pub(crate) use search_options::{Goal, SearchSpec};
pub use search_rows::SearchRows;
pub use search_stats::SearchStats;
pub use sparse_batch::SparseBatch;
pub use sparse_join::{PrefixFilterEstimate, SparseJoinExplanation, SparseJoinMethod, SparseJoinOptions};
pub use sparse_metric::SparseMetric;
pub use sparse_vec::SparseVec;
pub use threshold::Threshold;
pub use thresholds::{Decimal, Thresholds, ThresholdsBuilder};
pub(crate) use validate::{check_finite, check_indices, check_sparse_values, first_position};
pub use vectors::Vectors;
