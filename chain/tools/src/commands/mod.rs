//! The commands that both programs have.

pub mod caps;
pub mod data;
pub mod demo;
pub mod files;
pub mod parameters;
