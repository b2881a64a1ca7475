//! Runs streams of jobs on a fixed number of threads, with a limit on the memory of the jobs in flight.
//!
//! A stream, such as a compressed file, can only be read by one thread. That thread does its jobs itself while all
//! others have streams too, and otherwise queues them for the threads that have none. Either way it gets the results
//! back in order. A reader that has to wait does queued jobs meanwhile, so no limit can cause a deadlock.

use std::collections::{HashMap, VecDeque};
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};

use super::CorpusError;

/// Enough to keep a helper busy while the reader does a job of its own.
const QUEUED_JOBS_PER_HELPER: usize = 2;

#[derive(Debug, Clone, Copy)]
pub(super) struct Limits {
    pub(super) threads: usize,
    /// The most streams that are open at a time.
    pub(super) readers: usize,
    /// For the jobs in flight. A larger job runs alone.
    pub(super) memory: u64,
}

/// It gets the buffers of the thread that runs it.
pub(super) type Job<'j, B, T> = Box<dyn FnOnce(&mut B) -> Result<T, CorpusError> + Send + 'j>;
/// Takes the results of one stream's jobs, in order.
pub(super) type Collect<'a, T> = dyn FnMut(T) -> Result<(), CorpusError> + 'a;

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct JobId {
    stream: usize,
    number: usize,
}

struct Queued<'j, B, T> {
    id: JobId,
    memory: u64,
    job: Job<'j, B, T>,
}

struct State<'j, B, T> {
    next_stream: usize,
    /// Streams from here on are not read. A failure lowers it, but earlier streams go on, since they may fail too.
    end: usize,
    readers: usize,
    /// Of the jobs whose results have not been collected.
    memory: u64,
    /// The one stream that may hold a large input for which no memory is reserved yet.
    overdraft: Option<usize>,
    queue: VecDeque<Queued<'j, B, T>>,
    results: HashMap<JobId, Result<T, CorpusError>>,
}

/// One thread.
struct Worker<B> {
    buffers: B,
    /// An allocator keeps what a thread has freed for that thread. So if only n jobs of some size fit in memory, they
    /// all go to the first n threads.
    max_job_memory: u64,
}

impl<'j, B, T> State<'j, B, T> {
    /// The oldest job that a worker may do.
    fn take_job(&mut self, worker: &Worker<B>) -> Option<Queued<'j, B, T>> {
        let at = self.queue.iter().position(|queued| queued.memory <= worker.max_job_memory)?;
        self.queue.remove(at)
    }
}

struct Scheduler<'j, B, T> {
    limits: Limits,
    state: Mutex<State<'j, B, T>>,
    changed: Condvar,
}

/// Calls `read` for each stream. Returns all results in order, or the error of the first stream that has one.
pub(super) fn run<'j, B: Default, T: Send, R: Send>(
    limits: Limits,
    streams: usize,
    read: impl Fn(&mut Stream<'_, 'j, B, T>) -> Result<R, CorpusError> + Sync,
) -> Result<Vec<R>, CorpusError> {
    let state = State {
        next_stream: 0,
        end: streams,
        readers: 0,
        memory: 0,
        overdraft: None,
        queue: VecDeque::new(),
        results: HashMap::new(),
    };
    let scheduler = Scheduler { limits, state: Mutex::new(state), changed: Condvar::new() };

    let by_thread = thread_pool(limits.threads)?.broadcast(|thread| scheduler.work(thread.index(), &read));
    let mut results: Vec<_> = by_thread.into_iter().flatten().collect();
    results.sort_by_key(|&(stream, _)| stream);
    results.into_iter().map(|(_, result)| result).collect()
}

/// Rayon's global pool would have no threads in a forked child.
pub(super) fn thread_pool(threads: usize) -> Result<rayon::ThreadPool, CorpusError> {
    let pool = rayon::ThreadPoolBuilder::new().num_threads(threads).build();
    pool.map_err(|error| CorpusError::Resources(io::Error::other(format!("cannot start a thread: {error}"))))
}

/// Other threads would wait forever for the result of one that has panicked.
fn without_panic<T>(work: impl FnOnce() -> Result<T, CorpusError>) -> Result<T, CorpusError> {
    catch_unwind(AssertUnwindSafe(work))
        .unwrap_or_else(|_| Err(CorpusError::Resources(io::Error::other("a worker thread panicked"))))
}

