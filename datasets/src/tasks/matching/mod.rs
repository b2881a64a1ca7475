//! What the command line and Python share when they match rows: the join, blocks, equal rows, duplicates and reports.
//!
//! The kernels compare. This module decides which kernel runs, which rows it gets, and what follows from the pairs.

mod approximate;
mod batches;
mod duplicates;
mod frontend;
mod histogram;
mod join;
mod joiner;
mod links;
mod metric;
pub mod page;
mod recall;
mod rows;
mod search;
mod sparse;
mod unmatched;

pub use approximate::{approximate_neighbors, can_approximate_join, can_approximate_neighbors};
pub use batches::Batches;
pub use duplicates::Duplicates;
pub use frontend::Frontend;
pub use histogram::Histogram;
pub use join::{JoinOptions, join};
pub use joiner::{Joiner, Pair};
pub use links::{Link, Links};
pub use metric::RowMetric;
pub use recall::{RecallReport, WhyExact};
pub use rows::{Block, RowsView, blocks, select_sparse};
pub use search::{NeighborOptions, SearchStages, search};
pub use unmatched::UnmatchedKeys;
