//! Runs blocking work, such as file I/O, off the async threads.

use tokio::task::JoinError;

/// Does it on a thread for such work. A simulation has one thread, where everything has its place in one order.
pub(in crate::raft) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, JoinError> {
    if cfg!(feature = "simulation") {
        return Ok(work());
    }
    let span = tracing::Span::current();
    tokio::task::spawn_blocking(move || span.in_scope(work)).await
}
