//! A [`Service`] for each replica on this node, so that the code for one chain can read any shard.

pub(crate) mod replies;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::{FutureExt, StreamExt};
use tensor_chain::{Height, TensorChain};
use tensor_cluster::api::{
    AdminError, Export, ReadError, ReplicaStatistics, ReplicaStatus, SubmitError, Write, WriteResult,
};
use tensor_cluster::audit::Auditor;
use tensor_cluster::forward::Forwarder;
use tensor_shards::groups::{Call, Shards, Topic};
use tensor_shards::map::{ROOT, ShardId};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::Instant;

use self::replies::{Host, ServeRelayed};
use super::{Service, indexing, local_codebooks};
use crate::upstream::{AdminRequest, Upstream};

/// Answers the questions about this node's replicas, until it is dropped.
pub(crate) async fn serve(root: Arc<Service>, serve_relayed: Box<ServeRelayed>) {
    let Some(shards) = root.upstream.sharding().map(|sharding| sharding.shards.clone()) else { return };
    let hosted = Arc::new(Hosted { root, serve_relayed, replicas: Mutex::default() });
    // Weak, because the shards keep the handler, and shutdown waits until the services are gone.
    let weak = Arc::downgrade(&hosted);
    shards.register(Topic::Http, move |Call { shards, shard, body, .. }| {
        let hosted = weak.upgrade();
        async move {
            let hosted = hosted.filter(|_| shards.serving(shard).is_some())?;
            let host = Host {
                service: hosted.service(&shards, shard)?,
                shards,
                shard,
                serve_relayed: &*hosted.serve_relayed,
            };
            replies::answer(&host, &body).await
        }
    });
    let mut changes = shards.watch_hosted();
    loop {
        hosted.replicas().retain(|shard, _| shards.local(*shard).is_some());
        // A voter signs checkpoints even if no client asks it. The node itself does that for shard 0.
        for shard in shards.hosted().into_keys().filter(|shard| *shard != ROOT) {
            hosted.service(&shards, shard);
        }
        if changes.changed().await.is_err() {
            return;
        }
    }
}

/// Each service with its background tasks, which end when they are dropped.
type Replicas = BTreeMap<ShardId, (Arc<Service>, JoinSet<()>)>;

struct Hosted {
    root: Arc<Service>,
    serve_relayed: Box<ServeRelayed>,
    replicas: Mutex<Replicas>,
}

impl Hosted {
    fn replicas(&self) -> MutexGuard<'_, Replicas> {
        self.replicas.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn service(&self, shards: &Shards, shard: ShardId) -> Option<Arc<Service>> {
        // Locked first, so that a replica that leaves meanwhile is removed afterwards.
        let mut replicas = self.replicas();
        let local = shards.local(shard)?;
        Some(Arc::clone(&replicas.entry(shard).or_insert_with(|| self.start(shard, local)).0))
    }

    fn start(&self, shard: ShardId, local: Forwarder) -> (Arc<Service>, JoinSet<()>) {
        let (replica, mut tasks) = (local.replica().clone(), JoinSet::new());
        let (sender, heights) = watch::channel(replica.chain().height());
        let auditor = match shard {
            ROOT => self.root.upstream.auditor().cloned(),
            _ => Some(Auditor::register(&replica)),
        };
        let upstream = Arc::new(ReadOnly { local, auditor: auditor.clone(), heights });
        let service = Arc::new(self.root.for_replica(upstream));
        tasks.spawn(async move {
            let mut heights = replica.heights();
            while let Some(now) = heights.next().await {
                sender.send_if_modified(|height| std::mem::replace(height, now) != now);
            }
        });
        tasks.spawn(indexing::keep_current(Arc::clone(&service)));
        if let Some(auditor) = auditor.filter(|_| shard != ROOT) {
            tasks.spawn(auditor.follow());
            tasks.spawn(local_codebooks::keep_current(Arc::clone(&service.upstream)));
        }
        (service, tasks)
    }
}

/// One replica as a ledger of its own. It refuses every change: those must go through the driver, which knows the
/// other shards.
struct ReadOnly {
    local: Forwarder,
    auditor: Option<Auditor>,
    heights: watch::Receiver<Height>,
}

impl Upstream for ReadOnly {
    fn read_barrier(&self) -> BoxFuture<'_, Result<u64, ReadError>> {
        Box::pin(async {
            let began = Instant::now();
            loop {
                match self.local.replica().read_barrier().await {
                    Err(ReadError::NotLeader { .. }) if self.local.wait_for_leader(began).await => {}
                    Err(ReadError::NotLeader { .. }) => return Err(ReadError::NotLeader { leader: None }),
                    result => return result,
                }
            }
        })
    }

    fn chain(&self) -> Arc<TensorChain> {
        self.local.replica().chain()
    }

    fn status(&self) -> ReplicaStatus {
        self.local.replica().status()
    }

    fn auditor(&self) -> Option<&Auditor> {
        self.auditor.as_ref()
    }

    fn statistics(&self) -> ReplicaStatistics {
        self.local.replica().statistics()
    }

    fn heights(&self) -> watch::Receiver<Height> {
        self.heights.clone()
    }

    fn submit(&self, _: Write) -> BoxFuture<'_, WriteResult> {
        async { Err(SubmitError::Stopped) }.boxed()
    }

    fn submit_many(&self, writes: Vec<Write>) -> BoxFuture<'_, Vec<WriteResult>> {
        async move { vec![Err(SubmitError::Stopped); writes.len()] }.boxed()
    }

    fn open_session(&self) -> BoxFuture<'_, Result<u64, SubmitError>> {
        async { Err(SubmitError::Stopped) }.boxed()
    }

    fn issue_ticket(&self, _: Duration) -> Result<String, AdminError> {
        Err(AdminError::Stopped)
    }

    fn export(&self) -> BoxFuture<'_, Result<Export, AdminError>> {
        async { Err(AdminError::Stopped) }.boxed()
    }

    fn administer(&self, _: AdminRequest) -> BoxFuture<'_, Result<(), AdminError>> {
        async { Err(AdminError::Stopped) }.boxed()
    }
}
