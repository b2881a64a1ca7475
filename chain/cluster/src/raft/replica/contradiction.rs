//! Detects a leader whose log contradicts an entry that this replica has committed.
//!
//! Such a leader was elected with the vote of a node that had lost entries and could not know it, as after a start from
//! an old disk image. openraft assumes that this never happens, and would apply the leader's entries on top of the
//! contradicted ones. This replica may have the only copy of those. So it stops following and voting for good, but
//! keeps running, to report the fork and to let the operator save its data.

use std::io;
use std::path::Path;
use std::sync::OnceLock;

use openraft::Raft;
use openraft::async_runtime::watch::WatchReceiver;

use crate::raft::runtime::marker::Marker;
use crate::raft::state_machine::StateMachine;
use crate::raft::types::{LogId, TypeConfig, Vote, position};

/// Whether a leader has contradicted this replica.
#[derive(Debug)]
pub(super) struct Contradiction {
    marker: Marker,
    evidence: OnceLock<String>,
}

impl Contradiction {
    pub(super) fn load(dir: &Path) -> io::Result<Self> {
        let marker = Marker::forked(dir);
        let evidence = marker.read()?.inspect(|evidence| announce(evidence));
        Ok(Self { marker, evidence: evidence.map_or_else(OnceLock::new, OnceLock::from) })
    }

    pub(super) fn evidence(&self) -> Option<&String> {
        self.evidence.get()
    }

    /// Whether one of these entries of a leader's log is a contradiction, which is then recorded.
    pub(super) fn detect(
        &self,
        raft: &Raft<TypeConfig, StateMachine>,
        leader: &Vote,
        entries: impl IntoIterator<Item = LogId>,
    ) -> bool {
        let Some(committed) = must_be_in_log_of(leader, raft) else { return false };
        let Some(entry) = entries.into_iter().find(|entry| !can_share_a_log(entry, &committed)) else {
            return false;
        };

        raft.runtime_config().elect(false);
        self.evidence.get_or_init(|| {
            let evidence = format!(
                "this node has committed {}, but the leader {:.12} has {}",
                describe(&committed),
                leader.leader_id.voted_for.to_string(),
                describe(&entry)
            );
            announce(&evidence);
            if let Err(error) = self.marker.write(&evidence) {
                tracing::error!(%error, "cannot record the fork; do not restart this node");
            }
            evidence
        });
        true
    }
}

/// This replica's last committed entry, unless the leader has been deposed and need not have it.
fn must_be_in_log_of(leader: &Vote, raft: &Raft<TypeConfig, StateMachine>) -> Option<LogId> {
    let metrics = raft.metrics();
    let seen = metrics.borrow_watched();
    seen.local_committed.filter(|_| leader.leader_id.term >= seen.current_term)
}

/// Ids are ordered by their terms first, and the terms of a log never fall. So within a log, both orders agree.
fn can_share_a_log(one: &LogId, other: &LogId) -> bool {
    one.cmp(other) == one.index().cmp(&other.index())
}

fn describe(entry: &LogId) -> String {
    format!("entry {} of term {}", entry.index(), position(entry).term)
}

fn announce(evidence: &str) {
    tracing::error!(
        evidence,
        "the cluster has diverged: this node was told to give up committed entries, and follows no leader any more; \
         keep its directory, which may have the only copy of acknowledged writes"
    );
}
