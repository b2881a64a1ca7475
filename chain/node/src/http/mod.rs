//! A node's HTTP API, for clients, operators and monitoring.
//!
//! Reading order: [`upstream`] (the interface to the node) → `routes` (all paths) → one file per group of
//! routes → `request` (validation before a handler runs) → [`server`] (connections, timeouts and limits). The
//! JSON types are in [`tensor_client::wire`], which clients use too. Only this module uses axum.

pub mod server;

mod access;
mod admin;
mod admission;
mod advice;
mod api;
mod audit;
mod auth;
mod batch;
mod body;
mod cluster;
mod codebook;
mod conditional;
mod config;
mod conflict;
mod contract;
mod crdt;
mod device_use;
mod evaluator;
mod export;
mod forward;
mod health;
mod indexing;
mod kv;
mod lanes;
mod leader;
mod ledger;
mod local_codebooks;
mod members;
mod metrics;
mod openapi;
mod outgoing;
mod parameters;
mod peer_service;
mod peers;
mod preconditions;
mod refusal;
mod relay;
mod request;
mod request_errors;
mod responses;
mod route;
mod router;
mod routes;
mod search;
mod security;
mod service;
mod shards;
pub(crate) mod sql;
mod starting;
mod status;
mod statuses;
mod tls;
mod tokens;
mod transactions;
mod vectors;
mod version;
mod watch;
mod write_timeout;

pub use crate::upstream;
pub(crate) use admin::{LONG_TICKET, LONG_TICKET_S};
pub use config::{HttpConfig, Token};
pub use evaluator::HealthLimits;
pub(crate) use evaluator::REMOVED_CHECK;
pub(crate) use evaluator::{LOG_REVERTED_CHECK, QUORUM_MISSING, SILENT};
pub(crate) use leader::is_led;
pub use openapi::document;
pub use security::Security;
pub use sql::SqlConfig;
pub use tls::{Tls, TlsError};
pub(crate) use tls::{is_host, is_signed_by};
