//! Which shard has a key, and which nodes have a shard. Stored data depends on these functions, so their results never
//! change.

mod shard_map;

use tensor_chain::ChainId;
use tensor_chain::hash::sha256;
pub use tensor_chain::replicated::two_phase::{MAX_SHARDS, ShardId};
pub use tensor_chain::replicated::{shard_of, tag_of};

pub use self::shard_map::{MAX_VOTERS, MapError, ShardMap};

/// The shard that holds the map, the tokens and the list of nodes. Every node is a member of it.
pub const ROOT: ShardId = 0;

/// Returns the id of a shard's chain. Each has its own, so a signature for one shard is void in the others.
#[must_use]
pub fn chain_id_of(cluster: ChainId, shard: ShardId) -> ChainId {
    match shard {
        ROOT => cluster,
        _ => ChainId(sha256(&[b"tensor-chain shard\0", &cluster.0, &shard.to_le_bytes()])),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected values are from Python's hashlib.
    #[test]
    fn shards_and_chain_ids_never_change() {
        let keys = [
            ("alice", 3),
            ("bob", 3),
            ("alice", 64),
            ("x{42}{y}", 64),
            ("a{}b", 64),
            ("{open", 64),
            ("ü", 64),
        ];
        assert_eq!(keys.map(|(key, count)| shard_of(key, count)), [2, 2, 47, 13, 56, 26, 36]);
        assert_eq!(shard_of("alice", 1), ROOT);
        let cluster = ChainId([7; 32]);
        assert_eq!(chain_id_of(cluster, ROOT), cluster);
        assert_eq!(chain_id_of(cluster, 1).0[..4], [145, 115, 53, 51]);
    }
}
