//! The routes that train and install the codebook, and those that compare the history with it.

use std::sync::Arc;

use axum::Json as Answer;
use axum::extract::State;
use axum::response::Response;
use serde::{Deserialize, Serialize};
use tensor_chain::codebooks::{Error, Scope};
use tensor_chain::{GlobalCodebook, TensorChain, ValidationConfig};
use tensor_client::wire::{self, VectorKind};
use tensor_kernels::Decimal;

use super::search::as_of;
use crate::http::body::Json;
use crate::http::dispatch::Named;
use crate::http::request::Params;
use crate::service::ledger::calls::{self, Question};
use crate::service::ledger::train_here;
use crate::service::refusal::{Refusal, invalid};
use crate::service::{Consistency, Service};

/// The largest codebook has 2^18 components, and a client may write each with the digits of an f64.
const MAX_CODEBOOK_JSON_BYTES: usize = 8 << 20;

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
pub(super) struct ShowParams {
    /// Return this node's local codebook for a key prefix instead. It takes no from, to, prefix or kind.
    local: Option<String>,
    /// Height of the first block. Default 0.
    from: Option<u64>,
    /// Height of the last block. Default: the tip.
    to: Option<u64>,
    /// Count only the vectors of keys with this prefix.
    prefix: Option<String>,
    /// The kind of vector to count. Default: the most common one.
    kind: Option<VectorKind>,
    /// Consistency level: linearizable (default) or stale.
    #[serde(default)]
    consistency: Consistency,
}

/// The global codebook, or a local one if `local` was given.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(untagged)]
enum ShownCodebook {
    Global(wire::Codebook),
    Local(wire::LocalCodebook),
}

/// Returns the installed codebook, how often each entry is the nearest one, and the error that is left.
#[cfg_attr(test, utoipa::path(get, path = "/v1/codebook", operation_id = "show_codebook", params(ShowParams), responses(
    (status = 200, description = "The codebook", body = ShownCodebook,
        headers(("x-height" = u64), ("x-applied-index" = u64))),
    (status = 404, description = "The chain has no codebook, or a height is above the tip", body = wire::ProblemBody),
)))]
pub(super) async fn show(
    State(service): State<Arc<Service>>,
    Params(ShowParams { local, from, to, prefix, kind, consistency }): Params<ShowParams>,
) -> Result<Response, Refusal> {
    if local.is_some() && (from.is_some() || to.is_some() || prefix.is_some() || kind.is_some()) {
        return Err(invalid("local", "cannot be combined with from, to, prefix or kind"));
    }
    report(&service, consistency, move |chain| {
        Ok(match local {
            Some(prefix) => ShownCodebook::Local(chain.local_codebook(&prefix)?.into()),
            None => ShownCodebook::Global(chain.codebook_usage(&scope(from, to, prefix, kind))?.into()),
        })
    })
    .await
}

/// Installs a codebook as the next epoch. It applies from the next block on.
#[cfg_attr(test, utoipa::path(put, path = "/v1/codebook", operation_id = "install_codebook", request_body = wire::CodebookFile, responses(
    (status = 200, description = "Committed and durable", body = wire::Installed),
    (status = 400, description = "The codebook does not fit the chain, or another was installed meanwhile", body = wire::ProblemBody),
)))]
pub(super) async fn install(
    State(service): State<Arc<Service>>,
    Json(file): Json<wire::CodebookFile, MAX_CODEBOOK_JSON_BYTES>,
) -> Result<Answer<wire::Installed>, Refusal> {
    commit(&service, file).await.map(Answer)
}

/// Trains a codebook on vectors of the history, and installs it if asked to. Every node trains the same bytes.
/// With shards, it trains on the named one and installs in all.
#[cfg_attr(test, utoipa::path(post, path = "/v1/codebook/train", operation_id = "train_codebook", request_body = wire::TrainQuery, responses(
    (status = 200, description = "The codebook, and where it was installed", body = wire::Trained),
    (status = 400, description = "An option is out of range, or there are no vectors to train on", body = wire::ProblemBody),
    (status = 404, description = "A height is above the tip", body = wire::ProblemBody),
    (status = 429, description = "Too many searches are running", body = wire::ProblemBody),
)))]
pub(super) async fn train(
    State(service): State<Arc<Service>>,
    Named(shard): Named,
    Json(query): Json<wire::TrainQuery>,
) -> Result<Answer<wire::Trained>, Refusal> {
    let install = query.install;
    let mut trained = match service.sharded().zip(shard) {
        Some((sharding, shard)) => calls::ask(sharding, shard, &Question::Train(query)).await?,
        None => train_here(&service, &query).await?,
    };
    if install {
        trained.installed = Some(commit(&service, trained.codebook.clone()).await?);
    }
    Ok(Answer(trained))
}

