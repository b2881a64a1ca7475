//! What a user asks for, written once for the commands and for Python.
//!
//! A front end converts its input, calls one task, and converts the result. The kernels compare. A task decides which
//! kernel runs, which rows it gets, and what follows from its answer. Where the front ends want different results, the
//! task takes an option.
//!
//! | task | finds |
//! |---|---|
//! | [`search()`] | the nearest rows of each query, or each row's nearest other rows |
//! | [`pairs()`] | all pairs of rows within a threshold |
//! | [`duplicates()`] | the rows to drop, or the groups that pairs connect |
//! | [`text_duplicates()`] | the same for texts, of which those stay that say something of their own |
//! | [`equal_rows()`], [`equal_texts()`] | only the equal rows. A [`Precedence`] says which duplicates stay |
//! | [`contaminated()`] | the documents that contain a test item |
//! | [`sample()`], [`outliers()`] | rows that cover a table, and those that are far from all others |
//! | [`groups()`] | groups by the rule of a third, or by single or average linkage |
//! | [`kmeans()`] | clusters |
//! | [`dbscan()`] | clusters by density, and the rows that are in none |
//! | [`corpus`] | the duplicates among texts that need not fit in memory, or their pairs with a few others |
//!
//! A task reports one fraction to the [`Control`](tensor_kernels::Control) of its kernels, stops when that is
//! cancelled, and gives the kernels the process's [memory budget](with_memory_budget).

mod cluster_names;
mod contamination;
pub mod corpus;
mod dbscan;
mod device;
mod distances;
mod duplicates;
mod fixed_point;
mod frontend;
mod groups;
mod kmeans;
mod metric;
mod outliers;
mod pace;
mod pairs;
mod precedence;
mod quantization;
mod recall;
pub mod report;
mod rows;
mod sample;
mod search;
mod task;
#[cfg(test)]
mod testing;

pub use cluster_names::{cluster_names, rows_for_names};
pub use contamination::contaminated;
pub use dbscan::{DbscanOptions, DensityClusters, dbscan};
pub use device::Device;
#[doc(hidden)]
pub use distances::given_distances;
pub use duplicates::{
    ComparedTexts, DuplicateOptions, Duplicates, FoundDuplicates, Limits, duplicates,
    duplicates_by_precedence, duplicates_in_store, duplicates_within, equal_rows, equal_texts,
    least_working_memory, text_duplicates, text_duplicates_by_precedence,
};
pub use fixed_point::coarse_column;
pub use frontend::{Frontend, SearchStages};
pub use groups::{Linkage, LongTexts, groups};
pub use kmeans::{
    Clustering, DEFAULT_KMEANS_TOLERANCE, GivenClustering, kmeans, kmeans_as_given, prefers_local_kmeans,
};
pub use metric::RowMetric;
#[doc(hidden)]
pub use metric::why_metric_is_needed;
pub use outliers::{DEFAULT_OUTLIER_NEIGHBORS, OutlierOptions, Outliers, outliers};
pub use pace::Pace;
pub use pairs::{Links, PairOptions, pairs};
pub use precedence::Precedence;
pub use quantization::{largest_error, restored_row};
pub use recall::{RecallReport, WhyExact};
pub use rows::{Block, RowsView, Tables, UnmatchedKeys, blocks, select_sparse};
pub use sample::{Sample, SampleOptions, SampledRow, sample};
#[doc(hidden)]
pub use search::GivenIndex;
pub use search::{Batches, FEW_QUERIES, SearchOptions, search};
pub use task::{Outcome, with_memory_budget};

pub use crate::text::containment::{
    ContainmentOptions, DEFAULT_CONTAINED_SHARE, DEFAULT_MIN_WORDS, TestItems,
};
