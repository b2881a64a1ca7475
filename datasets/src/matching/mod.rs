//! What the command line and Python share when they match rows: blocks, equal rows, duplicates and reports.
//!
//! The kernels compare. This module decides which rows they get, and what follows from the pairs.

mod duplicates;
mod histogram;
mod joiner;
mod links;
mod metric;
pub mod page;
mod rows;

pub use duplicates::Duplicates;
pub use histogram::Histogram;
pub use joiner::{Joiner, Pair};
pub use links::{Link, Links};
pub use metric::RowMetric;
pub use rows::{Block, RowsView, blocks};
