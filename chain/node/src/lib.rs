//! The `tensorchain` program: parses arguments, runs one command, prints its result and sets the exit code.
//!
//! Reading order: [`cli`] (the arguments) → [`config`] (flag > environment > file > default) →
//! [`commands`] (one file each) → [`tensor_tools::output`] (the only place that writes to stdout) → [`exit`].
#![forbid(unsafe_code)]
#![recursion_limit = "256"] // for the layout of futures that await Raft
#![doc(hidden)]

// A dependency only for the features that it selects.
use tensor_features as _;

pub mod chain_dir;
pub mod commands;
mod compat;
pub mod config;
pub mod demo;
pub mod device;
pub mod exit;
pub mod logging;
pub mod node;

pub use compat::{format, interrupt, output, progress};
pub use demo::report;
pub use tensor_client::{answers, at};
#[cfg(feature = "gpu")]
pub use tensor_tools::calibration;
pub use tensor_tools::classes;

/// The command line's types.
pub mod cli {
    pub use crate::commands::program::{AnyCommand, ConfigCommand, DataCommand, Program};
    pub use crate::commands::source::Freshness;
    #[expect(deprecated, reason = "their released paths")]
    pub use crate::compat::{Cli, Command};
    pub use crate::config::GlobalArgs;
}

/// What the releases had of [`tensor_server::http`].
pub mod http {
    pub use tensor_server::http::{HealthLimits, HttpConfig, Security, SqlConfig, Tls, TlsError, Token};
    pub use tensor_server::http::{document, server};

    pub use crate::upstream;
}

/// What the releases had of [`tensor_server::upstream`].
pub mod upstream {
    pub use tensor_server::upstream::{AdminRequest, Sharding, TokenStore, Upstream};
}
