//! Queues for reads, by cost. Once a read has its permits, it runs off the network threads.

use std::cell::Cell;
use std::pin::pin;
use std::sync::{Arc, Condvar, LazyLock, Mutex, PoisonError};
use std::time::Duration;

use tensor_chain::MAX_NEAREST;
use tensor_client::wire::Problem;
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use super::refusal::Refusal;
use super::{Service, threads};

/// How long a read waits for its places before it gets a 429.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(10);
/// The memory that a place in [`Lane::Main`] or [`Lane::Relayed`] stands for.
const PLACE_BYTES: usize = 16 << 20;
/// Most memory that a byte of JSON takes while it is parsed.
const PARSED_BYTES: usize = 64;

/// A queue of reads. There are several, so that slow reads hold up only their like, and so that a read which needs two
/// places never waits for the second behind those that wait for it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Lane {
    /// Every read that is not named below.
    Main,
    /// Searches with a small query. Those that also want few results run here; the others move to the main lane.
    Searches,
    /// Reads of the whole chain. One more than may run, to refuse the others.
    Scans,
    /// Questions to all members, some of which may not answer.
    Surveys,
    /// What this node has in memory.
    Local,
    /// The part of a read that runs on a shard's replica.
    Relayed,
    /// Values that are on their way from a shard's replica.
    ShardValues,
    /// The same for the blocks of watchers. For each shard, one place may be waiting for its next block.
    ShardBlocks,
}

impl Lane {
    const ALL: [Self; 8] = [
        Self::Main,
        Self::Searches,
        Self::Scans,
        Self::Surveys,
        Self::Local,
        Self::Relayed,
        Self::ShardValues,
        Self::ShardBlocks,
    ];

    const fn places(self) -> usize {
        match self {
            Self::Main | Self::Relayed => 16,
            Self::Searches => 128,
            Self::Scans => 3,
            Self::Surveys => 4,
            Self::Local => 2,
            Self::ShardValues => 64,
            Self::ShardBlocks => 96,
        }
    }
}

/// The free places of each lane. Clones share them.
#[derive(Debug, Clone)]
pub(crate) struct Lanes([Arc<Semaphore>; Lane::ALL.len()]);

impl Lanes {
    pub(crate) fn new() -> Self {
        Self(Lane::ALL.map(|lane| Arc::new(Semaphore::new(lane.places()))))
    }

    /// Waits for places, or for the whole lane if it has fewer.
    pub(crate) async fn enter(&self, lane: Lane, places: usize) -> Result<OwnedSemaphorePermit, Refusal> {
        let places = places.clamp(1, lane.places()) as u32;
        let entered = timeout(QUEUE_TIMEOUT, Arc::clone(&self.0[lane as usize]).acquire_many_owned(places));
        Ok(entered.await.ok().and_then(Result::ok).ok_or(Problem::Busy)?)
    }

    /// A place, if one is free now.
    pub(crate) fn try_enter(&self, lane: Lane) -> Option<OwnedSemaphorePermit> {
        Arc::clone(&self.0[lane as usize]).try_acquire_owned().ok()
    }

    /// Waits for places, and runs `work` in them off the network threads.
    pub(crate) async fn run<F: Future>(
        &self,
        lane: Lane,
        places: usize,
        work: F,
    ) -> Result<F::Output, Refusal> {
        let _places = self.enter(lane, places).await?;
        let mut work = pin!(work);
        Ok(std::future::poll_fn(|context| off_network(|| work.as_mut().poll(context))).await)
    }
}

/// Runs `work` while another thread takes over this one's other tasks. The caller must hold a place.
pub(crate) fn off_network<T>(work: impl FnOnce() -> T) -> T {
    // A shard's replica on this node answers within the request that asks it.
    if HAS_CORE.get() || Handle::current().runtime_flavor() != RuntimeFlavor::MultiThread {
        return work();
    }
    threads::block_in_place(|| {
        let _core = Core::wait();
        work()
    })
}

thread_local! {
    static HAS_CORE: Cell<bool> = const { Cell::new(false) };
}
static FREE_CORES: LazyLock<Mutex<usize>> =
    LazyLock::new(|| Mutex::new(std::thread::available_parallelism().map_or(1, usize::from)));
static CORE_FREED: Condvar = Condvar::new();

/// The right to compute. The system shares the cores among all threads that do, so more of them would only slow Raft's.
struct Core;

impl Core {
    fn wait() -> Self {
        let free = FREE_CORES.lock().unwrap_or_else(PoisonError::into_inner);
        *CORE_FREED.wait_while(free, |free| *free == 0).unwrap_or_else(PoisonError::into_inner) -= 1;
        HAS_CORE.set(true);
        Self
    }
}

impl Drop for Core {
    fn drop(&mut self) {
        HAS_CORE.set(false);
        *FREE_CORES.lock().unwrap_or_else(PoisonError::into_inner) += 1;
        CORE_FREED.notify_one();
    }
}

/// The places, beyond the first, for parsing a body.
pub(crate) const fn places_for_body(len: usize) -> usize {
    len * PARSED_BYTES / PLACE_BYTES
}

/// The places, beyond the first, for a search. Ranking copies up to 2k vectors, and the kernel packs them.
pub(crate) fn places_for_search(service: &Service, k: usize) -> usize {
    let dim = service.upstream.chain().params().map_or(0, |params| params.embedding_dim.get() as usize);
    k.min(MAX_NEAREST) * (3 * size_of::<f32>() * dim).max(tensor_chain::MAX_KEY_BYTES) / PLACE_BYTES
}
