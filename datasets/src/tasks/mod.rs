//! What the commands and the Python module share.

#[doc(hidden)]
pub mod corpus;
mod fixed_point;
mod kmeans_memory;
#[doc(hidden)]
pub mod matching;

pub use fixed_point::fixed_point_warnings;
pub use kmeans_memory::kmeans_working_bytes;
