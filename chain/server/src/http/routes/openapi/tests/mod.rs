//! Derives the OpenAPI document from the handlers and the JSON types, and checks it.

mod roles;
mod statuses;

use std::collections::BTreeSet;

use axum::http::Method;
use serde_json::{Value, json};
use tensor_client::wire::VectorKind;
use tensor_shards::map::MAX_SHARDS;
use utoipa::OpenApi;

use self::roles::Roles;
use super::__path_serve;
use crate::http::route::Scope;
use crate::http::routes::{
    self, admin, audit, batch, cluster, codebook, contract, crdt, documents, export, health, kv, search,
    vectors, watch,
};
use crate::service::Consistency;

#[derive(OpenApi)]
#[openapi(
    info(title = "Tensor Chain", description = "A ledger whose transactions carry a delta vector beside their key writes."),
    modifiers(&Roles),
    // Only parameters and shared responses refer to these, so they are not collected from the handlers.
    components(schemas(Consistency, VectorKind)),
    paths(
        routes::parameters::status, routes::parameters::parameters, routes::parameters::genesis, routes::conflict::explain,
        audit::keys, audit::checkpoint, audit::proof, audit::consistency,
        health::live, health::ready, health::health, health::metrics, health::leader, serve,
        kv::list, kv::get, kv::put, kv::delete, kv::cas, batch::session, batch::begin, batch::batch, batch::batches, watch::watch,
        documents::collections, documents::collection, documents::create, documents::drop, documents::search, documents::list,
        documents::count, documents::delete_many, documents::update, documents::get, documents::put, documents::delete,
        vectors::get, vectors::put, vectors::add, vectors::nearest,
        codebook::show, codebook::install, codebook::train, codebook::analysis, codebook::drift_series,
        contract::list, contract::put, contract::delete, contract::check,
        routes::transactions::commit, routes::transactions::list, routes::parameters::genesis_sharded,
        routes::shards::list, routes::shards::route, routes::shards::rebalance,
        routes::foreign_keys::repair_keys,
        routes::version::version, routes::members::list, routes::sql::run,
        crdt::reads::list, crdt::reads::get, crdt::reads::conflicts, crdt::writes::write, crdt::writes::delete, crdt::writes::resolve,
        crdt::reads::changes, crdt::logs::page, crdt::logs::trim,
        crdt::search::nearest, crdt::search::duplicates, crdt::status::status, crdt::status::checkpoint,
        search::proof, search::history, search::height_at_time, search::similar_to_block, search::similar_to_vector, search::drift,
        search::block, admin::initialize, admin::join, admin::issue_ticket, admin::add_learner, admin::promote, admin::remove, admin::transfer,
        admin::list_tickets, admin::revoke_ticket,
        routes::tokens::create, routes::tokens::list, routes::tokens::revoke,
        admin::snapshot, export::export, cluster::view, routes::retention::usage, routes::retention::prune,
    )
)]
struct Api;

/// An operation's tag is the path of its handler above. Generated clients name classes after tags, so these stay as they
/// were released: with `super::` for `routes::`, and three with another path.
const RELEASED_TAGS: [(&str, &str); 3] = [
    ("super::shards", "super::shards::status"),
    ("super::foreign_keys", "super::shards::repair"),
    ("super::sql", "super::sql::route"),
];

/// Returns the OpenAPI document as JSON.
fn document() -> Result<String, serde_json::Error> {
    let mut document = serde_json::to_value(Api::openapi())?;
    for route in routes::all() {
        for (method, operation) in document["paths"][route.path].as_object_mut().into_iter().flatten() {
            if let Some(Value::String(tag)) = operation.pointer_mut("/tags/0") {
                *tag = tag.replace("routes::", "super::");
            }
            if let Some((_, tag)) = RELEASED_TAGS.iter().find(|(module, _)| operation["tags"][0] == *module) {
                operation["tags"][0] = json!(tag);
            }
            let method = Method::try_from(&*method.to_uppercase()).unwrap_or_default();
            statuses::add_to(operation, &route, &method);
            add_shard_parameter(operation, route.scope(&method));
        }
    }
    serde_json::to_string_pretty(&document)
}

