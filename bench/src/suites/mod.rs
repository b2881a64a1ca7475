//! What is measured: the kernels, the chain, a cluster, peer libraries and the machine.

pub(crate) mod machine;
