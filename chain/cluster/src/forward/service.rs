//! The leader's side of forwarding: submits the requests of a frame together.

use std::sync::Weak;

use bytes::Bytes;
use futures_util::future::{BoxFuture, join_all};
use futures_util::stream::{self, BoxStream, StreamExt};
use tensor_chain::NodeId;

use super::Inner;
use super::messages::{Request, Response, decode_frame, encode_responses};
use crate::Replica;
use crate::link::PeerService;

/// Weak, because the replica holds the service and the forwarder holds the replica.
pub(super) struct Service(pub(super) Weak<Inner>);

impl PeerService for Service {
    fn call(&self, from: NodeId, frame: Bytes) -> BoxFuture<'static, Option<Bytes>> {
        let inner = self.0.upgrade();
        Box::pin(async move {
            let inner = inner?;
            let requests: Vec<Request> = decode_frame(&frame)
                .inspect_err(|error| tracing::warn!(%error, %from, "refused invalid forwarded writes"))
                .ok()?;
            let serving: Vec<_> =
                requests.into_iter().map(|request| serve(&inner.replica, request)).collect();
            Some(encode_responses(join_all(serving).await))
        })
    }

    fn stream(&self, _: NodeId, _: BoxStream<'static, Bytes>) -> BoxStream<'static, Bytes> {
        stream::empty().boxed()
    }
}

/// Serves a request on the leader, whichever node received it.
pub(super) async fn serve(replica: &Replica, request: Request) -> Response {
    let (Request::Writes(caller, _) | Request::Session(caller) | Request::Step(caller, _)) = request;
    match (caller.check(replica).await, request) {
        (Ok(true), Request::Writes(_, writes)) => Response::Writes(replica.submit_many(writes).await),
        (Ok(true), Request::Session(_)) => Response::Session(replica.open_session().await),
        (Ok(true), Request::Step(_, step)) => Response::Step(Box::pin(replica.propose(*step)).await),
        (Ok(false), _) => Response::Denied,
        (Err(error), Request::Writes(_, writes)) => Response::Writes(vec![Err(error); writes.len()]),
        (Err(error), Request::Session(_)) => Response::Session(Err(error)),
        (Err(error), Request::Step(..)) => Response::Step(Err(error)),
    }
}
