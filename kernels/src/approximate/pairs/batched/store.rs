//! The interface to rows that are not in memory together.

use std::io;

use super::task::{Reply, Task};
use crate::coding::canonical::Codes;
use crate::types::{KernelError, SearchRows};

/// What a task holds for each row beside its values and its codes: its point, its cells and a few candidates.
const TASK_ROW_BYTES: usize = 256;

/// A table in memory, in a file or on other machines. It brings batches of rows together, and runs a task on each.
pub trait Store {
    /// The numbers of rows and of columns.
    fn shape(&self) -> (usize, usize);

    /// All rows, if reading them in any order is fast, and a join may hold so many bytes beside them.
    fn in_memory(&self, held_bytes: usize) -> Option<SearchRows<'_>>;

    /// The most rows of a batch while the join itself holds so many bytes. It changes no answer.
    fn batch_rows(&self, held_bytes: usize) -> usize;

    /// Calls [`run_batch`](crate::internal::batched::run_batch) for each batch, and collects the replies in order.
    ///
    /// # Errors
    /// Its own, and those of the tasks and of `collect`.
    fn run(&self, pass: Pass<'_>) -> Result<(), BatchError>;
}

/// Some independent tasks. Each list of rows ascends.
#[expect(missing_debug_implementations, reason = "it holds closures")]
pub struct Pass<'a> {
    /// A few rows that every task gets beside its own.
    pub shared: &'a [u32],
    /// The rows of each task. Lists may overlap.
    pub batches: &'a [&'a [u32]],
    /// Makes the task of the batch with this number.
    pub task: &'a dyn Fn(usize) -> Task,
    /// Takes its reply.
    pub collect: &'a mut dyn FnMut(usize, Reply) -> Result<(), KernelError>,
}

/// Why a batched join ended early.
#[derive(Debug, thiserror::Error)]
pub enum BatchError {
    /// As in a join in memory.
    #[error(transparent)]
    Kernel(#[from] KernelError),
    /// The rows could not be read or moved.
    #[error(transparent)]
    Store(#[from] io::Error),
}

/// The bytes that a batch takes for each row of `row_bytes`. A tight cell has codes of its own, and an exact search
/// codes of two bytes.
#[must_use]
pub const fn batch_row_bytes(row_bytes: usize, dim: usize) -> usize {
    row_bytes + 2 * Codes::row_bytes(dim) + TASK_ROW_BYTES
}
