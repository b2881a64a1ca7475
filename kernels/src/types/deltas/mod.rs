//! The deltas of transactions: one, many, their sum, and a window of them.

pub(super) mod delta_batch;
pub(crate) mod delta_panels;
pub(super) mod delta_sum;
pub(super) mod delta_vector;
pub(super) mod delta_window;
