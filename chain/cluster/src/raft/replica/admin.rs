//! Admin operations: membership changes, leadership transfer and snapshots.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use openraft::ChangeMembers;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::{ChangeMembershipError, ClientWriteError, InitializeError, RaftError};
use openraft::raft::Precondition;
use tensor_chain::NodeId;
use tensor_chain::log::HeldLog;
use tensor_chain::replicated::{BASES, MayOmit};
use tokio::time::Instant;

use crate::api::{AdminError, Export, Member, Peer, Role, SubmitError};
use crate::raft::proposer::submit_error;
use crate::raft::replica::membership_checks::{self, MAX_VOTERS};
use crate::raft::replica::{Replica, members_of};
use crate::raft::types::{Addresses, Metrics, RaftNode, TypeConfig};

/// How long a snapshot may take.
const EXPORT_TIMEOUT: Duration = Duration::from_secs(60);
/// How long to wait for one before asking again.
const EXPORT_PAUSE: Duration = Duration::from_secs(1);
/// How long the voters have to show that they are there: several of the longest round trips that a timing allows.
const ROLL_CALL: Duration = Duration::from_secs(2);
/// Pause between two looks at who has responded.
const ROLL_CALL_PAUSE: Duration = Duration::from_millis(20);
/// Members that a cluster may have. With addresses of any length their list stays below the megabyte that a part of a
/// snapshot may have.
const MAX_MEMBERS: usize = 1_000;

type Change = ChangeMembers<RaftNode, Addresses>;

impl Replica {
    /// Creates a new cluster with these voters, which must include this node. The others learn of it through
    /// the log. Returns once there is a leader, or after the time an election among reachable voters would
    /// take.
    ///
    /// # Errors
    /// The log is not empty; the members do not include this node, are too many, or have an invalid address.
    pub async fn initialize(&self, members: Vec<Peer>) -> Result<(), AdminError> {
        let _one_at_a_time = self.inner.genesis.initializing.lock().await;
        self.discard_unused_parameters().await?;
        self.initialize_raft(members).await
    }

    pub(super) async fn initialize_raft(&self, members: Vec<Peer>) -> Result<(), AdminError> {
        if members.len() > MAX_VOTERS {
            return Err(AdminError::TooManyVoters { limit: MAX_VOTERS });
        }
        members.iter().try_for_each(check_addresses)?;
        // Its log may be empty, but it has belonged to a cluster.
        if self.inner.recovery.evidence().is_some() {
            return Err(AdminError::AlreadyInitialized);
        }
        let members: BTreeMap<RaftNode, Addresses> =
            members.iter().map(|peer| (peer.node.into(), peer.into())).collect();
        if let Some(joining) = &self.inner.joining
            && self.members().await?.is_empty()
        {
            let failed = |error| AdminError::InitFailed {
                reason: format!("cannot remove the file `JOINING`: {error}"),
            };
            joining.end(self.raft()).await.map_err(failed)?;
        }
        match self.raft().initialize(members).await {
            Ok(()) => {
                // Wait, so that the next request finds an initialised cluster.
                let (mut status, elected) = (self.watch(), 2 * self.peer_timeout());
                let _ = tokio::time::timeout(elected, status.until(|status| status.leader.is_some())).await;
                Ok(())
            }
            Err(RaftError::APIError(InitializeError::NotAllowed(_))) => Err(AdminError::AlreadyInitialized),
            Err(RaftError::APIError(InitializeError::NotInMembers(_))) => Err(AdminError::NotAMember),
            // All members are voters, so only an empty list is invalid.
            Err(RaftError::APIError(InitializeError::InvalidMembership(_))) => Err(AdminError::NotAMember),
            Err(RaftError::Fatal(_)) => Err(AdminError::Stopped),
        }
    }

    /// Adds a learner, or updates the addresses of an existing member. Returns when the change is committed,
    /// without waiting for the node to catch up.
    ///
    /// # Errors
    /// See [`AdminError`].
    pub async fn add_learner(&self, peer: Peer) -> Result<(), AdminError> {
        let seen = self.seen();
        if seen.membership_config.membership().get_node(&peer.node.into()).is_none() {
            return self.add(&seen, &peer).await;
        }
        self.update_addresses(peer).await
    }

