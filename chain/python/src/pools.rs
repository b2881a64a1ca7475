//! Lends each call a thread pool of its own, so that no call waits for another.

use std::sync::OnceLock;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::{Acquire, Release};
use std::{mem, process};

use tensor_kernels::{Kernels, Threads};

/// The kept pools have about this many threads for each core. Once all are busy, more threads would gain nothing.
const KEPT_THREADS_PER_CORE: usize = 2;
const MIN_KEPT_POOLS: usize = 2;

/// Pools of one size, which share a device. Only the process that created them can use them.
#[derive(Debug)]
pub(crate) struct Pools {
    /// On the threads of the first slot.
    first: Kernels,
    slots: Box<[Slot]>,
    shared: OnceLock<Kernels>,
    process: u32,
}

/// A pool that starts when it is first needed, and is then kept.
#[derive(Debug, Default)]
struct Slot {
    kernels: OnceLock<Kernels>,
    is_lent: AtomicBool,
}

/// Frees a slot when its call ends, even by a panic.
struct Lease<'a>(&'a Slot);

impl Drop for Lease<'_> {
    fn drop(&mut self) {
        self.0.is_lent.store(false, Release);
    }
}

impl Pools {
    pub(crate) fn new(first: Kernels) -> Self {
        let kept = (KEPT_THREADS_PER_CORE * Threads::Auto.count() / first.threads()).max(MIN_KEPT_POOLS);
        let mut slots: Box<[Slot]> = (0..kept).map(|_| Slot::default()).collect();
        slots[0].kernels = first.clone().into();
        Self { first, slots, shared: OnceLock::new(), process: process::id() }
    }

    /// The level, the device and the number of threads. Run nothing on it, since its threads may be lent.
    pub(crate) const fn settings(&self) -> &Kernels {
        &self.first
    }

    pub(crate) const fn process(&self) -> u32 {
        self.process
    }

    /// The pool of the ledgers, and of short calls that find all others busy.
    pub(crate) fn shared(&self) -> &Kernels {
        self.shared.get_or_init(|| self.start())
    }

    /// Runs `call` on a kept pool. If all are busy, a long call gets a temporary one, which a short call would not repay.
    pub(crate) fn lend<T>(&self, is_short: bool, call: impl FnOnce(&Kernels) -> T) -> T {
        let lease = self.slots.iter().find(|slot| !slot.is_lent.swap(true, Acquire)).map(Lease);
        let temporary;
        let kernels = match &lease {
            Some(Lease(slot)) => slot.kernels.get_or_init(|| self.start()),
            None if is_short => self.shared(),
            None => {
                temporary = self.start();
                &temporary
            }
        };
        call(kernels)
    }

    /// A limit on the number of threads is no reason to refuse a call that can take turns on the first pool.
    fn start(&self) -> Kernels {
        self.first.with_own_threads().unwrap_or_else(|_| self.first.clone())
    }
}

impl Drop for Pools {
    fn drop(&mut self) {
        // A forked child has none of the threads. Stopping them could wait for a lock that one held at the fork.
        if self.process != process::id() {
            mem::forget(mem::take(&mut self.slots));
            mem::forget(self.shared.take());
        }
    }
}
