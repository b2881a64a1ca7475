//! The errors of a search, and its one warning.

use std::{fmt, io};

/// The index of kept rows is far larger than the budget, so the time grows with the square of the corpus.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct BudgetWarning {
    /// The budget, in bytes.
    pub budget: u64,
    /// An estimate of how often the index fills.
    pub rounds: u64,
    /// A budget that needs only a few rounds, in bytes.
    pub suggested_budget: u64,
}

impl fmt::Display for BudgetWarning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "with a memory budget of {} MiB the comparison takes about {} rounds, and its time grows with the \
             square of the input; {} MiB would avoid that",
            self.budget.div_ceil(1 << 20),
            self.rounds,
            self.suggested_budget.div_ceil(1 << 20),
        )
    }
}

/// Why a search ended without an answer.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SetError {
    #[error("cancelled")]
    Cancelled,
    #[error("the input has {rows} rows, but at most {} can be compared", u32::MAX)]
    TooManyRows { rows: u64 },
    /// A scratch file failed. The message names its folder.
    #[error(transparent)]
    Io(#[from] io::Error),
}