    /// Returns the members according to this node's log. Unlike the status, it is complete right after
    /// [`start`](Self::start).
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn members(&self) -> Result<Vec<Member>, AdminError> {
        let members =
            self.raft().with_raft_state(|state| members_of(state.membership_state.effective().membership()));
        // A request that is queued just as Raft's task ends may be neither answered nor dropped.
        tokio::select! {
            biased;
            members = members => members.map_err(|_| AdminError::Stopped),
            () = self.stopped() => Err(AdminError::Stopped),
        }
    }

    /// Whether this node's log names any other member.
    #[doc(hidden)]
    pub async fn has_peers(&self) -> bool {
        let is_other = |member: &Member| member.peer.node != self.node();
        self.members().await.is_ok_and(|members| members.iter().any(is_other))
    }

    /// Changes the addresses of a member, and never adds one. Returns when the change is committed.
    ///
    /// # Errors
    /// See [`AdminError`]; [`NodeNotFound`](AdminError::NodeNotFound) for a node that is not a member.
    pub async fn update_addresses(&self, peer: Peer) -> Result<(), AdminError> {
        let (seen, node) = (self.seen(), peer.node);
        seen.membership_config
            .membership()
            .get_node(&node.into())
            .ok_or(AdminError::NodeNotFound { node })?;
        check_addresses(&peer)?;
        let nodes = [(peer.node.into(), (&peer).into())];
        self.change(&seen, ChangeMembers::SetNodes(nodes.into()), true).await
    }

    /// Adds a node that asked to join, like [`add_learner`](Self::add_learner), but never changes an existing
    /// member: permission to add one node is not permission to change another's address.
    ///
    /// # Errors
    /// See [`AdminError`]; [`AlreadyAMember`](AdminError::AlreadyAMember) for a member with different
    /// addresses.
    pub async fn admit(&self, peer: Peer) -> Result<(), AdminError> {
        let seen = self.seen();
        match seen.membership_config.membership().get_node(&peer.node.into()) {
            Some(addresses) if *addresses == Addresses::from(&peer) => Ok(()),
            Some(_) => Err(AdminError::AlreadyAMember { node: peer.node }),
            None => self.add(&seen, &peer).await,
        }
    }

    async fn add(&self, seen: &Metrics, peer: &Peer) -> Result<(), AdminError> {
        check_addresses(peer)?;
        if seen.membership_config.membership().nodes().count() >= MAX_MEMBERS {
            return Err(AdminError::TooManyMembers { limit: MAX_MEMBERS });
        }
        self.check_leads()?;
        self.check_no_pending_genesis()?;
        let _version_fixed = self.inner.versions.admit(peer).await?;
        self.change(seen, ChangeMembers::AddNodes([(peer.node.into(), peer.into())].into()), true).await
    }

    /// Promotes a caught-up learner to voter. It must be reachable and fewer than 100 entries behind. With
    /// three or more voters, it also requires 5 minutes since the last change of voters.
    ///
    /// # Errors
    /// See [`AdminError`], which has a variant for each rule.
    pub async fn promote(&self, node: NodeId) -> Result<(), AdminError> {
        self.promote_if(node, false).await
    }

    /// Promotes a learner without checking its lag, its health or the cooldown. Still fails if the reachable
    /// voters would not form a quorum.
    ///
    /// # Errors
    /// As [`promote`](Self::promote).
    pub async fn promote_by_force(&self, node: NodeId) -> Result<(), AdminError> {
        self.promote_if(node, true).await
    }

    /// A node that does not lead may have been removed, or cut off, and know other members than there are.
    fn check_leads(&self) -> Result<(), AdminError> {
        let status = self.status();
        if status.leads() { Ok(()) } else { Err(AdminError::NotLeader { leader: status.leader }) }
    }

