//! Promotions and removals that can be repeated: they wait out a short stall, and succeed if their goal is already
//! reached.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use tensor_chain::NodeId;
use tensor_cluster::Replica;
use tensor_cluster::api::{AdminError, Member};
use tokio::time::{Instant, sleep};

/// How long a change is tried again. Clients wait little longer for the response.
const PATIENCE: Duration = Duration::from_secs(3);
const PAUSE: Duration = Duration::from_millis(20);

pub(super) async fn promote(replica: &Replica, node: NodeId, force: bool) -> Result<(), AdminError> {
    let is_reached = |members: &[Member]| members.iter().any(|m| m.voter && m.peer.node == node);
    let attempt = || async move {
        let promoted = if force { replica.promote_by_force(node).await } else { replica.promote(node).await };
        match promoted {
            Err(AdminError::NotALearner { .. }) => confirm(replica, is_reached).await,
            promoted => promoted,
        }
    };
    patiently(replica, is_reached, attempt).await
}

pub(super) async fn remove(replica: &Replica, seen: &SeenMembers, node: NodeId) -> Result<(), AdminError> {
    let is_reached = |members: &[Member]| members.iter().all(|m| m.peer.node != node) && seen.contains(node);
    let attempt = || async move {
        let removed = match replica.check_removal(node).await {
            Ok(()) => replica.remove(node).await,
            refused => refused,
        };
        match removed {
            Err(AdminError::NodeNotFound { .. }) if seen.contains(node) => confirm(replica, is_reached).await,
            removed => removed,
        }
    };
    patiently(replica, is_reached, attempt).await
}

/// The leader's log shows a change before it is committed, and after only the first of its two steps.
async fn confirm(replica: &Replica, is_reached: impl FnOnce(&[Member]) -> bool) -> Result<(), AdminError> {
    let is_reached = is_reached(&replica.settled_members().await?);
    if is_reached { Ok(()) } else { Err(AdminError::MembershipChangeInProgress { log_index: None }) }
}

/// Any error but `Unknown` tells the client that nothing was done. A leader whose log holds the change, or half of any
/// change, cannot promise that, whatever its last attempt failed with.
async fn patiently<F: Future<Output = Result<(), AdminError>>>(
    replica: &Replica,
    is_reached: impl Fn(&[Member]) -> bool,
    attempt: impl Fn() -> F,
) -> Result<(), AdminError> {
    use AdminError::{LearnerLagging, MemberUnhealthy, MembershipChangeInProgress, QuorumAtRisk, Unknown};
    let (began, mut may_be_done) = (Instant::now(), false);
    loop {
        let led = replica.leads();
        let Err(error) = attempt().await else { return Ok(()) };
        let is_stranger = matches!(error, AdminError::NodeNotFound { .. });
        let is_in_log = replica.members().await.map_or(true, |members| is_reached(&members));
        may_be_done |=
            error == Unknown || led && !is_stranger && (is_in_log || replica.diagnosis().changing_voters);
        let may_pass = matches!(
            error,
            Unknown
                | MembershipChangeInProgress { .. }
                | LearnerLagging { .. }
                | MemberUnhealthy { .. }
                | QuorumAtRisk { .. }
        );
        if !may_pass || began.elapsed() > PATIENCE {
            return Err(if may_be_done { Unknown } else { error });
        }
        sleep(PAUSE).await;
    }
}

/// Every member that this node has seen, as an empty file named by its id. It tells a removal that is repeated from one
/// with a mistyped id, and nothing else depends on it.
#[derive(Debug, Clone)]
pub(super) struct SeenMembers(PathBuf);

impl SeenMembers {
    pub(super) fn in_dir(data_dir: &Path) -> Self {
        Self(data_dir.join("seen-members"))
    }

    /// Records the members until the replica stops.
    pub(super) async fn follow(self, replica: Replica) {
        let (mut cluster, mut recorded) = (replica.watch_cluster(), BTreeSet::from([replica.node()]));
        let mut now = Some(cluster.now());
        while let Some(seen) = now {
            for node in seen.members.into_iter().map(|member| member.peer.node) {
                let this = self.clone();
                if recorded.insert(node)
                    && let Ok(Err(error)) = tokio::task::spawn_blocking(move || this.record(node)).await
                {
                    tracing::warn!(member = %node, %error, "cannot record a member in `seen-members`");
                }
            }
            now = cluster.changed().await;
        }
    }

    fn record(&self, node: NodeId) -> io::Result<()> {
        fs::create_dir_all(&self.0)?;
        fs::write(self.0.join(node.to_string()), [])
    }

    fn contains(&self, node: NodeId) -> bool {
        self.0.join(node.to_string()).exists()
    }

    /// The only one whose id begins so.
    pub(super) fn find(&self, prefix: &str) -> Option<NodeId> {
        let names = fs::read_dir(&self.0).ok()?.filter_map(|file| file.ok()?.file_name().into_string().ok());
        let mut found = names.filter(|name| name.starts_with(prefix)).filter_map(|name| name.parse().ok());
        found.next().filter(|_| found.next().is_none())
    }
}
