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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::value::Value;

    fn member(node: &str, role: Option<&str>) -> Member {
        Member {
            node: node.to_owned(),
            address: format!("{node}:8000"),
            is_voter: true,
            role: role.map(str::to_owned),
            health: if role.is_some() { "healthy" } else { "unreachable" }.to_owned(),
            height: role.map(|_| 7),
        }
    }

    fn text(rows: &[Row]) -> Vec<String> {
        rows.iter().map(|row| row.iter().map(Value::to_string).collect::<Vec<_>>().join("|")).collect()
    }

    #[test]
    fn the_leader_and_silent_members_are_shown() {
        let members =
            [member("node1", Some("follower")), member("node2", Some("leader")), member("node3", None)];
        assert_eq!(text(&status(&members)), ["Cluster: 3 nodes, leader: node2|3|3|2|node2"]);
        assert_eq!(
            text(&nodes(&members[1..])),
            ["node2|node2:8000|t|leader|healthy|7", "node3|node3:8000|t||unreachable|"]
        );
        assert_eq!(text(&leader(&members)), ["node2|node2:8000"]);
        assert_eq!(text(&status(&members[..1])), ["Cluster: 1 node, leader: none|1|1|1|"]);
        assert!(leader(&members[..1]).is_empty());
    }
}
