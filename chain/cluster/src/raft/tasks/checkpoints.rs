//! Signs checkpoints: each voter signs its block at every checkpoint height, and the leader appends that vote
//! to the log.

use std::num::NonZeroU64;
use std::sync::Arc;
use std::time::Duration;

use openraft::Raft;
use openraft::async_runtime::watch::WatchReceiver;
use tensor_chain::Height;
use tensor_chain::replicated::{CheckpointVote, ReplicatedChain, ReplicatedEntry};

use crate::link::{Channel, PeerLink};
use crate::raft::command::Command;
use crate::raft::error::is_damaged_block;
use crate::raft::rpc::messages::{Request, Response};
use crate::raft::rpc::network;
use crate::raft::state_machine::StateMachine;
use crate::raft::types::{TypeConfig, peer};

/// Pause before a vote is proposed again that no leader took.
const PAUSE: Duration = Duration::from_secs(1);

/// What voting needs.
pub(in crate::raft) struct CheckpointSigner {
    pub(in crate::raft) raft: Raft<TypeConfig, StateMachine>,
    pub(in crate::raft) chain: Arc<ReplicatedChain>,
    pub(in crate::raft) link: Arc<dyn PeerLink>,
    /// Heights that this divides are voted on.
    pub(in crate::raft) every: NonZeroU64,
    /// How long a proposal may take.
    pub(in crate::raft) deadline: Duration,
}

impl CheckpointSigner {
    /// Votes whenever this node has applied a checkpoint, until it stops.
    pub(in crate::raft) async fn run(self) {
        let mut applied = self.raft.watch_apply_progress();
        // What was proposed is not proposed again, whether it counted or came too late.
        let mut voted = Height::GENESIS;
        while self.raft.metrics().borrow_watched().running_state.is_ok() {
            match self.chain.next_vote(self.every, voted) {
                Ok(Some(vote)) => {
                    let height = vote.checkpoint().height;
                    match self.propose(vote).await {
                        true => voted = height,
                        false => tokio::time::sleep(PAUSE).await,
                    }
                }
                Ok(None) if applied.changed().await.is_ok() => {}
                Ok(None) => return,
                Err(error) if is_damaged_block(&error) => tokio::time::sleep(PAUSE).await,
                Err(error) => return tracing::error!(%error, "cannot sign checkpoints"),
            }
        }
    }

    /// Whether the vote is in the log.
    async fn propose(&self, vote: CheckpointVote) -> bool {
        let command = Command::new(ReplicatedEntry::Vote(vote));
        let metrics = self.raft.metrics().borrow_watched().clone();
        let Some(leader) = metrics.current_leader else { return false };
        if leader == metrics.id {
            return append(&self.raft, command, self.deadline).await;
        }
        let Some(at) = metrics.membership_config.membership().get_node(&leader) else { return false };
        let (leader, request) = (peer(leader, at), Request::Propose(command));
        let asked = network::ask(&*self.link, &leader, Channel::Urgent, &request, self.deadline);
        matches!(asked.await, Ok(Response::Proposed(true)))
    }
}

/// Whether an entry is applied here: only a leader can bring that about.
pub(in crate::raft) async fn append(
    raft: &Raft<TypeConfig, StateMachine>,
    command: Command,
    deadline: Duration,
) -> bool {
    let appended = tokio::time::timeout(deadline, raft.client_write(command)).await;
    appended.is_ok_and(|appended| appended.is_ok())
}
