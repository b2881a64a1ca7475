//! `POST /v1/sql`: the results as one document, or as a stream of events.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::extract::{FromRequest, Request, State};
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use futures_util::stream::{self, BoxStream};
use futures_util::{FutureExt, StreamExt};
use tensor_client::wire::{Problem, SqlEvent, SqlRequest, SqlResponse};
use tensor_sql::{Canceller, Error, Reservation, SqlState, TransactionStatus};
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::audit::NoParams;
use crate::http::api::Api;
use crate::http::body::Json;
use crate::http::guard::bearer;
use crate::http::notice::Notice;
use crate::http::outgoing;
use crate::http::request::Params;
use crate::service::ledger::sql_calls::to_wire;
use crate::service::refusal::Refusal;
use crate::service::threads;
use crate::service::user::User;
use crate::sql::database;
use crate::sql::script::{Script, size_of_event};

/// Maximum size of the rows in a response that is not streamed.
const MAX_DOCUMENT_BYTES: usize = 8 << 20;
/// Events that are ready are sent together, up to about this size.
const CHUNK_BYTES: usize = 64 << 10;
/// How often a silent stream sends an empty line, so that both sides notice a broken connection.
const HEARTBEAT: Duration = Duration::from_secs(15);

/// Runs SQL statements. The token's role decides which may run.
#[cfg_attr(test, utoipa::path(post, path = "/v1/sql", operation_id = "run_sql", request_body = SqlRequest, responses(
    (status = 200, description = "Every statement succeeded. A stream always has this status, and reports an error as an event",
        content((SqlResponse = "application/json"), (SqlEvent = "application/x-ndjson"))),
    (status = 400, description = "A statement is invalid or not supported, or the request is malformed", body = SqlResponse),
    (status = 403, description = "The token's role does not allow a statement", body = SqlResponse),
    (status = 409, description = "A conflict, a duplicate key or a broken rule of the contract", body = SqlResponse),
    (status = 429, description = "Too many sessions or searches are running", body = tensor_client::wire::ProblemBody),
    (status = 503, description = "Unavailable; with the code 40003 the transaction may have been committed", body = SqlResponse),
    (status = 507, description = "The disk is full; nothing was applied", body = SqlResponse),
)))]
pub(super) async fn run(
    State(api): State<Api>,
    Params(NoParams {}): Params<NoParams>,
    request: Request,
) -> Result<Response, Refusal> {
    let runtime = threads::runtime().map_err(|_| Problem::Busy)?;
    let notice = request.extensions().get::<Notice>().copied();
    let node = Handle::current();
    let (answer, answered) = oneshot::channel();
    let mut work = Work::default();
    let running = Arc::clone(&work.running);

    let serve = async move {
        let user =
            User { service: Arc::clone(&api.service), secret: bearer(request.headers()).map(str::to_owned) };
        let started = match Json::<SqlRequest>::from_request(request, &api).await {
            Ok(Json(request)) => start(&api, user, request, notice, node, running),
            Err(refusal) => Err(refusal),
        };
        match started {
            Ok((events, None)) => {
                let (sender, chunks) = mpsc::channel(1);
                let _ = answer.send(Ok(Answer::Stream(chunks)));
                send_lines(events, sender).await;
            }
            Ok((events, Some(memory))) => {
                drop(answer.send(Ok(Answer::Document(document(&api, events, memory).await))))
            }
            Err(refusal) => drop(answer.send(Err(refusal))),
        }
    };

    work.task.spawn_on(serve, runtime);
    Ok(match answered.await.map_err(|_| Problem::UnknownOutcome)?? {
        Answer::Document(response) => response,
        Answer::Stream(chunks) => {
            ([(CONTENT_TYPE, "application/x-ndjson")], lines(chunks, work)).into_response()
        }
    })
}

enum Answer {
    Document(Response),
    Stream(mpsc::Receiver<Bytes>),
}

/// The task of a request. Dropping this stops it, also in the middle of a computation.
#[derive(Default)]
struct Work {
    task: JoinSet<()>,
    running: Running,
}

/// Holds the session's canceller for as long as the session belongs to this request.
type Running = Arc<Mutex<Option<Canceller>>>;

