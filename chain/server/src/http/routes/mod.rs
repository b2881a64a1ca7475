//! All routes, each with its scope on a sharded cluster, and with the role and the handler of each method.

pub(super) mod admin;
pub(super) mod health;
pub(super) mod openapi;

mod audit;
mod batch;
mod cluster;
mod codebook;
mod conflict;
mod contract;
mod crdt;
mod documents;
mod export;
mod foreign_keys;
mod kv;
mod members;
mod parameters;
mod retention;
mod search;
mod shards;
mod sql;
mod steps;
mod tokens;
mod transactions;
mod vectors;
mod version;
mod watch;

use tensor_chain::replicated::AccessRole;

use super::route::Scope::{
    AnyShard, Collection, Key, Ledger, NamedShard, Node, OnAnyShard, OnKeyShard, OnShard,
};
use super::route::{Need, Route};
use crate::service::lanes::Lane::{Local, Scans, Searches, Surveys};

const READ: Need = Need::Role(AccessRole::Read);
const WRITE: Need = Need::Role(AccessRole::Write);
const ADMIN: Need = Need::Role(AccessRole::Admin);

/// These writes carry the next epoch, so a retry is not the same changeset.
const NEXT_EPOCH: &str = "changes of the codebook and the contract take no session";
const REPEATED_CREATION: &str =
    "this request takes no session; a retry changes nothing, unless the collection was dropped meanwhile";
const REPEATED_DROP: &str = "this request takes no session; a retry also drops a collection that was created again \
    meanwhile, unless it has `after`";
const REPEATED_DELETION: &str =
    "this request takes no session; a retry also deletes matching documents that were written meanwhile";
const REPEATED_UPDATE: &str =
    "this request takes no session; a retry overwrites what others have written to the same fields meanwhile";
const NOT_THE_LEDGER: &str = "the CRDT store takes no session; a write can send idempotency-key";

