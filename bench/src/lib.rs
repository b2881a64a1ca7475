//! The benchmark runner as a library: timing, the record format and the workloads.
//!
//! This crate is internal: only the program `tensor-bench` and its tests use it, and any release may change it.
//!
//! A case checks its answer against the oracle before it is timed; a wrong answer is a failure, not
//! a row. Figures are ratios within one run, because machines differ and drift.
#![forbid(unsafe_code)]
#![doc(hidden)]

// A dependency only for the features that it selects.
use tensor_features as _;

pub mod cli;
pub mod error;
mod harness;
pub mod record;
pub mod report;
mod suites;

pub use harness::inputs;
