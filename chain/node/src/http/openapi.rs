//! The OpenAPI document, derived from the handlers and the JSON types.

use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use tensor_client::wire::Problem;
use utoipa::OpenApi;

use super::auth::Roles;
use super::refusal::Refusal;
use super::{admin, batch, cluster, export, health, kv, search, watch};

#[derive(OpenApi)]
#[openapi(
    info(title = "Tensor Chain", description = "A ledger whose transactions carry a delta vector beside their key writes."),
    modifiers(&Roles),
    paths(
        health::live, health::ready, health::health, health::metrics, health::status, health::leader, serve,
        kv::list, kv::get, kv::put, kv::delete, kv::cas, batch::session, batch::begin, batch::batch, batch::batches, watch::watch,
        super::version::version,
        search::proof, search::history, search::similar_to_block, search::similar_to_vector, search::drift,
        search::block, admin::initialize, admin::join, admin::issue_ticket, admin::add_learner, admin::promote, admin::remove, admin::transfer,
        super::tokens::create, super::tokens::list, super::tokens::revoke,
        admin::snapshot, export::export, cluster::view,
    )
)]
struct Api;

/// Returns the OpenAPI document as JSON.
///
/// # Errors
/// None in practice: the document contains only strings and numbers.
pub fn document() -> Result<String, serde_json::Error> {
    Api::openapi().to_pretty_json()
}

/// Returns this OpenAPI document.
#[utoipa::path(get, path = "/openapi.json", responses((status = 200, description = "OpenAPI", body = Object)))]
pub(super) async fn serve() -> Result<Response, Refusal> {
    let document = document().map_err(|error| Problem::NodeFailed { reason: error.to_string() })?;
    Ok(([(CONTENT_TYPE, "application/json")], document).into_response())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn every_route_is_described_and_nothing_else() {
        let api = Api::openapi();
        let described: BTreeSet<&str> = api.paths.paths.keys().map(String::as_str).collect();
        let served: BTreeSet<&str> =
            super::super::routes::routes().into_iter().map(|(path, _)| path).collect();
        assert_eq!(described, served);
    }
}
