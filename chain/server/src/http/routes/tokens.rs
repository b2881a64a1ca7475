//! The routes under `/v1/admin/tokens`, which create, list and revoke access tokens.

use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use axum::Json as Answer;
use axum::extract::State;
use axum::http::StatusCode;
use axum::http::header::CACHE_CONTROL;
use axum::response::{IntoResponse, Response};
use serde::Deserialize;
use tensor_chain::document::{Collection, split_key};
use tensor_chain::replicated::{AccessRole, MAX_SCOPE_BYTES, TokenChange, TokenRecord, TokenScope};
use tensor_client::wire::{self, Problem};

use crate::http::body::Json;
use crate::service::access::new_secret;
use crate::service::refusal::{Refusal, invalid};
use crate::service::{Consistency, Service};
use crate::upstream::TokenStore;

/// A request for a token.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct CreateTokenBody {
    /// A name that no other token has.
    name: String,
    /// `read`, `write` or `admin`.
    role: String,
    /// Limit it to these collections, beside `prefixes`.
    #[serde(default)]
    collections: Vec<String>,
    /// Limit it to the keys with these prefixes, beside `collections`.
    #[serde(default)]
    prefixes: Vec<String>,
    /// The time from which it is refused, in milliseconds since 1970.
    expires_ms: Option<u64>,
}

/// A request to revoke a token.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct RevokeTokenBody {
    /// The token's name.
    name: String,
}

/// Creates a token and returns its secret, which is not stored. From the first token on, every node requires one.
#[cfg_attr(test, utoipa::path(post, path = "/v1/admin/tokens", operation_id = "create_token", request_body = CreateTokenBody, responses(
    (status = 200, description = "The token and its secret", body = wire::CreatedToken),
    (status = 400, description = "The name or the role is invalid", body = wire::ProblemBody),
    (status = 409, description = "The name is taken, there are too many tokens, or a member is too old", body = wire::ProblemBody))))]
pub(super) async fn create(
    State(service): State<Arc<Service>>,
    Json(CreateTokenBody { name, role, collections, mut prefixes, expires_ms }): Json<CreateTokenBody>,
) -> Result<Response, Refusal> {
    let role = role
        .parse::<AccessRole>()
        .map_err(|error| Problem::InvalidRequest { what: "role".to_owned(), reason: error.to_string() })?;
    let (tokens, secret) = (store(&service)?, new_secret()?);
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let mut record = TokenRecord::new(name, role, &secret, now.as_millis().try_into().unwrap_or(u64::MAX));
    for name in collections {
        prefixes.push(Collection::prefix_of(&name).map_err(|error| invalid("collections", error))?);
    }
    record.scope = (!prefixes.is_empty()).then(|| scope_of(role, prefixes)).transpose()?;
    record.expires_ms = expires_ms;
    if expires_ms.is_some_and(|end| end <= record.created_ms) {
        return Err(invalid("expires_ms", "that time has passed"));
    }
    let created = wire::CreatedToken::new(described(&record), secret, !tokens.required());
    tokens.change(TokenChange::Create(record)).await?;
    tracing::info!(name = created.token.name.as_str(), %role, "created a token");
    Ok(([(CACHE_CONTROL, "no-store")], Answer(created)).into_response())
}

/// Lists the tokens, without their secrets.
#[cfg_attr(test, utoipa::path(get, path = "/v1/admin/tokens", operation_id = "list_tokens", responses(
    (status = 200, description = "The tokens, by name", body = wire::TokenList),
    (status = 503, description = "No quorum for a linearizable read", body = wire::ProblemBody))))]
pub(super) async fn list(State(service): State<Arc<Service>>) -> Result<Answer<wire::TokenList>, Refusal> {
    service.read_point(Consistency::Linearizable).await?;
    Ok(Answer(wire::TokenList::new(store(&service)?.list().iter().map(described).collect())))
}

/// Revokes a token and ends its open watches.
#[cfg_attr(test, utoipa::path(post, path = "/v1/admin/tokens/revoke", operation_id = "revoke_token", request_body = RevokeTokenBody, responses(
    (status = 204, description = "Done"),
    (status = 409, description = "No token has this name", body = wire::ProblemBody))))]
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
    let mut info = wire::TokenInfo::new(record.name.clone(), record.role.to_string(), record.created_ms);
    for prefix in record.scope.iter().flat_map(TokenScope::prefixes) {
        match split_key(prefix) {
            Some((name, "")) => info.limits.collections.push(name.to_owned()),
            _ => info.limits.prefixes.push(prefix.clone()),
        }
    }
    info.limits.expires_ms = record.expires_ms;
    info
}

fn scope_of(role: AccessRole, prefixes: Vec<String>) -> Result<TokenScope, Refusal> {
    if role == AccessRole::Admin {
        return Err(invalid(
            "role",
            "an admin can create other tokens, so it cannot be limited to some keys",
        ));
    }
    let expected =
        || format!("none may be empty, and with the collections they may take {MAX_SCOPE_BYTES} bytes");
    TokenScope::new(prefixes).ok_or_else(|| invalid("prefixes", expected()))
}
