//! Takes consistent exports of all shards, and fetches them from the nodes that host them.
//!
//! No transaction across shards is decided while the exports are started. So every commit that one of them holds was
//! prepared everywhere before, and the others hold it or its intent. A restored cluster finishes those intents as it
//! would after a crash.
//!
//! A request to [`Topic::Backup`] is one byte, to start an export, or the export's id and an offset, to read a part. A
//! start may go on with the height of a base and the length of a log, which are then left out, and then with the byte 1
//! if a partial export will do.

use std::collections::BTreeMap;
use std::io::{self, Read};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_util::future::{try_join, try_join_all};
use futures_util::stream::{FuturesUnordered, try_unfold};
use futures_util::{Stream, StreamExt};
use tensor_chain::encoding::{DecodeError, Reader};
use tensor_chain::log::HeldLog;
use tensor_chain::replicated::MayOmit;
use tensor_chain::{Height, NodeId};
use tensor_cluster::Replica;
use tensor_cluster::api::{AdminError, Export, Member, Peer};
use tensor_shards::cut::CutError;
use tensor_shards::groups::{Call, Shards, Topic};
use tensor_shards::map::ShardId;

use super::Sharding;

const PART_BYTES: u64 = 1 << 20;
const START_TIMEOUT: Duration = Duration::from_secs(70);
const PART_TIMEOUT: Duration = Duration::from_secs(30);
/// How often the exports are started before giving up on a consistent set.
const ATTEMPTS: usize = 3;
/// Abandoned exports are closed once a node has this many open, the longest unused first.
const MAX_OPEN: usize = 128;
/// The first byte of a response to a start, followed by the node, the id and the length, or by the cause.
const STARTED: u8 = 0;
const FAILED: u8 = 1;

/// An export that a node holds open.
pub(crate) struct RemoteExport {
    shard: ShardId,
    host: Peer,
    id: u64,
    pub(crate) len: u64,
}

fn failed(reason: impl ToString) -> AdminError {
    AdminError::SnapshotFailed { reason: reason.to_string() }
}

/// Starts the exports of shard 0 and of the others. Stale ones need no quorum and are not consistent.
pub(crate) async fn start_all(
    sharding: &Sharding,
    stale: bool,
    held: &[HeldLog],
    allow_partial: bool,
) -> Result<(Export, Vec<RemoteExport>), AdminError> {
    let shards = &sharding.shards;
    let held = |shard: ShardId| held.get(usize::from(shard)).copied().unwrap_or_default();
    let start = || {
        let others = try_join_all(
            (1..shards.count()).map(|shard| start(shards, shard, stale, held(shard), allow_partial)),
        );
        try_join(export(shards.root().replica(), stale, held(0), allow_partial), others)
    };
    if stale {
        return start().await;
    }
    for _ in 0..ATTEMPTS {
        let frozen = sharding.driver.freeze().await.map_err(failed)?;
        let exports = start().await;
        match frozen.release().await {
            Err(CutError::Interrupted) if exports.is_ok() => {}
            released => return exports.and_then(|exports| released.map(|()| exports).map_err(failed)),
        }
    }
    Err(failed("transactions across shards could not be paused for long enough; retry under less load"))
}

/// What a partial export may leave out. With a quorum, damage is to be repaired instead, so only a stale one skips
/// that.
pub(crate) const fn may_omit(stale: bool, allow_partial: bool) -> MayOmit {
    match (allow_partial, stale) {
        (false, _) => MayOmit::Nothing,
        (true, false) => MayOmit::Unfetched,
        (true, true) => MayOmit::Damaged,
    }
}

async fn export(
    replica: &Replica,
    stale: bool,
    held: HeldLog,
    allow_partial: bool,
) -> Result<Export, AdminError> {
    if !stale {
        let index = replica.read_barrier().await.map_err(failed)?;
        // An export covers what the status shows, which can trail the barrier.
        replica.watch().until(|status| status.applied >= Some(index)).await.ok_or(AdminError::Stopped)?;
    }
    replica.export_omitting(held, may_omit(stale, allow_partial)).await
}

