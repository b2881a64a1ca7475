//! The routes under `/v1/admin/tokens`, which create, list and revoke access tokens.

use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use axum::Json as Answer;
use axum::extract::State;
use axum::http::StatusCode;
use axum::http::header::CACHE_CONTROL;
use axum::response::{IntoResponse, Response};
use serde::Deserialize;
use tensor_chain::replicated::{AccessRole, TokenChange, TokenRecord};
use tensor_client::wire::{self, Problem};

use crate::http::body::Json;
use crate::service::access::new_secret;
use crate::service::refusal::Refusal;
use crate::service::{Consistency, Service};
use crate::upstream::TokenStore;

/// A request for a token.
#[derive(Debug, Deserialize, utoipa::ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct CreateTokenBody {
    /// A name that no other token has.
    name: String,
    /// `read`, `write` or `admin`.
    role: String,
}

/// A request to revoke a token.
#[derive(Debug, Deserialize, utoipa::ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct RevokeTokenBody {
    /// The token's name.
    name: String,
}

/// Creates a token and returns its secret, which is not stored. From the first token on, every node requires one.
#[utoipa::path(post, path = "/v1/admin/tokens", operation_id = "create_token", request_body = CreateTokenBody, responses(
    (status = 200, description = "The token and its secret", body = wire::CreatedToken),
    (status = 400, description = "The name or the role is invalid", body = wire::ProblemBody),
    (status = 409, description = "The name is taken, there are too many tokens, or a member is too old", body = wire::ProblemBody)))]
pub(super) async fn create(
    State(service): State<Arc<Service>>,
    Json(CreateTokenBody { name, role }): Json<CreateTokenBody>,
) -> Result<Response, Refusal> {
    let role = role
        .parse::<AccessRole>()
        .map_err(|error| Problem::InvalidRequest { what: "role".to_owned(), reason: error.to_string() })?;
    let (tokens, secret) = (store(&service)?, new_secret()?);
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let record = TokenRecord::new(name, role, &secret, now.as_millis().try_into().unwrap_or(u64::MAX));
    let created = wire::CreatedToken::new(described(&record), secret, !tokens.required());
    tokens.change(TokenChange::Create(record)).await?;
    tracing::info!(name = created.token.name.as_str(), %role, "created a token");
    Ok(([(CACHE_CONTROL, "no-store")], Answer(created)).into_response())
}

/// Lists the tokens, without their secrets.
#[utoipa::path(get, path = "/v1/admin/tokens", operation_id = "list_tokens", responses(
    (status = 200, description = "The tokens, by name", body = wire::TokenList),
    (status = 503, description = "No quorum for a linearizable read", body = wire::ProblemBody)))]
pub(super) async fn list(State(service): State<Arc<Service>>) -> Result<Answer<wire::TokenList>, Refusal> {
    service.read_point(Consistency::Linearizable).await?;
    Ok(Answer(wire::TokenList::new(store(&service)?.list().iter().map(described).collect())))
}

/// Revokes a token and ends its open watches.
#[utoipa::path(post, path = "/v1/admin/tokens/revoke", operation_id = "revoke_token", request_body = RevokeTokenBody, responses(
    (status = 204, description = "Done"),
    (status = 409, description = "No token has this name", body = wire::ProblemBody)))]
pub(super) async fn revoke(
    State(service): State<Arc<Service>>,
    Json(RevokeTokenBody { name }): Json<RevokeTokenBody>,
) -> Result<StatusCode, Refusal> {
    store(&service)?.change(TokenChange::Revoke { name: name.clone() }).await?;
    tracing::info!(name = name.as_str(), "revoked a token");
    Ok(StatusCode::NO_CONTENT)
}

fn store(service: &Service) -> Result<&dyn TokenStore, Refusal> {
    let none = || Problem::AdminRefused { reason: "this server keeps no tokens".to_owned() }.into();
    service.upstream.token_store().ok_or_else(none)
}

fn described(record: &TokenRecord) -> wire::TokenInfo {
    wire::TokenInfo::new(record.name.clone(), record.role.to_string(), record.created_ms)
}
