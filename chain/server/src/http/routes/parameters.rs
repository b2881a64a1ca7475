//! The routes that set and show the chain's parameters.

use std::sync::Arc;

use axum::Json as Answer;
use axum::extract::State;
use axum::http::StatusCode;
use tensor_chain::{ChainError, Parameters};
use tensor_client::wire::{self, Problem};
use tensor_cluster::InitError;
use tensor_cluster::api::AdminError;
use tensor_shards::placement::Placement;

use crate::http::body::Json;
use crate::service::Service;
use crate::service::refusal::{Refusal, invalid};

fn of_chain(service: &Service) -> Result<wire::Parameters, ChainError> {
    Ok(Parameters::from(service.upstream.chain().params()?).into())
}

/// Returns this node's view of itself and the cluster, the chain's parameters, and what has run on the GPU.
#[cfg_attr(test, utoipa::path(get, path = "/status",
    responses((status = 200, description = "Status", body = wire::Status))))]
pub(super) async fn status(State(service): State<Arc<Service>>) -> Answer<wire::Status> {
    let operations = crate::monitor::device_use::by_operation(&service.fallbacks());
    Answer(wire::Status {
        parameters: of_chain(&service).ok(),
        device_use: operations.into_iter().map(|(name, used)| (name.to_owned(), used)).collect(),
        ..crate::service::status::own(&service)
    })
}

/// Returns the chain's dimension and conflict thresholds. They never change, so no quorum is needed.
#[cfg_attr(test, utoipa::path(get, path = "/v1/parameters",
    responses((status = 200, description = "The parameters", body = wire::Parameters))))]
pub(super) async fn parameters(
    State(service): State<Arc<Service>>,
) -> Result<Answer<wire::Parameters>, Refusal> {
    Ok(Answer(of_chain(&service)?))
}

/// Like `/v1/admin/initialize`, with chosen parameters. Responds once the genesis block exists.
#[cfg_attr(test, utoipa::path(post, path = "/v1/admin/genesis", request_body = wire::Parameters,
    responses((status = 204, description = "Done"))))]
pub(super) async fn genesis(
    State(service): State<Arc<Service>>,
    Json(body): Json<wire::Parameters>,
) -> Result<StatusCode, Refusal> {
    match initialize(&service, body).await? {
        true => Ok(StatusCode::NO_CONTENT),
        false => Err(AdminError::AlreadyInitialized.into()),
    }
}

/// Like `/v1/admin/genesis`, with shards. All start on this node. Responds once they exist.
#[cfg_attr(test, utoipa::path(post, path = "/v1/admin/shards", request_body = wire::ShardedGenesis,
    responses((status = 204, description = "Done"))))]
pub(super) async fn genesis_sharded(
    State(service): State<Arc<Service>>,
    Json(body): Json<wire::ShardedGenesis>,
) -> Result<StatusCode, Refusal> {
    let unsupported = || Problem::AdminRefused { reason: "this server cannot have shards".to_owned() };
    let placement = &service.upstream.sharding().ok_or_else(unsupported)?.placement;
    Placement::check_count(body.shards)?;
    // If shard 0 exists, an earlier attempt may have been interrupted. `create` refuses one that is in use.
    initialize(&service, body.parameters).await?;
    placement.create(body.shards).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Returns false if the cluster already exists with these parameters.
async fn initialize(service: &Service, body: wire::Parameters) -> Result<bool, Refusal> {
    let chosen = Parameters::try_from(body).map_err(|reason| invalid("parameters", reason))?;
    chosen.check().map_err(|error| invalid("parameters", error))?;
    tracing::info!(%chosen, "admin request to initialize");
    match service.upstream.initialize_with(chosen).await {
        Ok(()) => Ok(true),
        Err(InitError::Admin(AdminError::AlreadyInitialized)) => Ok(false),
        Err(InitError::Admin(error)) => Err(error.into()),
        Err(error @ InitError::OtherParameters(_)) => {
            Err(Problem::AdminRefused { reason: error.to_string() }.into())
        }
        Err(error) => Err(Problem::NodeFailed { reason: error.to_string() }.into()),
    }
}
