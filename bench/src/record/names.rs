//! The names under which results are recorded.

use serde::Serializer;

/// The implementation name of our kernels.
pub const KERNELS: &str = "tensor-kernels";
/// The implementation name of the kernels in another build of this program.
pub(crate) const EARLIER: &str = "tensor-kernels, earlier build";
/// The implementation name of the embedded chain.
pub const CHAIN: &str = "tensor-chain";
/// The implementation name of our nodes.
pub const CLUSTER: &str = "tensorchain";
/// Single writes sent to the leader without TLS: the baseline of the two workloads below.
pub(crate) const PATH_LEADER: &str = "cluster path leader";
/// Single writes sent to a follower, which forwards them.
pub(crate) const PATH_FOLLOWER: &str = "cluster path follower";
/// Single writes sent to the leader with TLS and a token.
pub(crate) const PATH_TLS: &str = "cluster path TLS";
/// Transactions that carry deltas, and their baseline.
pub(crate) const DELTAS: &str = "cluster deltas";
/// Transactions that began many deltas ago.
pub(crate) const WINDOWS: &str = "cluster windows";
/// The variant of [`DELTAS`] that has none.
pub(crate) const DELTAS_BASELINE: &str = "plain writes";
/// Many clients that change one vector.
pub(crate) const HOT_VECTOR: &str = "cluster hot vector";
/// How the variants of [`HOT_VECTOR`] begin that send additions.
pub(crate) const HOT_VECTOR_ADD: &str = "addition";
/// How those begin that read the vector, add, and write it back if it is unchanged.
pub(crate) const HOT_VECTOR_SWAP: &str = "compare-and-swap";
/// The same writes to the ledger and to the CRDT store.
pub(crate) const CRDT_WRITES: &str = "cluster crdt writes";
/// How the variant of [`CRDT_WRITES`] begins that writes to the ledger.
pub(crate) const CRDT_WRITES_LEDGER: &str = "ledger";
/// How the one begins that writes to the CRDT store.
pub(crate) const CRDT_WRITES_STORE: &str = "register";
/// A node repairs the keys of the CRDT store that it has missed.
pub(crate) const CRDT_REPAIR: &str = "cluster crdt repair";
/// The key in its `params` for the bytes that each key took beyond its value and a fixed 8 KiB.
pub(crate) const OVERHEAD_PER_KEY: &str = "overhead_per_key";
/// The vectors of patterns travel between nodes.
pub(crate) const CRDT_VECTORS: &str = "cluster crdt vectors";
/// How its variant begins that has a codebook and the default tolerance.
pub(crate) const CRDT_VECTORS_DEFAULT: &str = "codebook";
/// The key in its `params` for the size of the vectors as dense f32 over their size as sent.
pub(crate) const TIMES_FEWER: &str = "times_fewer";
/// One client's commits within a shard and across two.
pub(crate) const SHARD_COMMITS: &str = "cluster shards commit";
/// Single writes to a cluster without shards and to one with three.
pub(crate) const SHARD_WRITES: &str = "cluster shards writes";
/// Two transactions that wait for each other in two shards.
pub(crate) const SHARD_DEADLOCK: &str = "cluster shards deadlock";
/// The search for cycles in a wait-for graph.
pub(crate) const SHARD_CYCLES: &str = "cluster shards cycles";
/// The memory of idle nodes without shards and with 16.
pub(crate) const SHARD_MEMORY: &str = "cluster shards memory";
/// The size of each node's directory as nodes are added.
pub(crate) const SHARD_DISK: &str = "cluster shards disk";
/// The key in their `params` for a case's figure divided by that of its baseline.
pub(crate) const RATIO: &str = "ratio";
/// The workload under which the limits of the machine are recorded.
pub const WORKLOAD: &str = "limits";
/// The key in `params` that marks a peer as the baseline of its workload.
pub const BASELINE: &str = "baseline";
/// The keys in `params` of a join that may be approximate.
pub(crate) const PAIR_COUNTS: [&str; 3] = ["true_pairs", "missed_pairs", "invented_pairs"];
/// The search workloads that differ in their data. The Python peers register under this name too.
pub const KNN: &str = "knn";

/// The named workloads, each with the short name that files, `--filter` and the Python peers use.
const ALIASES: [(&str, &str); 13] = [
    ("search-one", "w1"),
    ("search-batch", "w2"),
    ("search-batch-int8", "w2i"),
    ("classes", "w3"),
    ("classes-int8", "w3i"),
    ("sparse-even", "w4a"),
    ("sparse-zipf", "w4b"),
    ("sparse-transactions", "w4c"),
    ("kmeans-train", "w5"),
    ("nearest-centroid", "w6"),
    ("int8-convert", "w7"),
    ("sparse-one-pair", "w8"),
    ("sparse-small-batch", "w9"),
];

/// The name of a workload that may be given by its alias.
pub fn full_name(workload: &str) -> &str {
    ALIASES.iter().find(|(_, alias)| *alias == workload).map_or(workload, |(name, _)| name)
}

/// An id with the alias in place of its workload's name, such as `w2/128` for `search-batch/128`.
pub fn alias(id: &str) -> String {
    let (workload, rest) = id.split_at(id.find('/').unwrap_or(id.len()));
    let alias = ALIASES.iter().find(|(name, _)| *name == workload).map_or(workload, |(_, alias)| alias);
    format!("{alias}{rest}")
}

pub(super) fn write_alias<S: Serializer>(workload: &str, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&alias(workload))
}
