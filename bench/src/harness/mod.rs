//! What every suite needs to measure: options, inputs, the timing loop and the roofline.

pub(crate) mod disk_folder;
pub mod gpu;
pub mod inputs;
pub(crate) mod named;
pub mod options;
pub mod progress;
pub(crate) mod roofline;
pub mod runner;
pub(crate) mod user_data;
