//! Triggers a snapshot when the log has grown by a number of bytes. openraft counts only entries, and ours
//! range from 100 bytes to 1 MiB: the log could reach 10 GB, all of which is read at every start. For the same
//! reason it limits the bytes of the entries that are kept after a snapshot.

use std::sync::Arc;
use std::time::Duration;

use openraft::Raft;
use openraft::async_runtime::watch::WatchReceiver;
use tensor_chain::replicated::ReplicatedChain;

use crate::raft::log::store::Hold;
use crate::raft::runtime::blocking::blocking;
use crate::raft::state_machine::StateMachine;
use crate::raft::types::TypeConfig;

/// Bytes of the entries that a snapshot covers and that are kept for lagging followers.
const KEPT_BYTES: usize = 32 << 20;
/// The same when a test asks for small storage.
const SMALL_KEPT_BYTES: usize = 4 << 20;

/// Looks at the log `every` so often, until it is stopped.
pub(in crate::raft) async fn snapshot_after(
    bytes: u64,
    every: Duration,
    log: Hold,
    chain: Arc<ReplicatedChain>,
    raft: Raft<TypeConfig, StateMachine>,
) {
    // Growth, not length: a snapshot does not shorten a log whose entries are kept for followers.
    let mut least = 0;
    let kept = if tensor_chain::uses_small_storage() { SMALL_KEPT_BYTES } else { KEPT_BYTES };
    let mut trimmed = None;
    loop {
        tokio::time::sleep(every).await;
        let now = log.figures().bytes;
        let snapshot = raft.metrics().borrow_watched().snapshot.as_ref().map(|id| id.index());
        if let Some(snapshot) = snapshot.filter(|_| now > kept as u64 && snapshot != trimmed) {
            trimmed = Some(snapshot);
            let log = log.clone();
            if let Ok(Some(last)) = blocking(move || log.last_beyond(snapshot, kept)).await
                && raft.trigger().purge_log(last).await.is_err()
            {
                return;
            }
        }

        least = now.min(least);
        // Only the next flush reports a failed background flush. A snapshot flushes, and stops the node with the cause.
        if now - least > bytes || chain.chain().store().is_poisoned() {
            least = now;
            if raft.trigger().snapshot().await.is_err() {
                return;
            }
        }
    }
}
