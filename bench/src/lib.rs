//! The benchmark runner as a library: timing, the record format and the workloads.
//!
//! A case checks its answer against the oracle before it is timed; a wrong answer is a failure, not
//! a row. Figures are ratios within one run, because machines differ and drift.
#![forbid(unsafe_code)]
#![doc(hidden)]

// A dependency only for the features that it selects.
use tensor_features as _;

pub mod cli;
mod compat;
pub mod error;
mod harness;
pub mod record;
pub mod report;
mod suites;

pub use compat::{given, standing, workloads};
pub use harness::{gpu, inputs, options, progress, runner};
pub use record::{compare, environment, ratios, timing, work};
pub use report::text as table;
pub use suites::{chain, cluster, kernels, peers};

/// The measured peak compute and memory rates of this machine.
pub mod limits {
    pub use crate::harness::roofline::{Limit, measure};
    pub use crate::record::names::WORKLOAD;
    pub use crate::suites::machine::run;
}