impl<'j, B: Default, T> Scheduler<'j, B, T> {
    fn lock(&self) -> MutexGuard<'_, State<'j, B, T>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// One thread's life. Returns the streams that it has read, with their results.
    fn work<R>(
        &self,
        thread: usize,
        read: impl Fn(&mut Stream<'_, 'j, B, T>) -> Result<R, CorpusError>,
    ) -> Vec<(usize, Result<R, CorpusError>)> {
        let max_job_memory = if thread == 0 { u64::MAX } else { self.limits.memory / (thread as u64 + 1) };
        let mut worker = Worker { buffers: B::default(), max_job_memory };
        let mut results = Vec::new();
        while let Some(index) = self.next_stream(&mut worker) {
            let mut stream = Stream {
                index,
                scheduler: self,
                worker: &mut worker,
                collected: 0,
                in_flight: VecDeque::new(),
            };
            let result = without_panic(|| read(&mut stream));
            stream.close(result.is_err());
            results.push((index, result));
        }
        results
    }

    /// Helps the readers until this thread may become one. `None` when all is done.
    fn next_stream(&self, worker: &mut Worker<B>) -> Option<usize> {
        let mut state = self.lock();
        loop {
            if state.next_stream < state.end && state.readers < self.limits.readers {
                state.readers += 1;
                state.next_stream += 1;
                return Some(state.next_stream - 1);
            }
            if state.readers == 0 {
                return None;
            }
            state = self.help_or_wait(state, worker);
        }
    }

    fn help_or_wait<'s>(
        &'s self,
        mut state: MutexGuard<'s, State<'j, B, T>>,
        worker: &mut Worker<B>,
    ) -> MutexGuard<'s, State<'j, B, T>> {
        let Some(queued) = state.take_job(worker) else {
            return self.changed.wait(state).unwrap_or_else(PoisonError::into_inner);
        };
        drop(state);
        self.run_job(queued, worker)
    }

    fn run_job(&self, queued: Queued<'j, B, T>, worker: &mut Worker<B>) -> MutexGuard<'_, State<'j, B, T>> {
        let Queued { id, memory, job } = queued;
        let result = without_panic(|| job(&mut worker.buffers));
        // Or each thread would in the end keep buffers for the largest job.
        if memory > self.limits.memory / self.limits.threads as u64 {
            worker.buffers = B::default();
        }

        let mut state = self.lock();
        state.results.insert(id, result);
        self.changed.notify_all();
        state
    }
}

/// A reader's access to the scheduler.
pub(super) struct Stream<'s, 'j, B, T> {
    pub(super) index: usize,
    scheduler: &'s Scheduler<'j, B, T>,
    worker: &'s mut Worker<B>,
    collected: usize,
    /// The memory of each job whose result has not been collected.
    in_flight: VecDeque<u64>,
}

impl<'s, 'j, B: Default, T> Stream<'s, 'j, B, T> {
    /// Adds a job that needs so much memory until its result is collected.
    pub(super) fn submit(
        &mut self,
        job: Job<'j, B, T>,
        memory: u64,
        collect: &mut Collect<'_, T>,
    ) -> Result<(), CorpusError> {
        let limits = self.scheduler.limits;
        let mut state =
            self.work_until(collect, |_, state| state.memory == 0 || state.memory + memory <= limits.memory)?;
        let id = JobId { stream: self.index, number: self.collected + self.in_flight.len() };
        self.in_flight.push_back(memory);
        state.memory += memory;
        state.overdraft.take_if(|holder| *holder == self.index);
        state.queue.push_back(Queued { id, memory, job });
        self.scheduler.changed.notify_all();

        let helpers = limits.threads - state.readers;
        if state.queue.len() > helpers * QUEUED_JOBS_PER_HELPER
            && let Some(queued) = state.take_job(self.worker)
        {
            drop(state);
            state = self.scheduler.run_job(queued, self.worker);
        }
        drop(state);
        // Results that are ready should not hold memory during the next read.
        self.work_until(collect, |_, _| true).map(drop)
    }

    /// Waits for the right to read an input of unknown size, which lasts until that is submitted.
    pub(super) fn overdraw(&mut self, collect: &mut Collect<'_, T>) -> Result<(), CorpusError> {
        let mut state =
            self.work_until(collect, |own, state| state.overdraft.is_none_or(|holder| holder == own.index))?;
        state.overdraft = Some(self.index);
        Ok(())
    }

    /// Collects all remaining results.
    pub(super) fn drain(&mut self, collect: &mut Collect<'_, T>) -> Result<(), CorpusError> {
        self.work_until(collect, |own, _| own.in_flight.is_empty()).map(drop)
    }

