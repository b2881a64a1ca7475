//! The data that is hashed and signed: operations, changesets, blocks, genesis and rejections.

pub mod addition;
pub(crate) mod block;
pub(crate) mod block_check;
pub(crate) mod changeset;
pub(crate) mod genesis;
pub(crate) mod import_keys;
pub(crate) mod operation;
pub(crate) mod parameters;
pub(crate) mod rejection;
mod rejection_encoding;
pub mod verdict;
