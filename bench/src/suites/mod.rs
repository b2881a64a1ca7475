//! What is measured: the kernels, the chain, a cluster, peer libraries and the machine.

pub mod chain;
pub mod cluster;
mod deltas;
pub(crate) mod gpu_check;
pub mod kernels;
pub(crate) mod large;
pub(crate) mod machine;
pub(crate) mod machine_report;
pub mod peers;
pub(crate) mod published;
