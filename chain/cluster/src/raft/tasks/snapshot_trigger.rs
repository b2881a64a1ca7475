//! Triggers a snapshot when the log has grown by a number of bytes. openraft counts only entries, and ours
//! range from 100 bytes to 1 MiB: the log could reach 10 GB, all of which is read at every start.

use std::time::Duration;

use openraft::Raft;

use crate::raft::log::store::Hold;
use crate::raft::state_machine::StateMachine;
use crate::raft::types::TypeConfig;

/// Looks at the log `every` so often, until it is stopped.
pub(in crate::raft) async fn snapshot_after(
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
