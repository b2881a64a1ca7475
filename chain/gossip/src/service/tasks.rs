//! Background tasks that end together.

use std::time::Duration;

use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Interval, MissedTickBehavior};

use super::GossipError;

/// The tasks of one node. Each holds a receiver of `stop`, so the channel closes when all have ended.
#[derive(Debug)]
pub(super) struct Tasks {
    runtime: Handle,
    stop: watch::Sender<bool>,
    inline_io: bool,
}

impl Tasks {
    pub(super) fn new(inline_io: bool) -> Result<Self, GossipError> {
        let runtime = Handle::try_current().map_err(|error| GossipError::Config(error.to_string()))?;
        Ok(Self { runtime, stop: watch::Sender::new(false), inline_io })
    }

    /// Runs `work` until it ends or the tasks are stopped.
    pub(super) fn spawn<T: Send + 'static>(
        &self,
        work: impl Future<Output = T> + Send + 'static,
    ) -> JoinHandle<Option<T>> {
        let mut stop = self.stop.subscribe();
        self.runtime.spawn(async move {
            tokio::select! {
                biased;
                _ = stop.wait_for(|&stop| stop) => None,
                output = work => Some(output),
            }
        })
    }

    /// Runs `work` to its end even if the caller stops waiting.
    pub(super) async fn complete<T: Send + 'static>(
        &self,
        work: impl Future<Output = Result<T, GossipError>> + Send + 'static,
    ) -> Result<T, GossipError> {
        self.spawn(work).await.map_err(|_| GossipError::Interrupted)?.unwrap_or(Err(GossipError::Stopped))
    }

    /// Runs file I/O or a long computation off the async threads.
    pub(super) async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, GossipError> {
        if self.inline_io {
            return Ok(work());
        }
        let running = self.stop.subscribe();
        let done = self.runtime.spawn_blocking(move || {
            let _running = running;
            work()
        });
        done.await.map_err(|_| GossipError::Interrupted)
    }

    pub(super) fn stop(&self) {
        self.stop.send_replace(true);
    }

    pub(super) fn is_stopped(&self) -> bool {
        *self.stop.borrow()
    }

    /// Waits until no task and no blocking work is left.
    pub(super) async fn ended(&self) {
        self.stop.closed().await;
    }
}

/// A timer whose first tick is immediate, and that does not catch up after a pause.
pub(super) fn every(period: Duration) -> Interval {
    let mut timer = tokio::time::interval(period);
    timer.set_missed_tick_behavior(MissedTickBehavior::Delay);
    timer
}