    fn work_until(
        &mut self,
        collect: &mut Collect<'_, T>,
        is_ready: impl Fn(&Self, &State<'j, B, T>) -> bool,
    ) -> Result<MutexGuard<'s, State<'j, B, T>>, CorpusError> {
        let mut state = self.scheduler.lock();
        loop {
            if self.index >= state.end {
                // The error of the earlier stream is the one that is returned.
                return Err(CorpusError::Cancelled);
            }

            if let Some(result) = state.results.remove(&JobId { stream: self.index, number: self.collected })
            {
                drop(state);
                if let Err(error) = result.and_then(&mut *collect) {
                    self.abandon_jobs();
                    return Err(error);
                }
                state = self.scheduler.lock();
                self.collected += 1;
                state.memory -= self.in_flight.pop_front().unwrap_or(0);
                self.scheduler.changed.notify_all();
            } else if is_ready(self, &state) {
                return Ok(state);
            } else {
                state = self.scheduler.help_or_wait(state, self.worker);
            }
        }
    }

    fn abandon_jobs(&mut self) {
        let mut state = self.scheduler.lock();
        state.queue.retain(|queued| queued.id.stream != self.index);
        state.memory -= self.in_flight.drain(..).sum::<u64>();
    }

    fn close(mut self, has_failed: bool) {
        self.abandon_jobs();
        let mut state = self.scheduler.lock();
        state.readers -= 1;
        state.overdraft.take_if(|holder| *holder == self.index);
        if has_failed {
            state.end = state.end.min(self.index);
        }
        self.scheduler.changed.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
    use std::time::Duration;

    use super::*;

    #[derive(Default)]
    struct Gauge {
        now: AtomicU64,
        peak: AtomicU64,
    }

    impl Gauge {
        fn add(&self, amount: u64) {
            self.peak.fetch_max(self.now.fetch_add(amount, SeqCst) + amount, SeqCst);
            std::thread::yield_now();
        }

        fn subtract(&self, amount: u64) {
            self.now.fetch_sub(amount, SeqCst);
        }
    }

    /// Counts events, and lets a thread wait for some.
    #[derive(Default)]
    struct Latch(Mutex<usize>, Condvar);

    impl Latch {
        fn count(&self) {
            *self.0.lock().unwrap() += 1;
            self.1.notify_all();
        }

        fn wait_for(&self, count: usize) {
            let waited = self
                .1
                .wait_timeout_while(self.0.lock().unwrap(), Duration::from_secs(30), |now| *now < count);
            assert!(!waited.unwrap().1.timed_out());
        }
    }

    #[test]
    fn results_keep_their_order_and_all_limits_hold() {
        let [memory, readers, overdrafts] = &<[Gauge; 3]>::default();
        let size = |job: u64| if job == 7 { 11 } else { 4 };
        let results = run(Limits { threads: 8, readers: 3, memory: 10 }, 12, |stream| {
            readers.add(1);
            let mut results = Vec::new();
            let mut collect = |job| {
                memory.subtract(size(job));
                results.push(job);
                Ok(())
            };
            for job in 0..20 {
                stream.overdraw(&mut collect)?;
                overdrafts.add(1);
                overdrafts.subtract(1);
                let work = move |(): &mut ()| {
                    assert!(rayon::current_thread_index() < Some(2), "only two such jobs fit");
                    memory.add(size(job));
                    Ok(job)
                };
                stream.submit(Box::new(work), size(job), &mut collect)?;
            }
            stream.drain(&mut collect)?;
            readers.subtract(1);
            Ok(results)
        });

        assert_eq!(results.unwrap(), vec![Vec::from_iter(0..20); 12]);
        assert_eq!(memory.peak.load(SeqCst), 11, "only the job that exceeds the limit, alone");
        assert_eq!(overdrafts.peak.load(SeqCst), 1);
        assert!(readers.peak.load(SeqCst) <= 3);
    }

    #[test]
    fn one_stream_keeps_all_threads_busy() {
        let started = &Latch::default();
        let meet = move |(): &mut ()| {
            started.count();
            started.wait_for(4);
            Ok(())
        };
        let result = run(Limits { threads: 4, readers: 4, memory: 100 }, 1, |stream| {
            (0..4).try_for_each(|_| stream.submit(Box::new(meet), 1, &mut Ok))?;
            stream.drain(&mut Ok)
        });
        assert!(result.is_ok(), "{result:?}");
    }

    #[test]
    fn the_error_of_the_first_stream_wins_although_it_comes_last() {
        let failed = Latch::default();
        let result = run(Limits { threads: 2, readers: 2, memory: 1 }, 5, |stream| {
            let error = CorpusError::Usage(format!("stream {}", stream.index));
            if stream.index > 0 {
                failed.count();
                return Err(error);
            }
            failed.wait_for(1);
            stream.submit(Box::new(|(): &mut ()| Err(error)), 1, &mut Ok)?;
            stream.drain(&mut Ok)
        });
        assert_eq!(result.unwrap_err().to_string(), "stream 0");
    }

    #[test]
    fn a_panic_ends_the_run() {
        let result = run(Limits { threads: 3, readers: 1, memory: 1 }, 2, |stream| {
            stream.submit(Box::new(|(): &mut ()| panic!("on purpose")), 1, &mut Ok)?;
            stream.drain(&mut Ok)
        });
        assert_eq!(result.unwrap_err().to_string(), "a worker thread panicked");
    }
}
