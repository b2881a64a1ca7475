//! A memory budget, shared by all connections, for responses that slow clients have not read yet.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use axum::body::{Body, Bytes, HttpBody};
use axum::response::{IntoResponse, Response};
use hyper::body::{Frame, SizeHint};
use tensor_client::wire::Problem;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::service::refusal::Refusal;

/// Responses up to this size bypass the budget, since the connection limit bounds their total.
pub(super) const SMALL_BYTES: u64 = 16 << 10;

/// Charges a response to the budget until its client has read it, or refuses it if the budget is used up.
pub(super) fn hold(bytes: &Arc<Semaphore>, mut response: Response) -> Response {
    let len = response.body().size_hint().exact().filter(|len| *len > SMALL_BYTES);
    let Some(len) = len.filter(|_| response.extensions().get::<IsHeld>().is_none()) else { return response };
    let room = u32::try_from(len).ok().and_then(|len| Arc::clone(bytes).try_acquire_many_owned(len).ok());
    match room {
        Some(room) => {
            response.extensions_mut().insert(IsHeld);
            response.map(|body| Body::new(Held { body, room: Arc::new(room) }))
        }
        None => Refusal::from(Problem::Busy).into_response(),
    }
}

/// Marks a response that has its room.
#[derive(Clone)]
struct IsHeld;

/// Bytes that give their room back when they have been written.
pub(super) fn in_room(bytes: Bytes, room: OwnedSemaphorePermit) -> Bytes {
    Bytes::from_owner(HeldBytes { bytes, _room: Arc::new(room) })
}

/// A body that gives its room back when its bytes are gone: the server takes them from it at once and keeps them until
/// they are written.
struct Held {
    body: Body,
    room: Arc<OwnedSemaphorePermit>,
}

struct HeldBytes {
    bytes: Bytes,
    _room: Arc<OwnedSemaphorePermit>,
}

impl AsRef<[u8]> for HeldBytes {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl HttpBody for Held {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let frame = Pin::new(&mut self.body).poll_frame(cx);
        let hold = |bytes| Bytes::from_owner(HeldBytes { bytes, _room: Arc::clone(&self.room) });
        frame.map_ok(|frame| frame.map_data(hold))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
