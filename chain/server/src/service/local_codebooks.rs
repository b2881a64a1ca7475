//! The background task that feeds new blocks to this node's local codebooks.
//!
//! A request for one catches up by itself, but only over the latest blocks. This task lets them learn from the blocks
//! in between. Without a global codebook, an update costs one index lookup.

use std::sync::Arc;
use std::time::Duration;

use tensor_chain::{ChainError, codebooks};
use tokio::time::sleep;

use crate::upstream::Upstream;

/// Pause between two updates, so that each takes many blocks at once.
const UPDATE_PAUSE: Duration = Duration::from_millis(500);
/// Pause after a failed update.
const RETRY_PAUSE: Duration = Duration::from_secs(30);

/// Runs until it is dropped or the chain stops.
pub(crate) async fn keep_current(upstream: Arc<dyn Upstream>) {
    let mut heights = upstream.heights();
    loop {
        heights.mark_unchanged();
        let chain = upstream.chain();
        let pause = match tokio::task::spawn_blocking(move || chain.update_local_codebooks()).await {
            // A new node has no chain until it is initialized or joins.
            Ok(Ok(()) | Err(codebooks::Error::Chain(ChainError::NotInitialized))) => UPDATE_PAUSE,
            Ok(Err(error)) => {
                tracing::warn!(%error, "cannot update the local codebooks");
                RETRY_PAUSE
            }
            Err(error) => return tracing::error!(%error, "the task that updates the local codebooks failed"),
        };
        sleep(pause).await;
        if heights.changed().await.is_err() {
            return;
        }
    }
}
