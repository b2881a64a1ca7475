//! A background thread that signs a block while the writer updates the state tree. Committers are blocked then, so a
//! core is free.

use std::sync::mpsc::{self, SyncSender};
use std::sync::{Arc, LazyLock, OnceLock};
use std::thread;

type Work = Box<dyn FnOnce() + Send>;

/// Starts with its first work, and ends when this is dropped.
#[derive(Debug, Default)]
pub(crate) struct BackgroundWorker(OnceLock<SyncSender<Work>>);

impl BackgroundWorker {
    /// Computes `value` in the background if the worker gets to it first. Otherwise whoever needs the value computes
    /// it, so nobody waits for work that has not started, even if no core or thread is available.
    pub(crate) fn offer<T, F>(&self, value: &Arc<LazyLock<T, F>>)
    where
        T: Send + Sync + 'static,
        F: FnOnce() -> T + Send + 'static,
    {
        let offers = self.0.get_or_init(|| {
            let (offers, offered) = mpsc::sync_channel::<Work>(1);
            let run = move || offered.into_iter().for_each(|work| work());
            drop(thread::Builder::new().name("block-worker".to_owned()).spawn(run));
            offers
        });
        let value = Arc::clone(value);
        drop(offers.try_send(Box::new(move || _ = LazyLock::force(&value))));
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn work_runs_in_the_background_or_on_the_caller_if_the_worker_is_busy() {
        let worker = BackgroundWorker::default();
        let ((begin, begun), (end, ended)) = (mpsc::channel(), mpsc::channel::<()>());
        let long = Arc::new(LazyLock::new(move || {
            begin.send(()).unwrap();
            let _ = ended.recv();
            thread::current().id()
        }));
        worker.offer(&long);
        begun.recv_timeout(Duration::from_secs(60)).unwrap();
        // More than may wait.
        for _ in 0..3 {
            let short = Arc::new(LazyLock::new(|| thread::current().id()));
            worker.offer(&short);
            assert_eq!(**short, thread::current().id());
        }
        drop(end);
        assert_ne!(**long, thread::current().id());
    }
}
