//! Ends a streamed response, such as a watch or a snapshot download, when its token is revoked or expires.

use std::time::Duration;

use axum::body::{Body, Bytes, HttpBody};
use axum::http::header::CONTENT_TYPE;
use axum::response::Response;
use futures_util::StreamExt;
use futures_util::stream::{BoxStream, unfold};
use tensor_chain::{Clock, SystemClock};
use tensor_client::wire::{ProblemBody, Refused};
use tokio::time::timeout;

use super::guard::Grant;

pub(super) fn until_revoked(response: Response, grant: Grant) -> Response {
    if response.body().size_hint().exact().is_some() {
        return response;
    }
    let Some(changes) = grant.service.upstream.token_store().map(|tokens| tokens.changes()) else {
        return response;
    };
    let is_events = response.headers().get(CONTENT_TYPE).is_some_and(|kind| kind == "text/event-stream");
    response.map(|body| {
        let open = Some((body.into_data_stream(), Box::pin(revoked(grant, changes))));
        Body::from_stream(unfold(open, move |open| async move {
            let (mut parts, mut revoked) = open?;
            let part = tokio::select! {
                // A part that is ready must not overtake the revocation.
                biased;
                () = &mut revoked => return is_events.then(|| (Ok(last_event()), None)),
                part = parts.next() => part?,
            };
            Some((part, Some((parts, revoked))))
        }))
    })
}

async fn revoked(grant: Grant, mut changes: BoxStream<'static, ()>) {
    while grant.holds() {
        // At most a minute, as the wall clock may jump.
        let left = grant.expires_ms().map_or(u64::MAX, |end| end.saturating_sub(SystemClock.now_ms()));
        if timeout(Duration::from_millis(left.clamp(1, 60_000)), changes.next()).await == Ok(None) {
            // The replica has stopped, and the stream ends for that reason.
            std::future::pending::<()>().await;
        }
    }
}

/// Tells a watcher why its stream ends.
fn last_event() -> Bytes {
    let body = serde_json::to_string(&ProblemBody::from(Refused::Unauthenticated)).unwrap_or_default();
    Bytes::from(format!("event: problem\ndata: {body}\n\n"))
}