pub(super) fn all() -> Vec<Route> {
    let store = |path| Route::new(path, Node).local().without_session(NOT_THE_LEDGER);
    vec![
        Route::new("/livez", Node).get(Need::Probe, health::live),
        Route::new("/readyz", Node).get(Need::Probe, health::ready),
        Route::new("/health", Node).get(READ, health::health).unqueued(),
        Route::new("/metrics", Node).get(READ, health::metrics).queued_in(Local),
        Route::new("/status", Node).get(READ, parameters::status).unqueued(),
        Route::new("/version", Node).get(READ, version::version).narrowed().unqueued(),
        Route::new("/leader", Node).get(READ, health::leader).unqueued(),
        Route::new("/openapi.json", Node).get(READ, openapi::serve).queued_in(Local),
        Route::new("/v1/cluster", Node).get(READ, cluster::view).queued_in(Surveys),
        Route::new("/v1/parameters", Node).get(READ, parameters::parameters).narrowed().unqueued(),
        Route::new("/v1/usage", OnShard).get(READ, retention::usage).queued_in(Scans),
        Route::new("/v1/conflict", OnShard).post(READ, conflict::explain).query(),
        Route::new("/v1/kv", AnyShard).get(READ, kv::list).narrowed(),
        Route::new("/v1/kv/{key}", Key)
            .get(READ, kv::get)
            .put(WRITE, kv::put)
            .delete(WRITE, kv::delete)
            .with_session()
            .narrowed()
            .conditional()
            .unqueued(),
        Route::new("/v1/kv/{key}/cas", Key).post(WRITE, kv::cas).with_session().narrowed(),
        Route::new("/v1/vectors/{key}", Key)
            .get(READ, vectors::get)
            .put(WRITE, vectors::put)
            .with_session()
            .narrowed()
            .conditional(),
        Route::new("/v1/add/{key}", Key).post(WRITE, vectors::add).with_session().narrowed(),
        Route::new("/v1/nearest", AnyShard)
            .post(READ, vectors::nearest)
            .narrowed()
            .query()
            .queued_in(Searches),
        Route::new("/v1/collections", AnyShard)
            .get(READ, documents::collections)
            .narrowed()
            .queued_in(Searches),
        Route::new("/v1/collections/{name}", Collection)
            .get(READ, documents::collection)
            .put(WRITE, documents::create)
            .narrowed()
            .without_session(REPEATED_CREATION),
        Route::new("/v1/collections/{name}/drop", Ledger)
            .post(WRITE, documents::drop)
            .narrowed()
            .without_session(REPEATED_DROP),
        Route::new("/v1/collections/{name}/search", AnyShard)
            .post(READ, documents::search)
            .narrowed()
            .query()
            .queued_in(Searches),
        Route::new("/v1/collections/{name}/list", AnyShard).post(READ, documents::list).narrowed().query(),
        Route::new("/v1/collections/{name}/count", AnyShard).post(READ, documents::count).narrowed().query(),
        Route::new("/v1/collections/{name}/delete", Ledger)
            .post(WRITE, documents::delete_many)
            .narrowed()
            .without_session(REPEATED_DELETION),
        Route::new("/v1/collections/{name}/update", Ledger)
            .post(WRITE, documents::update)
            .narrowed()
            .without_session(REPEATED_UPDATE),
        Route::new("/v1/documents/{key}", Ledger)
            .get(READ, documents::get)
            .put(WRITE, documents::put)
            .delete(WRITE, documents::delete)
            .with_session()
            .narrowed(),
        Route::new("/v1/session", Node).post(WRITE, batch::session).narrowed().needing_cluster(),
        Route::new("/v1/begin", AnyShard).get(READ, batch::begin).narrowed().unqueued(),
        Route::new("/v1/batch", AnyShard).post(WRITE, batch::batch).with_session().narrowed(),
        Route::new("/v1/batches", AnyShard).post(WRITE, batch::batches).with_session().narrowed(),
        Route::new("/v1/tx", Ledger)
            .post(WRITE, transactions::commit)
            .with_session()
            .narrowed()
            .get(READ, transactions::list)
            .queued_in(Surveys),
        // Each statement checks its own role, and names its shard.
        Route::new("/v1/sql", Node).post(READ, sql::run).narrowed().local().unqueued(),
        Route::new("/v1/route", Ledger).post(READ, shards::route),
        Route::new("/v1/shards", Node).get(READ, shards::list).needing_cluster().queued_in(Surveys),
        Route::new("/v1/watch", NamedShard).get(READ, watch::watch).narrowed().unqueued(),
        Route::new("/v1/proof/{key}", OnKeyShard).get(READ, search::proof),
        Route::new("/v1/history/{key}", OnKeyShard).get(READ, search::history).narrowed(),
        Route::new("/v1/height", OnShard).get(READ, search::height_at_time).narrowed(),
        Route::new("/v1/similar", AnyShard)
            .get(READ, search::similar_to_block)
            .post(READ, search::similar_to_vector)
            .query()
            .queued_in(Searches),
        Route::new("/v1/drift", OnShard).get(READ, search::drift).queued_in(Scans),
        Route::new("/v1/drift/series", OnShard).get(READ, codebook::drift_series).queued_in(Scans),
        Route::new("/v1/codebook", OnShard)
            .get(READ, codebook::show)
            .put(ADMIN, codebook::install)
            .without_session(NEXT_EPOCH)
            .queued_in(Scans),
        Route::new("/v1/codebook/train", NamedShard).post(ADMIN, codebook::train).without_session(NEXT_EPOCH),
        Route::new("/v1/codebook/analysis", OnShard).get(READ, codebook::analysis).queued_in(Scans),
        Route::new("/v1/contract", OnAnyShard).get(READ, contract::list),
        Route::new("/v1/contract/{name}", Ledger)
            .put(ADMIN, contract::put)
            .delete(ADMIN, contract::delete)
            .without_session(NEXT_EPOCH),
        Route::new("/v1/contract-check", OnShard).post(READ, contract::check).query().queued_in(Scans),
        Route::new("/v1/members", Node).get(READ, members::list).needing_cluster().local().queued_in(Local),
        store("/v1/crdt").get(READ, crdt::reads::list),
        store("/v1/crdt/{key}")
            .get(READ, crdt::reads::get)
            .post(WRITE, crdt::writes::write)
            .delete(WRITE, crdt::writes::delete)
            .with_idempotency_key()
            .queued_in(Local),
        store("/v1/crdt-log/{key}").get(READ, crdt::logs::page).queued_in(Local),
        store("/v1/crdt-trim/{key}").post(WRITE, crdt::logs::trim),
        store("/v1/crdt-changes").get(READ, crdt::reads::changes).queued_in(Local),
        store("/v1/crdt-search").post(READ, crdt::search::nearest).queued_in(Searches),
        store("/v1/crdt-duplicates").get(READ, crdt::search::duplicates).queued_in(Scans),
        store("/v1/crdt-conflicts").get(READ, crdt::reads::conflicts),
        store("/v1/crdt-conflicts/{key}").post(WRITE, crdt::writes::resolve).with_idempotency_key(),
        store("/v1/crdt-status").get(READ, crdt::status::status).queued_in(Local),
        Route::new("/v1/crdt-checkpoint", Ledger)
            .post(ADMIN, crdt::status::checkpoint)
            .without_session(NOT_THE_LEDGER),
        Route::new("/v1/blocks/{height}", OnShard).get(READ, search::block),
        Route::new("/v1/audit/keys", OnShard).get(READ, audit::keys).queued_in(Surveys),
        Route::new("/v1/audit/checkpoint", OnShard).get(READ, audit::checkpoint),
        Route::new("/v1/audit/proof/{key}", OnKeyShard).get(READ, audit::proof),
        Route::new("/v1/audit/consistency", OnShard).get(READ, audit::consistency),
        Route::new("/v1/admin/initialize", Node).post(ADMIN, admin::initialize),
        Route::new("/v1/admin/genesis", Node).post(ADMIN, parameters::genesis),
        Route::new("/v1/admin/shards", Node).post(ADMIN, parameters::genesis_sharded),
        Route::new("/v1/admin/rebalance", Node).post(ADMIN, shards::rebalance),
        Route::new("/v1/admin/repair-keys", Node).post(ADMIN, foreign_keys::repair_keys),
        Route::new("/v1/join", Node).post(Need::Ticket, admin::join),
        Route::new("/v1/admin/tickets", Node)
            .get(ADMIN, admin::list_tickets)
            .post(ADMIN, admin::issue_ticket),
        Route::new("/v1/admin/tickets/revoke", Node).post(ADMIN, admin::revoke_ticket),
        Route::new("/v1/admin/learners", Node).post(ADMIN, admin::add_learner),
        Route::new("/v1/admin/promote", Node).post(ADMIN, admin::promote),
        Route::new("/v1/admin/remove", Node).post(ADMIN, admin::remove).needing_cluster(),
        Route::new("/v1/admin/transfer", Node).post(ADMIN, admin::transfer),
        Route::new("/v1/admin/snapshot", Node).get(ADMIN, export::export).post(ADMIN, admin::snapshot),
        Route::new("/v1/admin/prune", Node).post(ADMIN, retention::prune),
        Route::new("/v1/admin/tokens", Node).get(ADMIN, tokens::list).post(ADMIN, tokens::create),
        Route::new("/v1/admin/tokens/revoke", Node).post(ADMIN, tokens::revoke),
    ]
}
