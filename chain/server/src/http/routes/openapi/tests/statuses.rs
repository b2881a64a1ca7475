//! Adds the error responses that many routes share to the OpenAPI document, by what each operation takes.

use axum::http::Method;
use serde_json::{Value, json};
use tensor_client::wire::{IDEMPOTENCY_KEY_HEADER, SEQUENCE_HEADER};

use crate::http::route::Route;

/// Each status, whether the operation can respond with it, and its meaning.
fn statuses(route: &Route, method: &Method, operation: &Value) -> [(u16, bool, &'static str); 17] {
    let parameters = || operation["parameters"].as_array().into_iter().flatten();
    let takes = |name: &str| parameters().any(|parameter| parameter["name"] == name);
    let (is_get, commits) = (method == Method::GET, takes(SEQUENCE_HEADER));
    let Route { path, is_local, .. } = *route;
    let reads = takes("consistency")
        || takes("last-event-id")
        || route.only_reads(method) && !is_local && path.starts_with("/v1/")
        || is_get && path.starts_with("/v1/admin/");
    let (has_body, has_token) = (operation.get("requestBody").is_some(), operation.get("security").is_some());
    // It changes the cluster or opens a session.
    let administers = !reads && !commits && !is_get && !is_local || path.starts_with("/v1/admin/");
    let names_a_height = ["at", "block", "to", "height", "size"].into_iter().any(takes);
    let writes = commits || takes(IDEMPOTENCY_KEY_HEADER);
    let needs_leader = reads || commits || administers;
    [
        (307, needs_leader, "Nothing was done; send the request to the leader in the location header"),
        (400, true, "A header, a parameter or the body is invalid, or would be ignored"),
        (401, has_token, "The token is missing, wrong or revoked"),
        (403, has_token, "The token's role or scope does not allow the request"),
        (404, names_a_height, "A height is above the tip"),
        (408, has_body, "The body did not arrive in time"),
        (409, commits || administers, "The request conflicts with the current state; see the error code"),
        (410, commits, "The session has expired"),
        (412, takes("if-match"), "The condition in if-match or if-none-match is false"),
        (413, has_body, "The body is too large"),
        (421, needs_leader, "Nothing was done; another node is the leader and has no usable address"),
        (422, writes, "The sequence number or idempotency key was used for a different request"),
        (429, is_get || has_body || needs_leader, "Nothing was done; too many requests are in flight"),
        (431, true, "The request headers are too large"),
        (500, true, "The node could not read its data or compute the result"),
        (503, true, "Unavailable; the error code says whether a write may have been applied"),
        (507, writes || administers && !is_get, "The disk is full; nothing was applied"),
    ]
}

/// Completes an operation. A response that the handler describes itself is kept.
pub(super) fn add_to(operation: &mut Value, route: &Route, method: &Method) {
    let statuses = statuses(route, method, operation);
    let Some(responses) = operation["responses"].as_object_mut() else { return };
    for (status, _, description) in statuses.into_iter().filter(|(_, applies, _)| *applies) {
        let response = responses.entry(status.to_string()).or_insert_with(|| response(status, description));
        // A request that is refused before any statement runs has no results.
        let schema = response.pointer_mut("/content/application~1json/schema");
        if let Some(schema) = schema.filter(|schema| schema["$ref"] == "#/components/schemas/SqlResponse") {
            *schema = json!({ "anyOf": [schema, { "$ref": "#/components/schemas/ProblemBody" }] });
        }
    }
}

fn response(status: u16, description: &str) -> Value {
    // The HTTP library sends it, without a body.
    if status == 431 {
        return json!({ "description": description });
    }

    let schema = "#/components/schemas/ProblemBody";
    json!({ "description": description, "content": { "application/json": { "schema": { "$ref": schema } } } })
}
