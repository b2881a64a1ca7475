//! Keeps a shard's new replica from starting an election until it has caught up.
//!
//! A node may return to a group that it has left, with the same id and an empty log. On its way through the log it
//! passes memberships in which it voted, perhaps alone. An election then would make it a second leader. So it waits
//! until it has applied what a leader had committed when they met, which includes its removal. The file `JOINING`
//! carries this across a restart.

use std::io;
use std::path::Path;
use std::sync::Arc;

use openraft::Raft;
use tokio::sync::SetOnce;

use crate::raft::replica::recovery::Recovery;
use crate::raft::runtime::blocking::blocking;
use crate::raft::runtime::marker::Marker;
use crate::raft::state_machine::StateMachine;
use crate::raft::types::{LogId, TypeConfig};

/// A replica that has not caught up yet.
#[derive(Debug)]
pub(super) struct Joining {
    marker: Marker,
    recovery: Arc<Recovery>,
    /// The first commit index that a leader has reported.
    target: SetOnce<u64>,
}

impl Joining {
    /// `None` if the replica has caught up before, or founded its group.
    pub(super) fn load(dir: &Path, is_new: bool, recovery: Arc<Recovery>) -> io::Result<Option<Arc<Self>>> {
        let marker = Marker::joining(dir);
        if is_new {
            marker.write("")?;
        }
        Ok(marker.read()?.map(|_| Arc::new(Self { marker, recovery, target: SetOnce::new() })))
    }

    /// Notes a leader's commit index.
    pub(super) fn hear(&self, committed: Option<&LogId>) {
        if let Some(committed) = committed {
            let _ = self.target.set(committed.index()); // the first is enough
        }
    }

    /// Allows elections once the replica has caught up.
    pub(super) async fn run(self: Arc<Self>, raft: Raft<TypeConfig, StateMachine>) {
        let (target, mut applied) = (*self.target.wait().await, raft.watch_apply_progress());
        let reached = applied.wait_until(|applied| applied.as_ref().is_some_and(|id| id.index() >= target));
        if reached.await.is_ok()
            && let Err(error) = self.end(&raft).await
        {
            tracing::warn!(%error, "cannot remove the file `JOINING`; will retry at the next start");
        }
    }

    /// Allows elections.
    pub(super) async fn end(&self, raft: &Raft<TypeConfig, StateMachine>) -> io::Result<()> {
        self.recovery.allow_elections_unless_pending(raft);
        let marker = self.marker.clone();
        blocking(move || marker.remove()).await?
    }
}
