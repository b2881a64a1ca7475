//! A pool of idle connections. Expired ones are closed at the next request, or when the client is dropped.

use std::collections::VecDeque;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

use crate::connection::Connection;
use crate::endpoint::Endpoint;

/// Idle timeout of a pooled connection. It is shorter than the node's 30 s.
const IDLE: Duration = Duration::from_secs(20);

/// Those that were used last are last.
#[derive(Debug, Default)]
pub(crate) struct Pool(Mutex<VecDeque<Idle>>);

#[derive(Debug)]
struct Idle {
    endpoint: Endpoint,
    since: Instant,
    connection: Connection,
}

impl Pool {
    /// The connection to a node that was used last and is still open.
    pub(crate) fn take(&self, endpoint: &Endpoint) -> Option<Connection> {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        while all.pop_front_if(|idle| idle.since.elapsed() >= IDLE).is_some() {}
        loop {
            let last = all.iter().rposition(|idle| idle.endpoint == *endpoint)?;
            let mut connection = all.remove(last)?.connection;
            if connection.is_idle() {
                return Some(connection);
            }
        }
    }

    pub(crate) fn keep(&self, endpoint: &Endpoint, connection: Connection) {
        let idle = Idle { endpoint: endpoint.clone(), since: Instant::now(), connection };
        self.0.lock().unwrap_or_else(PoisonError::into_inner).push_back(idle);
    }
}
