//! The transaction routes: `/v1/session`, `/v1/begin`, `/v1/batch` and `/v1/batches`. The client holds the
//! open transaction; the node keeps no state between `begin` and `batch`.

use std::sync::Arc;

use axum::Json as Answer;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use serde::Deserialize;
use tensor_chain::{Changeset, MAX_BLOCK_TRANSACTIONS};
use tensor_client::text::Data;
use tensor_client::wire::{self, Kind, Outcome, Outcomes, Problem};
use tensor_cluster::api::{SessionRequest, Write};
use tensor_kernels::DeltaVector;
use tensor_shards::cut::Cut;
use tensor_shards::map::{ROOT, ShardId};

use super::steps::{Batch, Batches};
use super::{conflict, kv};
use crate::http::body::Json;
use crate::http::dispatch::Named;
use crate::http::request::{Params, Session};
use crate::service::commit::{Verdict, Written};
use crate::service::refusal::{Refusal, invalid, of_write};
use crate::service::shards::{check_key, needs_shard};
use crate::service::{Consistency, Service, ledger};

/// Maximum value bytes echoed in the compare-and-swap errors of one response.
const MAX_ECHOED_BYTES: usize = 256 << 10;
/// Maximum conflicts that are explained in one response. Each costs the read of a block.
const MAX_EXPLAINED: usize = 16;

/// Opens a session. Writes that carry its client id and a sequence number are idempotent: each is applied
/// once, however often it is retried.
#[cfg_attr(test, utoipa::path(post, path = "/v1/session",
    responses(
        (status = 200, description = "A client id", body = wire::Session),
        (status = 507, description = "The disk is full; nothing was applied", body = wire::ProblemBody),
    )))]
pub(super) async fn session(State(service): State<Arc<Service>>) -> Result<Answer<wire::Session>, Refusal> {
    let client = service.open_session().await?;
    Ok(Answer(wire::Session { client_id: client.to_string() }))
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
pub(super) struct BeginParams {
    /// Consistency level: linearizable (default), stale or strict.
    #[serde(default)]
    #[cfg_attr(test, param(inline))]
    consistency: BeginConsistency,
}

/// The consistency level of a token.
#[derive(Debug, Clone, Copy, Default, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "lowercase")]
enum BeginConsistency {
    /// Covers every write acknowledged before the request was sent.
    #[default]
    Linearizable,
    /// Without shards, whatever the responding node has applied.
    Stale,
    /// Also a state that all shards had at one moment. Every write waits briefly.
    Strict,
}

/// Begins a transaction: returns the token, and the height, of the state in which to read.
#[cfg_attr(test, utoipa::path(get, path = "/v1/begin", params(BeginParams),
    responses((status = 200, description = "The transaction's snapshot", body = wire::Begin,
        headers(("x-height" = u64), ("x-applied-index" = u64))))))]
pub(super) async fn begin(
    State(service): State<Arc<Service>>,
    Named(shard): Named,
    Params(params): Params<BeginParams>,
) -> Result<Response, Refusal> {
    let Some(sharding) = service.sharded() else {
        let consistency = match params.consistency {
            BeginConsistency::Stale => Consistency::Stale,
            BeginConsistency::Linearizable | BeginConsistency::Strict => Consistency::Linearizable,
        };
        let point = service.read_point(consistency).await?;
        let token = Cut::new(vec![point.height]).to_string();
        return Ok(kv::as_read_at(point, Answer(wire::Begin::new(point.height.0, token, Vec::new()))));
    };
    // A transaction that only reads is never validated, so its snapshot must not hold half of another.
    let cut = match params.consistency {
        BeginConsistency::Strict => Box::pin(sharding.driver.strict_cut()).await?,
        BeginConsistency::Linearizable | BeginConsistency::Stale => Box::pin(sharding.driver.cut()).await?,
    };
    let shard = shard.unwrap_or(ROOT);
    let height = ledger::height_in(&service, "shard", &cut, shard)?.0;
    let begin =
        wire::Begin::new(height, cut.to_string(), cut.heights().iter().map(|height| height.0).collect());
    Ok(([(wire::HEIGHT_HEADER, height), (wire::SHARD_HEADER, shard.into())], Answer(begin)).into_response())
}

