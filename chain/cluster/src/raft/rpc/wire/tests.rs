//! The bytes that released nodes send and expect. They never change.

use tensor_chain::encoding::Encode;
use tensor_chain::replicated::{LogEntry, ReplicatedEntry};

use super::*;
use crate::raft::rpc::messages::{ChunkBytes, Request, Response, decode, encode};
use crate::raft::snapshot::files::Part;

const NODE: RaftNode = RaftNode([7; 32]);
const N: &[u8] = &NODE.0;

fn vote() -> Vote {
    Vote { leader_id: RaftLeaderId::new(300, NODE), committed: true }
}

fn vote_bytes() -> Vec<u8> {
    [&[0xac, 2, 1], N, &[1]].concat()
}

fn id(index: u64) -> LogId {
    log_id(LogPosition { term: 3, index })
}

#[track_caller]
fn assert_pinned<M: Serialize + DeserializeOwned>(message: M, parts: &[&[u8]]) {
    let bytes = parts.concat();
    assert_eq!(encode(&message).unwrap(), bytes);
    assert_eq!(encode(&decode::<M>(&bytes).unwrap()).unwrap(), bytes);
}

#[test]
fn requests_keep_their_bytes() {
    let v = &vote_bytes()[..];
    let command = Command::new(ReplicatedEntry::Session);
    let session = LogEntry::from(ReplicatedEntry::Session).to_bytes();
    let session = &[&[u8::try_from(session.len()).unwrap()], &session[..]].concat();
    let nodes = BTreeMap::from([(NODE, Addresses { peer: "p".to_owned(), http: "h".to_owned() })]);
    let membership = openraft::Membership::new(vec![[NODE].into()], nodes).unwrap();
    let payloads = [Payload::Blank, Payload::Normal(command.clone()), Payload::Membership(membership)];
    let entries = (5..).zip(payloads).map(|(index, payload)| Entry { log_id: id(index), payload }).collect();
    assert_pinned(
        Request::Append(AppendEntriesRequest {
            vote: vote(),
            prev_log_id: Some(id(4)),
            entries,
            leader_commit: Some(id(2)),
        }),
        &[
            &[0],
            v,
            &[1, 3, 4, 3, 3, 5, 0, 3, 6, 1],
            session,
            &[3, 7, 2, 1, 1],
            N,
            &[1],
            N,
            b"\x01p\x01h",
            &[1, 3, 2],
        ],
    );
    let transferring =
        VoteRequest { leadership_transfer_from: Some(vote()), ..VoteRequest::new(vote(), Some(id(4))) };
    assert_pinned(Request::Vote(transferring), &[&[1], v, &[1, 3, 4, 1]]);
    assert_pinned(Request::PreVote(VoteRequest::new(vote(), None)), &[&[2], v, &[0, 0]]);
    let transfer = TransferLeaderRequest::new(vote(), RaftNode([9; 32]), Some(id(4)));
    assert_pinned(Request::TransferLeader(transfer), &[&[3], v, &[9; 32], &[1, 3, 4]]);
    assert_pinned(Request::ReadIndex, &[&[4]]);
    assert_pinned(Request::Propose(command), &[&[5], session]);
    assert_pinned(Request::Offer { digest: [8; 32] }, &[&[6], &[8; 32]]);
    let chunk = Request::Chunk { part: Part::Blocks, offset: 9, bytes: ChunkBytes(vec![4, 5]) };
    assert_pinned(chunk, &[&[7, 1, 9, 2, 4, 5]]);
    assert_pinned(Request::Install { vote: vote() }, &[&[8], v]);
    assert_pinned(Request::HealthReport, &[&[9]]);
    assert_pinned(Request::Members, &[&[10]]);
}

#[test]
fn responses_keep_their_bytes() {
    use AppendResponse::{Conflict, HigherVote, PartialSuccess, Success};
    let v = &vote_bytes()[..];
    assert_pinned(Response::Append(Success), &[&[0, 0]]);
    assert_pinned(Response::Append(PartialSuccess(Some(id(4)))), &[&[0, 1, 1, 3, 4]]);
    assert_pinned(Response::Append(Conflict), &[&[0, 2]]);
    assert_pinned(Response::Append(HigherVote(vote())), &[&[0, 3], v]);
    assert_pinned(Response::Streamed(Ok(Some(id(4)))), &[&[1, 0, 1, 3, 4]]);
    assert_pinned(Response::Streamed(Err(StreamAppendError::Conflict(id(4)))), &[&[1, 1, 0, 3, 4]]);
    assert_pinned(Response::Streamed(Err(StreamAppendError::HigherVote(vote()))), &[&[1, 1, 1], v]);
    assert_pinned(Response::Vote(VoteResponse::new(vote(), Some(id(4)), false)), &[&[2], v, &[0, 1, 3, 4]]);
    assert_pinned(Response::TransferLeader(Ok(())), &[&[3, 0]]);
    let actual = Vote { committed: false, ..vote() };
    let changed = TransferLeaderError::VoteChanged { expected: vote(), actual };
    assert_pinned(Response::TransferLeader(Err(changed)), &[&[3, 1, 0], v, &[0xac, 2, 1], N, &[0]]);
    let behind = TransferLeaderError::LogNotFlushed { expected: Some(id(4)), actual: None };
    assert_pinned(Response::TransferLeader(Err(behind)), &[&[3, 1, 1, 1, 3, 4, 0]]);
    assert_pinned(Response::ReadIndex(Some(9)), &[&[4, 1, 9]]);
    assert_pinned(Response::Proposed(true), &[&[5, 1]]);
    assert_pinned(Response::Chunk, &[&[7]]);
    assert_pinned(Response::Install { vote: vote() }, &[&[8], v]);
    assert_pinned(Response::Members { since: Some(9), members: vec![NODE] }, &[&[10, 1, 9, 1], N]);
}

#[test]
fn a_vote_for_nobody_is_refused() {
    assert!(decode::<Request>(&[8, 1, 0, 1]).is_none());
}
