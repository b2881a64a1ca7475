//! SHA-256 of many messages, one after the other, by the `sha2` crate.

use sha2::{Digest, Sha256};

/// Writes the digest of the prefix followed by each body.
pub(crate) fn sha256(prefix: &[u8], bodies: &[&[u8]], digests: &mut [[u8; 32]]) {
    for (digest, body) in digests.iter_mut().zip(bodies) {
        *digest = Sha256::new_with_prefix(prefix).chain_update(body).finalize().into();
    }
}
