//! Storage: the data directory, block log, index, state tree, and the tables kept in the index.

pub mod dir;
pub(crate) mod error;
pub mod index;
pub mod log;
pub(crate) mod quarantine;
pub mod state_tree;
pub(crate) mod tables;
pub(crate) mod thresholds;
