//! Request batching: small concurrent searches of one corpus share one submission.
//!
//! A lone caller runs at once. Callers that arrive while a search is in flight wait for it to end, for at most a
//! millisecond, and are then submitted as one batch. Each gets the result that it would have got alone. Callers wait on
//! their own threads, because blocking a pool thread could stall the search that they are waiting for.

use std::mem::DropGuard;
use std::ops::Range;
use std::sync::mpsc::{Sender, channel};
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use crate::run::Run;
use crate::types::{ByteView, DenseView, Goal, Metric, Neighbor, SearchRows};

/// How long a caller waits for others.
const MAX_WAIT: Duration = Duration::from_millis(1);
/// A caller with more queries than this is not batched.
const MAX_CALLER_QUERIES: usize = 32;
/// Maximum queries in one batch.
const MAX_BATCH_QUERIES: usize = 256;

type Answers = Vec<Vec<Neighbor>>;

/// The searches of one corpus that are in flight, and the batch that waits for them.
#[derive(Debug)]
pub(crate) struct SearchBatcher {
    max_wait: Duration,
    state: Mutex<State>,
    /// A search has ended, or the batch is full.
    changed: Condvar,
}

#[derive(Debug)]
struct State {
    in_flight: usize,
    waiting: Option<Batch>,
}

/// What must agree for two searches to be one.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct BatchKey {
    /// Identifies the accelerator that runs the batch.
    pub(crate) accelerator: usize,
    pub(crate) dim: usize,
    pub(crate) metric: Metric,
    pub(crate) goal: Goal,
}

#[derive(Debug)]
struct Batch {
    key: BatchKey,
    queries: Queries,
    /// The callers that joined, each with its range of the results.
    members: Vec<(Range<usize>, Sender<Run<Answers>>)>,
}

/// Queries of several callers, one after the other.
#[derive(Debug)]
enum Queries {
    Floats(Vec<f32>),
    Bytes(Vec<i8>),
}

impl SearchBatcher {
    /// Nothing in flight.
    pub(crate) const fn new() -> Self {
        let state = State { in_flight: 0, waiting: None };
        Self { max_wait: MAX_WAIT, state: Mutex::new(state), changed: Condvar::new() }
    }

