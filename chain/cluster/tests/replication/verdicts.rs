//! Merges and refusals in full through every member, and the cluster version that they need.

use std::assert_matches;
use std::future::ready;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::{self, BoxStream, StreamExt};
use tensor_chain::addition::Addition;
use tensor_chain::contract::{Contract, Rule, Shape, Subject};
use tensor_chain::verdict::Refusal;
use tensor_chain::{BlockHash, Changeset, Height, NodeId};
use tensor_cluster::api::{SessionRequest, SubmitError, Write};
use tensor_cluster::forward::Forwarder;
use tensor_cluster::link::PeerService;
use tensor_cluster::multiplexer::ServiceId;
use tensor_kernels::{DeltaVector, SparseVec};

use crate::common::{Cluster, put, until_async};

/// Reports a node version.
struct Reports(u32);

impl PeerService for Reports {
    fn call(&self, _: NodeId, _: Bytes) -> BoxFuture<'static, Option<Bytes>> {
        Box::pin(ready(Some(Bytes::copy_from_slice(&self.0.to_le_bytes()))))
    }

    fn stream(&self, _: NodeId, _: BoxStream<'static, Bytes>) -> BoxStream<'static, Bytes> {
        stream::empty().boxed()
    }
}

fn vector(dense: &[f32]) -> DeltaVector {
    DeltaVector::from_sparse(&SparseVec::from_dense(dense).unwrap()).unwrap()
}

fn add(begin: Option<Height>, dense: &[f32]) -> Write {
    Write { changeset: Changeset::addition(begin, Addition::new("v", vector(dense))).unwrap(), session: None }
}

/// The first contract of a chain: `v` has a norm of at most 5.
fn contract() -> Write {
    let mut contract = Contract::default();
    contract
        .insert(Rule::new("short", "v", Subject::Vector, Shape::MaxNorm { limit: 5.0 }).unwrap())
        .unwrap();
    Write { changeset: contract.to_changeset().unwrap(), session: None }
}

#[tokio::test(flavor = "multi_thread")]
async fn merges_and_refusals_arrive_whole_through_every_member() {
    let cluster = Cluster::of(3).await;
    let nodes = [0, 1, 2].map(|index| Forwarder::new(cluster.node(index).clone()));
    let follower = &nodes[(cluster.leader().await + 1) % 3];
    let begin = Some(follower.submit(contract()).await.unwrap().height);
    let client = follower.open_session().await.unwrap();
    let mut writes =
        vec![add(begin, &[3.0, 0.0]), add(begin, &[0.0, 4.0]), add(None, &[3.0, 4.0]), contract()];
    for (sequence, write) in (1..).zip(&mut writes) {
        write.session = Some(SessionRequest { client, sequence });
    }

    let results = follower.submit_many(writes.clone()).await;
    let [Ok(first), Ok(second), Err(SubmitError::Refused(Refusal::Contract(violation))), Err(stale)] =
        &results[..]
    else {
        panic!("{results:?}")
    };
    assert_eq!([first.merges[0].name(), second.merges[0].name()], ["applied", "orthogonal"]);
    assert_eq!((violation.rule.as_str(), violation.margin()), ("short", Some(5.0)));
    assert_matches!(stale, SubmitError::Refused(Refusal::ContractRecord(_)));
    for node in &nodes {
        assert_eq!(node.submit_many(writes.clone()).await, results, "a retry");
    }
    assert_eq!(follower.submit(writes[1].clone()).await, Ok(second.clone()));
    assert_eq!(follower.submit(writes[2].clone()).await, results[2]);
    cluster.assert_equal().await;
    assert_eq!(follower.replica().chain().get_embedding("v").unwrap(), Some(vector(&[3.0, 4.0])));
}

#[tokio::test(flavor = "multi_thread")]
async fn additions_and_contracts_are_neither_forwarded_nor_logged_until_every_member_has_version_3() {
    let mut cluster = Cluster::empty();
    let (leader, old) = (cluster.add().await, cluster.add().await);
    cluster.node(old).register(ServiceId::Version, Arc::new(Reports(2)));
    cluster.node(leader).initialize(vec![cluster.peer(leader), cluster.peer(old)]).await.unwrap();
    assert_eq!(cluster.leader().await, leader);
    cluster.until(old, |status| status.tip_hash != BlockHash::default()).await;
    let nodes = [leader, old].map(|index| Forwarder::new(cluster.node(index).clone()));
    let too_old = Err(SubmitError::Refused(Refusal::ClusterTooOld { needed: 3, cluster: 2 }));

    let last_log = cluster.node(leader).status().last_log;
    assert_eq!(cluster.node(leader).submit(add(None, &[1.0])).await, too_old);
    assert_eq!(cluster.node(leader).status().last_log, last_log);

    // The other writes of a request still go.
    let writes = vec![put("a", "1", None), add(None, &[1.0]), contract(), put("b", "1", None)];
    let direct = cluster.node(leader).submit_many(writes.clone()).await;
    for results in [direct, nodes[1].submit_many(writes).await] {
        assert!(results[0].is_ok() && results[3].is_ok(), "{results:?}");
        assert_eq!([&results[1], &results[2]], [&too_old; 2]);
    }
    assert_eq!(nodes[1].statistics().writes, 2);

    cluster.node(old).register(ServiceId::Version, Arc::new(Reports(3)));
    until_async("the version rises", async || cluster.node(leader).cluster_version() >= 3).await;
    nodes[1].submit(add(None, &[1.0])).await.unwrap();
    nodes[1].submit(contract()).await.unwrap();
}
