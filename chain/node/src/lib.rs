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
mod foreign_keys;
pub mod format;
mod home;
pub mod http;
pub mod interrupt;
pub mod logging;
pub mod node;
mod notice;
pub mod output;
pub mod progress;
mod script;
mod shard_count;
mod shard_exports;
mod shard_files;
mod snapshot_check;
mod token_store;
pub mod upstream;

pub use demo::report;
pub use tensor_client::{answers, at};
