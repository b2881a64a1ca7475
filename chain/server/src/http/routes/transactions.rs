//! `/v1/tx`: commits a transaction over any keys, and lists those that are in flight across shards.

use std::sync::Arc;

use axum::Json as Answer;
use axum::extract::State;
use axum::response::Response;
use tensor_client::wire::{self, PendingTx};
use tensor_cluster::api::Write;
use tensor_shards::cut::Cut;
use tensor_shards::driver::InFlight;
use tensor_shards::map::ROOT;

use super::audit::NoParams;
use super::steps::{Batch, Tx};
use super::{batch, conflict};
use crate::http::body::Json;
use crate::http::request::{Params, Session};
use crate::service::refusal::{Refusal, invalid};
use crate::service::{Service, ledger};

/// Commits operations on any keys atomically, by two-phase commit if they are in several shards.
#[cfg_attr(test, utoipa::path(post, path = "/v1/tx", operation_id = "commit_transaction", params(
    ("x-client-id" = Option<u64>, Header, description = "Client id of a session"),
    ("x-sequence" = Option<u64>, Header, description = "Sequence number in the session; a repeated number returns the earlier result")), request_body = wire::Tx, responses(
    (status = 200, description = "Committed and durable", body = wire::Receipt),
    (status = 400, description = "The operations or the token are invalid", body = wire::ProblemBody),
    (status = 409, description = "A conflict, a failed precondition, a broken rule of the contract, a deadlock or a lock timeout. No shard applied anything", body = wire::ProblemBody),
)))]
pub(super) async fn commit(
    State(service): State<Arc<Service>>,
    Session(session): Session,
    Json(Tx { begin, reads, ops, embedding, priority }): Json<Tx>,
) -> Result<Response, Refusal> {
    let begin =
        begin.map(|token| token.parse::<Cut>().map_err(|error| invalid("begin", error))).transpose()?;
    if begin.is_none() && !reads.is_empty() {
        return Err(invalid("reads", "needs begin, the token of the state in which the keys were read"));
    }
    let height = begin.as_ref().map(|cut| ledger::height_in(&service, "begin", cut, ROOT)).transpose()?;
    let batch = Batch { begin_height: height.map(|height| height.0), reads, ops, embedding };
    let changeset = batch.into_changeset()?;
    let delta = conflict::delta_at_risk(&changeset);
    let verdict =
        service.commit_transaction(Write { changeset, session }, begin, priority.unwrap_or(0)).await?;
    batch::respond(&service, verdict, session, delta).await
}

/// Lists the transactions that hold locks or wait for them, oldest first. A cluster without shards has none.
#[cfg_attr(test, utoipa::path(get, path = "/v1/tx", operation_id = "list_transactions",
    responses((status = 200, description = "One entry for each transaction and shard", body = wire::PendingTxs))))]
pub(super) async fn list(
    State(service): State<Arc<Service>>,
    Params(NoParams {}): Params<NoParams>,
) -> Answer<wire::PendingTxs> {
    let mut answer = wire::PendingTxs::default();
    if let Some(sharding) = service.sharded() {
        let listing = sharding.driver.pending().await;
        answer.transactions = listing.transactions.iter().flat_map(entries).collect();
        answer.unreachable = listing.unavailable;
    }
    Answer(answer)
}

fn entries(transaction: &InFlight) -> Vec<PendingTx> {
    let entry = |shard| {
        let mut entry = PendingTx::default();
        (entry.id, entry.shard) = (transaction.tx.id.to_string(), shard);
        entry.participants = transaction.tx.participants.iter().copied().collect();
        entry.age_ms = transaction.age.as_millis().try_into().unwrap_or(u64::MAX);
        entry
    };
    let prepared = transaction.prepared.iter().map(|(&shard, &locks)| {
        let mut entry = entry(shard);
        entry.locks = locks as usize;
        entry
    });
    let waiting = transaction.waits.iter().map(|wait| {
        let mut entry = entry(wait.shard);
        entry.waiting_for = wait.holders.iter().map(ToString::to_string).collect();
        entry.key.clone_from(&wait.key);
        entry
    });
    prepared.chain(waiting).collect()
}
