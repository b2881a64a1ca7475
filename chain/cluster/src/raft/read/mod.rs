//! The linearizable read path.

pub(super) mod coalesce;
pub(super) mod read_index;
