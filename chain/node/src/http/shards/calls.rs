//! Reads that run on a node that hosts a shard.
//!
//! A message is a line of JSON, followed by raw bytes such as a value or a body. The node that received the client's
//! request has authorised it. No question changes anything, so each may be repeated.

use std::time::Duration;

use axum::body::{Body, to_bytes};
use axum::http::Request;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tensor_chain::Height;
use tensor_chain::contract::CONTRACT_KEY;
use tensor_client::wire::{self, Problem};
use tensor_shards::groups::{MAX_REQUEST_BYTES, MAX_RESPONSE_BYTES, Topic};
use tensor_shards::map::ShardId;
use tower_service::Service as _;

use super::dispatch::Scope;
use super::hosted::Host;
use crate::at::At;
use crate::http::admission::{Lane, places_for_body, places_for_search};
use crate::http::body::receive;
use crate::http::ledger::keys::{self, KeyQuery, KeyRange};
use crate::http::ledger::search::{self, ShardSearch};
use crate::http::ledger::{Row, rows_here};
use crate::http::refusal::Refusal;
use crate::http::request::{Consistency, Segment};
use crate::http::service::{ReadPoint, Service};
use crate::http::sql::ShardCall;
use crate::http::{codebook, forward, watch};
use crate::upstream::Sharding;

/// Timeout of a question that reads little.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout of one that may read the whole chain.
const SCAN_TIMEOUT: Duration = Duration::from_secs(600);

/// What a node asks a shard.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(in crate::http) enum Question {
    Key(KeyQuery),
    List {
        range: KeyRange,
        #[serde(with = "at")]
        at: Option<At>,
        consistency: Consistency,
    },
    Search(ShardSearch),
    /// Vectors, for the exact merge of searches.
    Rows {
        rows: Vec<Row>,
        at: u64,
    },
    /// The latest height.
    Tip,
    /// The block at a height, if it arrives soon.
    NextBlock(u64),
    Train(wire::TrainQuery),
    Http(Relayed),
    Sql(ShardCall),
}

/// A request to a route whose handler knows only one chain.
#[derive(Debug, Serialize, Deserialize)]
pub(in crate::http) struct Relayed {
    route: String,
    method: String,
    target: String,
    segment: Segment,
    content_type: Option<String>,
    /// The key whose lock the request waits for.
    waits_for: Option<String>,
}

/// The status and the headers of a response.
type Head = (u16, Vec<(String, String)>);

/// [`At`] between nodes: whether it is a time, and its number.
pub(in crate::http) mod at {
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    use crate::at::At;

    pub(in crate::http) fn serialize<S: Serializer>(at: &Option<At>, to: S) -> Result<S::Ok, S::Error> {
        at.map(At::parts).serialize(to)
    }

    pub(in crate::http) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Option<At>, D::Error> {
        let at = |(is_time, number)| if is_time { At::Time(number) } else { At::Height(number) };
        Ok(Option::deserialize(from)?.map(at))
    }
}

fn encode(head: &impl Serialize, bytes: &[u8]) -> Result<Bytes, Refusal> {
    let mut message = serde_json::to_vec(head).map_err(failed)?;
    message.push(b'\n');
    message.extend_from_slice(bytes);
    Ok(message.into())
}

fn decode<T: DeserializeOwned>(message: &Bytes) -> Result<(T, Bytes), Refusal> {
    let end = message.iter().position(|&byte| byte == b'\n').ok_or_else(|| failed("it is incomplete"))?;
    Ok((serde_json::from_slice(&message[..end]).map_err(failed)?, message.slice(end + 1..)))
}

fn failed(error: impl std::fmt::Display) -> Refusal {
    Problem::NodeFailed { reason: format!("invalid message between nodes: {error}") }.into()
}

/// Asks a replica of a shard, on this node or another.
pub(in crate::http) async fn ask<T: DeserializeOwned>(
    sharding: &Sharding,
    shard: ShardId,
    question: &Question,
) -> Result<T, Refusal> {
    Ok(ask_with_bytes(sharding, shard, question, &[]).await?.0)
}

