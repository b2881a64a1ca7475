//! Conflict classes of pairs of changes.

pub(crate) mod check_regions;
pub(crate) mod cosine_classes;
pub(crate) mod independent_set;
pub(crate) mod join;
pub(crate) mod matrix;
pub(crate) mod reference;
pub(crate) mod window;
