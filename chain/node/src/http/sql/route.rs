//! `POST /v1/sql`: the results as one document, or as a stream of events.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::Json as Answer;
use axum::body::Body;
use axum::extract::State;
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use futures_util::stream::{self, BoxStream};
use futures_util::{FutureExt, StreamExt};
use tensor_client::wire::{self, SqlEvent, SqlRequest, SqlResponse};
use tensor_sql::{Error, SqlState, TransactionStatus};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::timeout;

use super::{database, errors};
use crate::http::audit::NoParams;
use crate::http::auth::User;
use crate::http::body::Json;
use crate::http::outgoing;
use crate::http::refusal::Refusal;
use crate::http::request::Params;
use crate::http::service::Service;
use crate::script::{Script, to_wire};

/// Maximum size of the rows in a response that is not streamed.
const MAX_DOCUMENT_BYTES: usize = 8 << 20;
/// Events that are ready are sent together, up to about this size.
const CHUNK_BYTES: usize = 64 << 10;
/// How often a silent stream sends an empty line, so that both sides notice a broken connection.
const HEARTBEAT: Duration = Duration::from_secs(15);

/// Runs SQL statements. The token's role decides which may run.
#[utoipa::path(post, path = "/v1/sql", operation_id = "run_sql", request_body = SqlRequest, responses(
    (status = 200, description = "Every statement succeeded. A stream always has this status, and reports an error as an event",
        content((SqlResponse = "application/json"), (SqlEvent = "application/x-ndjson"))),
    (status = 400, description = "A statement is invalid or not supported, or the request is malformed", body = SqlResponse),
    (status = 403, description = "The token's role does not allow a statement", body = SqlResponse),
    (status = 409, description = "A conflict, a duplicate key or a broken rule of the contract", body = SqlResponse),
    (status = 429, description = "Too many sessions or searches are running", body = wire::ProblemBody),
    (status = 503, description = "Unavailable; with the code 40003 the transaction may have been committed", body = SqlResponse),
    (status = 507, description = "The disk is full; nothing was applied", body = SqlResponse),
))]
pub(in crate::http) async fn run(
    State(service): State<Arc<Service>>,
    Params(NoParams {}): Params<NoParams>,
    headers: HeaderMap,
    Json(request): Json<SqlRequest>,
) -> Result<Response, Refusal> {
    let SqlRequest { sql, params, stream, keep_open, transaction, .. } = request;
    let user = User::of_request(Arc::clone(&service), &headers);
    let secret = user.secret.clone();
    let session = match transaction {
        Some(name) => service.sql.take(&(name, secret.clone())),
        None => {
            let metrics = &service.metrics.sql_http;
            let slot = service.sql.slot().inspect_err(|_| {
                metrics.refused.inc();
            })?;
            Ok((database::session(user, metrics), slot))
        }
    };
    let events = match session {
        Ok((session, slot)) => {
            let script = Script::new(session, &sql, params);
            let room = if stream { usize::MAX } else { MAX_DOCUMENT_BYTES };
            Run { service: Arc::clone(&service), secret, slot, script, keep_open, room, has_failed: false }
                .events()
        }
        Err(error) => stream::iter(failure(error)).boxed(),
    };
    if stream {
        return Ok(([(CONTENT_TYPE, "application/x-ndjson")], lines(events)).into_response());
    }
    let document: SqlResponse = events.collect::<Vec<_>>().await.into_iter().collect();
    let status = document.error.as_ref().map_or(StatusCode::OK, |error| errors::status(&error.code));
    // Only reads may be refused now, for lack of room: the client would take a write for not applied.
    let only_reads = document.transaction.is_none()
        && document.results.iter().all(|result| result.tag.starts_with("SELECT"));
    let response = (status, Answer(document)).into_response();
    Ok(if only_reads { outgoing::hold(&service.outgoing_bytes, response) } else { response })
}

/// The statements of one request.
struct Run {
    service: Arc<Service>,
    secret: Option<String>,
    slot: OwnedSemaphorePermit,
    script: Script,
    keep_open: bool,
    /// Bytes left for rows; `usize::MAX` if they are not counted.
    room: usize,
    has_failed: bool,
}

impl Run {
    fn events(self) -> BoxStream<'static, SqlEvent> {
        let batches = stream::unfold(Some(self), |run| async move {
            let mut run = run?;
            Some(match run.next().await {
                Some(event) => (vec![event], Some(run)),
                None => (run.end(), None),
            })
        });
        batches.flat_map(stream::iter).fuse().boxed()
    }

    async fn next(&mut self) -> Option<SqlEvent> {
        let mut event = self.script.next().await?;
        if matches!(event, SqlEvent::Row(_)) && self.room != usize::MAX {
            let size = serde_json::to_vec(&event).map_or(0, |line| line.len());
            if size > self.room {
                let message = format!("the rows exceed the limit of {MAX_DOCUMENT_BYTES} bytes");
                let hint =
                    "Add a LIMIT, or set \"stream\": true. A write that commits itself has been committed.";
                self.script.fail(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message).with_hint(hint)).await;
                event = self.script.next().await?;
            }
            self.room = self.room.saturating_sub(size);
        }
        let metrics = &self.service.metrics.sql_http;
        if matches!(event, SqlEvent::Error(_)) {
            self.has_failed = true;
            metrics.failed.inc();
        } else if matches!(event, SqlEvent::Done(_)) {
            metrics.succeeded.inc();
        }
        Some(event)
    }

    /// Keeps a transaction that is still open, or rolls it back.
    fn end(self) -> Vec<SqlEvent> {
        let session = self.script.into_session();
        let kept = match session.status() {
            TransactionStatus::Idle => Ok(None),
            _ if self.keep_open => self.service.sql.keep(self.secret, session, self.slot).map(Some),
            _ if self.has_failed => Ok(None),
            _ => Err(Error::new(
                SqlState::ACTIVE_SQL_TRANSACTION,
                "the transaction was left open, and was rolled back",
            )
            .with_hint("End it with COMMIT, or set \"keep_open\": true.")),
        };
        kept.map_or_else(failure, |transaction| vec![SqlEvent::End { transaction }])
    }
}

fn failure(error: Error) -> Vec<SqlEvent> {
    vec![SqlEvent::Error(to_wire(error)), SqlEvent::End { transaction: None }]
}

/// One line for each event. The statements advance only as fast as the client reads.
fn lines(events: BoxStream<'static, SqlEvent>) -> Body {
    Body::from_stream(stream::unfold(events, |mut events| async move {
        let Ok(first) = timeout(HEARTBEAT, events.next()).await else {
            return Some((Ok::<_, Infallible>(b"\n".to_vec()), events));
        };
        let (mut chunk, mut next) = (Vec::new(), Some(first?));
        while let Some(event) = next.take() {
            // Events consist of strings and JSON values, so this cannot fail.
            let _ = serde_json::to_writer(&mut chunk, &event);
            chunk.push(b'\n');
            if chunk.len() < CHUNK_BYTES {
                next = events.next().now_or_never().flatten();
            }
        }
        Some((Ok(chunk), events))
    }))
}
