//! [`Ledger`] is one blocking handle for a directory or a cluster. The command line and Python use it too.
//!
//! Beneath it, [`Client`] is the async HTTP client. It follows the leader, fails over to other nodes, and retries only
//! when that is safe. Every request ends as applied, not applied, or unknown ([`ClientError::is_unknown`]). In a
//! [`Session`], writes are applied exactly once. The JSON types are in [`wire`], which the node uses too.
//! [`Credentials`] holds the CAs for `https://` endpoints and the bearer token.
#![forbid(unsafe_code)]

#[doc(hidden)]
pub mod answers;
pub mod at;
pub mod blocking;
pub mod text;
pub mod wire;

mod additions;
mod admin;
mod audit;
mod client;
mod cluster;
mod codebooks;
mod connection;
#[cfg(test)]
mod connection_tests;
mod contract;
mod crdt;
mod credentials;
mod documents;
mod endpoint;
mod error;
mod exchange;
mod ledger;
mod parameters;
mod past;
mod pool;
mod request;
mod retention;
mod session;
mod shards;
mod socket;
mod sql;
mod tls;
#[cfg(test)]
mod tls_tests;
mod tokens;
mod transactions;
mod vectors;
mod watch;
mod workspace;

pub use admin::{Admin, ExportError};
pub use client::{Client, ClientConfig, Consistency, Found};
pub use credentials::{CaFileError, Credentials};
pub use error::{AttemptError, ClientError};
pub use ledger::{Ledger, LedgerError, LedgerErrorKind, State};
pub use session::Session;
pub use sql::SqlStream;
pub use watch::Watch;
pub use workspace::Workspace;
