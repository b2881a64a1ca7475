//! Reads that run on a node that hosts a shard.
//!
//! A message is a line of JSON, followed by raw bytes such as a value or a body. The node that received the client's
//! request has authorised it. All of these calls are read-only, so they can be retried.

use std::time::Duration;

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tensor_client::at::At;
use tensor_client::wire::{self, Problem};
use tensor_shards::groups::Topic;
use tensor_shards::map::ShardId;

use super::Row;
use super::documents::Read;
use super::keys::{KeyQuery, KeyRange};
use super::search::ShardSearch;
use super::sql_calls::ShardCall;
use crate::service::Consistency;
use crate::service::refusal::Refusal;
use crate::upstream::Sharding;

/// Timeout of a question that reads little.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout of one that may read the whole chain.
const SCAN_TIMEOUT: Duration = Duration::from_secs(600);

/// What a node asks a shard.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Question {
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
    Documents {
        read: Read,
        #[serde(with = "at")]
        at: Option<At>,
        consistency: Consistency,
    },
}

/// A request to a route whose handler knows only one chain.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Relayed {
    pub(crate) route: String,
    pub(crate) method: String,
    pub(crate) target: String,
    /// The part of the address that the route leaves open, decoded.
    pub(crate) segment: Vec<u8>,
    pub(crate) content_type: Option<String>,
    /// The key whose lock the request waits for.
    pub(crate) waits_for: Option<String>,
}

/// The status and the headers of a response.
pub(crate) type Head = (u16, Vec<(String, String)>);

/// [`At`] between nodes: whether it is a time, and its number.
pub(crate) mod at {
    use serde::{Deserialize, Deserializer, Serialize, Serializer};
    use tensor_client::at::At;

    pub(crate) fn serialize<S: Serializer>(at: &Option<At>, to: S) -> Result<S::Ok, S::Error> {
        at.map(At::parts).serialize(to)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Option<At>, D::Error> {
        let at = |(is_time, number)| if is_time { At::Time(number) } else { At::Height(number) };
        Ok(Option::deserialize(from)?.map(at))
    }
}

pub(crate) fn encode(head: &impl Serialize, bytes: &[u8]) -> Result<Bytes, Refusal> {
    let mut message = serde_json::to_vec(head).map_err(failed)?;
    message.push(b'\n');
    message.extend_from_slice(bytes);
    Ok(message.into())
}

pub(crate) fn decode<T: DeserializeOwned>(message: &Bytes) -> Result<(T, Bytes), Refusal> {
    let end = message.iter().position(|&byte| byte == b'\n').ok_or_else(|| failed("it is incomplete"))?;
    Ok((serde_json::from_slice(&message[..end]).map_err(failed)?, message.slice(end + 1..)))
}

pub(crate) fn failed(error: impl std::fmt::Display) -> Refusal {
    Problem::NodeFailed { reason: format!("invalid message between nodes: {error}") }.into()
}

/// Asks a replica of a shard, on this node or another.
pub(crate) async fn ask<T: DeserializeOwned>(
    sharding: &Sharding,
    shard: ShardId,
    question: &Question,
) -> Result<T, Refusal> {
    Ok(ask_with_bytes(sharding, shard, question, &[]).await?.0)
}

/// Like [`ask`], with raw bytes beside the question and the answer.
pub(crate) async fn ask_with_bytes<T: DeserializeOwned>(
    sharding: &Sharding,
    shard: ShardId,
    question: &Question,
    bytes: &[u8],
) -> Result<(T, Bytes), Refusal> {
    let scans = match question {
        Question::Http(relayed) => relayed.waits_for.is_none(),
        Question::Sql(call) => call.is_scan(),
        other => matches!(other, Question::Search(_) | Question::Train(_) | Question::Documents { .. }),
    };
    let timeout = if scans { SCAN_TIMEOUT } else { TIMEOUT };
    let response = sharding.shards.call(shard, Topic::Http, encode(question, bytes)?, timeout).await?;
    let (answer, bytes) = decode::<Result<T, Refusal>>(&response)?;
    Ok((answer?, bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_keeps_its_bytes_and_a_cut_one_is_an_error() {
        let range = KeyRange { prefix: "a\nb".to_owned(), after: None, limit: 3, skips_documents: false };
        let question = Question::List { range, at: Some(At::Time(7)), consistency: Consistency::Stale };
        let message = encode(&question, b"\n\xff").unwrap();
        let (decoded, bytes) = decode::<Question>(&message).unwrap();
        assert_eq!((format!("{decoded:?}"), &bytes[..]), (format!("{question:?}"), &b"\n\xff"[..]));
        for len in 0..message.len() - bytes.len() {
            assert!(decode::<Question>(&message.slice(..len)).is_err(), "{len}");
        }
    }
}
