//! The simplest loop for each conversion. The fast code is tested against these.

pub(crate) mod delta;
pub(crate) mod half;
pub(crate) mod int8;
