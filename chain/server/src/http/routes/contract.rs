//! The routes that list, change and check the rules of the contract.

use std::sync::Arc;

use axum::extract::State;
use axum::response::Response;
use tensor_chain::contract::RecordFault;
use tensor_chain::{Changeset, TensorChain, verdict};
use tensor_client::answers::{self, QueryError};
use tensor_client::wire::{self, Problem};
use tensor_cluster::api::{SubmitError, Write};

use super::kv;
use super::search::{ReadParams, as_of};
use crate::http::body::Json;
use crate::http::request::{Name, Params};
use crate::service::refusal::{Refusal, of_write};
use crate::service::{Consistency, Service};

/// Attempts of a change while others keep changing the contract. Each lost attempt is another change's success.
const ATTEMPTS: usize = 16;

/// Returns the rules that every commit must satisfy.
#[cfg_attr(test, utoipa::path(get, path = "/v1/contract", operation_id = "list_rules", params(ReadParams),
    responses((status = 200, description = "The contract; without rules if the chain has none", body = wire::Contract,
        headers(("x-height" = u64), ("x-applied-index" = u64))))))]
pub(super) async fn list(
    State(service): State<Arc<Service>>,
    Params(params): Params<ReadParams>,
) -> Result<Response, Refusal> {
    let point = service.read_point(params.consistency).await?;
    Ok(as_of(point, service.look_up(|chain| Ok(answers::contract(chain))).await??))
}

/// Adds a rule, or replaces the one of this name. It applies from the next block on.
#[cfg_attr(test, utoipa::path(put, path = "/v1/contract/{name}", operation_id = "put_rule", params(("name" = String, Path)),
    request_body = wire::RuleBody, responses(
    (status = 200, description = "Committed and durable", body = wire::Receipt),
    (status = 400, description = "The rule is invalid, the contract is full, or the cluster version is too low", body = wire::ProblemBody),
)))]
pub(super) async fn put(
    State(service): State<Arc<Service>>,
    Name(name): Name,
    Json(body): Json<wire::RuleBody>,
) -> Result<Response, Refusal> {
    let rule = body.named(name);
    change(&service, move |chain| answers::put_rule(chain, rule)).await
}

/// Removes a rule.
#[cfg_attr(test, utoipa::path(delete, path = "/v1/contract/{name}", operation_id = "remove_rule", params(("name" = String, Path)), responses(
    (status = 200, description = "Committed and durable", body = wire::Receipt),
    (status = 404, description = "The contract has no rule of this name", body = wire::ProblemBody),
)))]
pub(super) async fn delete(
    State(service): State<Arc<Service>>,
    Name(name): Name,
) -> Result<Response, Refusal> {
    change(&service, move |chain| answers::remove_rule(chain, &name)).await
}

/// Commits an edit of the current contract. If another change comes first, it edits that one's result.
async fn change(
    service: &Service,
    edit: impl FnOnce(&TensorChain) -> Result<Changeset, QueryError> + Clone + Send + 'static,
) -> Result<Response, Refusal> {
    for _ in 0..ATTEMPTS {
        service.read_point(Consistency::Linearizable).await?;
        let edit = edit.clone();
        let changeset = service.look_up(move |chain| Ok(edit(chain))).await??;
        match service.commit(Write { changeset, session: None }).await? {
            Ok(written) => return Ok(kv::receipt(written)),
            Err(SubmitError::Refused(verdict::Refusal::ContractRecord(RecordFault::Epoch { .. }))) => {}
            Err(error) => return Err(of_write(error, None)),
        }
    }
    Err(Problem::Busy.into())
}

/// Returns what rules would have refused in the history. Nothing is committed.
#[cfg_attr(test, utoipa::path(post, path = "/v1/contract-check", operation_id = "check_contract", params(ReadParams),
    request_body = wire::ContractQuery, responses(
    (status = 200, description = "The counts of each rule, and the first violations", body = wire::ContractCheck,
        headers(("x-height" = u64), ("x-applied-index" = u64))),
    (status = 404, description = "The contract has no rule of this name, or a height is above the tip", body = wire::ProblemBody),
    (status = 429, description = "Too many searches are running", body = wire::ProblemBody),
)))]
pub(super) async fn check(
    State(service): State<Arc<Service>>,
    Params(params): Params<ReadParams>,
    Json(query): Json<wire::ContractQuery>,
) -> Result<Response, Refusal> {
    let point = service.read_point(params.consistency).await?;
    let check = service.search(move |chain| answers::check_contract(chain, &query)).await?;
    Ok(as_of(point, check))
}
