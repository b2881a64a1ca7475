//! From a path to bytes: the parts of a folder or a pattern, compression, and temporary copies.

pub(super) mod compression;
pub(super) mod extension;
mod folder;
mod gzip;
mod left_out;
mod managed;
pub(super) mod parts;
pub(super) mod signature;
pub(super) mod spool;