async fn commit(service: &Service, file: wire::CodebookFile) -> Result<wire::Installed, Refusal> {
    let codebook =
        service.look_up(move |_| Ok(GlobalCodebook::try_from(file))).await?.map_err(Error::from)?;
    // A follower that lags would propose an epoch that is already taken.
    service.read_point(Consistency::Linearizable).await?;
    let (changeset, next) = service.look_up(move |chain| Ok(chain.codebook_changeset(&codebook))).await??;
    let written = service.commit_changeset(changeset, None).await?;
    Ok(wire::Installed::new(written.block(), next.epoch()))
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
pub(super) struct AnalysisParams {
    /// Height of the first block. Default 0.
    from: Option<u64>,
    /// Height of the last block. Default: the tip.
    to: Option<u64>,
    /// Analyze only keys with this prefix.
    prefix: Option<String>,
    /// Minimum cosine of a valid vector with some entry, with at most four decimals. Default 0.8.
    #[cfg_attr(test, param(value_type = Option<f64>))]
    min_similarity: Option<String>,
    /// Maximum distance between successive vectors, with at most four decimals. Default 1.
    #[cfg_attr(test, param(value_type = Option<f64>))]
    max_step: Option<String>,
    /// Consistency level: linearizable (default) or stale.
    #[serde(default)]
    consistency: Consistency,
}

/// Checks the successive vectors of each key: both must be near a codebook entry, and near each other.
#[cfg_attr(test, utoipa::path(get, path = "/v1/codebook/analysis", operation_id = "analyze_codebook", params(AnalysisParams), responses(
    (status = 200, description = "The counts, and the first invalid transitions", body = wire::Analysis,
        headers(("x-height" = u64), ("x-applied-index" = u64))),
    (status = 404, description = "The chain has no codebook, or a height is above the tip", body = wire::ProblemBody),
)))]
pub(super) async fn analysis(
    State(service): State<Arc<Service>>,
    Params(params): Params<AnalysisParams>,
) -> Result<Response, Refusal> {
    let decimal = |name, text: Option<String>, default: Decimal| {
        text.map_or(Ok(default), |text| text.parse().map_err(|error| invalid(name, error)))
    };
    let default = ValidationConfig::default();
    let config = ValidationConfig {
        state_threshold: decimal("min_similarity", params.min_similarity, default.state_threshold)?,
        max_transition_magnitude: decimal("max_step", params.max_step, default.max_transition_magnitude)?,
        ..default
    };
    let scope = scope(params.from, params.to, params.prefix, None);
    let analyze =
        move |chain: &TensorChain| chain.analyze_transitions(&scope, config).map(wire::Analysis::from);
    report(&service, params.consistency, analyze).await
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
pub(super) struct SeriesParams {
    /// Height of the first block. Default 0.
    from: Option<u64>,
    /// Height of the last block. Default: the tip.
    to: Option<u64>,
    /// Use only the vectors of keys with this prefix.
    prefix: Option<String>,
    /// The kind of vector to use. Default: the most common one.
    kind: Option<VectorKind>,
    /// Maximum number of points, from 1 to 10,000. Default 20.
    points: Option<usize>,
    /// Consistency level: linearizable (default) or stale.
    #[serde(default)]
    consistency: Consistency,
}

/// Returns the error against the installed codebook over heights, and the first height at which it changes for good.
#[cfg_attr(test, utoipa::path(get, path = "/v1/drift/series", params(SeriesParams), responses(
    (status = 200, description = "The series", body = wire::DriftSeries,
        headers(("x-height" = u64), ("x-applied-index" = u64))),
    (status = 404, description = "The chain has no codebook, or a height is above the tip", body = wire::ProblemBody),
)))]
pub(super) async fn drift_series(
    State(service): State<Arc<Service>>,
    Params(SeriesParams { from, to, prefix, kind, points, consistency }): Params<SeriesParams>,
) -> Result<Response, Refusal> {
    let (scope, points) =
        (scope(from, to, prefix, kind), points.unwrap_or(wire::DriftSeries::DEFAULT_POINTS));
    let series = move |chain: &TensorChain| chain.drift_series(&scope, points).map(wire::DriftSeries::from);
    report(&service, consistency, series).await
}

fn scope(from: Option<u64>, to: Option<u64>, prefix: Option<String>, kind: Option<VectorKind>) -> Scope {
    Scope::heights(from, to).prefix(prefix.unwrap_or_default()).kind(kind.map(Into::into))
}

/// Responds with a report that may read every block, so it counts against the limit of searches.
async fn report<T: Serialize + Send + 'static>(
    service: &Service,
    consistency: Consistency,
    compute: impl FnOnce(&TensorChain) -> Result<T, Error> + Send + 'static,
) -> Result<Response, Refusal> {
    let point = service.read_point(consistency).await?;
    Ok(as_of(point, service.search(compute).await?))
}