async fn start(
    shards: &Shards,
    shard: ShardId,
    stale: bool,
    held: HeldLog,
    allow_partial: bool,
) -> Result<RemoteExport, AdminError> {
    let request = |is_partial: bool| {
        let mut request = vec![u8::from(stale)];
        // Release 0.1.1 knows only the first byte.
        if held.len > 0 || is_partial {
            request.extend(
                [held.base.0, held.len].into_iter().flat_map(u64::to_le_bytes).chain([is_partial.into()]),
            );
        }
        Bytes::from(request)
    };
    let mut response =
        shards.call(shard, Topic::Backup, request(false), START_TIMEOUT).await.map_err(failed)?;
    // That replica may be damaged or still fetching. One with the whole history is better than one without.
    let members = shards.root().replica().status().members;
    for is_partial in [false].into_iter().chain(allow_partial.then_some(true)) {
        if response.first() != Some(&STARTED) {
            let ask = |member: &Member| {
                let (peer, request) = (member.peer.clone(), request(is_partial));
                Box::pin(async move {
                    let response =
                        shards.call_node(&peer, shard, Topic::Backup, request, START_TIMEOUT).await;
                    response.ok().filter(|response| response.first() == Some(&STARTED))
                })
            };
            let mut others: FuturesUnordered<_> = members.iter().map(ask).collect();
            while let Some(other) = others.next().await {
                if let Some(started) = other {
                    response = started;
                    break;
                }
            }
        }
    }
    let mut reader = Reader::new(&response);
    if reader.u8() != Ok(STARTED) {
        let cause = String::from_utf8_lossy(response.get(1..).unwrap_or_default());
        return Err(failed(format!("shard {shard}: {cause}")));
    }
    let mut decode = || Ok::<_, DecodeError>((NodeId(reader.array()?), reader.u64()?, reader.u64()?));
    let (node, id, len) = decode().map_err(failed)?;
    let host = members.into_iter().find(|member| member.peer.node == node);
    Ok(RemoteExport { shard, host: host.ok_or(AdminError::NodeNotFound { node })?.peer, id, len })
}

impl RemoteExport {
    /// Fetches a part when the previous one has been taken.
    pub(crate) fn parts(self, shards: Shards) -> impl Stream<Item = io::Result<Bytes>> {
        try_unfold((self, shards, 0), |(export, shards, offset): (Self, Shards, u64)| async move {
            if offset >= export.len {
                return Ok(None);
            }
            let request = [export.id.to_le_bytes(), offset.to_le_bytes()].concat().into();
            let part =
                shards.call_node(&export.host, export.shard, Topic::Backup, request, PART_TIMEOUT).await;
            let part = part.map_err(io::Error::other)?;
            let offset = offset + part.len() as u64;
            Ok(Some((part, (export, shards, offset))))
        })
    }
}

/// The exports that this node holds open.
#[derive(Default)]
struct OpenExports(Mutex<BTreeMap<u64, Open>>);

struct Open {
    export: Export,
    offset: u64,
    used: Instant,
}

/// Lets other nodes export the shards that this one hosts.
pub fn serve(shards: &Shards) {
    let open = Arc::<OpenExports>::default();
    shards.register(Topic::Backup, move |call| Arc::clone(&open).handle(call));
}

impl OpenExports {
    async fn handle(self: Arc<Self>, Call { shards, shard, body, .. }: Call) -> Option<Bytes> {
        let mut reader = Reader::new(&body);
        if body.len() == 16 {
            let (id, offset) = (reader.u64().ok()?, reader.u64().ok()?);
            return tokio::task::spawn_blocking(move || self.read(id, offset)).await.ok()?;
        }
        let stale = reader.u8().ok()?;
        let held = HeldLog { base: Height(reader.u64().unwrap_or(0)), len: reader.u64().unwrap_or(0) };
        let local = shards.serving(shard)?;
        let response = match export(local.replica(), stale != 0, held, reader.u8() == Ok(1)).await {
            Ok(export) => {
                // Random, so that no id from before a restart names another export.
                let (id, len) = (getrandom::u64().ok()?, export.len);
                self.keep(id, export, 0);
                [&[STARTED][..], local.replica().node().as_bytes(), &id.to_le_bytes(), &len.to_le_bytes()]
                    .concat()
            }
            Err(AdminError::SnapshotFailed { reason }) => [&[FAILED], reason.as_bytes()].concat(),
            // It has stopped: another replica may serve.
            Err(_) => return None,
        };
        Some(response.into())
    }

    /// Parts are read once and in order. Any other request fails the download.
    fn read(&self, id: u64, offset: u64) -> Option<Bytes> {
        let mut export = self.lock().remove(&id).filter(|open| open.offset == offset)?.export;
        let mut part = Vec::new();
        let read = (&mut export.bytes).take(PART_BYTES).read_to_end(&mut part);
        let read = read.inspect_err(|error| tracing::error!(%error, "cannot read an export")).ok()?;
        let offset = offset + read as u64;
        if read > 0 && offset < export.len {
            self.keep(id, export, offset);
        }
        (read > 0).then(|| part.into())
    }

    fn keep(&self, id: u64, export: Export, offset: u64) {
        let mut open = self.lock();
        if open.len() >= MAX_OPEN
            && let Some((&unused, _)) = open.iter().min_by_key(|(_, open)| open.used)
        {
            open.remove(&unused);
        }
        open.insert(id, Open { export, offset, used: Instant::now() });
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, Open>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
