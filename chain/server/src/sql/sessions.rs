//! The sessions of `/v1/sql`: a limit on their number, and the transactions that stay open between two requests.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tensor_client::text::hex;
use tensor_client::wire::Problem;
use tensor_sql::{Error, Limits, Session, SqlState};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

use super::SqlConfig;

/// How long a transaction waits for its next request. A client that is gone cannot say so, and would hold its slot.
const IDLE_TIMEOUT: Duration = Duration::from_mins(5);

/// Most reads of a page at once. A page counts against the memory for SQL only once it has been read.
pub(super) const PAGE_READS: u32 = 8;

/// The name of a transaction, and the token that began it. No other token can continue it.
type Key = (String, Option<String>);

pub(crate) struct Sessions {
    pub(super) limits: Limits,
    pub(super) page_reads: Arc<Semaphore>,
    slots: Arc<Semaphore>,
    /// `None` once the server has stopped: a session keeps the service, and shutdown waits until that is gone.
    open: Mutex<Option<HashMap<Key, Open>>>,
}

struct Open {
    session: Session,
    slot: OwnedSemaphorePermit,
    since: Instant,
}

impl Sessions {
    pub(crate) fn new(config: &SqlConfig) -> Self {
        let slots = Arc::new(Semaphore::new(config.max_connections));
        Self {
            limits: config.limits.clone(),
            page_reads: Arc::new(Semaphore::new(PAGE_READS as usize)),
            slots,
            open: Mutex::new(Some(HashMap::new())),
        }
    }

    /// A place for a new session.
    pub(crate) fn slot(&self) -> Result<OwnedSemaphorePermit, Problem> {
        drop(self.unexpired());
        Arc::clone(&self.slots).try_acquire_owned().map_err(|_| Problem::Busy)
    }

    /// Keeps a session for the next request. Its name is new each time, so that a repeated request cannot run twice.
    pub(crate) fn keep(
        &self,
        secret: Option<String>,
        session: Session,
        slot: OwnedSemaphorePermit,
    ) -> Result<String, Error> {
        let mut random = [0; 16];
        getrandom::fill(&mut random)
            .map_err(|error| Error::new(SqlState::INTERNAL_ERROR, error.to_string()))?;
        let name = hex(&random);
        if let Some(open) = self.unexpired().as_mut() {
            open.insert((name.clone(), secret), Open { session, slot, since: Instant::now() });
        }
        Ok(name)
    }

    pub(crate) fn take(&self, key: &Key) -> Result<(Session, OwnedSemaphorePermit), Error> {
        let open = self.unexpired().as_mut().and_then(|open| open.remove(key)).ok_or_else(|| {
            Error::new(SqlState::NO_ACTIVE_SQL_TRANSACTION, "this node has no such open transaction").with_hint(
                "It has timed out or ended, or its name is from another node or from an earlier response. No statement ran.",
            )
        })?;
        Ok((open.session, open.slot))
    }

    /// Rolls back every open transaction, and keeps no further one.
    pub(crate) fn close(&self) {
        *self.unexpired() = None;
    }

    fn unexpired(&self) -> MutexGuard<'_, Option<HashMap<Key, Open>>> {
        let mut all = self.open.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(all) = all.as_mut() {
            all.retain(|_, open| open.since.elapsed() < IDLE_TIMEOUT);
        }
        all
    }
}