    async fn promote_if(&self, node: NodeId, force: bool) -> Result<(), AdminError> {
        self.check_leads()?;
        let changed = *self.inner.counters.voters_changed.lock().unwrap_or_else(PoisonError::into_inner);
        let since_change = changed.map(|at| at.elapsed());
        let seen = self.seen();
        membership_checks::check_promotion(&seen, node, since_change, self.peer_timeout(), force)?;
        // The learner may not have been running when it was added.
        if let Some(learner) = self.status().members.into_iter().find(|member| member.peer.node == node) {
            drop(self.inner.versions.admit(&learner.peer).await?);
        }
        let change = ChangeMembers::AddVoterIds(BTreeSet::from([node.into()]));
        self.change_voters(&seen, change, true).await
    }

    /// Removes a voter or a learner. A removed leader steps down. A voter is not removed if the remaining
    /// reachable voters would not form a quorum, and no node while one of them is still fetching older blocks.
    ///
    /// # Errors
    /// See [`AdminError`]; [`NoVoters`](AdminError::NoVoters) for the last voter, and
    /// [`MembershipChangeInProgress`](AdminError::MembershipChangeInProgress) until those blocks are there.
    pub async fn remove(&self, node: NodeId) -> Result<(), AdminError> {
        self.check_leads()?;
        let (seen, removed) = (self.seen(), RaftNode::from(node));
        let members = seen.membership_config.membership();
        members.get_node(&removed).ok_or(AdminError::NodeNotFound { node })?;
        let voter = members.voter_ids().any(|voter| voter == removed);
        if voter {
            membership_checks::check_removal(&seen, removed, self.peer_timeout())?;
        }
        if let Some(fetching) = self.fetching_voter(node).await {
            tracing::warn!(%node, %fetching, "a removal has to wait until a voter has fetched the older blocks");
            return Err(AdminError::MembershipChangeInProgress { log_index: None });
        }
        let nodes = BTreeSet::from([removed]);
        if voter {
            self.change_voters(&seen, ChangeMembers::RemoveVoters(nodes), false).await
        } else {
            self.change(&seen, ChangeMembers::RemoveNodes(nodes), false).await
        }
    }

    /// A voter other than `leaving` that does not have the whole history yet.
    #[doc(hidden)]
    pub async fn fetching_voter(&self, leaving: NodeId) -> Option<NodeId> {
        match self.cluster_version() >= BASES {
            true => self.inner.history.fetching_voter(leaving, self.peer_timeout()).await,
            false => None,
        }
    }

    /// Checks that a member can be removed, and changes nothing. Stricter than [`remove`](Self::remove): only voters
    /// that respond after this call count, so one that has just failed does not.
    ///
    /// # Errors
    /// As [`remove`](Self::remove).
    #[doc(hidden)]
    pub async fn check_removal(&self, node: NodeId) -> Result<(), AdminError> {
        let (began, removed) = (Instant::now(), RaftNode::from(node));
        loop {
            self.check_leads()?;
            let seen = self.seen();
            let members = seen.membership_config.membership();
            members.get_node(&removed).ok_or(AdminError::NodeNotFound { node })?;
            if members.voter_ids().all(|voter| voter != removed) {
                return Ok(());
            }
            match membership_checks::check_removal(&seen, removed, began.elapsed()) {
                Err(AdminError::QuorumAtRisk { .. }) if began.elapsed() < ROLL_CALL => {}
                checked => return checked,
            }
            tokio::time::sleep(ROLL_CALL_PAUSE).await;
        }
    }

    /// Returns the members once a quorum has confirmed that they are current and that no change of them is in progress.
    ///
    /// # Errors
    /// This node does not lead, or a change is in progress.
    #[doc(hidden)]
    pub async fn settled_members(&self) -> Result<Vec<Member>, AdminError> {
        self.check_leads()?;
        self.read_barrier().await.map_err(|_| AdminError::NotLeader { leader: None })?;
        let Metrics { membership_config: last, committed_membership_config: committed, .. } = self.seen();
        if last.log_id() != committed.log_id() || last.membership().get_joint_config().len() > 1 {
            let log_index = last.log_id().as_ref().map(|id| id.index());
            return Err(AdminError::MembershipChangeInProgress { log_index });
        }
        Ok(members_of(last.membership()))
    }

    pub(super) fn is_joint(&self) -> bool {
        self.raft().metrics().borrow_watched().membership_config.membership().get_joint_config().len() > 1
    }

