//! Tests of what a follower accepts and acknowledges: commit indices, snapshots, and votes after log reversion.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{self, StreamExt};
use openraft::raft::{AppendEntriesRequest, StreamAppendError, VoteRequest};
use tempfile::TempDir;
use tensor_chain::replicated::LogPosition;
use tensor_chain::{BlockHash, ChainConfig, NodeId};
use tokio::time::timeout;

use crate::api::Peer;
use crate::memory_link::MemoryNetwork;
use crate::raft::config::{ReplicaConfig, Timing};
use crate::raft::replica::Replica;
use crate::raft::rpc::messages::{ChunkBytes, Request, Response, decode, encode};
use crate::raft::snapshot::files::{Part, SnapshotFiles};
use crate::raft::types::{Entry, LogId, Payload, RaftNode, Vote, log_id};

const LEADER: NodeId = NodeId([1; 32]);
/// How long a response that must not come is waited for.
const SILENCE: Duration = Duration::from_millis(400);

/// A replica outside any cluster. The test speaks for its leader.
async fn replica() -> (Replica, TempDir) {
    let dir = tempfile::tempdir().unwrap();
    let link = Arc::new(MemoryNetwork::default().link(NodeId::default()));
    (Replica::start(ReplicaConfig::new(dir.path(), ChainConfig::default()), link).await.unwrap(), dir)
}

fn id(term: u64, index: u64) -> LogId {
    log_id(LogPosition { term, index })
}

fn vote(term: u64) -> Vote {
    Vote::new_committed(term, LEADER.into())
}

async fn call(to: &Replica, request: Request) -> Option<Response> {
    decode(&to.service().call(LEADER, encode(&request).unwrap()).await?)
}

/// Sends blank entries on a stream of their own.
async fn append(
    to: &Replica,
    term: u64,
    prev_log_id: Option<LogId>,
    entries: &[LogId],
    leader_commit: Option<LogId>,
) -> Option<Response> {
    let entries = entries.iter().map(|&log_id| Entry { log_id, payload: Payload::Blank }).collect();
    let request = AppendEntriesRequest { vote: vote(term), prev_log_id, entries, leader_commit };
    let frame = encode(&Request::Append(request)).unwrap();
    decode(&to.service().stream(LEADER, stream::iter([frame]).boxed()).next().await?)
}

fn is_accepted(response: Option<Response>) -> bool {
    matches!(response, Some(Response::Streamed(Ok(_))))
}

fn is_conflict(response: Option<Response>) -> bool {
    matches!(response, Some(Response::Streamed(Err(StreamAppendError::Conflict(_)))))
}

#[tokio::test]
async fn a_commit_of_a_later_term_commits_nothing() {
    let (follower, _dir) = replica().await;
    assert!(is_accepted(append(&follower, 1, None, &[id(1, 0), id(1, 1)], None).await));
    // The leader of term 2 may have replaced entry 1.
    assert!(append(&follower, 1, Some(id(1, 1)), &[], Some(id(2, 1))).await.is_none());
    let committed = follower.raft().with_raft_state(|state| state.local_committed().copied());
    assert_eq!(committed.await.unwrap(), None);
    assert!(is_accepted(append(&follower, 1, Some(id(1, 1)), &[], Some(id(1, 1))).await));
    follower.shutdown().await.unwrap();
}

async fn send_snapshot(from: &Replica, to: &Replica, files: &SnapshotFiles) {
    let Some(Response::Offer(held)) = call(to, Request::Offer { digest: files.digest().unwrap() }).await
    else {
        panic!("the offer was refused")
    };
    for (part, offset) in [(Part::State, held.state), (Part::Blocks, held.blocks)] {
        let bytes = ChunkBytes(files.chunk(&from.inner.chain, part, offset).unwrap());
        assert!(call(to, Request::Chunk { part, offset, bytes }).await.is_some());
    }
}

#[tokio::test]
async fn a_snapshot_is_acknowledged_only_when_its_state_is_there() {
    let (source, _dir) = replica().await;
    let me = Peer { node: source.node(), peer_address: "a:1".to_owned(), http_address: "a:2".to_owned() };
    source.initialize(vec![me]).await.unwrap();
    source.watch().until(|status| status.tip_hash != BlockHash::default()).await.unwrap();
    source.export().await.unwrap();
    let snapshot = source.raft().get_snapshot().await.unwrap().unwrap();
    let (last, term) = (snapshot.meta.last_log_id.unwrap(), source.status().term);

    // openraft skips a snapshot that is not above the commit index. Either an earlier copy of the snapshot or
    // entries can have raised that index.
    for repeated in [true, false] {
        let (follower, _dir) = replica().await;
        let (resume, paused) = tokio::sync::oneshot::channel::<()>();
        let pause = follower.raft().external_state_machine_request(move |_| {
            Box::pin(async move { paused.await.unwrap_or_default() })
        });
        pause.await.unwrap();
        if repeated {
            send_snapshot(&source, &follower, &snapshot.snapshot).await;
            let first = call(&follower, Request::Install { vote: vote(term) });
            assert!(timeout(SILENCE, first).await.is_err());
        } else {
            let entries: Vec<_> = (0..=last.index()).map(|index| id(term, index)).collect();
            assert!(is_accepted(append(&follower, term, None, &entries, Some(last)).await));
        }
        send_snapshot(&source, &follower, &snapshot.snapshot).await;
        let mut install = pin!(call(&follower, Request::Install { vote: vote(term) }));
        assert!(timeout(SILENCE, &mut install).await.is_err(), "repeated: {repeated}");
        resume.send(()).unwrap();
        assert!(matches!(install.await, Some(Response::Install { .. })), "repeated: {repeated}");
        follower.shutdown().await.unwrap();
    }
    source.shutdown().await.unwrap();
}

