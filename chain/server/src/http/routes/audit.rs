//! Routes for auditors: the voters' keys, and checkpoints and proofs that a quorum of them has signed.

use std::fmt::Display;
use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use serde::Deserialize;
use tensor_chain::audit::{AuditError, BlockTree, Unsigned};
use tensor_chain::{Height, TensorChain};
use tensor_client::at::At;
use tensor_client::wire::{self, Problem};
use tensor_cluster::audit::Auditor;
use tensor_shards::map::shard_of;

use crate::http::request::{Key, Params};
use crate::service::ledger::Past;
use crate::service::refusal::{Refusal, invalid};
use crate::service::{Consistency, Service};

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct NoParams {}

/// Returns the public keys of the voters and whether the chain is a shard, in the form that `--trust` takes.
#[cfg_attr(test, utoipa::path(get, path = "/v1/audit/keys", operation_id = "audit_keys", responses(
    (status = 200, description = "The voters and their keys", body = wire::SignerKeys),
    (status = 404, description = "The program that embeds this API does not sign checkpoints", body = wire::ProblemBody),
)))]
pub(super) async fn keys(
    State(service): State<Arc<Service>>,
    Params(NoParams {}): Params<NoParams>,
) -> Result<Json<wire::SignerKeys>, Refusal> {
    let auditor = auditor(&service).await?;
    Ok(Json(wire::SignerKeys::new(&auditor.voter_keys().await?).with_layout(auditor.layout())))
}

/// Returns a checkpoint of all blocks, signed by a quorum of the voters (c2sp.org/tlog-checkpoint).
#[cfg_attr(test, utoipa::path(get, path = "/v1/audit/checkpoint", operation_id = "audit_checkpoint", responses(
    (status = 200, description = "A signed note", body = String, content_type = "text/plain"),
    (status = 404, description = "The program that embeds this API does not sign checkpoints", body = wire::ProblemBody),
    (status = 429, description = "The node is still hashing its blocks", body = wire::ProblemBody),
    (status = 503, description = "No quorum signed in time", body = wire::ProblemBody),
)))]
pub(super) async fn checkpoint(
    State(service): State<Arc<Service>>,
    Params(NoParams {}): Params<NoParams>,
) -> Result<String, Refusal> {
    signed(&service, BlockTree::checkpoint).await
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
pub(super) struct ProofParams {
    /// Proves that the block at this height wrote the key, instead of the key's current value.
    write: Option<u64>,
    /// Allows the proof of a write to disclose the other keys and values of its transaction.
    #[serde(default)]
    whole_transaction: bool,
    /// Prove the value in an earlier state: at a height, a token of `/v1/begin`, an RFC 3339 time, or the end of a date.
    #[cfg_attr(test, param(value_type = Option<String>))]
    at: Option<Past>,
}

/// Returns a proof of a key's value, its absence or a write, under a signed checkpoint (c2sp.org/tlog-proof).
#[cfg_attr(test, utoipa::path(get, path = "/v1/audit/proof/{key}", operation_id = "audit_proof",
    params(("key" = String, Path), ProofParams), responses(
    (status = 200, description = "A proof", body = String, content_type = "text/plain"),
    (status = 400, description = "The block does not write the key, or its transaction has other keys", body = wire::ProblemBody),
    (status = 404, description = "The height is above the tip", body = wire::ProblemBody),
    (status = 429, description = "The node is still hashing its blocks", body = wire::ProblemBody),
    (status = 503, description = "No quorum signed in time", body = wire::ProblemBody),
)))]
pub(super) async fn proof(
    State(service): State<Arc<Service>>,
    Key(key): Key,
    Params(ProofParams { write, whole_transaction, at }): Params<ProofParams>,
) -> Result<String, Refusal> {
    if let Some(at) = at {
        write.map_or(Ok(()), |_| Err(invalid("at", "give either at or write")))?;
        // This may run on a shard's replica, which knows no other shard.
        let at = match at {
            Past::At(at) => at,
            Past::Token(cut) => At::Height(
                cut.heights()
                    .get(usize::from(shard_of(&key, cut.heights().len() as u16)))
                    .map_or(0, |height| height.0),
            ),
        };
        let auditor = auditor(&service).await?;
        let prove =
            move |chain: &TensorChain| chain.prove_at(&key, at.height(chain)?).map(|proof| (key, proof));
        let (key, proof) = service.search(prove).await?;
        return Ok(auditor.signed(move |tree, chain| tree.include(chain, &key, proof)).await?.to_string());
    }
    let make = move |tree: &mut BlockTree, chain: &TensorChain| match write {
        Some(height) if whole_transaction => tree.prove_transaction(chain, &key, Height(height)),
        Some(height) => tree.prove_write(chain, &key, Height(height)),
        None => tree.prove_value(chain, &key),
    };
    signed(&service, make).await
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
pub(super) struct ConsistencyParams {
    /// Number of blocks in the older checkpoint: its second line.
    old: u64,
}

/// Returns a signed checkpoint of all blocks, with a proof that it extends an older one.
#[cfg_attr(test, utoipa::path(get, path = "/v1/audit/consistency", operation_id = "audit_consistency",
    params(ConsistencyParams), responses(
    (status = 200, description = "A proof", body = String, content_type = "text/plain"),
    (status = 404, description = "The chain has fewer blocks than that", body = wire::ProblemBody),
    (status = 429, description = "The node is still hashing its blocks", body = wire::ProblemBody),
    (status = 503, description = "No quorum signed in time", body = wire::ProblemBody),
)))]
pub(super) async fn consistency(
    State(service): State<Arc<Service>>,
    Params(ConsistencyParams { old }): Params<ConsistencyParams>,
) -> Result<String, Refusal> {
    signed(&service, move |tree, chain| tree.prove_extension(chain, old)).await
}

/// The node's auditor, once the node has applied every acknowledged write.
async fn auditor(service: &Service) -> Result<&Auditor, Refusal> {
    let auditor = service.upstream.auditor().ok_or(Problem::NoSuchRoute)?;
    service.read_point(Consistency::Linearizable).await?;
    Ok(auditor)
}

async fn signed<T: Display + 'static>(
    service: &Service,
    make: impl FnOnce(&mut BlockTree, &TensorChain) -> Result<Unsigned<T>, AuditError> + Send + 'static,
) -> Result<String, Refusal> {
    let auditor = auditor(service).await?;
    Ok(auditor.signed(make).await?.to_string())
}
