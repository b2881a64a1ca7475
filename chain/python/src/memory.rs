//! Raises `MemoryError` for results that would not fit, because a failed allocation would end the interpreter.

use std::ops::ControlFlow;
use std::sync::{Mutex, PoisonError};

use pyo3::exceptions::PyMemoryError;
use pyo3::pyfunction;
use tensor_datasets::describe_shortage;
use tensor_datasets::files::fits_in_memory;

use crate::error::Result;

/// The most that one result takes at a time: the kernel's list, ours, and the arrays made from it.
const BYTES_PER_RESULT: usize = 48;

/// Checks that there are `bytes` of memory for `what`.
#[pyfunction]
pub(crate) fn check_bytes(bytes: usize, what: &str) -> Result<()> {
    if fits_in_memory(bytes as u64) {
        return Ok(());
    }
    Err(PyMemoryError::new_err(format!("not enough memory for {what}: {}", describe_shortage(bytes as u64)))
        .into())
}

/// Checks that there is memory for this many neighbours or pairs.
#[pyfunction]
pub(crate) fn check_results(count: usize) -> Result<()> {
    let bytes = count.saturating_mul(BYTES_PER_RESULT);
    if fits_in_memory(bytes as u64) {
        return Ok(());
    }
    let message = format!(
        "{count} results or more do not fit in memory; ask for fewer with a stricter threshold, a smaller k or fewer rows"
    );
    Err(PyMemoryError::new_err(message).into())
}

/// Appends results, and checks the memory before the list grows.
pub(crate) fn append<T: Copy>(all: &mut Vec<T>, more: &[T]) -> Result<()> {
    let needed = all.len() + more.len();
    if needed > all.capacity() {
        check_results(needed)?;
    }
    all.extend_from_slice(more);
    Ok(())
}

/// Collects what a kernel streams from its threads, and stops it when memory runs out.
pub(crate) struct Collector<T>(Mutex<Result<Vec<T>>>);

impl<T: Copy> Collector<T> {
    pub(crate) const fn new() -> Self {
        Self(Mutex::new(Ok(Vec::new())))
    }

    pub(crate) fn push(&self, chunk: &[T]) -> ControlFlow<()> {
        let mut state = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let Ok(all) = &mut *state else { return ControlFlow::Break(()) };
        if let Err(error) = append(all, chunk) {
            *state = Err(error);
            return ControlFlow::Break(());
        }
        ControlFlow::Continue(())
    }

    pub(crate) fn finish(self) -> Result<Vec<T>> {
        self.0.into_inner().unwrap_or_else(PoisonError::into_inner)
    }
}
