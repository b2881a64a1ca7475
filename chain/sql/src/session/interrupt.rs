//! Stops a statement when it is cancelled or out of time.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use crate::error::{Error, Result, SqlState};

/// Stops the statement that a session is running. A commit that has begun is finished.
#[derive(Debug, Clone, Default)]
pub struct Canceller(watch::Sender<bool>);

impl Canceller {
    /// Makes the running statement fail with SQLSTATE 57014. Later statements are not affected.
    pub fn cancel(&self) {
        self.0.send_replace(true);
    }

    pub(super) fn reset(&self) {
        self.0.send_replace(false);
    }

    /// The budget of a new statement.
    pub(super) fn budget(&self, timeout: Duration) -> Budget {
        Budget { cancelled: self.0.subscribe(), timeout, spent: Duration::ZERO }
    }
}

/// The time that a statement has left.
#[derive(Debug)]
pub(super) struct Budget {
    cancelled: watch::Receiver<bool>,
    timeout: Duration,
    spent: Duration,
}

impl Budget {
    /// Runs a part of the statement that is safe to drop.
    pub(super) async fn spend<T>(&mut self, work: impl Future<Output = Result<T>>) -> Result<T> {
        let (started, timeout, left) =
            (Instant::now(), self.timeout, self.timeout.saturating_sub(self.spent));
        let timed_out = || {
            Error::new(SqlState::QUERY_CANCELED, "canceling statement due to statement timeout")
                .with_hint(format!("The limit is {} ms.", timeout.as_millis()))
        };
        if left.is_zero() && !timeout.is_zero() {
            return Err(timed_out());
        }
        let result = tokio::select! {
            biased;
            _ = self.cancelled.wait_for(|cancelled| *cancelled) => {
                Err(Error::new(SqlState::QUERY_CANCELED, "canceling statement due to user request"))
            }
            result = work => result,
            () = sleep(left), if !timeout.is_zero() => Err(timed_out()),
        };
        self.charge(started);
        result
    }

    /// Counts the time since `started`.
    pub(super) fn charge(&mut self, started: Instant) {
        self.spent += started.elapsed();
    }
}
