//! The tables kept in the index: current state, key history, block offsets and the tip.

pub(crate) mod blocks;
pub(crate) mod history;
pub(crate) mod position;
pub(crate) mod state;
pub(crate) mod tip;
pub(crate) mod value_cache;
