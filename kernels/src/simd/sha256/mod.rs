//! SHA-256 of many messages.

#[cfg(target_arch = "x86_64")]
pub(crate) mod lanes;
pub(crate) mod reference;
