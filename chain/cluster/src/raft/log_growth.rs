//! A snapshot whenever the log has grown by so many bytes. The library counts only entries, and one of ours has anything from
//! a hundred bytes to a mebibyte: the log would reach ten gigabytes, all of which is read at every start.

use std::time::Duration;

use openraft::Raft;

use super::log_store::Hold;
use super::state_machine::StateMachine;
use super::types::TypeConfig;

/// Looks at the log `every` so often, until it is stopped.
pub(super) async fn snapshot_after(
    bytes: u64,
    every: Duration,
    log: Hold,
    raft: Raft<TypeConfig, StateMachine>,
) {
    // Growth, not length: a snapshot does not shorten a log whose entries are kept for followers.
    let mut least = 0;
    loop {
        tokio::time::sleep(every).await;
        let now = log.figures().bytes;
        least = now.min(least);
        if now - least > bytes {
            least = now;
            if raft.trigger().snapshot().await.is_err() {
                return;
            }
        }
    }
}
