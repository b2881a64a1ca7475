//! Keeps the transport's allowlist in step with the Raft membership, and joins a new node to a cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tensor_chain::NodeId;
use tensor_client::{Client, ClientError, wire};
use tensor_cluster::api::Peer;
use tensor_cluster::ticket::Ticket;
use tensor_cluster::transport::KnownNodes;
use tensor_cluster::{Cluster, Replica, StatusWatch};
use tensor_server::monitor::SILENT;
use tokio::time::{Instant, sleep_until};

use crate::logging;

/// The interval between attempts to join, and between checks of the membership.
const PAUSE: Duration = Duration::from_secs(1);
/// How long a removed member stays connected. The response to its removal may be on the way over one of its
/// connections.
const FAREWELL: Duration = Duration::from_secs(1);

/// Keeps the transport to the members of the cluster and to their addresses, and log lines to the term, until the
/// replica stops.
///
/// A joining node replays memberships from before its time, whose nodes may all be gone. So the `hosts`, which its
/// ticket names, count as members until its log names the node itself.
///
/// A node that was down may not know a member that joined meanwhile. If that member leads, no other node sends the
/// entry that adds it. So when an unknown node tries to connect, this node asks the members, and admits the nodes of
/// any newer membership until its own log changes.
pub(super) async fn follow(replica: Replica, known: KnownNodes, hosts: Vec<Peer>) {
    let mut cluster = replica.watch_cluster();
    let (mut members, mut told, mut leaving) = (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
    let (mut allowed, mut has_joined, mut farewell) = (BTreeSet::new(), false, Instant::now());
    let mut asking = Box::pin(told_of_others(&replica, &known, &hosts));
    let mut now = Some(cluster.now());
    while let Some(Cluster { term, members: named }) = now {
        logging::in_term(term);
        has_joined |= named.iter().any(|member| member.peer.node == replica.node());
        let hosts_now = hosts.iter().filter(|_| !has_joined).cloned();
        let peers = named.into_iter().map(|member| member.peer).chain(hosts_now);
        let addresses: BTreeMap<_, _> = peers.map(|peer| (peer.node, peer.peer_address)).collect();
        let named: BTreeSet<_> = addresses.keys().copied().collect();
        known.locate(addresses);
        if named != members {
            leaving.extend(members.difference(&named).copied());
            (members, told, farewell) = (named, BTreeSet::new(), Instant::now() + FAREWELL);
        }
        let all = &(&members | &told) | &leaving;
        if all != allowed {
            known.set(all.iter().copied());
            allowed = all;
        }
        now = tokio::select! {
            changed = cluster.changed() => changed,
            () = sleep_until(farewell), if !leaving.is_empty() => {
                leaving.clear();
                Some(cluster.now())
            }
            others = &mut asking => {
                let new: Vec<_> = others.difference(&members).collect();
                if !new.is_empty() {
                    tracing::info!(members = ?new, "accepting connections from members that are not yet in this node's log");
                    told = others;
                }
                asking = Box::pin(told_of_others(&replica, &known, &hosts));
                Some(cluster.now())
            }
        };
    }
}

/// Asks the members for their membership after a connection was refused. It pauses first, which limits the rate of
/// requests that unknown nodes can cause.
async fn told_of_others(replica: &Replica, known: &KnownNodes, hosts: &[Peer]) -> BTreeSet<NodeId> {
    tokio::time::sleep(PAUSE).await;
    known.turned_away().await;
    let mut asked: Vec<_> = replica.status().members.into_iter().map(|member| member.peer).collect();
    if asked.iter().all(|peer| peer.node != replica.node()) {
        asked.extend_from_slice(hosts);
    }
    replica.members_known_to(asked).await
}

/// Logs on the leader when a member does not answer any more and when it does again, until the replica stops.
pub(super) async fn report_silence(replica: Replica) {
    tokio::select! {
        () = replica.stopped() => {}
        () = report_forever(&replica) => {}
    }
}

async fn report_forever(replica: &Replica) {
    let mut silent = BTreeSet::new();
    loop {
        let followers = replica.statistics().followers;
        let is_silent = |last: Option<Duration>| last.is_none_or(|last| last > SILENT);
        let now: BTreeSet<_> =
            followers.iter().filter(|follower| is_silent(follower.last_contact)).map(|f| f.node).collect();
        for node in now.difference(&silent) {
            tracing::warn!(member = %node, "a member is not responding");
        }
        for follower in followers.iter().filter(|f| silent.contains(&f.node) && !now.contains(&f.node)) {
            tracing::info!(member = %follower.node, "a member is responding again");
        }
        silent = now;
        tokio::time::sleep(PAUSE).await;
    }
}

/// Presents the ticket until this node is a member. Any member forwards it to the leader.
pub(super) async fn join(
    mut status: StatusWatch,
    me: Peer,
    ticket: Ticket,
    client: Option<Client>,
) -> Result<(), String> {
    let node = me.node;
    let member = status.until(move |status| status.members.iter().any(|member| member.peer.node == node));
    tokio::select! {
        _ = member => Ok(()),
        asked = ask(&me, &ticket, client) => asked,
    }
}

async fn ask(me: &Peer, ticket: &Ticket, client: Option<Client>) -> Result<(), String> {
    let endpoints: Vec<_> = ticket.peers.iter().map(|peer| format!("http://{}", peer.http_address)).collect();
    let text = ticket.encode().map_err(|error| error.to_string())?;
    let client = client.map_or_else(|| Client::new(endpoints), Ok).map_err(|error| error.to_string())?;
    let Peer { node, peer_address, http_address } = me.clone();
    let peer = wire::Peer { node: node.to_string(), peer_address, http_address };
    loop {
        match client.join(&text, &peer).await {
            Ok(()) => {
                tracing::info!("joined the cluster as a learner");
                return Ok(());
            }
            Err(error) if error.is_tls_failure() => return Err(format!("cannot join: {error}")),
            Err(error @ (ClientError::Unavailable { .. } | ClientError::Unknown { .. })) => {
                tracing::warn!(%error, "cannot join yet; retrying");
            }
            Err(error) => return Err(format!("the cluster refused the join request: {error}")),
        }
        tokio::time::sleep(PAUSE).await;
    }
}
