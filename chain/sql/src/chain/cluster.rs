//! `CLUSTER STATUS`, `NODES` and `LEADER`.

use super::report::Fields;
use crate::database::Member;
use crate::value::Row;
use crate::value::Type::{Bool, Int8, Text};

pub(super) const STATUS: Fields =
    &[("status", Text), ("nodes", Int8), ("voters", Int8), ("healthy", Int8), ("leader", Text)];

pub(super) fn status(members: &[Member]) -> Vec<Row> {
    let leader = leader_of(members).map(|member| member.node.as_str());
    let nodes = if members.len() == 1 { "1 node".to_owned() } else { format!("{} nodes", members.len()) };
    vec![vec![
        format!("Cluster: {nodes}, leader: {:.12}", leader.unwrap_or("none")).into(),
        members.len().into(),
        members.iter().filter(|member| member.is_voter).count().into(),
        members.iter().filter(|member| member.health == "healthy").count().into(),
        leader.into(),
    ]]
}

pub(super) const NODES: Fields =
    &[("node", Text), ("address", Text), ("voter", Bool), ("role", Text), ("health", Text), ("height", Int8)];

pub(super) fn nodes(members: &[Member]) -> Vec<Row> {
    let row = |Member { node, address, is_voter, role, health, height }| {
        vec![node.into(), address.into(), is_voter.into(), role.into(), health.into(), height.into()]
    };
    members.iter().cloned().map(row).collect()
}

pub(super) const LEADER: Fields = &[("node", Text), ("address", Text)];

/// No row while there is no leader.
pub(super) fn leader(members: &[Member]) -> Vec<Row> {
    let row = |member: &Member| vec![member.node.as_str().into(), member.address.as_str().into()];
    leader_of(members).map(row).into_iter().collect()
}

fn leader_of(members: &[Member]) -> Option<&Member> {
    members.iter().find(|member| member.role.as_deref() == Some("leader"))
}
