//! How a shard's replica answers the [questions](crate::service::ledger::calls) of any node.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use serde::Serialize;
use tensor_chain::Height;
use tensor_client::at::At;
use tensor_client::wire::Problem;
use tensor_shards::groups::Shards;
use tensor_shards::map::ShardId;

use crate::service::lanes::{Lane, places_for_body, places_for_search};
use crate::service::ledger::blocks::next_block_here;
use crate::service::ledger::calls::{Head, Question, Relayed, decode, encode};
use crate::service::ledger::sql_calls::ShardCall;
use crate::service::ledger::{keys, rows_here, search, train_here};
use crate::service::refusal::Refusal;
use crate::service::{Consistency, ReadPoint, Service};

/// Serves a relayed request on a replica's service.
pub(crate) type ServeRelayed =
    dyn Fn(Arc<Service>, Relayed, Bytes) -> BoxFuture<'static, Result<(Head, Bytes), Refusal>> + Send + Sync;

/// The replica that answers a question.
pub(super) struct Host<'h> {
    pub(super) shards: Shards,
    pub(super) shard: ShardId,
    pub(super) service: Arc<Service>,
    pub(super) serve_relayed: &'h ServeRelayed,
}

/// Answers a question. `None` if this node cannot, and another one may.
pub(super) async fn answer(host: &Host<'_>, message: &Bytes) -> Option<Bytes> {
    match try_answer(host, message).await {
        Ok(answer) => Some(answer),
        Err(Refusal { problem: Problem::Stopping | Problem::NoLeader | Problem::NoQuorum, .. }) => None,
        Err(refusal) => encode(&Err::<(), _>(refusal), &[]).ok(),
    }
}

fn reply(answer: impl Serialize, bytes: &[u8]) -> Result<Bytes, Refusal> {
    encode(&Ok::<_, Refusal>(answer), bytes)
}

async fn try_answer(host: &Host<'_>, message: &Bytes) -> Result<Bytes, Refusal> {
    let (service, (question, bytes)) = (&host.service, decode(message)?);
    let places = match &question {
        Question::Search(search) => 1 + places_for_search(service, search.k),
        // Two scans with large bodies must leave room for others.
        Question::Http(_) => 1 + places_for_body(bytes.len()).min(5),
        Question::List { .. } | Question::Rows { .. } | Question::Documents { .. } => 1,
        _ => return answer_now(host, question, bytes).await,
    };
    service.lanes.run(Lane::Relayed, places, Box::pin(answer_now(host, question, bytes))).await?
}

async fn answer_now(host: &Host<'_>, question: Question, bytes: Bytes) -> Result<Bytes, Refusal> {
    let service = &host.service;
    match question {
        Question::Key(query) => {
            let point = match (query.at, query.consistency) {
                (None | Some(At::Time(_)), Consistency::Linearizable) => unlocked(host, &query.key).await?,
                (at, consistency) => reach(service, at, consistency).await?,
            };
            let read = keys::read_here(service, point, query).await?;
            reply(&read, &read.value)
        }
        Question::List { range, at, consistency } => {
            reply(keys::list_here(service, reach(service, at, consistency).await?, range, at).await?, &[])
        }
        Question::Search(search) => {
            let point = reach(service, search.at, search.consistency).await?;
            reply(search::search_here(service, (host.shard, point), search, &bytes).await?, &[])
        }
        Question::Rows { rows, at } => {
            reach(service, Some(At::Height(at)), Consistency::Linearizable).await?;
            reply((), &service.look_up(move |chain| Ok(rows_here(chain, &rows, Height(at)))).await??)
        }
        Question::Documents { read, at, consistency } => {
            reply(read.answer_here(service, reach(service, at, consistency).await?, at).await?, &[])
        }
        Question::Tip => reply(service.read_point(Consistency::Linearizable).await?, &[]),
        Question::NextBlock(height) => reply(next_block_here(service, Height(height)).await?, &[]),
        Question::Train(query) => reply(train_here(service, &query).await?, &[]),
        Question::Http(request) => {
            if let Some(key) = &request.waits_for {
                unlocked(host, key).await?;
            }
            let (head, body) = (host.serve_relayed)(Arc::clone(service), request, bytes).await?;
            reply(head, &body)
        }
        Question::Sql(call) => {
            match &call {
                ShardCall::History { key, .. } => unlocked(host, key).await?,
                ShardCall::Blocks { heights, .. } => {
                    reach(service, Some(At::Height(*heights.end())), Consistency::Linearizable).await?
                }
                _ => service.read_point(Consistency::Linearizable).await?,
            };
            reply(call.answer_here(service).await?, &[])
        }
    }
}

/// Waits until the replica can serve a read. A block that it already has needs no quorum, since blocks never change.
async fn reach(service: &Service, at: Option<At>, consistency: Consistency) -> Result<ReadPoint, Refusal> {
    let has_block = matches!(at, Some(At::Height(height)) if height <= service.upstream.chain().height().0);
    service.read_point(if has_block { Consistency::Stale } else { consistency }).await
}

/// Waits until the replica has every acknowledged write of a key, also of a transaction that another shard decided.
async fn unlocked(host: &Host<'_>, key: &str) -> Result<ReadPoint, Refusal> {
    let readable = host.shards.readable(host.shard, key).await?;
    Ok(ReadPoint { height: readable.height, applied: Some(readable.log_index) })
}
