//! Request coalescing: concurrent linearizable reads share one ReadIndex round.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::{BoxFuture, Shared, WeakShared};
use tokio::task::yield_now;
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;

/// How long those who ask next wait for the answer before theirs. One that takes longer may never come.
const LONGEST_WAIT: Duration = Duration::from_millis(10);

type Question<T> = BoxFuture<'static, Option<T>>;

/// Runs a lone request at once. Requests that arrive meanwhile share the next run.
#[derive(Clone)]
pub(in crate::raft) struct Coalescer<T: Clone> {
    asked: Arc<Mutex<Asked<T>>>,
}

/// Weak: a question goes with the last who wants the answer.
struct Asked<T: Clone> {
    /// Not asked yet, so that others may join.
    next: Option<WeakShared<Question<T>>>,
    last: Option<WeakShared<Question<T>>>,
}

impl<T: Clone> Default for Coalescer<T> {
    fn default() -> Self {
        Self { asked: Arc::new(Mutex::new(Asked { next: None, last: None })) }
    }
}

impl<T: Clone + Send + Sync + 'static> Coalescer<T> {
    /// Returns the result of a round that starts after this call: either `question`, or a round that an earlier caller
    /// queued. `None` if the runtime has stopped or the round panicked.
    pub(in crate::raft) fn ask(
        &self,
        question: impl Future<Output = T> + Send + 'static,
    ) -> Shared<Question<T>> {
        let mut asked = self.asked.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(next) = asked.next.as_ref().and_then(WeakShared::upgrade) {
            return next;
        }
        let last = asked.last.as_ref().and_then(WeakShared::upgrade);
        let this = Arc::clone(&self.asked);
        let next = async move {
            if let Some(last) = last {
                let _ = timeout(LONGEST_WAIT, last).await;
                // Those whose requests have arrived meanwhile are read first, and join.
                yield_now().await;
            }
            {
                // Later callers need a new round, because they may have seen a write that this one misses.
                let mut asked = this.lock().unwrap_or_else(PoisonError::into_inner);
                asked.last = asked.next.take();
            }
            question.await
        };
        // In a task of its own: each of its steps would wake all who wait.
        let next = AbortOnDropHandle::new(tokio::spawn(next)).map(Result::ok).boxed().shared();
        asked.next = next.downgrade();
        next
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use futures_util::future::join_all;
    use tokio::sync::Semaphore;

    use super::*;

    /// How often it was asked, once `open` lets it through.
    fn count(asked: &Arc<AtomicUsize>, open: &Arc<Semaphore>) -> impl Future<Output = usize> + use<> {
        let (asked, open) = (Arc::clone(asked), Arc::clone(open));
        async move {
            let number = asked.fetch_add(1, Ordering::Relaxed) + 1;
            drop(open.acquire().await);
            number
        }
    }

    async fn until_asked(asked: &AtomicUsize, times: usize) {
        until("it is asked", || asked.load(Ordering::Relaxed) >= times).await;
    }

    async fn until(what: &str, holds: impl Fn() -> bool) {
        let reached = async {
            while !holds() {
                yield_now().await;
            }
        };
        timeout(Duration::from_secs(60), reached).await.expect(what);
    }

    #[tokio::test]
    async fn who_comes_before_it_is_asked_shares_it_and_who_comes_later_does_not() {
        let (shared, asked, open) = (Coalescer::default(), Arc::default(), Arc::new(Semaphore::new(0)));
        let ask = || shared.ask(count(&asked, &open));
        let first: Vec<_> = (0..10).map(|_| tokio::spawn(ask())).collect();
        until_asked(&asked, 1).await;
        // The first has no answer yet.
        let second: Vec<_> = (0..10).map(|_| tokio::spawn(ask())).collect();
        until_asked(&asked, 2).await;
        open.add_permits(1);
        let answers = join_all(first.into_iter().chain(second)).await;
        let answers: Vec<usize> = answers.into_iter().map(|answer| answer.unwrap().unwrap()).collect();
        assert_eq!(answers, [[1; 10], [2; 10]].concat());
    }

    #[tokio::test]
    async fn a_question_that_nobody_waits_for_any_more_is_not_asked() {
        let (shared, asked, open) = (Coalescer::default(), Arc::default(), Arc::new(Semaphore::new(0)));
        let first = shared.ask(count(&asked, &open));
        until_asked(&asked, 1).await;
        // This one waits for the answer to the first.
        let given_up = shared.ask(count(&asked, &open));
        yield_now().await;
        drop((first, given_up));
        open.add_permits(1);
        until("both are gone", || Arc::strong_count(&asked) == 1).await;
        assert_eq!(shared.ask(count(&asked, &open)).await, Some(2));
    }
}
