//! What a search is asked for, and what it returns.

pub(super) mod id_filter;
pub(super) mod neighbor;
pub(super) mod query;
pub(super) mod recall;
pub(super) mod row_mask;
pub(super) mod search_options;
pub(super) mod search_stats;
pub(super) mod sparse_metric;
pub(super) mod threshold;
