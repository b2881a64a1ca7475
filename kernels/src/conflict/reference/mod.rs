//! The simplest loop for each way to find conflicts. The fast code is tested against these.

pub(crate) mod cosine_classes;
pub(crate) mod matrix;
pub(crate) mod window;
