//! Data structures and checks that several kernels share. None is an input or an output.

pub(crate) mod buckets;
#[cfg(feature = "gpu")]
pub(super) mod device_cache;
pub(super) mod equal_rows;
pub(crate) mod groups;
pub(super) mod row_hash;
pub(crate) mod seed;
pub(super) mod validate;
