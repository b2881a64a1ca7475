//! `GET /v1/admin/snapshot`: streams the CRDT store, the state and the blocks in chunks, whatever their size.

use std::io::{self, Cursor, Read};
use std::sync::Arc;

use axum::body::{Body, Bytes};
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use futures_util::stream::{self, try_unfold};
use futures_util::{Stream, StreamExt};
use serde::Deserialize;
use tensor_chain::Height;
use tensor_chain::log::HeldLog;
use tensor_client::wire::{APPLIED_INDEX_HEADER, HEIGHT_HEADER};
use tensor_cluster::api::{AdminError, Export};

use crate::http::request::Params;
use crate::service::refusal::{Refusal, invalid};
use crate::service::{Consistency, Service};
use crate::upstream::crdt_files::snapshot_header;
use crate::upstream::{shard_exports, shard_files};

/// Bytes of a part.
const PART_BYTES: u64 = 1 << 18;

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
pub(super) struct ExportParams {
    /// Consistency level: linearizable (default), or stale, which needs no leader.
    #[serde(default)]
    consistency: Consistency,
    /// For `snapshot save` into a folder: what it holds of each shard, which is then left out. The height of its base and
    /// the length of its log, such as `0-4096,12-8192`.
    held: Option<String>,
    /// Lets a node leave out the older blocks that it is still fetching, and in a stale copy a history that is damaged.
    /// The copy then has all live data, and a cluster that is restored from it has a higher horizon.
    #[serde(default)]
    partial: bool,
}

fn parse_held(text: &str) -> Option<Vec<HeldLog>> {
    let held = |(base, len): (&str, &str)| {
        Some(HeldLog { base: Height(base.parse().ok()?), len: len.parse().ok()? })
    };
    text.split(',').map(|shard| held(shard.split_once('-')?)).collect()
}

/// Downloads a point-in-time copy of the cluster's data, for `tensorchain snapshot restore`. It includes this
/// node's copy of the CRDT store, and all shards. A stale copy of shards can hold part of a transaction.
#[cfg_attr(test, utoipa::path(get, path = "/v1/admin/snapshot", params(ExportParams), responses(
    (status = 200, description = "The snapshot", body = [u8], content_type = "application/octet-stream"),
    (status = 503, description = "No quorum for a linearizable read", body = tensor_client::wire::ProblemBody))))]
pub(super) async fn export(
    State(service): State<Arc<Service>>,
    Params(params): Params<ExportParams>,
) -> Result<Response, Refusal> {
    let held = params.held.as_deref().map_or(Some(Vec::new()), parse_held);
    let held = held.ok_or_else(|| invalid("held", "expected HEIGHT-LENGTH for each shard"))?;
    service.read_point(params.consistency).await?;
    let stale = matches!(params.consistency, Consistency::Stale);
    let (root, shards_len, shards) =
        match service.upstream.sharding().filter(|sharding| sharding.shards.count() > 1) {
            None => {
                let export = match service.upstream.sharding().filter(|_| params.partial || !held.is_empty())
                {
                    Some(sharding) => {
                        let held = held.first().copied().unwrap_or_default();
                        sharding
                            .shards
                            .root()
                            .replica()
                            .export_omitting(held, shard_exports::may_omit(stale, params.partial))
                            .await?
                    }
                    None => service.upstream.export().await?,
                };
                (export, 0, stream::empty().boxed())
            }
            Some(sharding) => {
                let (root, others) = shard_exports::start_all(sharding, stale, &held, params.partial).await?;
                let lens: Vec<_> = others.iter().map(|export| export.len).collect();
                let (header, shards) = (shard_files::header(&lens), sharding.shards.clone());
                let len = header.len() as u64 + lens.iter().sum::<u64>();
                let exports = stream::iter(others).flat_map(move |export| export.parts(shards.clone()));
                (root, len, stream::iter([Ok(Bytes::from(header))]).chain(exports).boxed())
            }
        };
    let Export { log_index, height, len, bytes } = root;
    let (header, store) = store_section(&service).await?;
    let len = shards_len + len + (header.len() + store.len()) as u64;
    let bytes = Box::new(Cursor::new(header).chain(Cursor::new(store)).chain(bytes));
    let headers = [
        ("content-type", "application/octet-stream".to_owned()),
        ("content-length", len.to_string()),
        (HEIGHT_HEADER, height.to_string()),
        (APPLIED_INDEX_HEADER, log_index.to_string()),
    ];
    Ok((headers, Body::from_stream(shards.chain(parts(bytes)))).into_response())
}

/// The header and the export of the CRDT store. Both are empty if it has no keys, so that such a snapshot keeps the
/// format that older programs read.
async fn store_section(service: &Service) -> Result<(Vec<u8>, Vec<u8>), AdminError> {
    let Some(gossip) = service.upstream.gossip().filter(|gossip| gossip.status().keys > 0) else {
        return Ok(Default::default());
    };
    let store =
        gossip.export().await.map_err(|error| AdminError::SnapshotFailed { reason: error.to_string() })?;
    Ok((snapshot_header(store.len()), store))
}

/// Reads a part when the client has taken the one before.
fn parts(bytes: Box<dyn Read + Send>) -> impl Stream<Item = io::Result<Bytes>> {
    try_unfold(bytes, |mut bytes| async move {
        let read = move || -> io::Result<_> {
            let mut part = Vec::new();
            (&mut bytes).take(PART_BYTES).read_to_end(&mut part)?;
            Ok((!part.is_empty()).then(|| (Bytes::from(part), bytes)))
        };
        tokio::task::spawn_blocking(read).await.map_err(io::Error::other)?
    })
}
