//! Which shard has a key. Stored data and proofs depend on these functions, so their results never change.

use super::two_phase::ShardId;
use crate::primitives::hash::sha256;

/// Returns the part of a key that decides its shard: the text between the first `{` and the next `}`, or the
/// whole key if there is no such text.
///
/// ```
/// use tensor_chain::replicated::tag_of;
/// assert_eq!(tag_of("user:{42}:name"), "42");
/// assert_eq!(tag_of("user:42"), "user:42");
/// ```
#[must_use]
pub fn tag_of(key: &str) -> &str {
    let tag = key.split_once('{').and_then(|(_, rest)| rest.split_once('}')).map(|(tag, _)| tag);
    tag.filter(|tag| !tag.is_empty()).unwrap_or(key)
}

/// Returns the shard of a key among `count` shards: the first eight bytes of the SHA-256 of [its tag](tag_of),
/// as a big-endian number, modulo `count`.
#[must_use]
pub fn shard_of(key: &str, count: ShardId) -> ShardId {
    if count <= 1 {
        return 0;
    }
    let [a, b, c, d, e, f, g, h, ..] = sha256(&[tag_of(key).as_bytes()]);
    (u64::from_be_bytes([a, b, c, d, e, f, g, h]) % u64::from(count)) as ShardId // below `count`
}
