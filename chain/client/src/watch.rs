//! Block subscriptions: a stream of server-sent events that resumes after a disconnect.

use std::sync::Arc;
use std::time::Duration;

use serde::Deserialize;
use tokio::time::{Instant, sleep, timeout};

use crate::connection::Body;
use crate::endpoint::{Endpoint, with_query};
use crate::error::{AttemptError, ClientError};
use crate::exchange::{Exchange, FIRST_PAUSE, LONGEST_PAUSE};
use crate::request::Request;
use crate::wire::{BlockSeen, Problem, ProblemBody, Refused};

/// Most bytes of one event: the keys of a block of 1 MiB, escaped.
const MAX_EVENT_BYTES: usize = 16 << 20;
/// How long a connection may say nothing. Nodes send a sign of life every 15 s.
const SILENCE: Duration = Duration::from_secs(45);

/// A stream of blocks, each once and in order.
#[derive(Debug)]
pub struct Watch {
    exchange: Arc<Exchange>,
    shard: Option<u16>,
    next: u64,
    /// Hash of the block before `next`, once one was returned.
    last_hash: Option<String>,
    stream: Option<Stream>,
    /// How long to wait when the present connection turns out to be of no use.
    pause: Duration,
    /// The node that said last that it cannot go on, and since when nodes have said nothing else.
    failing: Option<(Endpoint, Instant)>,
}

impl Watch {
    pub(crate) const fn new(exchange: Arc<Exchange>, from: u64, shard: Option<u16>) -> Self {
        Self { exchange, shard, next: from, last_hash: None, stream: None, pause: FIRST_PAUSE, failing: None }
    }

    /// Waits for the next block. Reconnects after a disconnect, and fails over if a node is unreachable or
    /// reports an error. Cancel-safe.
    ///
    /// # Errors
    /// Every node was unreachable or reported errors for the length of the client's deadline. Or the cluster
    /// does not have the block before the next, as after a restore: read the state again and start a new watch.
    pub async fn next(&mut self) -> Result<BlockSeen, ClientError> {
        loop {
            let stream = match &mut self.stream {
                Some(stream) => stream,
                None => {
                    // The last block is requested again, because a restored chain reuses heights.
                    let from = self.next - u64::from(self.last_hash.is_some());
                    let shard = self.shard.map(|shard| shard.to_string());
                    let target =
                        with_query("/v1/watch", &[("from", Some(from.to_string())), ("shard", shard)]);
                    let failed = self.failing.as_ref().map(|(endpoint, _)| endpoint);
                    let (endpoint, body) =
                        match self.exchange.open_stream(&Request::read(target), failed).await {
                            // Only the block that is requested again is gone.
                            Err(error)
                                if from < self.next
                                    && error.refused() == Some(Refused::Pruned { horizon: self.next }) =>
                            {
                                self.last_hash = None;
                                continue;
                            }
                            opened => opened?,
                        };
                    self.stream.insert(Stream {
                        endpoint,
                        opened: Instant::now(),
                        body,
                        events: Events::default(),
                    })
                }
            };
            let others_may = match stream.event().await {
                // A node may be behind the one before: it begins where it was asked to, all the same.
                Some(Event::Block(block))
                    if block.height == self.next || stream.events.skip_to(self.next, block.height) =>
                {
                    (self.next, self.pause) = (block.height.saturating_add(1), FIRST_PAUSE);
                    self.failing = None;
                    self.last_hash = Some(block.hash.clone());
                    return Ok(block);
                }
                Some(Event::Block(block)) if self.last_hash.is_some() && block.height == self.next - 1 => {
                    if self.last_hash.as_ref() == Some(&block.hash) {
                        continue;
                    }
                    let reason = format!("block {} has been replaced, as happens in a restore", block.height);
                    Err(Problem::InvalidRequest { what: "watch".to_owned(), reason }.into())
                }
                Some(Event::Problem(body)) => {
                    let (endpoint, served) = (stream.endpoint.clone(), stream.opened.elapsed());
                    // One that cannot go on says so sooner: it has gone on for long, though there was no block.
                    if served >= SILENCE {
                        self.failing = None;
                    }
                    self.cannot_go_on(endpoint, body)
                }
                _ => {
                    self.failing = None;
                    Ok(())
                }
            };
            self.stream = None;
            others_may?;
            sleep(self.pause).await;
            self.pause = (self.pause * 2).min(LONGEST_PAUSE);
        }
    }