/// Commits a batch of operations atomically.
#[cfg_attr(test, utoipa::path(post, path = "/v1/batch", params(
    ("x-client-id" = Option<u64>, Header, description = "Client id of a session"),
    ("x-sequence" = Option<u64>, Header, description = "Sequence number in the session; a repeated number returns the earlier result")), request_body = wire::WriteBatch, responses(
    (status = 200, description = "Committed and durable", body = wire::Receipt),
    (status = 400, description = "The operations are invalid", body = wire::ProblemBody),
    (status = 409, description = "Conflict with another commit, a failed precondition, or a broken rule of the contract", body = wire::ProblemBody),
    (status = 503, description = "Unavailable; the error code says whether the write may have been applied", body = wire::ProblemBody),
    (status = 507, description = "The disk is full; nothing was applied", body = wire::ProblemBody),
)))]
pub(super) async fn batch(
    State(service): State<Arc<Service>>,
    named: Named,
    session: Session,
    Json(batch): Json<Batch>,
) -> Result<Response, Refusal> {
    commit(&service, named, session, batch.into_changeset()?).await
}

/// Commits one batch, and responds with its receipt or its explained refusal.
pub(super) async fn commit(
    service: &Service,
    Named(shard): Named,
    Session(session): Session,
    changeset: Changeset,
) -> Result<Response, Refusal> {
    check_shard(service, shard, &changeset)?;
    let delta = conflict::delta_at_risk(&changeset);
    respond(service, service.commit(Write { changeset, session }).await?, session, delta).await
}

/// Checks that all keys of a batch are in the shard that is named. A begin height needs one.
fn check_shard(service: &Service, shard: Option<ShardId>, changeset: &Changeset) -> Result<(), Refusal> {
    if shard.is_some() {
        let mut keys = changeset.writes().into_iter().chain(changeset.reads().iter().map(String::as_str));
        keys.try_for_each(|key| check_key(service, key, shard))?;
    } else if changeset.begin_height().is_some() && service.sharded().is_some() {
        return Err(needs_shard("`begin_height`", Some("send the token of /v1/begin to /v1/tx")));
    }
    Ok(())
}

/// The receipt of a write, or its explained refusal.
pub(super) async fn respond(
    service: &Service,
    verdict: Verdict,
    session: Option<SessionRequest>,
    delta: Option<DeltaVector>,
) -> Result<Response, Refusal> {
    match verdict.map_err(|error| of_write(error, session)) {
        Ok(written) => Ok(kv::receipt(written)),
        Err(Refusal { problem: problem @ Problem::DeltaConflict { .. }, .. }) => {
            let body = conflict::explained(service, problem, delta).await;
            Ok((StatusCode::CONFLICT, Answer(body)).into_response())
        }
        Err(refusal) => Err(refusal),
    }
}

/// Commits several independent batches, each with its own result.
///
/// The whole request fails if every valid batch needs a retry or, in a session, if any batch does. When a
/// session retries the request, batches that were already applied return their earlier results.
#[cfg_attr(test, utoipa::path(post, path = "/v1/batches", params(
    ("x-client-id" = Option<u64>, Header, description = "Client id of a session"),
    ("x-sequence" = Option<u64>, Header, description = "Sequence number of the first batch; the others count up from it")), request_body = wire::WriteBatches, responses(
    (status = 200, description = "One result per batch", body = Outcomes),
    (status = 400, description = "No batches, or too many", body = wire::ProblemBody),
    (status = 503, description = "Unavailable; the error code says whether the write may have been applied", body = wire::ProblemBody),
)))]
pub(super) async fn batches(
    State(service): State<Arc<Service>>,
    Named(shard): Named,
    Session(session): Session,
    Json(Batches { batches }): Json<Batches>,
) -> Result<Answer<Outcomes>, Refusal> {
    let count = batches.len();
    if !(1..=MAX_BLOCK_TRANSACTIONS).contains(&count) {
        return Err(invalid("batches", format!("expected 1 to {MAX_BLOCK_TRANSACTIONS}, got {count}")));
    }
    if session.is_some_and(|first| first.sequence.checked_add(count as u64).is_none()) {
        let reason = "too large: the sequence numbers of the batches would overflow";
        return Err(invalid(wire::SEQUENCE_HEADER, reason));
    }
    let mut writes: Vec<Write> = Vec::with_capacity(count);
    let mut parse = |(number, batch): (u64, Batch)| {
        let changeset = batch.into_changeset()?;
        check_shard(&service, shard, &changeset)?;
        let session = session.map(|first| SessionRequest { sequence: first.sequence + number, ..first });
        let delta = conflict::delta_at_risk(&changeset);
        writes.push(Write { changeset, session });
        Ok(delta)
    };
    let parsed: Vec<Result<_, Refusal>> = (0..).zip(batches).map(&mut parse).collect();
    let submitted = service.commit_many(writes).await?;
    if let Some(problem) = answer_of_all(&submitted, session.is_some()) {
        return Err(problem.into());
    }
    let (mut submitted, mut room) = (submitted.into_iter(), MAX_ECHOED_BYTES);
    let (mut outcomes, mut explained) = (Vec::with_capacity(count), 0);
    for parsed in parsed {
        let (outcome, delta) = match parsed {
            Ok(delta) => (submitted.next().unwrap_or(Err(Problem::UnknownOutcome.into())), delta),
            Err(refusal) => (Err(refusal), None),
        };
        outcomes.push(match outcome {
            Ok(written) => Outcome::Durable(Written { across: None, ..written }.into_receipt()),
            Err(Refusal { problem: problem @ Problem::DeltaConflict { .. }, .. })
                if explained < MAX_EXPLAINED =>
            {
                explained += 1;
                Outcome::Refused(conflict::explained(&service, problem, delta).await)
            }
            Err(Refusal { problem, cause }) => {
                Outcome::Refused(Refusal { problem: within(&mut room, problem), cause }.into())
            }
        });
    }
    Ok(Answer(Outcomes { outcomes }))
}

