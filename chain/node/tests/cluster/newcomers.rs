//! Nodes that join, and members that were away meanwhile.

use super::process::{Cluster, Setup, await_that, client};

use tensor_client::ClientError;
use tensor_client::wire::{Peer, Problem};

#[test]
#[ignore = "slow tier"]
fn a_voter_that_was_away_follows_a_leader_that_it_has_not_heard_of() {
    let mut cluster = Cluster::of_three();
    let leader = cluster.leader();
    let away = (leader + 1) % 3;
    cluster.kill(away);
    let newcomer = cluster.join();
    let id = cluster.nodes[newcomer].id.clone();
    // An id as `cluster status` shows it is enough.
    let short = &id[..12];
    await_that("the newcomer votes", || cluster.try_run(&["cluster", "promote", short, "--force"]).is_ok());
    for (ambiguous, says) in [("", "several members"), ("not hex", "no member")] {
        assert!(cluster.try_run(&["cluster", "remove", ambiguous]).unwrap_err().contains(says));
    }
    await_that("the newcomer leads", || {
        // Asked again where an election came between.
        cluster.leader_now() == Some(newcomer) || {
            drop(cluster.try_run(&["cluster", "transfer", &id]));
            false
        }
    });
    cluster.run(&["put", "key", "from the newcomer"]);
    cluster.start(away);
    cluster.await_same_state();
}

#[test]
#[ignore = "slow tier"]
fn a_node_that_stops_before_it_hears_of_its_admission_restarts_without_its_ticket() {
    for stop in [Cluster::kill, Cluster::terminate] {
        let mut cluster = Cluster::of(1, Setup { proxied: true, ..Setup::default() });
        // The ticket is presented over HTTP, which is not cut.
        cluster.network.cut([(0, 1), (1, 0)]);
        let newcomer = cluster.join();
        assert_eq!(cluster.applied(newcomer), None);

        // The first start without a ticket must not lose the hosts either.
        for _ in 0..2 {
            stop(&mut cluster, newcomer);
            cluster.start(newcomer);
        }
        await_that("the node warns", || cluster.nodes[newcomer].said().contains("has not finished joining"));
        cluster.network.heal();
        cluster.await_same_state();

        let hosts = cluster.nodes[newcomer].dir.join("join-hosts");
        await_that("the node forgets the ticket's hosts", || !hosts.exists());
        stop(&mut cluster, newcomer);
        cluster.run(&["put", "key", "value"]);
        cluster.start(newcomer);
        cluster.await_same_state();
    }
}

#[test]
#[ignore = "slow tier"]
fn a_ticket_admits_one_node_and_moves_none() {
    let mut cluster = Cluster::of(2, Setup::default());
    let members = |cluster: &Cluster| cluster.statuses()[0]["members"].clone();
    let before = members(&cluster);
    let leader = cluster.leader();
    let node = client(&[cluster.endpoint(leader)]);
    let joins = |ticket: &str, id: &str, http: &str| {
        let (node_id, peer_address) = (id.to_owned(), "127.0.0.1:1".to_owned());
        let peer = Peer { node: node_id, peer_address, http_address: http.to_owned() };
        node.wait(node.client().join(ticket.trim(), &peer))
    };
    let refused = |joined| match joined {
        Err(ClientError::Refused { problem: Problem::AdminRefused { reason }, .. }) => reason,
        other => panic!("{other:?}"),
    };
    let ticket = cluster.run(&["cluster", "ticket"]);
    let voter = cluster.nodes[1 - leader].id.clone();
    assert!(refused(joins(&ticket, &voter, "127.0.0.1:1")).contains("is already a member"));
    let [new, other] = ["11", "22"].map(|byte| byte.repeat(32));
    assert!(refused(joins(&ticket, &new, "127.0.0.1:1")).contains("was already used"));
    assert_eq!(members(&cluster), before);

    let ticket = cluster.run(&["cluster", "ticket"]);
    assert!(refused(joins(&ticket, &new, "0.0.0.0:1")).contains("HOST:PORT"));
    assert_eq!(members(&cluster), before);
    joins(&ticket, &new, "127.0.0.1:1").unwrap();
    joins(&ticket, &new, "127.0.0.1:1").unwrap();
    assert!(refused(joins(&ticket, &other, "127.0.0.1:1")).contains("was already used"));

    // A node that is not let in says so and ends.
    let turned_away = cluster.launch(Some(ticket.trim()));
    let ended = cluster.await_end(turned_away);
    assert_eq!(ended.status.code(), Some(1), "{}", ended.said);
    assert!(ended.said.contains("refused the join request"), "{}", ended.said);
}
