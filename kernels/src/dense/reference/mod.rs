//! The simplest loop for each operation on dense rows. The fast code is tested against these.

pub(crate) mod join;
pub(crate) mod search;
