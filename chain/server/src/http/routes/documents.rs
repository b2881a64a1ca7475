//! The routes under `/v1/collections` and `/v1/documents`.

use std::sync::Arc;

use axum::Json as Answer;
use axum::extract::State;
use axum::response::Response;
use tensor_chain::Operation;
use tensor_chain::document::document_key;
use tensor_client::answers::document_writes as writes;
use tensor_client::answers::documents::by_id;
use tensor_client::wire::{self, Problem, When};

use super::kv::{self, GetParams};
use super::search::ReadParams;
use super::vectors::point_in_past;
use crate::http::body::Json;
use crate::http::dispatch::Named;
use crate::http::request::{Key, Name, Params, Session};
use crate::service::Service;
use crate::service::conditional::{self, Preconditions};
use crate::service::ledger::store::ServiceStore;
use crate::service::ledger::{Past, View, documents};
use crate::service::refusal::{Refusal, invalid};

fn view(
    Named(shard): Named,
    ReadParams { consistency }: ReadParams,
    at: Option<When>,
) -> Result<View, Refusal> {
    Ok(View { shard, at: at.map(point_in_past).transpose()?, consistency })
}

/// Lists the collections with the number of their documents.
#[cfg_attr(test, utoipa::path(get, path = "/v1/collections", operation_id = "list_collections", params(GetParams),
    responses((status = 200, description = "The collections", body = wire::Collections))))]
pub(super) async fn collections(
    State(service): State<Arc<Service>>,
    Named(shard): Named,
    Params(GetParams { consistency, at }): Params<GetParams>,
) -> Result<Answer<wire::Collections>, Refusal> {
    let mut all = wire::Collections::default();
    all.collections = documents::collections(&service, true, &View { shard, at, consistency }).await?;
    Ok(Answer(all))
}

/// Returns a collection's dimension and metric.
#[cfg_attr(test, utoipa::path(get, path = "/v1/collections/{name}", operation_id = "get_collection", params(("name" = String, Path), GetParams), responses(
    (status = 200, description = "The collection", body = wire::Collection),
    (status = 404, description = "There is no such collection", body = wire::ProblemBody))))]
pub(super) async fn collection(
    State(service): State<Arc<Service>>,
    Name(name): Name,
    Named(shard): Named,
    Params(GetParams { consistency, at }): Params<GetParams>,
) -> Result<Answer<wire::Collection>, Refusal> {
    documents::collection(&service, &name, &View { shard, at, consistency }).await.map(Answer)
}

/// Creates a collection, unless it exists with the same dimension and metric.
#[cfg_attr(test, utoipa::path(put, path = "/v1/collections/{name}", operation_id = "create_collection", params(("name" = String, Path)),
    request_body = wire::NewCollection, responses(
    (status = 200, description = "The collection", body = wire::Collection),
    (status = 400, description = "The name is invalid, or that of another kind of collection", body = wire::ProblemBody))))]
pub(super) async fn create(
    State(service): State<Arc<Service>>,
    Name(name): Name,
    Json(new): Json<wire::NewCollection>,
) -> Result<Answer<wire::Collection>, Refusal> {
    Box::pin(writes::create(&ServiceStore(service), &name, new)).await.map(Answer)
}

/// Drops a collection at once, and deletes the keys of up to 500 of its documents. Repeat it with `after` until all are gone.
#[cfg_attr(test, utoipa::path(post, path = "/v1/collections/{name}/drop", operation_id = "drop_collection", params(("name" = String, Path)),
    request_body = wire::DropCollection, responses(
    (status = 200, description = "The collection is dropped", body = wire::Deleted),
    (status = 404, description = "There never was such a collection", body = wire::ProblemBody))))]
pub(super) async fn drop(
    State(service): State<Arc<Service>>,
    Name(name): Name,
    Json(wire::DropCollection { after, .. }): Json<wire::DropCollection>,
) -> Result<Answer<wire::Deleted>, Refusal> {
    let store = ServiceStore(service);
    if after.is_none() {
        Box::pin(writes::drop_collection(&store, &name)).await?;
    }
    Box::pin(writes::sweep(&store, &name, after.as_deref())).await.map(Answer)
}