/// The memory for the events that a document has collected.
type Collected = Arc<Mutex<Reservation>>;

impl Drop for Work {
    fn drop(&mut self) {
        self.running.lock().unwrap_or_else(PoisonError::into_inner).iter().for_each(Canceller::cancel);
    }
}

/// The events of a request, and their memory unless they are streamed.
fn start(
    api: &Api,
    user: User,
    request: SqlRequest,
    notice: Option<Notice>,
    node: Handle,
    running: Running,
) -> Result<(BoxStream<'static, SqlEvent>, Option<Collected>), Refusal> {
    let SqlRequest { sql, params, stream, keep_open, transaction, .. } = request;
    let secret = user.secret.clone();
    let session = match transaction {
        Some(name) => api.shared.sql.take(&(name, secret.clone())),
        None => {
            let metrics = &api.service.metrics.sql_http;
            let slot = api.shared.sql.slot().inspect_err(|_| {
                metrics.refused.inc();
            })?;
            Ok((database::session(user, &api.shared.sql, metrics, node), slot))
        }
    };

    let memory = session.as_ref().map(|(session, _)| session.reservation()).unwrap_or_default();
    let collected = (!stream).then(|| Arc::new(Mutex::new(memory)));
    let events = match session {
        Ok((session, slot)) => {
            *running.lock().unwrap_or_else(PoisonError::into_inner) = Some(session.canceller());
            let run = Run {
                api: api.clone(),
                secret,
                slot,
                script: Script::new(session, &sql, params),
                notice,
                running,
                keep_open,
                collected: collected.clone(),
                room: MAX_DOCUMENT_BYTES,
                has_failed: false,
            };
            run.events()
        }
        Err(error) => stream::iter(failure(error)).boxed(),
    };
    Ok((events, collected))
}

