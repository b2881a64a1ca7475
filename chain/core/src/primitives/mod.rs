//! Building blocks: canonical encoding, hashes, ids, keys, atomic file writes and the default kernel handle.

pub mod atomic_io;
pub mod encoding;
pub mod hash;
pub mod identity;
pub mod ids;
pub(crate) mod kernels;
pub mod merkle;
pub(crate) mod platform;
pub(crate) mod private_files;
pub(crate) mod signers;
mod vector_encoding;