/// Finds for each query the exact k nearest of the documents that pass a filter.
#[cfg_attr(test, utoipa::path(post, path = "/v1/collections/{name}/search", operation_id = "search_documents", params(("name" = String, Path), ReadParams),
    request_body = wire::DocumentSearch, responses(
    (status = 200, description = "The nearest documents", body = wire::NearDocuments),
    (status = 404, description = "There is no such collection, or the height is above the tip", body = wire::ProblemBody))))]
pub(super) async fn search(
    State(service): State<Arc<Service>>,
    Name(name): Name,
    named: Named,
    Params(params): Params<ReadParams>,
    Json(mut search): Json<wire::DocumentSearch>,
) -> Result<Answer<wire::NearDocuments>, Refusal> {
    let view = view(named, params, search.at.take())?;
    Box::pin(documents::search(&service, &name, &search, &view)).await.map(Answer)
}

/// Lists one page of the documents that pass a filter, by id.
#[cfg_attr(test, utoipa::path(post, path = "/v1/collections/{name}/list", operation_id = "list_documents", params(("name" = String, Path), ReadParams),
    request_body = wire::DocumentSelection, responses(
    (status = 200, description = "A page", body = wire::DocumentPage),
    (status = 404, description = "There is no such collection, or the height is above the tip", body = wire::ProblemBody))))]
pub(super) async fn list(
    State(service): State<Arc<Service>>,
    Name(name): Name,
    named: Named,
    Params(params): Params<ReadParams>,
    Json(mut selection): Json<wire::DocumentSelection>,
) -> Result<Answer<wire::DocumentPage>, Refusal> {
    let view = view(named, params, selection.at.take())?;
    documents::list(&service, &name, &selection, &view).await.map(Answer)
}

/// Counts the documents that pass a filter.
#[cfg_attr(test, utoipa::path(post, path = "/v1/collections/{name}/count", operation_id = "count_documents", params(("name" = String, Path), ReadParams),
    request_body = wire::DocumentSelection, responses(
    (status = 200, description = "Their number", body = wire::DocumentCount),
    (status = 404, description = "There is no such collection, or the height is above the tip", body = wire::ProblemBody))))]
pub(super) async fn count(
    State(service): State<Arc<Service>>,
    Name(name): Name,
    named: Named,
    Params(params): Params<ReadParams>,
    Json(wire::DocumentSelection { filter, at, after, .. }): Json<wire::DocumentSelection>,
) -> Result<Answer<wire::DocumentCount>, Refusal> {
    after.map_or(Ok(()), |_| Err(invalid("after", "a count has no pages; filter on $id instead")))?;
    documents::count(&service, &name, filter, &view(named, params, at)?).await.map(Answer)
}

/// Deletes up to 500 of the documents that pass a filter, atomically. Repeat it until all are gone.
#[cfg_attr(test, utoipa::path(post, path = "/v1/collections/{name}/delete", operation_id = "delete_documents", params(("name" = String, Path)),
    request_body = wire::DocumentDeletion, responses(
    (status = 200, description = "Committed and durable", body = wire::Deleted),
    (status = 404, description = "There is no such collection", body = wire::ProblemBody),
    (status = 409, description = "One of them was written meanwhile. Nothing was deleted; send it again", body = wire::ProblemBody))))]
pub(super) async fn delete_many(
    State(service): State<Arc<Service>>,
    Name(name): Name,
    Json(deletion): Json<wire::DocumentDeletion>,
) -> Result<Answer<wire::Deleted>, Refusal> {
    Box::pin(writes::delete(&ServiceStore(service), &name, deletion)).await.map(Answer)
}

