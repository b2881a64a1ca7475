//! The route that reports which members are alive, as gossip knows it.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use tensor_client::wire::{self, MemberState};
use tensor_gossip::members::{self, Member, Partition};

use crate::service::Service;
use crate::service::refusal::Refusal;

/// Returns this node's view of which members are alive. It needs no quorum.
#[cfg_attr(test, utoipa::path(get, path = "/v1/members", operation_id = "members",
    responses((status = 200, description = "The members, and whether a quorum is reachable", body = wire::Members))))]
pub(super) async fn list(State(service): State<Arc<Service>>) -> Result<Json<wire::Members>, Refusal> {
    let gossip = service.gossip()?;
    let view = gossip.members();
    let partition = match view.partition {
        Partition::QuorumReachable => wire::Partition::QuorumReachable,
        Partition::QuorumLost => wire::Partition::QuorumLost,
        Partition::Stalemate => wire::Partition::Stalemate,
    };
    let members = view.members.iter().map(member).collect();
    let answer = wire::Members {
        node: gossip.node().to_string(),
        members,
        partition,
        partition_unknown: view.is_quorum_assumed(),
    };
    Ok(Json(answer))
}

fn member(member: &Member) -> wire::GossipMember {
    wire::GossipMember {
        node: member.node.to_string(),
        state: match member.state {
            members::State::Healthy => MemberState::Healthy,
            members::State::Suspect => MemberState::Suspect,
            members::State::Failed => MemberState::Failed,
            members::State::Left => MemberState::Left,
        },
        incarnation: member.incarnation,
        rtt_ms: member.rtt.map(|rtt| rtt.as_micros() as f64 / 1e3),
        heard: member.heard,
        clock_offset_ms: member.clock_offset_ms,
    }
}
