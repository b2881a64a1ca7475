//! The names under which results are recorded.

/// The implementation name of our kernels.
pub const KERNELS: &str = "tensor-kernels";
/// The implementation name of the embedded chain.
pub const CHAIN: &str = "tensor-chain";
/// The implementation name of our nodes.
pub const CLUSTER: &str = "tensorchain";
/// The workload under which the limits of the machine are recorded.
pub const WORKLOAD: &str = "limits";
/// The key in `params` that marks a peer as the baseline of its workload.
pub const BASELINE: &str = "baseline";
/// The search workloads that differ in their data. The Python peers register under this name too.
pub const KNN: &str = "knn";
