//! Writes through followers and learners.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use bytes::Bytes;
use futures_util::future::{BoxFuture, join_all};
use futures_util::stream::BoxStream;
use tensor_chain::replicated::{AccessRole, TokenChange, TokenRecord};
use tensor_chain::{Changeset, NodeId, Operation, Rejection};
use tensor_cluster::api::{SubmitError, Write};
use tensor_cluster::forward::{Caller, Denied, Forwarder, LEADER_WAIT};
use tensor_cluster::link::PeerService;
use tensor_cluster::multiplexer::ServiceId;

use crate::common::{Cluster, put, until_async};

fn forwarders(cluster: &Cluster) -> Vec<Forwarder> {
    cluster.running().into_iter().map(|index| Forwarder::new(cluster.node(index).clone())).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn followers_and_learners_take_writes_in_batches_and_in_order() {
    let mut cluster = Cluster::of(3).await;
    let (leader, learner) = (cluster.leader().await, cluster.add().await);
    cluster.node(leader).add_learner(cluster.peer(learner)).await.unwrap();
    cluster.until(learner, |status| status.leader.is_some()).await;
    let nodes = forwarders(&cluster);

    for (index, node) in nodes.iter().enumerate() {
        let (key, client) = (format!("key-{index}"), node.open_session().await.unwrap());
        let committed = node.submit(put(&key, "value", Some((client, 1)))).await.unwrap();
        assert!(node.replica().read_barrier().await.unwrap() >= committed.log_index);
        assert_eq!(cluster.get(index, &key), Some(b"value".to_vec()));
        assert_eq!(nodes[0].submit(put(&key, "value", Some((client, 1)))).await, Ok(committed));
    }
    let follower = &nodes[(leader + 1) % 3];
    let refused = follower.replica().submit(put("key", "value", None)).await;
    assert_eq!(refused, Err(SubmitError::NotLeader { leader: Some(cluster.peer(leader)) }));

    let before = follower.statistics();
    let outcomes = join_all((0..256).map(|n| follower.submit(put(&format!("many-{n}"), "v", None)))).await;
    assert!(outcomes.iter().all(Result::is_ok), "{outcomes:?}");
    let after = follower.statistics();
    assert_eq!(after.writes - before.writes, 256);
    assert!(after.calls - before.calls < 128, "{after:?}");

    // More than a frame holds, with a rejection in the middle.
    let large = |n: u8| char::from(b'a' + n).to_string().repeat(400 << 10);
    let mut writes: Vec<_> = (0..12).map(|n| put("large", &large(n), None)).collect();
    let update = Operation::Update { key: "absent".to_owned(), data: Vec::new() };
    writes[5] = Write { changeset: Changeset::single(update).unwrap(), session: None };
    let mut outcomes = follower.submit_many(writes).await;
    let absent = Rejection::KeyAbsent { key: "absent".to_owned() };
    assert_eq!(outcomes.remove(5), Err(SubmitError::Refused(absent.into())));
    assert!(outcomes.into_iter().map(|outcome| outcome.unwrap().height).is_sorted());
    assert!(cluster.get(leader, "large") == Some(large(11).into_bytes()));
    assert_eq!(follower.statistics().queued_bytes, 0);

    // A change of leader is hidden from the caller.
    follower.replica().read_barrier().await.unwrap();
    cluster.node(leader).transfer_leader(follower.replica().node()).await.unwrap();
    for n in 0..20 {
        nodes[learner].submit(put(&format!("during-{n}"), "v", None)).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_leader_checks_the_caller_of_a_write_wherever_it_arrives() {
    let mut cluster = Cluster::of(1).await;
    let learner = cluster.add().await;
    cluster.node(0).add_learner(cluster.peer(learner)).await.unwrap();
    cluster.until(learner, |status| status.leader.is_some()).await;
    let (nodes, holder) = (forwarders(&cluster), Caller::with_secret("secret"));
    // A forwarder does not look at its own node's tokens, so these are the responses of one that lags, too.
    let expect = async |caller: Caller, key: &str, is_accepted: bool| {
        for node in &nodes {
            let written = node.submit_for(caller, vec![put(key, "v", None)]).await;
            let session = node.open_session_for(caller).await;
            let expected = if is_accepted { Ok(true) } else { Err(Denied) };
            assert_eq!(written.map(|outcomes| outcomes[0].is_ok()), expected, "{key}");
            assert_eq!(session.map(|client| client.is_ok()), expected, "{key}");
        }
        assert_eq!(cluster.get(0, key).is_some(), is_accepted, "{key}");
    };
    expect(Caller::Anonymous, "open", true).await;

    let token = TokenRecord::new("app", AccessRole::Write, "secret", 0);
    cluster.node(0).change_tokens(TokenChange::Create(token)).await.unwrap();
    expect(Caller::Anonymous, "closed", false).await;
    expect(Caller::with_secret("another"), "wrong", false).await;
    expect(holder, "valid", true).await;

    cluster.node(0).change_tokens(TokenChange::Revoke { name: "app".to_owned() }).await.unwrap();
    expect(holder, "revoked", false).await;
    expect(Caller::Trusted, "trusted", true).await;
}

/// A leader's service that answers probes and fails on everything else, as after a panic.
struct Failing(AtomicUsize);

impl PeerService for Failing {
    fn call(&self, _: NodeId, request: Bytes) -> BoxFuture<'static, Option<Bytes>> {
        let is_probe = request[..] == [1, 0];
        self.0.fetch_add(usize::from(!is_probe), Ordering::Relaxed);
        Box::pin(async move { is_probe.then_some(request) })
    }

    fn stream(&self, _: NodeId, requests: BoxStream<'static, Bytes>) -> BoxStream<'static, Bytes> {
        requests
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn an_error_says_whether_the_write_may_have_been_applied() {
    let mut cluster = Cluster::of(1).await;
    let learner = cluster.add().await;
    cluster.node(0).add_learner(cluster.peer(learner)).await.unwrap();
    cluster.until(learner, |status| status.leader.is_some()).await;

    // A leader that refuses the probe is sent nothing. The wait for it has a forwarder of its own, whose outage would
    // fail later requests at once.
    let early = Forwarder::new(cluster.node(learner).clone());
    let no_leader = SubmitError::NotLeader { leader: None };
    assert_eq!(early.submit(put("early", "v", None)).await, Err(no_leader.clone()));
    assert_eq!(early.open_session().await, Err(no_leader));
    assert_eq!(early.statistics().calls, 0);

    let node = Forwarder::new(cluster.node(learner).clone());
    let failing = Arc::new(Failing(AtomicUsize::new(0)));
    cluster.node(0).register(ServiceId::Forward, failing.clone());
    assert_eq!(node.submit(put("failed", "v", None)).await, Err(SubmitError::Unknown));
    assert_eq!(failing.0.load(Ordering::Relaxed), 1, "it is not sent again");

    // The response is lost after the write was applied.
    let _leader = Forwarder::new(cluster.node(0).clone());
    let before = node.submit(put("before", "v", None)).await.unwrap();
    let held = cluster.network.hold(cluster.id(0), cluster.id(learner));
    let (outcome, ()) = tokio::join!(node.submit(put("lost", "v", None)), async {
        until_async("the write is applied", async || cluster.get(0, "lost").is_some()).await;
        cluster.isolate(learner);
        drop(held);
    });
    assert_eq!(outcome, Err(SubmitError::Unknown));
    assert_eq!(node.statistics().lost_calls, 2);

    // Writes that cannot be sent wait for a leader, as many as the queue holds.
    let (began, large) = (Instant::now(), put("unsent", &"x".repeat(500 << 10), None));
    let outcomes = join_all((0..140).map(|_| node.submit(large.clone()))).await;
    assert!(began.elapsed() >= LEADER_WAIT);
    assert_eq!(outcomes[0], Err(SubmitError::NotLeader { leader: None }));
    assert_eq!(outcomes[139], Err(SubmitError::Busy));
    assert_eq!(node.open_session().await, Err(SubmitError::NotLeader { leader: None }));
    assert!(!node.wait_for_leader(Instant::now().into()).await, "later requests fail at once");

    cluster.network.heal();
    let after = node.submit(put("after", "v", None)).await.unwrap();
    assert_eq!(after.height.0, before.height.0 + 2, "only the lost write is between them");
}
