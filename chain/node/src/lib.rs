//! The `tensorchain` program: parses arguments, runs one command, prints its result and sets the exit code.
//!
//! Reading order: [`cli`] (the arguments) → [`config`] (flag > environment > file > default) →
//! [`commands`] (one file each) → [`output`] (the only place that writes to stdout) → [`exit`].
#![forbid(unsafe_code)]

#[cfg(feature = "gpu")]
pub mod calibration;
pub mod chain_dir;
pub mod classes;
pub mod cli;
pub mod commands;
pub mod config;
mod crdt_files;
pub mod demo;
pub mod device;
pub mod exit;
pub mod format;
mod home;
pub mod interrupt;
pub mod logging;
pub mod node;
mod notice;
pub mod output;
pub mod progress;
mod shard_count;
mod snapshot_check;

pub use demo::report;
pub use tensor_client::{answers, at};
pub use tensor_server::{http, upstream};
