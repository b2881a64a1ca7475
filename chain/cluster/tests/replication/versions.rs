//! The cluster version and the tokens, with members that answer as release 0.1.0 does.

use std::assert_matches;
use std::future::ready;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use tensor_chain::NodeId;
use tensor_chain::replicated::{AccessRole, TokenChange, TokenRecord};
use tensor_cluster::api::SubmitError;
use tensor_cluster::link::PeerService;
use tensor_cluster::{NODE_VERSION, TokenError};

use crate::common::{Cluster, DEADLINE, put, until_async};

/// Serves Raft and refuses the multiplexer's frames.
struct Released(Arc<dyn PeerService>);

impl PeerService for Released {
    fn call(&self, from: NodeId, request: Bytes) -> BoxFuture<'static, Option<Bytes>> {
        match request.first() {
            Some(0x7f) => Box::pin(ready(None)),
            _ => self.0.call(from, request),
        }
    }

    fn stream(&self, from: NodeId, requests: BoxStream<'static, Bytes>) -> BoxStream<'static, Bytes> {
        self.0.stream(from, requests)
    }
}

async fn add_released(cluster: &mut Cluster) -> usize {
    let old = cluster.add().await;
    cluster.network.attach(cluster.id(old), Arc::new(Released(cluster.node(old).service())));
    old
}

fn create(name: &str) -> TokenChange {
    TokenChange::Create(TokenRecord::new(name, AccessRole::Read, &format!("secret of {name}"), 0))
}

#[tokio::test(flavor = "multi_thread")]
async fn the_version_rises_when_the_last_member_is_upgraded() {
    let mut cluster = Cluster::empty();
    cluster.add().await;
    let old = add_released(&mut cluster).await;
    let leader = cluster.node(0).clone();
    leader.initialize(vec![cluster.peer(0), cluster.peer(old)]).await.unwrap();
    assert_eq!(cluster.leader().await, 0, "the other node knows no members until it has a leader");
    cluster.until(0, |status| status.tip_hash != tensor_chain::BlockHash::default()).await;

    let old_session = leader.open_session().await.unwrap();
    assert!(old_session < 100, "a log index: {old_session}");
    assert_eq!(leader.change_tokens(create("a")).await, Err(TokenError::ClusterTooOld));
    let report = leader.versions().await;
    assert!(report.cluster == 1 && report.members.contains(&(cluster.id(old), Some(1))), "{report:?}");

    // An old node may still join, and as a silent learner it holds the version back.
    let learner = add_released(&mut cluster).await;
    leader.add_learner(cluster.peer(learner)).await.unwrap();
    cluster.stop(learner).await;
    cluster.network.attach(cluster.id(old), cluster.node(old).service());
    assert_eq!(leader.change_tokens(create("a")).await, Err(TokenError::ClusterTooOld));

    cluster.start(learner).await;
    for node in cluster.running() {
        until_async("the version rises", async || cluster.node(node).cluster_version() == NODE_VERSION).await;
    }
    assert!(leader.open_session().await.unwrap() >= 1 << 52);
    cluster.put("a", "1", Some((old_session, 1))).await;
    let reused = leader.submit(put("b", "1", Some((old_session, 1)))).await.unwrap_err();
    assert_eq!(reused, SubmitError::SequenceReused);
    assert!(reused.to_string().contains("different request"), "{reused}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_is_too_old_is_neither_added_nor_promoted() {
    let mut cluster = Cluster::of(1).await;
    let leader = cluster.node(0).clone();
    assert_eq!(leader.cluster_version(), NODE_VERSION, "set before the genesis block");
    let old = add_released(&mut cluster).await;
    let refused = leader.admit(cluster.peer(old)).await.unwrap_err();
    assert!(refused.to_string().contains("supports only cluster version 1"), "{refused}");
    assert_eq!(leader.status().members.len(), 1);

    // Added while it was unreachable.
    cluster.isolate(old);
    leader.add_learner(cluster.peer(old)).await.unwrap();
    cluster.network.heal();
    until_async("the promotion is refused for the version", async || {
        leader.promote_by_force(cluster.id(old)).await.unwrap_err() == refused
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn tokens_reach_a_new_node_by_snapshot_and_their_revocation_by_the_log() {
    let mut cluster = Cluster::of(1).await;
    let leader = cluster.node(0).clone();
    assert!(!leader.tokens().required());
    leader.change_tokens(create("a")).await.unwrap();
    assert_eq!(leader.tokens().find("secret of a").map(|token| token.name.as_str()), Some("a"));
    let taken = TokenChange::Create(TokenRecord::new("a", AccessRole::Read, "another", 0));
    assert_eq!(leader.change_tokens(taken).await, Err(TokenError::NameTaken));
    let applied = leader.read_barrier().await.unwrap();
    leader.export().await.unwrap();
    until_async("the log is purged", async || leader.statistics().purged >= Some(applied - 1)).await;

    let new = cluster.add().await;
    let follower = cluster.node(new);
    let mut changes = follower.token_changes();
    leader.add_learner(cluster.peer(new)).await.unwrap();
    tokio::time::timeout(DEADLINE, changes.changed()).await.unwrap().unwrap();
    assert_eq!((follower.tokens(), follower.cluster_version()), (leader.tokens(), NODE_VERSION));

    let revoke = || TokenChange::Revoke { name: "a".to_owned() };
    let refused = follower.change_tokens(revoke()).await;
    assert_matches!(refused, Err(TokenError::Submit(SubmitError::NotLeader { .. })));
    leader.change_tokens(revoke()).await.unwrap();
    tokio::time::timeout(DEADLINE, changes.changed()).await.unwrap().unwrap();
    assert!(follower.tokens().required() && follower.tokens().list().is_empty());
    assert_eq!(leader.change_tokens(revoke()).await, Err(TokenError::NoSuchToken));
}