/// The problem, without the values that it tells where there is no room for them in the answer any more.
fn within(room: &mut usize, problem: Problem) -> Problem {
    let Problem::ValueDiffers { key, expected, found } = problem else { return problem };
    let len = |data: &Option<Data>| match data {
        Some(Data::Text(text) | Data::Hex(text)) => text.len(),
        None => 0,
    };
    match room.checked_sub(len(&expected) + len(&found)) {
        Some(left) => {
            *room = left;
            Problem::ValueDiffers { key, expected, found }
        }
        None => Problem::LongValueDiffers { key },
    }
}

/// Whether a batch was judged, or may have been.
fn may_be_done<T>(outcome: &Result<T, Refusal>) -> bool {
    let Err(Refusal { problem, .. }) = outcome else { return true };
    problem.is_verdict() || problem.kind() == Kind::Unknown
}

/// The problem that is the answer to all batches, if there is one, from what became of those that were submitted. It says
/// that nothing was done only where that is true of each of them.
fn answer_of_all<T>(submitted: &[Result<T, Refusal>], in_session: bool) -> Option<Problem> {
    let problems =
        submitted.iter().filter_map(|outcome| outcome.as_ref().err()).map(|refusal| &refusal.problem);
    let again: Vec<&Problem> = problems.filter(|problem| problem.kind() != Kind::Final).collect();
    let first = again.first().filter(|_| in_session || again.len() == submitted.len())?;
    Some(if submitted.iter().any(may_be_done) { Problem::UnknownOutcome } else { (*first).clone() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_was_done_only_where_that_is_true_of_every_batch() {
        let durable = || Ok(());
        let verdict = || Err(Problem::KeyAbsent { key: "a".to_owned() }.into());
        let (busy, unknown) = (|| Err(Problem::Busy.into()), || Err(Problem::UnknownOutcome.into()));
        for (outcomes, alone, in_session) in [
            (vec![], None, None),
            (vec![durable(), verdict()], None, None),
            (vec![busy(), busy()], Some(Problem::Busy), Some(Problem::Busy)),
            (vec![busy(), unknown()], Some(Problem::UnknownOutcome), Some(Problem::UnknownOutcome)),
            (vec![durable(), busy()], None, Some(Problem::UnknownOutcome)),
            (vec![verdict(), busy()], None, Some(Problem::UnknownOutcome)),
        ] {
            assert_eq!(answer_of_all(&outcomes, false), alone, "{outcomes:?}");
            assert_eq!(answer_of_all(&outcomes, true), in_session, "{outcomes:?}");
        }
    }

    #[test]
    fn an_answer_tells_values_as_long_as_there_is_room() {
        let differs = |len| {
            let found = Some(Data::Text("x".repeat(len)));
            Problem::ValueDiffers { key: "k".to_owned(), expected: None, found }
        };
        let mut room = 10;
        assert_eq!(within(&mut room, differs(7)), differs(7));
        assert_eq!(within(&mut room, differs(4)), Problem::LongValueDiffers { key: "k".to_owned() });
        assert_eq!(within(&mut room, differs(3)), differs(3));
        assert_eq!(within(&mut room, Problem::Busy), Problem::Busy);
    }
}
