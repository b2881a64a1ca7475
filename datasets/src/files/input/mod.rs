//! From a path to bytes: the files of a folder, compression, and temporary copies.

pub(super) mod compression;
pub(super) mod extension;
pub(super) mod folder;
mod gzip;
pub(super) mod left_out;
mod managed;
pub(super) mod signature;
pub(super) mod spool;
