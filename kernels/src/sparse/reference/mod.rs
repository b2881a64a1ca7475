//! The simplest loop for each operation on sparse rows and sets. The fast code is tested against these.

pub(crate) mod all_pairs;
pub(crate) mod all_pairs_scores;
pub(crate) mod bits;
pub(crate) mod join;
pub(crate) mod pair;
pub(crate) mod prepared_pair;
