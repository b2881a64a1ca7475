//! Brings a node's files to the cluster's [horizon](crate::replicated::horizon): makes bases, and fetches what the node lacks.

mod backfill;
mod bases;

pub use backfill::Backfill;
pub use bases::SharedBase;
