//! The demos that start a cluster. The one in a single process is [`tensor_tools::demo`].

mod bank;
pub mod nodes;