/// The router handles `shard`, so no handler declares it.
fn add_shard_parameter(operation: &mut Value, scope: Scope) {
    let description = match scope {
        _ if scope.needs_shard() => "The shard. Required on a sharded cluster.",
        _ if scope.takes_shard() => "Use this shard alone. On a sharded cluster, required beside a height.",
        _ => return,
    };
    let schema = json!({ "type": "integer", "minimum": 0, "maximum": MAX_SHARDS - 1 });
    let parameter = json!({ "name": "shard", "in": "query", "description": description, "schema": schema });
    match operation["parameters"].as_array_mut() {
        Some(parameters) => parameters.push(parameter),
        None => operation["parameters"] = json!([parameter]),
    }
}

#[test]
fn the_served_document_is_current() {
    let derived = document().unwrap();
    if std::env::var("TRYCMD").is_ok_and(|mode| mode == "overwrite") {
        std::fs::write(concat!(env!("CARGO_MANIFEST_DIR"), "/openapi.json"), derived).unwrap();
    } else {
        assert!(
            derived == super::DOCUMENT,
            "openapi.json is out of date; run this test with TRYCMD=overwrite"
        );
    }
}

fn parsed() -> Value {
    serde_json::from_str(&document().unwrap()).unwrap()
}

fn references(value: &Value) -> Vec<&str> {
    match value {
        Value::Object(fields) => {
            let own = fields.get("$ref").and_then(Value::as_str);
            own.into_iter().chain(fields.values().flat_map(references)).collect()
        }
        Value::Array(items) => items.iter().flat_map(references).collect(),
        _ => Vec::new(),
    }
}

#[test]
fn every_reference_resolves() {
    let document = parsed();
    let references = references(&document);
    assert!(references.contains(&"#/components/schemas/Consistency"));
    for reference in references {
        assert!(document.pointer(&reference[1..]).is_some(), "{reference}");
    }
}

#[test]
fn operations_have_distinct_ids_and_defined_security_schemes() {
    let (document, mut ids) = (parsed(), BTreeSet::new());
    let paths = document["paths"].as_object().unwrap();
    for operation in paths.values().flat_map(|item| item.as_object().unwrap().values()) {
        let id = operation["operationId"].as_str().unwrap();
        assert!(ids.insert(id), "{id} is used twice");
        let requirements = operation["security"].as_array().into_iter().flatten();
        for scheme in requirements.flat_map(|requirement| requirement.as_object().unwrap().keys()) {
            assert_eq!(document["components"]["securitySchemes"][scheme]["scheme"], "bearer", "{id}");
            assert!(["401", "403"].iter().all(|status| operation["responses"][status].is_object()), "{id}");
        }
    }
}

#[test]
fn metrics_have_their_content_type_and_sql_errors_need_no_results() {
    let paths = &parsed()["paths"];
    let content = &paths["/metrics"]["get"]["responses"]["200"]["content"];
    assert!(content[health::OPEN_METRICS].is_object(), "{content}");
    for status in ["400", "403", "503"] {
        let references = references(&paths["/v1/sql"]["post"]["responses"][status]);
        assert_eq!(references, ["#/components/schemas/SqlResponse", "#/components/schemas/ProblemBody"]);
    }
}

#[test]
fn every_route_is_described_and_nothing_else() {
    let api = Api::openapi();
    let described: BTreeSet<&str> = api.paths.paths.keys().map(String::as_str).collect();
    let served: BTreeSet<&str> = routes::all().iter().map(|route| route.path).collect();
    assert_eq!(described, served);
}

#[test]
fn operations_keep_their_released_tags() {
    let paths = &parsed()["paths"];
    let tag = |path: &str| paths[path]["post"]["tags"][0].clone();
    assert_eq!(tag("/v1/route"), "super::shards::status");
    assert_eq!(tag("/v1/admin/repair-keys"), "super::shards::repair");
    assert_eq!(tag("/v1/sql"), "super::sql::route");
}
