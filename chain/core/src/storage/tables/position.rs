//! The position of an operation in the chain.

use crate::primitives::ids::Height;
use crate::storage::log::base::BaseRow;

/// Which operation: the block's height and the ordinal of the operation among all of its block.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct OpPosition {
    pub(crate) height: Height,
    pub(crate) position: u32,
}

impl OpPosition {
    pub(crate) const fn of_base(row: &BaseRow) -> Self {
        Self { height: row.height, position: row.position }
    }
}
