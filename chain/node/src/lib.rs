//! The `tensorchain` program: parses arguments, runs one command, prints its result and sets the exit code.
//!
//! This crate is internal: only the program and its tests use it, and any release may change it.
//!
//! Reading order: [`commands::program`] (the arguments) → [`config`] (flag > environment > file > default) →
//! [`commands`] (one file each) → [`tensor_tools::output`] (the only place that writes to stdout) → [`exit`].
#![forbid(unsafe_code)]
#![recursion_limit = "256"] // for the layout of futures that await Raft
#![doc(hidden)]

// A dependency only for the features that it selects.
use tensor_features as _;

mod chain_dir;
pub mod commands;
pub mod config;
mod demo;
mod device;
pub mod exit;
pub mod logging;
pub mod node;