    /// Completes a change of voters that a lost leader left half done. Returns false at once if there is none.
    ///
    /// # Errors
    /// See [`AdminError`].
    pub async fn finish_membership_change(&self) -> Result<bool, AdminError> {
        let seen = self.seen();
        if seen.membership_config.membership().get_joint_config().len() <= 1 {
            return Ok(false);
        }
        self.check_leads()?;
        // Any change completes the earlier one instead, and reports that as being in progress.
        let changed = self.change(&seen, ChangeMembers::AddVoterIds(BTreeSet::new()), false).await;
        if self.is_joint() { changed.map(|()| true) } else { Ok(true) }
    }

    /// Starts a leadership transfer to another voter. Does not wait for it; watch the status for the result.
    ///
    /// # Errors
    /// This node is not the leader, or the target is not a voter or is unreachable (a third node would win
    /// the election).
    pub async fn transfer_leader(&self, to: NodeId) -> Result<(), AdminError> {
        self.check_leads()?;
        let status = self.status();
        if !status.members.iter().any(|member| member.voter && member.peer.node == to) {
            return Err(AdminError::NodeNotFound { node: to });
        }
        if to == status.node {
            // The library would end its leadership and have an election.
            return Ok(());
        }
        let followers = self.statistics().followers;
        let last_contact =
            followers.iter().find(|follower| follower.node == to).and_then(|heir| heir.last_contact);
        if last_contact.is_none_or(|last| last > self.peer_timeout()) {
            return Err(AdminError::MemberUnhealthy { node: to });
        }
        self.raft().trigger().transfer_leader(to.into()).await.map_err(|_| AdminError::Stopped)
    }

    /// Triggers a snapshot and log compaction on this node. Does not wait for them.
    ///
    /// # Errors
    /// The node has stopped, or has a storage fault.
    pub async fn snapshot(&self) -> Result<(), AdminError> {
        // A snapshot that cannot be written stops the node.
        if let Some(reason) = self.check_storage().await {
            return Err(AdminError::SnapshotFailed { reason });
        }
        self.raft().trigger().snapshot().await.map_err(|_| AdminError::Stopped)
    }

    /// Exports a snapshot of everything applied on this node, with its blocks. Needs no quorum.
    ///
    /// # Errors
    /// The chain has no genesis block or a damaged one, I/O fails, the node has stopped, or the snapshot takes more
    /// than a minute.
    pub async fn export(&self) -> Result<Export, AdminError> {
        self.export_omitting(HeldLog::default(), MayOmit::Nothing).await
    }

    /// Like [`export`](Self::export), without what a backup holds already, and if need be without what it may omit.
    ///
    /// # Errors
    /// As [`export`](Self::export).
    #[doc(hidden)]
    pub async fn export_omitting(&self, held: HeldLog, may_omit: MayOmit) -> Result<Export, AdminError> {
        self.inner.disk.sample();
        if self.inner.disk.check().is_err() || self.check_storage().await.is_some() {
            return self.export_from_memory(held, may_omit).await;
        }

        let failed = |reason: String| AdminError::SnapshotFailed { reason };
        let nothing = || failed("the chain has no genesis block yet".to_owned());
        let wanted = self.status().applied.ok_or_else(nothing)?;
        let deadline = Instant::now() + EXPORT_TIMEOUT;
        loop {
            // Retry, because a snapshot does not start while another is in progress.
            self.snapshot().await?;
            let wait = self.raft().wait(Some(EXPORT_PAUSE));
            let reached = |metrics: &Metrics| {
                metrics.snapshot.as_ref().is_some_and(|snapshot| snapshot.index() >= wanted)
            };
            match wait.metrics(reached, "a snapshot of what is applied").await {
                Ok(_) => break,
                Err(_) if let Some(failure) = self.failure() => return Err(failed(failure.to_string())),
                Err(_) if Instant::now() < deadline => {}
                Err(error) => return Err(failed(error.to_string())),
            }
        }

        let snapshots = Arc::clone(self.snapshots());
        let chain = Arc::clone(&self.inner.chain);
        let export = tokio::task::spawn_blocking(move || snapshots.export(&chain, held, may_omit)).await;
        match export.map_err(|error| failed(error.to_string()))? {
            Ok(export) => export.ok_or_else(nothing),
            Err(error) => Err(failed(error.to_string())),
        }
    }

