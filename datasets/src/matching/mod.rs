//! What the command line and Python share when they match rows: blocks, equal rows, duplicates and reports.
//!
//! The kernels compare. This module decides which rows they get, and what follows from the pairs.

mod duplicates;
mod histogram;
mod metric;
pub mod page;
mod rows;

pub use duplicates::{Duplicates, Pair};
pub use histogram::Histogram;
pub use metric::RowMetric;
pub use rows::{Block, RowsView, blocks};
