//! The errors that stop a measurement.

mod cluster;
mod peer;

use std::path::PathBuf;

use tensor_chain::contract::ContractError;
use tensor_chain::{ChainError, StoreError};
use tensor_datasets::OpenError;
use tensor_datasets::generate::GenerateError;
use tensor_kernels::KernelError;

use crate::record::RecordError;
use crate::record::compare::CompareError;
pub use cluster::ClusterError;
pub use peer::PeerError;

/// An error that stops a benchmark run.
#[derive(Debug, thiserror::Error)]
pub enum BenchError {
    /// A kernel refused its input.
    #[error(transparent)]
    Kernel(#[from] KernelError),
    /// A generator refused its parameters.
    #[error(transparent)]
    Data(#[from] GenerateError),
    /// The user's data could not be opened.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// Data of the other kind than a workload takes.
    #[error("{name} has {got} rows, but this workload needs {expected} rows")]
    KindOfData {
        /// The data.
        name: String,
        /// What they are.
        got: &'static str,
        /// What is wanted.
        expected: &'static str,
    },
    /// Data for a command that makes its own.
    #[error(
        "{command} generates its input; --data is supported by search, dense, sparse, kmeans, int8, peers and sweep"
    )]
    NoUseForData {
        /// The command.
        command: &'static str,
    },
    /// The chain refused an operation.
    #[error(transparent)]
    Chain(#[from] ChainError),
    /// A rule is invalid.
    #[error(transparent)]
    Contract(#[from] ContractError),
    /// The data directory could not be opened.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// A record could not be read or written.
    #[error(transparent)]
    Record(#[from] RecordError),
    /// Two records cannot be compared, or one is slower.
    #[error(transparent)]
    Compare(#[from] CompareError),
    /// The file system refused an operation.
    #[error(transparent)]
    Io(#[from] std::io::Error),
    /// A file that was requested could not be written.
    #[error("{path}: {source}")]
    Write {
        /// The file.
        path: PathBuf,
        /// The system's answer.
        source: std::io::Error,
    },
    /// A result differs from the oracle's.
    #[error(
        "{workload}, {variant}: wrong result from {implementation} ({isa}, {threads} threads): it differs from the reference"
    )]
    WrongAnswer {
        /// The workload.
        workload: String,
        /// The input.
        variant: String,
        /// Whose answer it is.
        implementation: String,
        /// The level.
        isa: String,
        /// Worker threads.
        threads: usize,
    },
    /// The chain does not hold what was committed.
    #[error("{workload}: the chain does not contain the committed data")]
    WrongState {
        /// The workload.
        workload: &'static str,
    },
    /// The peers could not be started.
    #[error("peers: {0}")]
    Peer(#[from] PeerError),
    /// A cluster benchmark failed.
    #[error("cluster: {0}")]
    Cluster(#[from] ClusterError),
    /// A committer panicked.
    #[error("a committer panicked")]
    Panicked,
    /// The GPU that was requested cannot be used.
    #[error("device gpu: {reason}")]
    NoGpu {
        /// Why.
        reason: String,
    },
    /// A GPU for a command that has nothing for one to do.
    #[error("--device gpu is supported only by kernels, search, chain and cluster")]
    NoUseForGpu,
    /// A flag that would change nothing.
    #[error("{command} does not support {flag}")]
    NoUseForFlag {
        /// The command.
        command: &'static str,
        /// The flag.
        flag: &'static str,
    },
    /// The oracle has one thread; with other thread counts alone there is nothing to run.
    #[error("--isa scalar runs on one thread only; add 1 to --threads")]
    NothingToRun,
    /// A filter that fits no case.
    #[error("no case matches --filter {filter:?}")]
    NothingMatches {
        /// The filter.
        filter: String,
    },
}