/// Like [`ask`], with raw bytes beside the question and the answer.
pub(in crate::http) async fn ask_with_bytes<T: DeserializeOwned>(
    sharding: &Sharding,
    shard: ShardId,
    question: &Question,
    bytes: &[u8],
) -> Result<(T, Bytes), Refusal> {
    let scans = match question {
        Question::Http(relayed) => relayed.waits_for.is_none(),
        Question::Sql(call) => call.is_scan(),
        other => matches!(other, Question::Search(_) | Question::Train(_)),
    };
    let timeout = if scans { SCAN_TIMEOUT } else { TIMEOUT };
    let response = sharding.shards.call(shard, Topic::Http, encode(question, bytes)?, timeout).await?;
    let (answer, bytes) = decode::<Result<T, Refusal>>(&response)?;
    Ok((answer?, bytes))
}

/// Has a replica of the shard serve a request.
pub(super) async fn relay(
    (service, sharding): (&Service, &Sharding),
    shard: ShardId,
    route: &str,
    request: Request<Body>,
    is_stale: bool,
) -> Result<Response, Refusal> {
    let segment: Segment = request.extensions().get().cloned().unwrap_or_default();
    let waits_for = match Scope::of(route, request.method()) {
        Some(Scope::OnKeyShard) => segment.text(),
        _ => (route == "/v1/contract").then_some(CONTRACT_KEY),
    };
    let question = Question::Http(Relayed {
        route: route.to_owned(),
        method: request.method().to_string(),
        target: request.uri().path_and_query().map_or("/", |target| target.as_str()).to_owned(),
        content_type: request
            .headers()
            .get(CONTENT_TYPE)
            .and_then(|value| value.to_str().ok())
            .map(str::to_owned),
        waits_for: waits_for.filter(|_| !is_stale).map(str::to_owned),
        segment,
    });
    let body = receive(request, service, MAX_REQUEST_BYTES).await?;
    let ((status, headers), body) = ask_with_bytes::<Head>(sharding, shard, &question, &body).await?;
    let head = Response::builder().status(status);
    let head = headers.into_iter().fold(head, |head, (name, value)| head.header(name, value));
    head.body(Body::from(body)).map_err(failed)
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
        Question::List { .. } | Question::Rows { .. } => 1,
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
        Question::Tip => reply(service.read_point(Consistency::Linearizable).await?, &[]),
        Question::NextBlock(height) => reply(watch::next_block_here(service, Height(height)).await?, &[]),
        Question::Train(query) => reply(codebook::train_here(service, &query).await?, &[]),
        Question::Http(request) => serve(host, request, bytes).await,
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

async fn serve(host: &Host<'_>, relayed: Relayed, body: Bytes) -> Result<Bytes, Refusal> {
    let Relayed { route, method, target, segment, content_type, waits_for } = relayed;
    let head = Request::builder().method(method.as_str()).uri(target).extension(segment);
    let head = content_type.into_iter().fold(head, |head, value| head.header(CONTENT_TYPE, value));
    let request = head.body(Body::from(body)).map_err(failed)?;
    // Being a member gives no right to write.
    let only_reads = Scope::of(&route, request.method()).is_some_and(Scope::runs_on_replica);
    let mut handler = host.handler(&route).filter(|_| only_reads).ok_or(Problem::NoSuchRoute)?;
    if let Some(key) = waits_for {
        unlocked(host, &key).await?;
    }
    let (head, body) = handler.call(request).await.into_response().into_parts();
    let body = to_bytes(body, MAX_RESPONSE_BYTES).await.map_err(failed)?;
    reply((head.status.as_u16(), forward::pairs(&head.headers)), &body)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_keeps_its_bytes_and_a_cut_one_is_an_error() {
        let range = KeyRange { prefix: "a\nb".to_owned(), after: None, limit: 3 };
        let question = Question::List { range, at: Some(At::Time(7)), consistency: Consistency::Stale };
        let message = encode(&question, b"\n\xff").unwrap();
        let (decoded, bytes) = decode::<Question>(&message).unwrap();
        assert_eq!((format!("{decoded:?}"), &bytes[..]), (format!("{question:?}"), &b"\n\xff"[..]));
        for len in 0..message.len() - bytes.len() {
            assert!(decode::<Question>(&message.slice(..len)).is_err(), "{len}");
        }
    }
}
