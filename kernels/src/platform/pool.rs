//! Runs work on the thread pool without deadlocking callers from other pools.

use std::panic::resume_unwind;
use std::sync::{Mutex, PoisonError};
use std::thread;

use rayon::ThreadPool;
use rayon::prelude::*;

/// The result of each task, in order. With one thread no pool is touched, so that a short call can stay on its
/// caller's.
pub(crate) fn map_tasks<T: Send, R: Send>(
    threads: usize,
    tasks: impl IntoIterator<Item = T>,
    work: impl Fn(T) -> R + Sync,
) -> Vec<R> {
    let tasks = Vec::from_iter(tasks);
    if threads == 1 || tasks.len() <= 1 {
        return tasks.into_iter().map(work).collect();
    }

    let slots = Vec::from_iter(tasks.into_iter().map(|task| Mutex::new((Some(task), None))));
    for_each_index(slots.len(), &|index| {
        let (task, result) = &mut *slots[index].lock().unwrap_or_else(PoisonError::into_inner);
        *result = task.take().map(&work);
    });
    slots.into_iter().filter_map(|slot| slot.into_inner().unwrap_or_else(PoisonError::into_inner).1).collect()
}

/// The threads of the caller's pool, for [`map_tasks`] on so many cheap values. It is 1 outside a pool, and for few values.
pub(crate) fn threads_for(values: usize) -> usize {
    const MIN_SHARED_VALUES: usize = 1 << 20;

    let is_shared = values >= MIN_SHARED_VALUES && rayon::current_thread_index().is_some();
    if is_shared { rayon::current_num_threads() } else { 1 }
}

/// Not generic, so that rayon's splitter is compiled once and not for each kind of task.
fn for_each_index(count: usize, work: &(dyn Fn(usize) + Sync)) {
    (0..count).into_par_iter().with_max_len(1).for_each(work);
}

/// Runs something on the worker threads and returns when it is done.
pub(crate) fn install<T: Send>(pool: &ThreadPool, work: impl FnOnce() -> T + Send) -> T {
    let mut work = Some(work);
    let mut result = None;
    install_dyn(pool, &mut || result = work.take().map(|work| work()));
    result.unwrap_or_else(|| unreachable!("the work has run"))
}

/// Not generic, so that the code of threads and jobs is compiled once and not for each operation.
///
/// A worker of another pool would run that pool's jobs while it waits, on top of the caller's stack and under its
/// locks: one that wants the same lock would wait for ever. So a thread of its own waits in its place.
fn install_dyn(pool: &ThreadPool, work: &mut (dyn FnMut() + Send)) {
    if rayon::current_thread_index().is_none() || pool.current_thread_index().is_some() {
        return pool.install(work);
    }
    thread::scope(|scope| scope.spawn(|| pool.install(work)).join())
        .unwrap_or_else(|panic| resume_unwind(panic));
}

#[cfg(test)]
mod tests {
    use std::hint::black_box;

    use super::*;

    #[test]
    fn results_come_in_the_order_of_their_tasks() {
        let pool = rayon::ThreadPoolBuilder::new().num_threads(3).build().unwrap();
        let squares = install(&pool, || map_tasks(3, 0..100, |task| task * task));
        assert!(squares.into_iter().eq((0..100).map(|task| task * task)));
    }

    #[test]
    fn who_waits_runs_no_other_job_under_its_locks() {
        let pool = || rayon::ThreadPoolBuilder::new().num_threads(1).build().unwrap();
        let caller = pool();
        let worker = pool();
        let lock = Mutex::new(());
        let under_lock = || {
            let _held = lock.lock().unwrap();
            // Long enough for whoever waits to look for something else to do.
            install(&worker, || (0..50_000_000_u64).fold(0, |sum, n| black_box(sum ^ n)))
        };
        let (_, is_free) = caller.install(|| rayon::join(under_lock, || lock.try_lock().is_ok()));
        assert!(is_free);
    }
}
