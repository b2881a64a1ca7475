//! The status of this node, and that of every member, collected over the peer links.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use tensor_chain::NodeId;
use tensor_chain::replicated::Checkpoint;
use tensor_client::wire;
use tensor_client::wire::Leader;
use tensor_cluster::api::Member;
use tensor_cluster::api::{Peer, ReplicaStatus};
use tensor_cluster::link::LinkError;

use super::Service;
use super::peers::{self, PeerError, PeerRequest, PeerResponse};
use crate::monitor::metrics::role_name;

/// Timeout of a member's status.
const MEMBER_TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout of the leader's view, which may itself wait for a member.
const LEADER_TIMEOUT: Duration = Duration::from_millis(2_500);

/// Returns this node's view of itself and the cluster.
pub(crate) fn own(service: &Service) -> wire::Status {
    let status = service.upstream.status();
    let health = service.health(&status);
    let ReplicaStatus {
        node,
        role,
        term,
        leader,
        last_log,
        committed,
        applied,
        height,
        tip_hash,
        state_hash,
        finalized,
        members,
    } = status;
    let member = |member: Member| wire::Member {
        node: member.peer.node.to_string(),
        peer_address: member.peer.peer_address,
        http_address: member.peer.http_address,
        voter: member.voter,
    };
    wire::Status {
        node: node.to_string(),
        role: role_name(role).to_owned(),
        term,
        leader: leader.map(leader_of),
        last_log,
        committed,
        applied,
        height: height.0,
        tip_hash: tip_hash.to_string(),
        state_hash: state_hash.to_string(),
        finalized: finalized.map(|Checkpoint { height, block_hash, .. }| wire::Finalized {
            height: height.0,
            block_hash: block_hash.to_string(),
        }),
        members: members.into_iter().map(member).collect(),
        joining: service.upstream.is_joining(),
        handovers: service.upstream.statistics().handovers,
        version: env!("CARGO_PKG_VERSION").to_owned(),
        isa: service.config.isa().to_string(),
        device: service.config.device(),
        uptime_ms: service.started.elapsed().as_millis().try_into().unwrap_or(u64::MAX),
        health,
        parameters: None,
        device_use: BTreeMap::new(),
    }
}

pub(crate) fn leader_of(Peer { node, http_address, .. }: Peer) -> Leader {
    Leader { node: node.to_string(), http_address }
}

/// The status of every member, from the leader if there is one.
pub(crate) async fn of_cluster(service: &Service) -> wire::ClusterView {
    let status = service.upstream.status();
    let leader = status.leader.as_ref().filter(|_| !status.leads());
    if let Some((leader, forwarder)) = leader.zip(service.upstream.forwarder()) {
        match peers::ask(forwarder, leader, &PeerRequest::Cluster, LEADER_TIMEOUT).await {
            Ok(PeerResponse::Cluster(view)) if view.from_leader => return view,
            Ok(_) => {}
            Err(error) => tracing::debug!(%error, "the leader did not report the cluster's status"),
        }
    }
    collect(service).await
}

/// Asks every member that this node knows.
pub(crate) async fn collect(service: &Service) -> wire::ClusterView {
    let status = service.upstream.status();
    let asking: Vec<_> = status.members.iter().map(|member| ask(service, status.node, member)).collect();
    let members = join_all(asking).await;
    wire::ClusterView::new(status.node.to_string(), status.leads(), members)
}

async fn ask(service: &Service, me: NodeId, Member { peer, voter }: &Member) -> wire::MemberView {
    let mut view = wire::MemberView::new(peer.node.to_string(), peer.http_address.clone(), *voter);
    if peer.node == me {
        view.status = Some(own(service));
    } else if let Some(forwarder) = service.upstream.forwarder() {
        match peers::ask(forwarder, peer, &PeerRequest::Status, MEMBER_TIMEOUT).await {
            Ok(PeerResponse::Status(status)) => view.status = Some(*status),
            Ok(_) => view.error = Some("the node is stopping".to_owned()),
            // It is starting, or has stopped.
            Err(PeerError::Link(LinkError::Refused { .. })) => {}
            Err(PeerError::Link(LinkError::Unreachable { reason, .. } | LinkError::Lost { reason, .. })) => {
                view.error = Some(format!("node {:.12} cannot reach it: {reason}", me.to_string()));
            }
            Err(error) => view.error = Some(error.to_string()),
        }
    }
    view
}
