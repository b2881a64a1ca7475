//! The state of this node's store and its replication, and checkpoints of the whole cluster's.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use serde_json::json;
use tensor_chain::{Changeset, Operation};
use tensor_client::text::hex;
use tensor_client::wire::{self, CRDT_CHECKPOINT_KEY, Problem};
use tensor_cluster::api::Write;
use tensor_gossip::repair::Healing;

use super::Local;
use crate::monitor::metrics::gossip_counters;
use crate::service::refusal::{Refusal, of_write};
use crate::service::{Consistency, Service};

/// Returns the root of this node's CRDT store, the bytes that replication has moved, and the phase of a healing.
#[cfg_attr(test, utoipa::path(get, path = "/v1/crdt-status", operation_id = "crdt_status",
    responses((status = 200, description = "The status", body = wire::CrdtStatus, headers(("x-ledger" = bool))))))]
pub(in crate::http) async fn status(
    State(service): State<Arc<Service>>,
) -> Result<Local<wire::CrdtStatus>, Refusal> {
    let gossip = service.gossip()?;
    let (status, statistics) = (gossip.status(), gossip.statistics());
    Ok(Local(wire::CrdtStatus {
        node: gossip.node().to_string(),
        root: hex(&status.root),
        keys: status.keys as u64,
        replica: status.replica.to_string(),
        epoch: status.checkpoint.map_or(0, |checkpoint| checkpoint.epoch),
        bytes_sent: statistics.repair.bytes_sent,
        bytes_received: statistics.repair.bytes_received,
        queued: statistics.repair.queue_depth,
        phase: status.phase.map(|phase| phase.name().to_owned()),
        healings: status.healings.iter().map(healing).collect(),
        statistics: gossip_counters(&statistics).map(|((name, _), count)| (name.to_owned(), count)).collect(),
    }))
}

fn healing(healing: &Healing) -> wire::Healing {
    let Healing { peer, phase, duration_ms, entries_sent, entries_received, bytes, .. } = *healing;
    let (peer, phase) = (peer.to_string(), phase.name().to_owned());
    wire::Healing { peer, phase, duration_ms, entries_sent, entries_received, bytes }
}

/// Has every member acknowledge one root of the CRDT store, and commits it to the ledger key `_crdt:checkpoint`.
#[cfg_attr(test, utoipa::path(post, path = "/v1/crdt-checkpoint", operation_id = "crdt_checkpoint", responses(
    (status = 200, description = "Acknowledged by every member, and committed", body = wire::CrdtCheckpoint),
    (status = 409, description = "A member is unreachable, has no store, or did not reach the same state in time", body = wire::ProblemBody),
)))]
pub(in crate::http) async fn checkpoint(
    State(service): State<Arc<Service>>,
) -> Result<Json<wire::CrdtCheckpoint>, Refusal> {
    let gossip = service.gossip()?;
    // A checkpoint holds writes on every member, which is not worth doing if the ledger cannot record it.
    service.read_point(Consistency::Linearizable).await?;
    let checkpoint = gossip.checkpoint().await?;
    let (epoch, root) = (checkpoint.epoch, hex(&checkpoint.root));
    let data = json!({ "epoch": epoch, "root": root }).to_string().into_bytes();
    let put = Operation::Put { key: CRDT_CHECKPOINT_KEY.to_owned(), data };
    let changeset = Changeset::new(None, [].into(), vec![put], None)
        .map_err(|error| Problem::NodeFailed { reason: error.to_string() })?;
    let written =
        service.commit(Write { changeset, session: None }).await?.map_err(|error| of_write(error, None))?;
    Ok(Json(wire::CrdtCheckpoint { epoch, root, receipt: written.block() }))
}
