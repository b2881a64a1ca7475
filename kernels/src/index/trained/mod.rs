//! Approximate search in an index: IVF lists and the graph, their recall, and their upkeep.
//!
//! 1. [`training`] builds IVF [`lists`] or a [graph](crate::graph), and measures their recall on the queries of a
//!    [`calibration`].
//! 2. [`approximate`] maps a target recall to [`list_search`], to [`graph_search`], or to an exact search where that is
//!    as fast. The rows that these find get exact scores. A query gets more effort for its [`remoteness`], and
//!    in lists if it lies in one of their [`holes`].
//! 3. A [`refresh`] follows later changes, and [measures again](remeasure). Like training, it works on a [`snapshot`].

pub(super) mod approximate;
pub(super) mod calibration;
pub(super) mod graph_search;
pub(super) mod graph_training;
pub(super) mod holes;
pub(super) mod list_search;
pub(super) mod lists;
pub(super) mod refresh;
pub(super) mod remeasure;
pub(super) mod remoteness;
pub(super) mod snapshot;
pub(super) mod training;
