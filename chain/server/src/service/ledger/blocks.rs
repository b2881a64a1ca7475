//! Waits for blocks, of this node's chain or of a shard anywhere.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::{BoxFuture, Shared, WeakShared};
use tensor_chain::{ChainError, Height, TensorChain};
use tensor_client::answers;
use tensor_client::wire::{self, Problem};
use tensor_shards::map::ShardId;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::timeout;

use super::calls::{self, Question};
use crate::monitor::leader::is_led;
use crate::service::lanes::Lane;
use crate::service::refusal::Refusal;
use crate::service::{Consistency, ReadPoint, Service};

/// How long a shard's replica holds a request for a block that it does not have yet.
const POLL: Duration = Duration::from_secs(2);

/// The height that covers every acknowledged write.
pub(crate) async fn latest(service: &Service, shard: Option<ShardId>) -> Result<Height, Refusal> {
    let point: ReadPoint = match service.sharded().zip(shard) {
        Some((sharding, shard)) => calls::ask(sharding, shard, &Question::Tip).await?,
        None => service.read_point(Consistency::Linearizable).await?,
    };
    Ok(point.height)
}

/// A block from a shard's replica, with the place that it takes while anyone has it.
pub(crate) type Fetch = BoxFuture<'static, Result<Arc<(wire::BlockSeen, OwnedSemaphorePermit)>, Refusal>>;

/// The blocks that watchers are waiting for. Each is fetched once, however many they are.
#[derive(Default)]
pub(crate) struct SharedBlocks(Mutex<BTreeMap<(ShardId, Height), WeakShared<Fetch>>>);

/// Waits for a block of a shard.
pub(crate) fn shard_block(
    shared: &SharedBlocks,
    service: &Arc<Service>,
    shard: ShardId,
    height: Height,
) -> Shared<Fetch> {
    let mut fetches = shared.0.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(fetch) = fetches.get(&(shard, height)).and_then(WeakShared::upgrade) {
        return fetch;
    }
    let service = Arc::clone(service);
    let fetch = async move {
        let sharding = service.sharded().ok_or(Problem::NoSuchRoute)?;
        // Asking again each time follows the shard when it moves to other nodes.
        loop {
            let Ok(place) = service.lanes.enter(Lane::ShardBlocks, 1).await else { continue };
            let seen = calls::ask(sharding, shard, &Question::NextBlock(height.0)).await;
            if let Some(seen) = seen? {
                return Ok(Arc::new((seen, place)));
            }
        }
    };
    let fetch = fetch.boxed().shared();
    fetches.retain(|_, fetch| fetch.upgrade().is_some());
    fetches.extend(fetch.downgrade().map(|weak| ((shard, height), weak)));
    fetch
}

/// Waits briefly for a block of the service's own chain. `None` if it has not come yet.
pub(crate) async fn next_block_here(
    service: &Service,
    height: Height,
) -> Result<Option<wire::BlockSeen>, Refusal> {
    match timeout(POLL, reached(service, height)).await {
        Ok(true) => service.look_up(move |chain| read_block(chain, height)).await.map(Some),
        Ok(false) => Err(Problem::Stopping.into()),
        Err(_) if is_led(&service.upstream.status(), &service.upstream.statistics()) => Ok(None),
        Err(_) => Err(Problem::NoLeader.into()),
    }
}

pub(crate) async fn reached(service: &Service, height: Height) -> bool {
    service.upstream.heights().wait_for(|tip| *tip >= height).await.is_ok()
}

pub(crate) fn read_block(chain: &TensorChain, height: Height) -> Result<wire::BlockSeen, ChainError> {
    Ok(answers::block_seen(&chain.get_block(height)?.ok_or(ChainError::BlockNotFound(height))?))
}
