//! The threads of one step that prepares rows.

use std::cmp::Ordering;
use std::collections::VecDeque;
use std::sync::mpsc;

use rayon::prelude::*;
use rayon::{ThreadPool, ThreadPoolBuilder};
use tensor_kernels::Threads;

/// A thread is started only for this many tasks. Each should take a few tenths of a millisecond.
const MIN_TASKS_PER_THREAD: usize = 8;
/// The fewest elements that one thread clears.
const MIN_CLEARED: usize = 1 << 13;

/// A private pool, since Rayon's global one has no threads in a forked child. Without one, the caller does the work.
pub(crate) struct Workers(Option<ThreadPool>);

impl Workers {
    /// At most `threads`, and only as many as pay for about this many `tasks`.
    pub(crate) fn new(threads: Threads, tasks: usize) -> Self {
        let useful = tasks / MIN_TASKS_PER_THREAD;
        // While it waits, a worker of another pool would run that pool's jobs under its caller's locks.
        if useful <= 1 || rayon::current_thread_index().is_some() {
            return Self(None);
        }

        match threads.count().min(useful) {
            1 => Self(None),
            // A limit on the number of threads is no reason to refuse work that needs none.
            count => Self(ThreadPoolBuilder::new().num_threads(count).build().ok()),
        }
    }

    /// At most `threads`, for tasks that each take long.
    pub(crate) fn for_long_tasks(threads: Threads, tasks: usize) -> Self {
        Self::new(threads, tasks.saturating_mul(MIN_TASKS_PER_THREAD))
    }

    pub(crate) fn count(&self) -> usize {
        self.0.as_ref().map_or(1, ThreadPool::current_num_threads)
    }

    /// Runs a kernel's function that takes the number of threads, and expects to be in their pool.
    pub(crate) fn run<R: Send>(&self, work: impl FnOnce(usize) -> R + Send) -> R {
        match &self.0 {
            Some(pool) => pool.install(|| work(pool.current_num_threads())),
            None => work(1),
        }
    }

    /// The result of each task, in order.
    pub(crate) fn map<T: Send, R: Send>(
        &self,
        tasks: impl IntoIterator<Item = T>,
        work: impl Fn(T) -> R + Sync,
    ) -> Vec<R> {
        let Some(pool) = &self.0 else { return tasks.into_iter().map(work).collect() };
        let tasks = Vec::from_iter(tasks);
        pool.install(|| tasks.into_par_iter().with_max_len(1).map(&work).collect())
    }

    /// Has the threads do the `work`, while the caller makes further tasks and `take`s the results in order. Each thread
    /// has one task, and one more result may wait.
    pub(crate) fn map_in_order<T: Send, R: Send, E>(
        &self,
        tasks: impl IntoIterator<Item = T>,
        work: impl Fn(T) -> R + Sync,
        mut take: impl FnMut(R) -> Result<(), E>,
    ) -> Result<(), E> {
        let Some(pool) = &self.0 else { return tasks.into_iter().map(work).try_for_each(take) };
        let work = &work;
        pool.in_place_scope_fifo(|scope| {
            let mut tasks = tasks.into_iter().fuse();
            let mut started = VecDeque::new();
            loop {
                for task in tasks.by_ref().take(self.count() + 1 - started.len()) {
                    let (sender, receiver) = mpsc::sync_channel(1);
                    scope.spawn_fifo(move |_| drop(sender.send(work(task))));
                    started.push_back(receiver);
                }
                // Only a panic leaves a task without a result, and the scope passes that on.
                let Some(Ok(result)) = started.pop_front().map(|receiver| receiver.recv()) else {
                    return Ok(());
                };
                take(result)?;
            }
        })
    }

    pub(crate) fn sort<T: Ord + Send>(&self, list: &mut [T]) {
        match &self.0 {
            Some(pool) => pool.install(|| list.par_sort_unstable()),
            None => list.sort_unstable(),
        }
    }

    /// Equal elements end in any order.
    pub(crate) fn sort_by<T: Send>(&self, list: &mut [T], compare: impl Fn(&T, &T) -> Ordering + Sync) {
        match &self.0 {
            Some(pool) => pool.install(|| list.par_sort_unstable_by(&compare)),
            None => list.sort_unstable_by(compare),
        }
    }

    /// Appends `count` zeros and returns them. Most of that time goes to page faults, which threads can share.
    pub(crate) fn grow<'a, T: Copy + Default + Send>(
        &self,
        list: &'a mut Vec<T>,
        count: usize,
    ) -> &'a mut [T] {
        let start = list.len();
        let zeros = (0..count).into_par_iter().with_min_len(MIN_CLEARED).map(|_| T::default());
        list.reserve(count);
        match &self.0 {
            Some(pool) => pool.install(|| list.par_extend(zeros)),
            None => list.resize(start + count, T::default()),
        }
        &mut list[start..]
    }
}

/// An empty list with room for so many elements, whose pages the threads have touched. One thread fills it faster then.
#[must_use]
pub fn list_with_pages<T: Copy + Default + Send>(capacity: usize, threads: Threads) -> Vec<T> {
    const TASK_ELEMENTS: usize = 1 << 16;

    let mut list = Vec::with_capacity(capacity);
    let workers = Workers::new(threads, capacity / TASK_ELEMENTS);
    if workers.count() > 1 {
        workers.grow(&mut list, capacity);
        list.clear();
    }
    list
}

/// Cuts the part of one task off the front of a slice.
pub(crate) fn take_front<'a, T>(rest: &mut &'a mut [T], count: usize) -> &'a mut [T] {
    let (front, back) = std::mem::take(rest).split_at_mut(count);
    *rest = back;
    front
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_are_taken_in_order_until_one_is_refused() {
        for threads in [1, 3] {
            let mut taken = Vec::new();
            let take = |square| {
                taken.push(square);
                if square < 400 { Ok(()) } else { Err(square) }
            };
            let workers = Workers::for_long_tasks(Threads::from_count(threads), threads);
            assert_eq!(workers.map_in_order(0.., |task| task * task, take), Err(400));
            assert_eq!(taken, Vec::from_iter((0..=20).map(|task| task * task)));
        }
    }

    #[test]
    fn threads_are_limited_by_the_caller_and_by_the_work() {
        let count = |threads, tasks| Workers::new(Threads::from_count(threads), tasks).count();
        assert_eq!(count(3, 1_000), 3);
        assert_eq!(count(3, 2 * MIN_TASKS_PER_THREAD), 2);
        assert_eq!(count(3, 1), 1);
        assert_eq!(
            Workers::new(Threads::from_count(2), 1_000).map([3], |threads| count(threads, 1_000)),
            [1]
        );
    }
}