/// The bytes of a document, which count against the memory for SQL until they have been sent.
struct Sending(Vec<u8>, #[expect(dead_code, reason = "it is only held")] Collected);

impl AsRef<[u8]> for Sending {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

async fn document(api: &Api, events: BoxStream<'static, SqlEvent>, memory: Collected) -> Response {
    let document: SqlResponse = events.collect::<Vec<_>>().await.into_iter().collect();
    let status = document.error.as_ref().map_or(StatusCode::OK, |error| status_of(&error.code));
    // Only reads may be refused now, for lack of room: the client would take a write for not applied.
    let only_reads = document.transaction.is_none()
        && document.results.iter().all(|result| result.tag.starts_with("SELECT"));
    // Events consist of strings and JSON values, so this cannot fail.
    let mut bytes = serde_json::to_vec(&document).unwrap_or_default();
    drop(document);
    bytes.shrink_to_fit();
    // Less than the events took.
    let _ = memory.lock().unwrap_or_else(PoisonError::into_inner).resize(bytes.len());
    let body = Body::from(Bytes::from_owner(Sending(bytes, memory)));
    let response = (status, [(CONTENT_TYPE, "application/json")], body).into_response();
    if only_reads { outgoing::hold(&api.shared.outgoing_bytes, response) } else { response }
}

/// The statements of one request.
struct Run {
    api: Api,
    secret: Option<String>,
    slot: OwnedSemaphorePermit,
    script: Script,
    /// Goes with the result of the first statement.
    notice: Option<Notice>,
    keep_open: bool,
    running: Running,
    /// `None` for a stream.
    collected: Option<Collected>,
    /// Bytes left for the rows of a document.
    room: usize,
    has_failed: bool,
}

impl Run {
    fn events(self) -> BoxStream<'static, SqlEvent> {
        let batches = stream::unfold(Some(self), |run| async move {
            let mut run = run?;
            Some(match run.next().await {
                Some(event) => (run.with_notice(event), Some(run)),
                None => (run.end(), None),
            })
        });
        batches.flat_map(stream::iter).fuse().boxed()
    }

    /// The event, preceded by the request's notice if it ends the first statement.
    fn with_notice(&mut self, event: SqlEvent) -> Vec<SqlEvent> {
        let ends_statement = matches!(event, SqlEvent::Done(_) | SqlEvent::Error(_));
        match self.notice.take_if(|_| ends_statement) {
            Some(Notice(text)) => vec![SqlEvent::Notice(text.to_owned()), event],
            None => vec![event],
        }
    }

    async fn next(&mut self) -> Option<SqlEvent> {
        let mut event = self.script.next().await?;
        if let Err(error) = self.collect(&event) {
            let hint =
                "Add a LIMIT, or set \"stream\": true. A write that commits itself has been committed.";
            self.script.fail(error.with_hint(hint)).await;
            event = self.script.next().await?;
        }
        let metrics = &self.api.service.metrics.sql_http;
        if matches!(event, SqlEvent::Error(_)) {
            self.has_failed = true;
            metrics.failed.inc();
        } else if matches!(event, SqlEvent::Done(_)) {
            metrics.succeeded.inc();
        }
        Some(event)
    }

    /// Finds room for an event in the document. That a statement is done, or why not, is always reported.
    fn collect(&mut self, event: &SqlEvent) -> Result<(), Error> {
        let (Some(memory), SqlEvent::Row(_) | SqlEvent::Columns(_)) = (&self.collected, event) else {
            return Ok(());
        };
        if matches!(event, SqlEvent::Row(_)) {
            let size = serde_json::to_vec(event).map_or(0, |line| line.len());
            self.room = self.room.checked_sub(size).ok_or_else(|| {
                Error::new(
                    SqlState::PROGRAM_LIMIT_EXCEEDED,
                    format!("the rows exceed the limit of {MAX_DOCUMENT_BYTES} bytes"),
                )
            })?;
        }
        memory.lock().unwrap_or_else(PoisonError::into_inner).grow(size_of_event(event))
    }

    /// Keeps a transaction that is still open, or rolls it back.
    fn end(self) -> Vec<SqlEvent> {
        self.running.lock().unwrap_or_else(PoisonError::into_inner).take();
        let session = self.script.into_session();
        let kept = match session.status() {
            TransactionStatus::Idle => Ok(None),
            _ if self.keep_open => self.api.shared.sql.keep(self.secret, session, self.slot).map(Some),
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
async fn send_lines(mut events: BoxStream<'static, SqlEvent>, chunks: mpsc::Sender<Bytes>) {
    while let Some(first) = events.next().await {
        let mut lines = Vec::new();
        let mut next = Some(first);
        while let Some(event) = next.take() {
            // Events consist of strings and JSON values, so this cannot fail.
            let _ = serde_json::to_writer(&mut lines, &event);
            lines.push(b'\n');
            if lines.len() < CHUNK_BYTES {
                next = events.next().now_or_never().flatten();
            }
        }
        // Copies, so that a long line is gone by the time that its memory is given back.
        for chunk in lines.chunks(2 * CHUNK_BYTES) {
            if chunks.send(Bytes::copy_from_slice(chunk)).await.is_err() {
                return;
            }
        }
    }
}

fn lines(chunks: mpsc::Receiver<Bytes>, work: Work) -> Body {
    Body::from_stream(stream::unfold(
        (chunks, work, true),
        |(mut chunks, work, is_between_lines)| async move {
            let chunk = match is_between_lines {
                true => timeout(HEARTBEAT, chunks.recv()).await.unwrap_or(Some(Bytes::from_static(b"\n")))?,
                false => chunks.recv().await?,
            };
            let is_between_lines = chunk.ends_with(b"\n");
            Some((Ok::<_, !>(chunk), (chunks, work, is_between_lines)))
        },
    ))
}

/// The status of a response whose last statement failed with this SQLSTATE.
fn status_of(code: &str) -> StatusCode {
    match (code, code.get(..2).unwrap_or_default()) {
        ("42501", _) | (_, "28") => StatusCode::FORBIDDEN,
        ("53100", _) => StatusCode::INSUFFICIENT_STORAGE,
        ("40003" | "57P01" | "57P03", _) => StatusCode::SERVICE_UNAVAILABLE,
        (_, "23" | "40") => StatusCode::CONFLICT,
        (_, "53") => StatusCode::TOO_MANY_REQUESTS,
        (_, "58" | "XX") => StatusCode::INTERNAL_SERVER_ERROR,
        _ => StatusCode::BAD_REQUEST,
    }
}
