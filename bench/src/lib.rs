//! The benchmark runner as a library: timing, the record format and the workloads.
//!
//! A case checks its answer against the oracle before it is timed; a wrong answer is a failure, not
//! a row. Figures are ratios within one run, because machines differ and drift.
#![forbid(unsafe_code)]

pub mod cli;
pub mod error;
mod harness;
pub mod record;
pub mod report;
mod suites;

pub use harness::{gpu, inputs, options, progress, runner};
pub use record::{compare, environment, ratios as standing, timing, work};
pub use report::text as table;
pub use suites::{chain, cluster, kernels as workloads, peers};

/// The user's own rows, from a file or a fetched data set.
pub mod given {
    pub use crate::harness::user_data::{UserData, UserData as Given};
}

/// The measured peak compute and memory rates of this machine.
pub mod limits {
    pub use crate::harness::roofline::{Limit, measure};
    pub use crate::record::names::WORKLOAD;
    pub use crate::suites::machine::run;
}
