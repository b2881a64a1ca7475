//! The state of the handlers: the service, and what only HTTP needs beside it.

use std::sync::Arc;

use axum::extract::FromRef;
use tokio::sync::Semaphore;

use crate::service::Service;
use crate::service::ledger::blocks::SharedBlocks;
use crate::sql::{Sessions, SqlConfig};

/// Clones share everything.
#[derive(Clone)]
pub(super) struct Api {
    pub(super) service: Arc<Service>,
    pub(super) shared: Arc<Shared>,
}

/// What all connections share.
pub(super) struct Shared {
    /// One permit a byte of a write's body that is on its way in.
    pub(super) incoming_bytes: Semaphore,
    /// The same for other requests, so that readers cannot keep writes out.
    pub(super) incoming_query_bytes: Semaphore,
    /// One permit a byte of an answer that is on its way out.
    pub(super) outgoing_bytes: Arc<Semaphore>,
    pub(super) blocks: SharedBlocks,
    pub(super) sql: Arc<Sessions>,
}

impl Api {
    pub(super) fn new(service: Arc<Service>, sql: &SqlConfig) -> Self {
        let config = &service.config;
        let shared = Shared {
            incoming_bytes: Semaphore::new(config.max_incoming_bytes),
            incoming_query_bytes: Semaphore::new(config.max_incoming_bytes / 2),
            outgoing_bytes: Arc::new(Semaphore::new(config.max_outgoing_bytes)),
            blocks: SharedBlocks::default(),
            sql: Arc::new(Sessions::new(sql)),
        };
        Self { service, shared: Arc::new(shared) }
    }
}

impl FromRef<Api> for Arc<Service> {
    fn from_ref(api: &Api) -> Self {
        Self::clone(&api.service)
    }
}