    fn seen(&self) -> Metrics {
        self.raft().metrics().borrow_watched().clone()
    }

    /// Changes the voter set and records the time. The change may complete after the caller has stopped waiting.
    async fn change_voters(&self, seen: &Metrics, change: Change, retain: bool) -> Result<(), AdminError> {
        let changed = self.change(seen, change, retain).await;
        if matches!(changed, Ok(()) | Err(AdminError::Unknown)) {
            self.inner.counters.note_change_of_voters();
        }
        changed
    }

    /// Changes who takes part, if that is still as it was seen when it was decided.
    ///
    /// Voters are changed in two steps. Where a leader was lost between them, the second one comes first: otherwise the
    /// library would go on to a third membership, and may lead through two of which it is no member, which it does not
    /// survive.
    async fn change(&self, seen: &Metrics, change: Change, retain: bool) -> Result<(), AdminError> {
        let status = self.status();
        if status.leads() && status.role != Role::Leader {
            // A leader that is no member any more leads until that is agreed on. The library would take another change
            // from it, which it does not expect further on.
            return Err(AdminError::MembershipChangeInProgress { log_index: None });
        }
        let seen = &seen.membership_config;
        let half_done = seen.membership().get_joint_config().len() > 1;
        // A node that is leaving the voter set was being removed, since nothing else demotes a voter.
        let finish = (ChangeMembers::AddVoterIds(BTreeSet::new()), false);
        let (change, retain) = if half_done { finish } else { (change, retain) };
        let as_seen = Precondition::LastMembershipLogId { last_membership_log_id: *seen.log_id() };
        // A separate task proposes the second step even if the caller stops waiting.
        let raft = self.raft().clone();
        let changed = tokio::spawn(async move { raft.change_membership_if(change, retain, [as_seen]).await });
        let changed = tokio::time::timeout(self.write_timeout(), changed).await;
        match changed.map_err(|_| AdminError::Unknown)?.map_err(|_| AdminError::Unknown)? {
            Ok(done) if half_done => {
                Err(AdminError::MembershipChangeInProgress { log_index: Some(done.log_id.index()) })
            }
            Ok(_) => Ok(()),
            Err(RaftError::APIError(ClientWriteError::PreconditionFailed(_))) => {
                // Of the first step, or of the second where somebody else has finished the change meanwhile.
                Err(AdminError::MembershipChangeInProgress { log_index: None })
            }
            Err(RaftError::APIError(ClientWriteError::ChangeMembershipError(error))) => Err(refused(error)),
            // The change, or the first of its two steps, may be in the log.
            Err(RaftError::Fatal(_)) => Err(AdminError::Unknown),
            Err(_) if self.seen().membership_config.log_id() != seen.log_id() => Err(AdminError::Unknown),
            Err(RaftError::APIError(error)) => match submit_error(error) {
                SubmitError::NotLeader { leader } => Err(AdminError::NotLeader { leader }),
                SubmitError::Retry => Err(AdminError::NotLeader { leader: None }),
                _ => Err(AdminError::Unknown),
            },
        }
    }
}

fn check_addresses(peer: &Peer) -> Result<(), AdminError> {
    if peer.has_sound_addresses() { Ok(()) } else { Err(AdminError::Address { node: peer.node }) }
}

fn refused(
    error: ChangeMembershipError<
        openraft::alias::CommittedLeaderIdOf<TypeConfig>,
        RaftNode,
        openraft::impls::BoxedErrorSource,
    >,
) -> AdminError {
    match error {
        ChangeMembershipError::InProgress(progress) => AdminError::MembershipChangeInProgress {
            log_index: progress.membership_log_id.map(|id| id.index()),
        },
        ChangeMembershipError::EmptyMembership(_) => AdminError::NoVoters,
        ChangeMembershipError::LearnerNotFound(missing) => {
            AdminError::NodeNotFound { node: missing.node_id.into() }
        }
        // The leader's own first entry is not committed yet, or the change is none that one step can make.
        _ => AdminError::MembershipChangeInProgress { log_index: None },
    }
}