#[tokio::test]
async fn a_node_that_lost_entries_neither_votes_nor_follows_an_unconfirmed_leader() {
    let (follower, _dir) = replica().await;
    let considers = async |last| {
        let request = VoteRequest::new(Vote::new(2, LEADER.into()), Some(last));
        call(&follower, Request::PreVote(request)).await.is_some()
    };
    assert!(is_accepted(append(&follower, 1, None, &[id(1, 0)], None).await));
    // A new leader's search for the end of the log is no reversion.
    assert!(is_conflict(append(&follower, 1, Some(id(1, 2)), &[id(1, 3)], None).await));
    assert!(!follower.diagnosis().log_reverted && considers(id(1, 1)).await);

    assert!(is_conflict(append(&follower, 1, Some(id(1, 2)), &[], None).await));
    assert!(follower.diagnosis().log_reverted);
    assert!(!considers(id(1, 2)).await, "it may have lost later entries too");
    assert!(append(&follower, 1, Some(id(1, 0)), &[id(1, 1), id(1, 2)], None).await.is_none());
    follower.shutdown().await.unwrap();
}

#[tokio::test]
async fn a_transfer_overrides_only_the_lease_of_the_leader_that_handed_over() {
    const CANDIDATE: NodeId = NodeId([2; 32]);
    // The lease has to outlast the test.
    let timing = Timing { election_min_ms: 60_000, election_max_ms: 120_000, ..Timing::default() };
    let dir = tempfile::tempdir().unwrap();
    let config = ReplicaConfig { timing, ..ReplicaConfig::new(dir.path(), ChainConfig::default()) };
    let follower =
        Replica::start(config, Arc::new(MemoryNetwork::default().link(NodeId::default()))).await.unwrap();
    assert!(is_accepted(append(&follower, 3, None, &[id(3, 0)], None).await));
    follower.watch().until(|status| status.term == 3).await.unwrap();

    let grants = async |term, leadership_transfer_from| {
        let request = VoteRequest {
            vote: Vote::new(term, CANDIDATE.into()),
            last_log_id: Some(id(3, 0)),
            leadership_transfer_from,
        };
        let frame =
            follower.service().call(CANDIDATE, encode(&Request::Vote(request)).unwrap()).await.unwrap();
        matches!(decode(&frame), Some(Response::Vote(response)) if response.vote_granted)
    };
    assert!(!grants(4, None).await);
    assert!(!grants(5, Some(vote(4))).await);
    assert!(grants(4, Some(vote(3))).await);
    follower.shutdown().await.unwrap();
}

#[tokio::test]
async fn only_a_current_leader_can_contradict_a_committed_entry() {
    let (follower, _dir) = replica().await;
    assert!(is_accepted(append(&follower, 3, None, &[id(1, 0), id(1, 1)], Some(id(3, 2))).await));
    follower.watch().until(|status| status.applied == Some(1)).await.unwrap();

    assert!(!is_accepted(append(&follower, 2, Some(id(1, 0)), &[id(2, 1)], None).await));
    assert_eq!(follower.diagnosis().diverged, None);

    assert!(append(&follower, 4, Some(id(1, 0)), &[id(4, 1)], None).await.is_none());
    assert!(follower.diagnosis().diverged.unwrap().contains("committed entry 1 of term 1"));
    follower.shutdown().await.unwrap();
}

#[tokio::test]
async fn a_returning_replica_starts_no_election_until_it_has_caught_up() {
    let (root, dir) = replica().await;
    let start = async || {
        let timing = Timing { election_min_ms: 50, election_max_ms: 100, heartbeat_ms: 10 };
        let config =
            ReplicaConfig { timing, ..ReplicaConfig::new(dir.path().join("shard"), ChainConfig::default()) };
        root.start_shard(config, Arc::new(MemoryNetwork::default().link(root.node())), 2).await.unwrap()
    };
    let leads_within = async |replica: &Replica, time| {
        timeout(time, replica.watch().until(|status| status.leads())).await.is_ok()
    };

    // The start of the log, from when this node was the only voter.
    let (shard, me) = (start().await, RaftNode::from(root.node()));
    let alone = openraft::Membership::new_with_defaults(vec![[me].into()], [me]);
    let entries = vec![Entry { log_id: id(1, 0), payload: Payload::Membership(alone) }];
    let request =
        AppendEntriesRequest { vote: vote(2), prev_log_id: None, entries, leader_commit: Some(id(2, 9)) };
    assert!(call(&shard, Request::Append(request)).await.is_some());
    assert!(shard.members().await.unwrap()[0].voter);
    assert!(!leads_within(&shard, SILENCE).await);
    shard.shutdown().await.unwrap();
    drop(shard);

    let shard = start().await;
    assert!(!leads_within(&shard, SILENCE).await, "after a restart");
    assert!(is_accepted(append(&shard, 2, Some(id(1, 0)), &[id(2, 1)], Some(id(2, 1))).await));
    assert!(leads_within(&shard, Duration::from_secs(60)).await);
    shard.shutdown().await.unwrap();
}
