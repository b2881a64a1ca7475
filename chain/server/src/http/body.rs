//! Reads request bodies, with a size limit, a timeout and a memory budget shared by all connections. Memory
//! is never allocated from a declared length.

use axum::body::Body;
use axum::extract::{FromRequest, Request};
use axum::http::header::{CONTENT_LENGTH, CONTENT_TYPE};
use http_body_util::BodyExt;
use serde::de::DeserializeOwned;
use tensor_chain::MAX_VALUE_BYTES;
use tensor_client::wire::Problem;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::timeout;

use super::api::Api;
use super::metered;
use crate::service::access::is_writer;
use crate::service::refusal::{Refusal, invalid};

/// Most bytes of a JSON body. The operations of a batch encode to at most 1 MiB; hexadecimal doubles that, and a
/// vector of the largest dimension takes less than another.
const MAX_JSON_BYTES: usize = 4 << 20;

/// Bodies up to this size bypass the budget, since the connection limit bounds their total.
const SMALL_BYTES: usize = 16 << 10;

/// A value as it is.
#[derive(Debug)]
pub(super) struct Raw(pub(super) Vec<u8>);

impl FromRequest<Api> for Raw {
    type Rejection = Refusal;

    async fn from_request(request: Request, api: &Api) -> Result<Self, Refusal> {
        receive(request, api, MAX_VALUE_BYTES).await.map(Self)
    }
}

/// A value in JSON, of at most `LIMIT` bytes.
#[derive(Debug)]
pub(super) struct Json<T, const LIMIT: usize = MAX_JSON_BYTES>(pub(super) T);

impl<T: DeserializeOwned, const LIMIT: usize> FromRequest<Api> for Json<T, LIMIT> {
    type Rejection = Refusal;

    async fn from_request(request: Request, api: &Api) -> Result<Self, Refusal> {
        // A browser sends other types across origins without asking first.
        let is_json = request.headers().get(CONTENT_TYPE).is_some_and(|value| {
            value.to_str().is_ok_and(|text| text.split(';').next() == Some("application/json"))
        });
        if !is_json {
            return Err(invalid("content-type", "expected application/json"));
        }
        let bytes = receive(request, api, LIMIT).await?;
        metered::parse(&bytes).map(Self).map_err(|error| invalid("body", shortened(error.to_string())))
    }
}

/// A body that [`receive_ahead`] has read.
#[derive(Clone)]
struct Received(Vec<u8>);

/// Reads a JSON body before its handler runs. Returns its room in the budget.
pub(super) async fn receive_ahead<'s>(request: &mut Request, api: &'s Api) -> Result<Room<'s>, Refusal> {
    let (bytes, room) = receive_in_room(request, api, MAX_JSON_BYTES).await?;
    request.extensions_mut().insert(Received(bytes));
    Ok(room)
}

/// What [`receive_ahead`] has read.
pub(super) fn received(request: &Request) -> &[u8] {
    request.extensions().get().map_or(&[], |Received(bytes)| bytes)
}

/// The body of a request, all of it.
pub(super) async fn receive(mut request: Request, api: &Api, limit: usize) -> Result<Vec<u8>, Refusal> {
    match request.extensions_mut().remove() {
        Some(Received(bytes)) if bytes.len() > limit => Err(too_large(limit)),
        Some(Received(bytes)) => Ok(bytes),
        None => Ok(receive_in_room(&mut request, api, limit).await?.0),
    }
}

/// A body's share of the budget.
type Room<'s> = Option<SemaphorePermit<'s>>;

async fn receive_in_room<'s>(
    request: &mut Request,
    api: &'s Api,
    limit: usize,
) -> Result<(Vec<u8>, Room<'s>), Refusal> {
    let declared = request.headers().get(CONTENT_LENGTH).and_then(|value| value.to_str().ok()?.parse().ok());
    if declared.is_some_and(|length: u64| length > limit as u64) {
        return Err(too_large(limit));
    }
    let budget = if is_writer() { &api.shared.incoming_bytes } else { &api.shared.incoming_query_bytes };
    let deadline = api.service.config.body_deadline;
    let received = timeout(deadline, collect(std::mem::take(request.body_mut()), budget, limit)).await;
    let late = || Problem::BodyTimeout { limit_ms: deadline.as_millis().try_into().unwrap_or(u64::MAX) };
    received.map_err(|_| late())?
}

async fn collect(mut body: Body, budget: &Semaphore, limit: usize) -> Result<(Vec<u8>, Room<'_>), Refusal> {
    let (mut bytes, mut room): (_, Room<'_>) = (Vec::new(), None);
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(|error| invalid("body", error))?;
        let Ok(data) = frame.into_data() else { continue };
        if data.len() > limit - bytes.len() {
            return Err(too_large(limit));
        }
        // What little everyone may hold takes no room: those who hold much must not keep out all others.
        let small = SMALL_BYTES.saturating_sub(bytes.len()).min(data.len());
        // A chunk is no longer than the limit of a body, which fits.
        let len = u32::try_from(data.len() - small).map_err(|_| Problem::Busy)?;
        // One permit for the whole body, which may come in a million chunks.
        let more = budget.try_acquire_many(len).map_err(|_| Problem::Busy)?;
        match &mut room {
            Some(room) => room.merge(more),
            None => room = Some(more),
        }
        bytes.extend_from_slice(&data);
    }
    Ok((bytes, room))
}

fn too_large(limit: usize) -> Refusal {
    Refusal::from(Problem::TooLarge { what: "body".to_owned(), limit: limit as u64 })
}

/// A parser's message quotes the offending value, which may be the whole body. Its end says what was expected, and
/// where.
fn shortened(message: String) -> String {
    const KEPT: usize = 400;
    if message.len() <= 2 * KEPT {
        return message;
    }
    let (head, tail) = (message.floor_char_boundary(KEPT), message.ceil_char_boundary(message.len() - KEPT));
    format!("{}…{}", &message[..head], &message[tail..])
}

#[cfg(test)]
mod tests {
    use super::shortened;

    #[test]
    fn an_error_does_not_echo_a_large_value() {
        let error = serde_json::from_str::<u8>(&format!("\"{}\"", "é".repeat(100_000))).unwrap_err();
        let message = shortened(error.to_string());
        assert!(message.len() < 1_000 && message.contains("expected u8 at line 1"), "{message}");
    }
}
