//! What a statement may use: time, a processor and memory.
//!
//! Code that runs under a [`Budget`] reports its work with [`step`] and its memory with [`hold`] and [`keep`]. They
//! find the budget through the thread, so that it need not be passed to every operator.

mod memory;
mod meter;

use std::future::poll_fn;
use std::pin::pin;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep};

pub use self::memory::{MemoryBudget, Reservation};
pub(crate) use self::meter::{hold, hold_for_session, keep, step};
use crate::error::{Error, Result, SqlState};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stop {
    Cancel,
    Shutdown,
}

impl From<Stop> for Error {
    fn from(stop: Stop) -> Self {
        match stop {
            Stop::Cancel => Self::new(SqlState::QUERY_CANCELED, "canceling statement due to user request"),
            Stop::Shutdown => Self::new(SqlState::ADMIN_SHUTDOWN, "the server is shutting down"),
        }
    }
}

/// Stops the statement that a session is running. A commit that has begun is finished.
#[derive(Debug, Clone, Default)]
pub struct Canceller(watch::Sender<Option<Stop>>);

impl Canceller {
    /// Makes the running statement fail with SQLSTATE 57014. Later statements are not affected.
    pub fn cancel(&self) {
        self.0.send_modify(|stop| *stop = stop.or(Some(Stop::Cancel)));
    }

    /// Makes the running statement and all later ones fail with SQLSTATE 57P01.
    pub(crate) fn shut_down(&self) {
        self.0.send_replace(Some(Stop::Shutdown));
    }

    pub(crate) fn reset(&self) {
        self.0.send_if_modified(|stop| stop.take_if(|stop| *stop == Stop::Cancel).is_some());
    }

    /// The budget of a new statement, within the memory of a session.
    pub(crate) fn budget(&self, timeout: Duration, session: &Reservation) -> Budget {
        Budget { stop: self.0.subscribe(), timeout, spent: Duration::ZERO, kept: session.statement() }
    }
}

/// The time that a statement has left, and the memory that it keeps until it ends.
#[derive(Debug)]
pub(crate) struct Budget {
    stop: watch::Receiver<Option<Stop>>,
    /// Zero is no limit.
    timeout: Duration,
    spent: Duration,
    kept: Reservation,
}

/// The reasons to stop a part of a statement.
#[derive(Clone)]
struct Alarm {
    stop: watch::Receiver<Option<Stop>>,
    timeout: Duration,
    left: Duration,
    started: Instant,
}

impl Alarm {
    fn check(&self) -> Result<()> {
        match *self.stop.borrow() {
            Some(stop) => Err(stop.into()),
            None if !self.timeout.is_zero() && self.started.elapsed() >= self.left => Err(self.timed_out()),
            None => Ok(()),
        }
    }

    fn timed_out(&self) -> Error {
        Error::new(SqlState::QUERY_CANCELED, "canceling statement due to statement timeout")
            .with_hint(format!("The limit is {} ms.", self.timeout.as_millis()))
    }
}

impl Budget {
    fn alarm(&self) -> Alarm {
        let left = self.timeout.saturating_sub(self.spent);
        Alarm { stop: self.stop.clone(), timeout: self.timeout, left, started: Instant::now() }
    }

    /// Runs a part of the statement that is safe to drop.
    pub(crate) async fn spend<T>(&mut self, work: impl Future<Output = Result<T>>) -> Result<T> {
        let (alarm, mut work) = (self.alarm(), pin!(work));
        if alarm.left.is_zero() && !alarm.timeout.is_zero() {
            return Err(alarm.timed_out());
        }
        let metered = poll_fn(|context| {
            meter::run(Some(alarm.clone()), &mut self.kept, || work.as_mut().poll(context))
        });
        let result = tokio::select! {
            biased;
            stop = self.stop.wait_for(Option::is_some) => Err(stop.ok().and_then(|stop| *stop).unwrap_or(Stop::Cancel).into()),
            result = metered => result,
            () = sleep(alarm.left), if !alarm.timeout.is_zero() => Err(alarm.timed_out()),
        };
        self.charge(alarm.started);
        result
    }

    /// Runs a part of the statement that does not wait.
    pub(crate) fn compute<T>(&mut self, work: impl FnOnce() -> T) -> T {
        let alarm = self.alarm();
        let started = alarm.started;
        let result = meter::run(Some(alarm), &mut self.kept, work);
        self.charge(started);
        result
    }

    /// Like [`compute`](Self::compute), but to its end: a committed write must not look cancelled.
    pub(crate) fn finish<T>(&mut self, work: impl FnOnce() -> T) -> T {
        meter::run(None, &mut self.kept, work)
    }

    /// Counts the time since `started`.
    pub(crate) fn charge(&mut self, started: Instant) {
        self.spent += started.elapsed();
    }

    /// Starts the time again.
    pub(crate) const fn renew(&mut self, timeout: Duration) {
        (self.timeout, self.spent) = (timeout, Duration::ZERO);
    }

    /// The bytes that the statement keeps until it ends.
    pub(crate) const fn kept(&self) -> usize {
        self.kept.bytes
    }

    /// Gives back what it has kept since [`kept`](Self::kept) returned this.
    pub(crate) fn keep_only(&mut self, bytes: usize) {
        self.kept.shrink(self.kept().saturating_sub(bytes));
    }

    /// An empty reservation of the statement.
    pub(crate) fn reservation(&self) -> Reservation {
        self.kept.another()
    }
}
