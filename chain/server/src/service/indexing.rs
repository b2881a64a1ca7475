//! The background task that keeps the vector index close to the tip.
//!
//! Every search first catches up by itself, so this task affects latency and never an answer. It indexes nothing
//! until the node is searched or sees a stored vector: other clusters pay for one block read a second.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use tensor_chain::document::DOCUMENT_KEY_PREFIX;
use tensor_chain::{ChainError, Operation, TensorChain};
use tokio::time::sleep;

use super::Service;

/// Pause between two updates, so that each takes many blocks at once.
const UPDATE_PAUSE: Duration = Duration::from_millis(200);
/// Pause between two looks at the tip while the index is unused.
const IDLE_PAUSE: Duration = Duration::from_secs(1);
/// Pause after a failed update.
const RETRY_PAUSE: Duration = Duration::from_secs(30);

/// Runs until it is dropped or the chain stops.
pub(crate) async fn keep_current(service: Arc<Service>) {
    let (mut heights, mut is_extra) = (service.upstream.heights(), false);
    loop {
        heights.mark_unchanged();
        let (chain, is_used) = (service.upstream.chain(), service.is_index_used.load(Relaxed));
        let pause = match tokio::task::spawn_blocking(move || update(&chain, is_used)).await {
            Ok(Ok(true)) => {
                service.is_index_used.store(true, Relaxed);
                UPDATE_PAUSE
            }
            // A new node has no chain until it is initialized or joins.
            Ok(Ok(false) | Err(ChainError::NotInitialized)) => IDLE_PAUSE,
            Ok(Err(error)) => {
                tracing::warn!(%error, "cannot update the vector index");
                RETRY_PAUSE
            }
            Err(error) => return tracing::error!(%error, "the task that updates the vector index failed"),
        };
        sleep(pause).await;
        // One more update after the last write drops the vectors that it has replaced.
        is_extra =
            !is_extra && pause == UPDATE_PAUSE && heights.has_changed().is_ok_and(|has_changed| !has_changed);
        if !is_extra && heights.changed().await.is_err() {
            return;
        }
    }
}

/// Updates the index if it is used or the last block stores a vector or a document, and returns whether it did.
fn update(chain: &TensorChain, is_used: bool) -> Result<bool, ChainError> {
    let is_vector = |operation: &Operation| {
        matches!(operation, Operation::Embed { .. }) || operation.key().starts_with(DOCUMENT_KEY_PREFIX)
    };
    if !is_used && !chain.get_block(chain.height())?.is_some_and(|block| block.transactions().any(is_vector))
    {
        return Ok(false);
    }
    chain.update_vector_index().map(|()| true)
}

#[cfg(test)]
mod tests {
    use super::*;
    use tensor_chain::TensorStore;

    #[test]
    fn a_chain_is_indexed_only_once_it_is_searched_or_stores_a_vector() {
        let chain = TensorChain::new(TensorStore::new(), "node");
        chain.initialize().unwrap();
        chain.put("key", "value").unwrap();
        assert!(!update(&chain, false).unwrap() && update(&chain, true).unwrap());
        let vector = tensor_client::wire::parse_vector(&[1.0; 128]).unwrap();
        chain.auto_commit(Operation::Embed { key: "key".to_owned(), vector }).unwrap();
        assert!(update(&chain, false).unwrap());
    }
}
