//! The simplest loop for each step of k-means. The fast code is tested against these.

pub(crate) mod codes;
pub(crate) mod dense;
pub(crate) mod quantize;
