//! Brings a node's files to the cluster's [horizon](super::horizon): makes bases, and fetches what the node lacks.

mod backfill;
mod bases;
mod incoming_base;

pub use backfill::Backfill;
pub use bases::SharedBase;
pub use incoming_base::IncomingBase;
