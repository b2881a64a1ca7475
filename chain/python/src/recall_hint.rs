//! Suggests `recall=` as soon as the pace of an exact call shows that it will take over a minute.

use std::cell::OnceCell;
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use pyo3::prelude::*;
use tensor_datasets::tasks::Pace;
use tensor_kernels::RecallTarget;

/// The target that could make a call faster, once its task has named one.
type Suggestion = Arc<OnceLock<RecallTarget>>;

thread_local! {
    /// That of the long call which this thread runs.
    static SUGGESTION: OnceCell<Suggestion> = const { OnceCell::new() };
}

/// Called by a task. It does nothing in a short call.
pub(crate) fn suggest(target: RecallTarget) {
    SUGGESTION.with(|suggestion| suggestion.get().map(|suggestion| suggestion.set(target)));
}

/// Follows one long call from the thread that waits for it.
pub(crate) struct RecallHint {
    suggestion: Suggestion,
    began: Instant,
    /// `None` once the hint has been given.
    pace: Option<Pace>,
}

impl RecallHint {
    pub(crate) fn new() -> Self {
        Self { suggestion: Suggestion::default(), began: Instant::now(), pace: Some(Pace::default()) }
    }

    /// What the new thread of the call runs first.
    pub(crate) fn listener(&self) -> impl FnOnce() + Send + use<> {
        let suggestion = Arc::clone(&self.suggestion);
        move || SUGGESTION.with(|own| drop(own.set(suggestion)))
    }

    pub(crate) fn poll(&mut self, py: Python<'_>, fraction: f64) -> PyResult<()> {
        let Some(recall) = self.suggestion.get().map(|target| target.recall()) else { return Ok(()) };
        if self.pace.take_if(|pace| pace.is_long(self.began.elapsed(), fraction)).is_none() {
            return Ok(());
        }
        let message = format!(
            "this exact call will take over a minute; recall={recall} finds about that share of the results, and is \
             usually many times faster"
        );
        py.import("tensorchain._warn")?.getattr("warn")?.call1((message,)).map(drop)
    }
}
