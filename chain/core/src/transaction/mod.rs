//! Open transactions: their read and write sets, and the registry that tracks them.

pub(crate) mod manager;
pub(crate) mod workspace;
