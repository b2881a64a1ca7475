//! Search, joins and score matrices of dense rows.

pub(crate) mod bands;
pub(crate) mod join;
pub(crate) mod kd_tree;
pub(crate) mod reference;
pub(crate) mod score_matrix;
pub(crate) mod search;
