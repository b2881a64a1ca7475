//! Serves the OpenAPI document.
//!
//! The code that derives it from the handlers is slow to compile, so it is part of the tests, which keep `openapi.json`
//! current: `TRYCMD=overwrite cargo test -p tensor-server openapi`.

#[cfg(test)]
mod tests;

use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};

const DOCUMENT: &str = include_str!("../../../../openapi.json");

/// Returns the OpenAPI document as JSON.
pub fn document() -> Result<String, serde_json::Error> {
    Ok(DOCUMENT.to_owned())
}

/// Returns this OpenAPI document.
#[cfg_attr(test, utoipa::path(get, path = "/openapi.json", responses((status = 200, description = "OpenAPI", body = Object))))]
pub(super) async fn serve() -> Response {
    ([(CONTENT_TYPE, "application/json")], DOCUMENT).into_response()
}
