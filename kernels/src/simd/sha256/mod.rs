//! SHA-256 of many messages that share a prefix.
//!
//! On x86-64, `lanes` hashes one message in each lane of a vector. [`mod@reference`] hashes them one after the other.

#[cfg(target_arch = "x86_64")]
pub(crate) mod lanes;
pub(crate) mod reference;
