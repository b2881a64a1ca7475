//! Limits on the queries that a thread runs for someone else, such as a server's client.

use std::cell::RefCell;
use std::mem::DropGuard;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};

use tensor_kernels::KernelError;

use crate::error::ChainError;

thread_local! {
    static CURRENT: RefCell<Option<ReadLimits>> = const { RefCell::new(None) };
}

/// Stops long queries from another thread, and bounds what they collect. Clones share one state.
///
/// A query that is stopped either way fails with [`KernelError::Cancelled`] before it reads another block or page.
///
/// ```
/// use tensor_chain::{Height, ReadLimits, TensorChain, TensorStore};
/// let chain = TensorChain::new(TensorStore::new(), "node1");
/// chain.initialize()?;
/// let limits = ReadLimits::new(1 << 20);
/// limits.cancel(); // usually from another thread
/// assert!(limits.run(|| chain.drift(Height(0), Height(0))).is_err());
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[doc(hidden)]
#[derive(Debug, Clone)]
pub struct ReadLimits(Arc<State>);

#[derive(Debug)]
struct State {
    is_cancelled: AtomicBool,
    max_bytes: usize,
    bytes: AtomicUsize,
}

impl ReadLimits {
    /// Allows `max_bytes` for what grows with the chain: the keys that searches return, and drift's figures for each
    /// block.
    #[must_use]
    pub fn new(max_bytes: usize) -> Self {
        Self(Arc::new(State { is_cancelled: AtomicBool::new(false), max_bytes, bytes: AtomicUsize::new(0) }))
    }

    /// Stops running and later queries.
    pub fn cancel(&self) {
        self.0.is_cancelled.store(true, Relaxed);
    }

    /// Whether a query has asked for more bytes than are allowed.
    #[must_use]
    pub fn is_exceeded(&self) -> bool {
        self.0.bytes.load(Relaxed) > self.0.max_bytes
    }

    /// Runs queries on this thread within these limits. Do not commit in `queries`.
    pub fn run<T>(&self, queries: impl FnOnce() -> T) -> T {
        within(Some(self.clone()), queries)
    }
}

fn within<T>(limits: Option<ReadLimits>, work: impl FnOnce() -> T) -> T {
    // Puts the outer limits back, also after a panic.
    let _outer = DropGuard::new(CURRENT.replace(limits), |outer| CURRENT.set(outer));
    work()
}

/// Runs work that all readers share, and that one of them must not be able to abandon halfway.
pub(crate) fn unlimited<T>(work: impl FnOnce() -> T) -> T {
    within(None, work)
}

/// Fails if this thread's query is to stop.
pub(crate) fn check() -> Result<(), ChainError> {
    charge(|| 0)
}

/// Counts bytes that a query is about to keep, and fails if it is to stop.
pub(crate) fn charge(bytes: impl FnOnce() -> usize) -> Result<(), ChainError> {
    let must_stop = |limits: &ReadLimits| {
        limits.0.bytes.fetch_add(bytes(), Relaxed);
        limits.is_exceeded() || limits.0.is_cancelled.load(Relaxed)
    };
    match CURRENT.with_borrow(|limits| limits.as_ref().is_some_and(must_stop)) {
        true => Err(KernelError::Cancelled.into()),
        false => Ok(()),
    }
}
