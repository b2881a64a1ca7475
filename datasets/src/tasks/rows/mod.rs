//! The rows that a task works on: a view of any kind of rows, and the blocks into which keys divide them.

mod blocks;
mod shifted;
#[cfg(test)]
mod shifted_tests;
mod sparse;
mod stacked;
mod unmatched;
mod view;

pub use blocks::{Block, Tables, blocks};
pub(super) use blocks::{BlockRows, Selection, Subset};
pub(super) use shifted::Offset;
pub(super) use stacked::Stack;
pub use unmatched::UnmatchedKeys;
pub use view::{RowsView, select_sparse};
pub(super) use view::{equal_groups, later_copies, without_copies};
