//! A node's HTTP API, for clients, operators and monitoring.
//!
//! Reading order: `routes` (all paths, and one file for each resource) → `router` (the steps before and after a
//! handler) → [`server`] (connections, timeouts and limits). The JSON types are in [`tensor_client::wire`], which
//! clients use too. Only this module uses axum.

pub mod server;

mod admission;
mod api;
mod body;
mod console;
mod dispatch;
mod forward;
mod guard;
mod metered;
mod notice;
mod outgoing;
mod peer_service;
mod preconditions;
mod relay;
mod request;
mod responses;
mod revocation;
mod route;
mod router;
mod routes;
mod security;
mod starting;
mod write_timeout;

pub use routes::admin::{LONG_TICKET, LONG_TICKET_S};
pub use routes::openapi::document;
pub use security::Security;

pub use crate::monitor::evaluator::HealthLimits;
pub use crate::service::config::{HttpConfig, Token};
pub use crate::sql::SqlConfig;
pub use crate::tls::{Tls, TlsError};
