//! A reader-writer lock that does not deadlock in a forked child.

use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::sync::{Mutex, MutexGuard, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard, TryLockError};

use pyo3::Python;

use crate::error::{Error, Result};

/// A child inherits the locks that other threads held at the fork, but not those threads. So each call first asks for a
/// [`Reader`] or a [`Writer`] under the GIL, and then waits for the lock without it.
#[derive(Debug)]
pub(crate) struct ForkLock<T> {
    value: RwLock<T>,
    /// Held for the whole of a long change, which locks the value only at its start and its end.
    changing: Mutex<()>,
    /// The process in which every holder of the locks is known to be alive.
    process: AtomicU32,
}

pub(crate) struct Reader<'a, T>(&'a ForkLock<T>);

pub(crate) struct Writer<'a, T>(&'a ForkLock<T>);

/// A long change in progress, beside which there are only short ones.
pub(crate) struct Turn<'a, T> {
    value: &'a RwLock<T>,
    _held: MutexGuard<'a, ()>,
}

impl<T> ForkLock<T> {
    pub(crate) fn new(value: T) -> Self {
        Self { value: RwLock::new(value), changing: Mutex::new(()), process: std::process::id().into() }
    }

    pub(crate) fn reader(&self, py: Python<'_>) -> Result<Reader<'_, T>> {
        self.reader_in(py, std::process::id())
    }

    /// For a caller that knows its `process`, which takes a system call to find out.
    pub(crate) fn reader_in(&self, py: Python<'_>, process: u32) -> Result<Reader<'_, T>> {
        if self.is_sound(py, process) || is_free(self.value.try_read()) {
            Ok(Reader(self))
        } else {
            Err(in_use("changing"))
        }
    }

    pub(crate) fn writer(&self, py: Python<'_>) -> Result<Writer<'_, T>> {
        if self.is_sound(py, std::process::id()) { Ok(Writer(self)) } else { Err(in_use("using")) }
    }

    fn is_sound(&self, _: Python<'_>, own: u32) -> bool {
        if self.process.load(Relaxed) != own
            && is_free(self.changing.try_lock())
            && is_free(self.value.try_write())
        {
            self.process.store(own, Relaxed);
        }
        self.process.load(Relaxed) == own
    }
}

fn is_free<G>(attempt: std::result::Result<G, TryLockError<G>>) -> bool {
    !matches!(attempt, Err(TryLockError::WouldBlock))
}

fn in_use(verb: &str) -> Error {
    Error::runtime(format!(
        "another thread was {verb} this index when the process forked; fork after its call has ended, or open the index again"
    ))
}

impl<T> Reader<'_, T> {
    pub(crate) fn lock(&self) -> RwLockReadGuard<'_, T> {
        self.0.value.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// `None` if it would have to wait.
    pub(crate) fn try_lock(&self) -> Option<RwLockReadGuard<'_, T>> {
        self.0.value.try_read().ok()
    }
}

impl<T> Writer<'_, T> {
    /// For a short change.
    pub(crate) fn lock(&self) -> RwLockWriteGuard<'_, T> {
        self.0.value.write().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn turn(&self) -> Turn<'_, T> {
        Turn { value: &self.0.value, _held: self.0.changing.lock().unwrap_or_else(PoisonError::into_inner) }
    }

    /// `None` if it would have to wait.
    pub(crate) fn try_turn(&self) -> Option<Turn<'_, T>> {
        let held = match self.0.changing.try_lock() {
            Ok(held) => held,
            Err(TryLockError::Poisoned(error)) => error.into_inner(),
            Err(TryLockError::WouldBlock) => return None,
        };
        Some(Turn { value: &self.0.value, _held: held })
    }
}

impl<T> Turn<'_, T> {
    pub(crate) fn read(&self) -> RwLockReadGuard<'_, T> {
        self.value.read().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn write(&self) -> RwLockWriteGuard<'_, T> {
        self.value.write().unwrap_or_else(PoisonError::into_inner)
    }
}
