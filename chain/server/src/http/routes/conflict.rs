//! Explains conflicts of deltas: in the message of a rejection, and in `POST /v1/conflict`.

use std::sync::Arc;
use std::time::Duration;

use axum::Json as Answer;
use axum::extract::State;
use serde::Deserialize;
use tensor_chain::{Changeset, Height};
use tensor_client::wire::{self, Problem, ProblemBody};
use tensor_kernels::DeltaVector;

use super::steps::Batch;
use crate::http::body::Json;
use crate::http::request::Params;
use crate::service::refusal::{Refusal, invalid};
use crate::service::{Consistency, Service};

/// How long a follower waits for the other transaction's block. The leader's verdict can arrive before it.
const BLOCK_TIMEOUT: Duration = Duration::from_millis(500);

/// A copy of the delta of a changeset that can conflict. An auto-commit cannot.
pub(super) fn delta_at_risk(changeset: &Changeset) -> Option<DeltaVector> {
    changeset.begin_height().and(changeset.supplied_delta()).cloned()
}

/// The body of an error. The message of a delta conflict names the rule, and also the other transaction if this node can
/// read its block. With shards it does not know which chain has that block.
pub(super) async fn explained(
    service: &Service,
    problem: Problem,
    delta: Option<DeltaVector>,
) -> ProblemBody {
    let mut body = ProblemBody::from(problem);
    if let (&Problem::DeltaConflict { similarity, .. }, Ok(params)) =
        (&body.error.problem, service.upstream.chain().params())
    {
        body.error.message +=
            &format!(" {}", tensor_chain::Parameters::from(params).conflict_advice(similarity));
    }
    if let (&Problem::DeltaConflict { with, .. }, Some(delta)) = (&body.error.problem, delta)
        && service.sharded().is_none()
    {
        let mut heights = service.upstream.heights();
        let arrived = async { heights.wait_for(|height| height.0 >= with).await.is_ok() };
        let _ = tokio::time::timeout(BLOCK_TIMEOUT, arrived).await;
        match service.look_up(move |chain| chain.explain_conflict(&delta, Height(with))).await {
            Ok(Some(explanation)) => body.error.message = explanation.to_string(),
            other => tracing::debug!(?other, "a conflict was not explained"),
        }
    }
    body
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
pub(super) struct ConflictParams {
    /// The height that the `delta_conflict` error names.
    with: u64,
    /// Consistency level: linearizable (default) or stale.
    #[serde(default)]
    consistency: Consistency,
}

/// Explains why a batch was rejected with `delta_conflict`. Nothing is committed.
#[cfg_attr(test, utoipa::path(post, path = "/v1/conflict", operation_id = "explain_conflict", params(ConflictParams),
    request_body = wire::WriteBatch, responses(
    (status = 200, description = "The rule, both figures and the other transaction's keys", body = wire::Conflict),
    (status = 404, description = "The height is above the tip", body = ProblemBody),
)))]
pub(super) async fn explain(
    State(service): State<Arc<Service>>,
    Params(ConflictParams { with, consistency }): Params<ConflictParams>,
    Json(batch): Json<Batch>,
) -> Result<Answer<wire::Conflict>, Refusal> {
    let delta = batch.into_changeset()?.supplied_delta().cloned();
    let delta = delta.ok_or_else(|| invalid("embedding", "missing; only supplied deltas conflict"))?;
    service.read_point(consistency).await?;
    let explanation = service.look_up(move |chain| chain.explain_conflict(&delta, Height(with))).await?;
    let none = || invalid("embedding", format!("it conflicts with no delta of the block at height {with}"));
    Ok(Answer(explanation.ok_or_else(none)?.into()))
}
