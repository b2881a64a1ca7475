//! The commands that need no cluster, and what all commands share: settings, output, logs and exit codes.
//!
//! The program `tensor-tools` has these commands alone, and so builds without Raft, a server or SQL. `tensorchain` has
//! them too. The crate is internal: what is public here is no interface for other programs.
#![forbid(unsafe_code)]
#![doc(hidden)]
#![expect(missing_debug_implementations, reason = "types are public only for `tensor-node`")]

// A dependency only for the features that it selects.
use tensor_features as _;

#[cfg(feature = "gpu")]
pub mod calibration;
pub mod chain_dir;
pub mod classes;
pub mod commands;
pub mod config;
pub mod demo;
pub mod device;
pub mod exit;
pub mod format;
pub mod home;
pub mod interrupt;
pub mod logging;
pub mod memory_limit;
pub mod notice;
pub mod output;
mod platform;
pub mod program;
pub mod progress;
pub mod resources;
mod staged;
pub mod stderr;