    /// Searches by `run`, or has another caller search.
    pub(crate) fn search(
        &self,
        key: BatchKey,
        queries: SearchRows<'_>,
        run: impl Fn(SearchRows<'_>) -> Run<Answers>,
    ) -> Run<Answers> {
        let start = Instant::now();
        let count = queries.rows();
        let dim = queries.dim();

        let mut state = self.state();
        let is_alone = state.in_flight == 0 && state.waiting.is_none();
        if is_alone || count == 0 || dim == 0 || count > MAX_CALLER_QUERIES {
            return self.submit(state, || run(queries));
        }

        match &mut state.waiting {
            None => state.waiting = Some(Batch { key, queries: Queries::of(queries), members: Vec::new() }),
            Some(batch) => {
                let first = batch.queries.len() / dim;
                if batch.key != key || first + count > MAX_BATCH_QUERIES || !batch.queries.extend(queries) {
                    return self.submit(state, || run(queries));
                }

                let (sender, answer) = channel();
                batch.members.push((first..first + count, sender));
                if first + count == MAX_BATCH_QUERIES {
                    self.changed.notify_all();
                }
                drop(state);

                // If the batch's leader panicked, run these queries separately.
                let mut answer = answer.recv().unwrap_or_else(|_| run(queries));
                answer.info.elapsed = start.elapsed();
                return answer;
            }
        }

        // The first caller of a batch is its leader, and submits all of it.
        let waits = |state: &mut State| {
            let is_full =
                state.waiting.as_ref().is_some_and(|batch| batch.queries.len() / dim == MAX_BATCH_QUERIES);
            state.in_flight > 0 && !is_full
        };
        let waited = self.changed.wait_timeout_while(state, self.max_wait, waits);
        let (mut state, _) = waited.unwrap_or_else(PoisonError::into_inner);
        let Some(batch) = state.waiting.take() else { return self.submit(state, || run(queries)) };

        self.submit(state, || {
            let mut all = run(batch.queries.view(dim));
            for (range, member) in batch.members {
                let answers = all.value.get_mut(range).unwrap_or_default().iter_mut().map(std::mem::take);
                // The caller may have gone.
                let _ = member.send(Run { value: answers.collect(), info: all.info });
            }
            all.value.truncate(count);
            all.info.elapsed = start.elapsed();
            all
        })
    }

    /// Runs `run` while the state shows a search in flight.
    fn submit<T>(&self, mut state: MutexGuard<'_, State>, run: impl FnOnce() -> T) -> T {
        state.in_flight += 1;
        drop(state);

        // Ends the search, also on a panic.
        let _in_flight = DropGuard::new((), |()| {
            self.state().in_flight -= 1;
            self.changed.notify_all();
        });
        run()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Queries {
    fn of(rows: SearchRows<'_>) -> Self {
        let mut queries =
            if rows.are_integers() { Self::Bytes(Vec::new()) } else { Self::Floats(Vec::new()) };
        queries.extend(rows);
        queries
    }

    /// Adds queries of the same kind.
    fn extend(&mut self, rows: SearchRows<'_>) -> bool {
        match (self, rows) {
            (Self::Bytes(codes), SearchRows::Bytes(bytes)) if rows.are_integers() => {
                codes.extend_from_slice(bytes.codes())
            }
            (Self::Floats(values), _) if !rows.are_integers() => {
                values.extend(rows.gather(0..rows.rows()));
            }
            _ => return false,
        }
        true
    }

    fn len(&self) -> usize {
        match self {
            Self::Floats(values) => values.len(),
            Self::Bytes(codes) => codes.len(),
        }
    }

    fn view(&self, dim: usize) -> SearchRows<'_> {
        let rows = self.len() / dim.max(1);
        match self {
            Self::Floats(values) => DenseView::from_checked(values, rows, dim).into(),
            Self::Bytes(codes) => ByteView::from_checked(codes, rows, dim).into(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;

    use super::*;
    use crate::platform::isa::Isa;
    use crate::run::{BackendKind, RunInfo};

    const KEY: BatchKey = BatchKey { accelerator: 1, dim: 1, metric: Metric::Dot, goal: Goal::NEAREST };

    /// Each query's answer is a row of its first component's number.
    fn answer(queries: SearchRows<'_>) -> Run<Answers> {
        let mut scratch = vec![0.0; queries.dim()];
        let near = |row| {
            let row = queries.row(row, &mut scratch)[0] as u32;
            vec![Neighbor { row, score: 0.0 }]
        };
        let value = (0..queries.rows()).map(near).collect();
        let backend = BackendKind::Gpu;
        let isa = Isa::Scalar;
        let elapsed = Duration::ZERO;
        Run { value, info: RunInfo { backend, fallback: None, choice: None, isa, threads: 1, elapsed } }
    }

    /// Waits for something that other threads bring about.
    fn until(what: &str, is_so: impl Fn() -> bool) {
        let start = Instant::now();
        while !is_so() {
            assert!(start.elapsed() < Duration::from_secs(30), "{what}");
            std::thread::yield_now();
        }
    }

    /// One search that is in flight until seven others wait, and the sizes of all that were run.
    fn eight(keys: impl Fn(usize) -> BatchKey + Sync, waiting: usize) -> Vec<usize> {
        let batcher = SearchBatcher { max_wait: Duration::from_secs(30), ..SearchBatcher::new() };
        let began = Barrier::new(2);
        let may_end = Barrier::new(2);
        let sizes = Mutex::new(Vec::new());
        std::thread::scope(|scope| {
            let batcher = &batcher;
            let keys = &keys;
            let sizes = &sizes;
            let began = &began;
            let may_end = &may_end;
            scope.spawn(move || {
                batcher.search(KEY, DenseView::new(&[99.0], 1, 1).unwrap().into(), |queries| {
                    began.wait();
                    may_end.wait();
                    sizes.lock().unwrap().push(queries.rows());
                    answer(queries)
                })
            });
            began.wait();
            for number in 0..7 {
                scope.spawn(move || {
                    let own = [number as f32, number as f32 + 10.0];
                    let queries = DenseView::new(&own, 2, 1).unwrap();
                    let run = batcher.search(keys(number), queries.into(), |queries| {
                        sizes.lock().unwrap().push(queries.rows());
                        answer(queries)
                    });
                    let rows: Vec<_> = run.value.iter().map(|near| near[0].row as usize).collect();
                    assert_eq!(rows, [number, number + 10]);
                });
            }
            let members = || batcher.state().waiting.as_ref().map_or(0, |batch| batch.members.len() + 1);
            until("callers that wait", || members() == waiting && batcher.state().in_flight == 1);
            may_end.wait();
        });
        sizes.into_inner().unwrap()
    }

    #[test]
    fn who_comes_while_another_searches_is_answered_with_those_who_do() {
        let mut sizes = eight(|_| KEY, 7);
        sizes.sort_unstable();
        assert_eq!(sizes, [1, 14]);
    }

    #[test]
    fn what_is_asked_otherwise_goes_by_itself() {
        let other = BatchKey { metric: Metric::L2, ..KEY };
        let batcher = SearchBatcher { max_wait: Duration::from_secs(30), ..SearchBatcher::new() };
        batcher.state().in_flight = 1;
        std::thread::scope(|scope| {
            let first =
                scope.spawn(|| batcher.search(KEY, DenseView::new(&[3.0], 1, 1).unwrap().into(), answer));
            until("the first waits", || batcher.state().waiting.is_some());
            // Another metric, another kind of queries, and more than a few of them.
            for (key, queries) in [
                (other, SearchRows::from(DenseView::new(&[5.0], 1, 1).unwrap())),
                (KEY, ByteView::new(&[5], 1, 1).unwrap().into()),
                (
                    KEY,
                    DenseView::new(&[5.0; MAX_CALLER_QUERIES + 1], MAX_CALLER_QUERIES + 1, 1).unwrap().into(),
                ),
            ] {
                assert_eq!(batcher.search(key, queries, answer).value[0][0].row, 5);
            }
            batcher.state().in_flight = 0;
            batcher.changed.notify_all();
            assert_eq!(first.join().unwrap().value[0][0].row, 3);
        });
    }

    #[test]
    fn a_full_batch_waits_no_longer() {
        let batcher = SearchBatcher { max_wait: Duration::from_secs(30), ..SearchBatcher::new() };
        // Something that never ends.
        batcher.state().in_flight = 1;
        let queries = [7.0; MAX_CALLER_QUERIES];
        std::thread::scope(|scope| {
            for _ in 0..MAX_BATCH_QUERIES / MAX_CALLER_QUERIES {
                scope.spawn(|| {
                    let queries = DenseView::new(&queries, MAX_CALLER_QUERIES, 1).unwrap();
                    let start = Instant::now();
                    let run = batcher.search(KEY, queries.into(), answer);
                    assert_eq!((run.value.len(), run.value[31][0].row), (MAX_CALLER_QUERIES, 7));
                    assert!(start.elapsed() < Duration::from_secs(20), "a batch that is full must go");
                });
            }
        });
    }

    #[test]
    fn a_caller_whose_leader_panics_asks_for_itself() {
        let batcher = SearchBatcher { max_wait: Duration::from_secs(30), ..SearchBatcher::new() };
        batcher.state().in_flight = 1;
        std::thread::scope(|scope| {
            let leader = scope.spawn(|| {
                batcher.search(KEY, DenseView::new(&[1.0], 1, 1).unwrap().into(), |_| panic!("on purpose"))
            });
            until("the leader waits", || batcher.state().waiting.is_some());
            let member =
                scope.spawn(|| batcher.search(KEY, DenseView::new(&[2.0], 1, 1).unwrap().into(), answer));
            until("the member waits", || {
                batcher.state().waiting.as_ref().is_some_and(|batch| batch.members.len() == 1)
            });
            batcher.state().in_flight = 0;
            batcher.changed.notify_all();
            assert_eq!(member.join().unwrap().value[0][0].row, 2);
            assert!(leader.join().is_err());
        });
        assert_eq!(batcher.state().in_flight, 0);
    }
}