    /// Remembers that a node cannot go on, or fails if nodes have said so for too long.
    fn cannot_go_on(&mut self, endpoint: Endpoint, body: ProblemBody) -> Result<(), ClientError> {
        let since = self.failing.take().map_or_else(Instant::now, |(_, since)| since);
        if since.elapsed() >= self.exchange.deadline() {
            let last = AttemptError::returned_by(&endpoint, body);
            return Err(ClientError::Unavailable { last });
        }
        self.failing = Some((endpoint, since));
        Ok(())
    }
}

/// An open connection.
#[derive(Debug)]
struct Stream {
    /// Of the node that answers.
    endpoint: Endpoint,
    opened: Instant,
    body: Body,
    events: Events,
}

/// What a node says: their data tell one from the other.
#[derive(Debug, Deserialize)]
#[serde(untagged)]
enum Event {
    Block(BlockSeen),
    /// It cannot read the block that comes next, and ends the stream.
    Problem(ProblemBody),
}

impl Stream {
    /// The next event; `None` where the connection is of no further use.
    async fn event(&mut self) -> Option<Event> {
        loop {
            if let Some(data) = self.events.pop() {
                return serde_json::from_str(&data).ok();
            }
            let goes_on = timeout(SILENCE, self.body.read(&mut self.events.bytes)).await.ok()?.ok()?;
            if !goes_on || self.events.bytes.len() > MAX_EVENT_BYTES {
                return None;
            }
        }
    }
}

/// Parses server-sent events. It keeps only their data, and skips keep-alive comments.
#[derive(Debug, Default)]
struct Events {
    bytes: Vec<u8>,
    /// How far there is no end of an event.
    searched: usize,
    /// The last id without data: a block that has nothing within the token's scope.
    skipped: Option<u64>,
}

impl Events {
    /// Whether the node has left out the blocks from `next` up to this height on purpose.
    fn skip_to(&self, next: u64, height: u64) -> bool {
        height > next && self.skipped == Some(height - 1)
    }

    /// The data of the next whole event that has any.
    fn pop(&mut self) -> Option<String> {
        loop {
            let start = self.searched.saturating_sub(1);
            self.searched = self.bytes.len();
            let found = self.bytes.get(start..)?.windows(2).position(|pair| pair == b"\n\n")?;
            let event: Vec<u8> = self.bytes.drain(..start + found + 2).collect();
            self.searched = 0;
            let event = String::from_utf8_lossy(&event);
            let data: Vec<_> = event.lines().filter_map(|line| line.strip_prefix("data:")).collect();
            if !data.is_empty() {
                return Some(data.join("\n").trim_start().to_owned());
            }
            self.skipped = event.strip_prefix("id:").and_then(|id| id.trim().parse().ok()).or(self.skipped);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_are_cut_wherever_the_bytes_are() {
        let text = ":\n\nid: 1\nevent: block\ndata: {\"a\": 1}\n\n:\n\ndata: {}\n\ndata: cut";
        for at in 0..text.len() {
            let mut events = Events::default();
            let mut found = Vec::new();
            for part in [&text[..at], &text[at..]] {
                events.bytes.extend_from_slice(part.as_bytes());
                found.extend(std::iter::from_fn(|| events.pop()));
            }
            assert_eq!(found, ["{\"a\": 1}", "{}"], "cut at {at}");
        }
    }
}
