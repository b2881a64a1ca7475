//! What a task needs from the program that calls it.

use std::{fmt, io};

use tensor_kernels::{KernelError, RecallTarget, SearchStats};

use super::metric::RowMetric;

/// The commands or the Python module: each words its own errors and messages.
pub trait Frontend {
    type Error: From<KernelError>;

    /// The error for a metric that does not apply to the kind of rows, such as the cosine of bits.
    fn unsuitable_metric(&self, metric: RowMetric) -> Self::Error;

    /// The error for a list or a copy of rows that does not fit in memory.
    fn too_large(&self, error: io::Error) -> Self::Error;

    /// The error of a scratch file, or of a store of rows.
    fn storage_failed(&self, error: io::Error) -> Self::Error {
        self.too_large(error)
    }

    /// May refuse a sparse index. `bytes` is an upper bound, so by default it is attempted.
    fn check_index_memory(&self, _bytes: u64) -> Result<(), Self::Error> {
        Ok(())
    }

    /// Called before exact work that this target could make faster.
    fn suggest_recall(&self, _target: RecallTarget) {}

    /// Whether to show methods and stages. Explaining a method can take a trial run on a sample.
    fn shows_details(&self) -> bool {
        false
    }

    fn show_join_method(&self, _method: &dyn fmt::Display) {}

    fn show_search_stages(&self, _stages: &SearchStages) {}
}

/// How a search was done.
#[derive(Debug)]
pub enum SearchStages {
    Dense(SearchStats),
    Sparse { methods: Vec<&'static str>, non_zeros: usize },
    Bits { method: &'static str, row_bytes: usize },
}