/// Changes the text or the metadata of a document atomically, and keeps its vector.
#[cfg_attr(test, utoipa::path(post, path = "/v1/collections/{name}/update", operation_id = "update_document", params(("name" = String, Path)),
    request_body = wire::DocumentUpdate, responses(
    (status = 200, description = "Committed and durable", body = wire::Receipt),
    (status = 404, description = "There is no such document or collection", body = wire::ProblemBody))))]
pub(super) async fn update(
    State(service): State<Arc<Service>>,
    Name(name): Name,
    Json(update): Json<wire::DocumentUpdate>,
) -> Result<Answer<wire::Receipt>, Refusal> {
    Box::pin(writes::update(&ServiceStore(service), &name, &update)).await.map(Answer)
}

/// The collection, the id and the key of `COLLECTION/ID`.
fn named(Key(path): &Key) -> Result<(&str, &str, String), Refusal> {
    let (name, id) = path.split_once('/').ok_or_else(|| invalid("key", "expected COLLECTION/ID"))?;
    Ok((name, id, document_key(name, id).map_err(Problem::from)?))
}

/// Returns a document with its vector.
#[cfg_attr(test, utoipa::path(get, path = "/v1/documents/{key}", operation_id = "get_document",
    params(("key" = String, Path, description = "The collection, a slash and the id"), GetParams), responses(
    (status = 200, description = "The document", body = wire::Document),
    (status = 404, description = "There is no such document or collection", body = wire::ProblemBody))))]
pub(super) async fn get(
    State(service): State<Arc<Service>>,
    path: Key,
    Params(GetParams { consistency, at }): Params<GetParams>,
) -> Result<Answer<wire::Document>, Refusal> {
    let (name, id, key) = named(&path)?;
    // A height or a time is that of the document's shard.
    let is_whole = !matches!(at, Some(Past::At(_)));
    let view = View { shard: service.shard_of(&key).filter(|_| !is_whole), at, consistency };
    let mut page = documents::list(&service, name, &by_id(id), &view).await?;
    let height = if let When::Height(height) = page.at { height } else { 0 };
    Ok(Answer(page.documents.pop().ok_or(Problem::NoValue { key, height })?))
}

/// Writes a document. Responds when the write is durable.
#[cfg_attr(test, utoipa::path(put, path = "/v1/documents/{key}", operation_id = "put_document",
    params(("key" = String, Path, description = "The collection, a slash and the id"),
    ("x-client-id" = Option<u64>, Header, description = "Client id of a session"),
    ("x-sequence" = Option<u64>, Header, description = "Sequence number in the session; a repeated number returns the earlier result")),
    request_body = wire::NewDocument, responses(
    (status = 200, description = "Committed and durable", body = wire::Receipt),
    (status = 404, description = "There is no such collection", body = wire::ProblemBody))))]
pub(super) async fn put(
    State(service): State<Arc<Service>>,
    path: Key,
    Session(session): Session,
    unconditional: Preconditions,
    Json(document): Json<wire::NewDocument>,
) -> Result<Response, Refusal> {
    conditional::write(&service, session, unconditional, document.into_operation(named(&path)?.2)?)
        .await
        .map(|write| kv::receipt(write.written))
}

/// Deletes a document. Succeeds even if it does not exist.
#[cfg_attr(test, utoipa::path(delete, path = "/v1/documents/{key}", operation_id = "delete_document",
    params(("key" = String, Path, description = "The collection, a slash and the id"),
    ("x-client-id" = Option<u64>, Header, description = "Client id of a session"),
    ("x-sequence" = Option<u64>, Header, description = "Sequence number in the session; a repeated number returns the earlier result")),
    responses((status = 200, description = "Committed and durable", body = wire::Receipt))))]
pub(super) async fn delete(
    State(service): State<Arc<Service>>,
    path: Key,
    Session(session): Session,
    unconditional: Preconditions,
) -> Result<Response, Refusal> {
    conditional::write(&service, session, unconditional, Operation::Delete { key: named(&path)?.2 })
        .await
        .map(|write| kv::receipt(write.written))
}
