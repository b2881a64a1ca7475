//! SHA-256 of many messages that share a prefix.
//!
//! On x86-64, `lanes` hashes one message in each lane of a vector. [`mod@reference`] hashes them one after the other.

#[cfg(target_arch = "x86_64")]
pub(crate) mod lanes;
pub(crate) mod reference;

use crate::platform::isa::Level;

/// Writes the digest of `prefix` followed by each of the bodies.
pub(crate) fn sha256(level: Option<Level>, prefix: &[u8], bodies: &[&[u8]], digests: &mut [[u8; 32]]) {
    match level {
        #[cfg(target_arch = "x86_64")]
        Some(level) => lanes::sha256(level, prefix, bodies, digests),
        _ => reference::sha256(prefix, bodies, digests),
    }
}
