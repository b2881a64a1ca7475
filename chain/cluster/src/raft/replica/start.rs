//! Starts a replica: opens its storage, starts Raft and spawns the background tasks.

use std::future::Future;
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::{Raft, ServerState};
use tensor_chain::ChainError;
use tensor_chain::replicated::ReplicatedChain;
use tensor_chain::replicated::two_phase::ShardId;
use tokio::task::JoinSet;
use tracing::Instrument;

use super::{Inner, Replica};
use crate::api::SubmitError;
use crate::link::PeerLink;
use crate::multiplexer::{ServiceId, Services};
use crate::raft::command::Command;
use crate::raft::config::ReplicaConfig;
use crate::raft::counters::Counters;
use crate::raft::error::{FirstFailure, ReplicaError};
use crate::raft::log::disk_guard::DiskGuard;
use crate::raft::proposer::{self, Queue};
use crate::raft::read::coalesce::Coalescer;
use crate::raft::read::read_index::Confirmations;
use crate::raft::replica::genesis::PendingGenesis;
use crate::raft::replica::open::{Opened, Sibling};
use crate::raft::replica::quorum_room::QuorumRoom;
use crate::raft::replica::start_repair;
use crate::raft::replica::version::{VersionService, Versions};
use crate::raft::rpc::network::Network;
use crate::raft::rpc::outgoing_base::OutgoingBase;
use crate::raft::rpc::retention::{History, Sources};
use crate::raft::rpc::reversion::RevertedFollowers;
use crate::raft::runtime::blocking::blocking;
use crate::raft::state_machine::StateMachine;
use crate::raft::tasks::block_repair::{BlockService, Scrubber};
use crate::raft::tasks::checkpoints::CheckpointSigner;
use crate::raft::tasks::forks::Forks;
use crate::raft::tasks::health_monitor::HealthMonitor;
use crate::raft::tasks::heartbeats::send_heartbeats;
use crate::raft::tasks::joint_membership::finish_changes;
use crate::raft::tasks::leader_changes::count_leaders;
use crate::raft::tasks::leader_transfer::LeaderTransfer;
use crate::raft::tasks::retention::Retention;
use crate::raft::tasks::round_trips::RoundTrips;
use crate::raft::tasks::snapshot_trigger::snapshot_after;
use crate::raft::tasks::storage_check::StorageCheck;
use crate::raft::types::TypeConfig;

/// Between attempts of a leader to begin the chain.
const BEGIN_PAUSE: Duration = Duration::from_millis(10);

impl Replica {
    /// Opens the data directory and rejoins its cluster. A new replica waits to be initialized or added to
    /// one.
    ///
    /// # Errors
    /// The directory is locked, or corrupt beyond what the other members can repair, or the configuration is invalid.
    pub fn start(
        config: ReplicaConfig,
        link: Arc<dyn PeerLink>,
    ) -> BoxFuture<'static, Result<Self, ReplicaError>> {
        // Boxed: the consensus library is compiled with this crate, not again with each that starts a replica.
        Box::pin(Self::open(config, link, None))
    }

    /// Starts this node's replica of another shard, in `config.dir`. It has this replica's identity, and one
    /// `count`th of the usual memory budgets.
    ///
    /// # Errors
    /// As [`start`](Self::start).
    pub fn start_shard(
        &self,
        config: ReplicaConfig,
        link: Arc<dyn PeerLink>,
        count: ShardId,
    ) -> BoxFuture<'static, Result<Self, ReplicaError>> {
        let identity = self.chain().store().shared_identity().cloned().map_err(ChainError::from);
        let first = self.clone();
        Box::pin(async move {
            let sibling = Sibling { identity: identity?, count, has_peers: first.has_peers().await };
            Self::open(config, link, Some(sibling)).await
        })
    }

    async fn open(
        config: ReplicaConfig,
        link: Arc<dyn PeerLink>,
        sibling: Option<Sibling>,
    ) -> Result<Self, ReplicaError> {
        let counters = Arc::<Counters>::default();
        let attempt =
            || Self::open_sound(config.clone(), Arc::clone(&link), sibling.clone(), Arc::clone(&counters));
        let opened = match attempt().await {
            // The first attempt has marked the index, so the second rebuilds it.
            Err(error) if error.is_damaged_index() => attempt().await,
            opened => opened,
        };
        match opened {
            Err(error) if start_repair::is_repairable(&error) => {
                tracing::error!(%error, "the block log is damaged");
                let known_id = sibling.as_ref().map(|sibling| sibling.identity.node_id());
                let me = known_id.or_else(|| start_repair::node_in(&config.dir));
                if let Err(cause) = start_repair::repair(&config.dir, me, &link, &counters).await {
                    tracing::error!(cause, "cannot repair a damaged block");
                    return Err(error);
                }
                attempt().await
            }
            opened => opened,
        }
    }

    /// Fails at any damage that opening the files or replaying the Raft log meets.
    async fn open_sound(
        config: ReplicaConfig,
        link: Arc<dyn PeerLink>,
        sibling: Option<Sibling>,
        counters: Arc<Counters>,
    ) -> Result<Self, ReplicaError> {
        let mut raft_config = config.raft().map_err(ReplicaError::Config)?;
        let session_offset = session_offset(&config)?;
        let failure = FirstFailure::default();
        let open = {
            let config = config.clone();
            let counters = Arc::clone(&counters);
            let failure = failure.clone();
            move || Opened::new(&config, sibling, counters, failure)
        };
        let opened = blocking(open).await.map_err(|error| ReplicaError::Raft(error.to_string()))??;
        Arc::make_mut(&mut raft_config).enable_elect = opened.may_stand_for_election();
        let Opened { node, chain, snapshots, log, genesis, joining, recovery, contradiction } = opened;

        let peer_timeout = config.timing.peer_timeout();
        let hold = log.hold();
        let durable = log.durable();
        let disk = Arc::new(DiskGuard::new(&config, log.backlog()));
        let confirmations = Arc::new(Confirmations::new(peer_timeout));
        let reverted = Arc::<RevertedFollowers>::default();
        let sources = Sources {
            chain: Arc::downgrade(&chain),
            log: hold.clone(),
            disk: Arc::clone(&disk),
            clock: Arc::downgrade(&config.chain.clock),
        };
        let history = Arc::new(History::new(node, sources, &link));
        let base = Arc::new(OutgoingBase::new(snapshots.dir(), Arc::clone(&history)));
        let network = Network {
            base: Arc::clone(&base),
            snapshots: Arc::clone(&snapshots),
            link: Arc::clone(&link),
            node: node.into(),
            chain: Arc::downgrade(&chain),
            peer_timeout,
            confirmations: Arc::clone(&confirmations),
            reverted: Arc::clone(&reverted),
        };
        let machine = StateMachine::new(
            Arc::clone(&chain),
            Arc::clone(&snapshots),
            &log,
            Arc::clone(&counters),
            failure.clone(),
        );
        let tokens = machine.watch_tokens();
        let raft = Raft::new(node.into(), raft_config, network, log, machine)
            .await
            .map_err(|error| failure.at_the_start(&error))?;
        reverted.attach(&raft);
        history.metrics.get_or_init(|| raft.metrics());
        let (queue, end) = Queue::new();
        let mut tasks = JoinSet::new();
        if let Some(joining) = joining.clone() {
            tasks.spawn(stop_on_panic("joining", joining.run(raft.clone()), raft.clone()));
        }
        let recovering = Arc::clone(&recovery).run(raft.clone(), Arc::clone(&link), peer_timeout);
        tasks.spawn(stop_on_panic("recovery", recovering, raft.clone()));
        let proposing = proposer::run(end, raft.clone(), Arc::clone(&chain));
        tasks.spawn(stop_on_panic("proposer", proposing, raft.clone()));
        let services = Arc::<Services>::default();
        services.register(ServiceId::Version, Arc::new(VersionService));
        let blocks = BlockService { chain: Arc::downgrade(&chain), counters: Arc::clone(&counters) };
        services.register(ServiceId::Blocks, Arc::new(blocks));
        let forks = Forks::new(&chain);
        services.register(ServiceId::Tips, Arc::new(forks.clone()));
        services.register(ServiceId::History, history.clone());
        let versions = Arc::new(Versions::new(&raft, &chain, &link, &confirmations, &config));
        tasks.spawn(stop_on_panic("cluster_version", Arc::clone(&versions).run(), raft.clone()));
        let beginning =
            begin_chain(raft.clone(), Arc::clone(&chain), Arc::clone(&versions), Arc::clone(&genesis));
        tasks.spawn(stop_on_panic("begin_chain", beginning, raft.clone()));
        let signer = CheckpointSigner {
            raft: raft.clone(),
            chain: Arc::clone(&chain),
            link: Arc::clone(&link),
            every: config.checkpoint_every,
            deadline: config.write_timeout,
        };
        tasks.spawn(stop_on_panic("checkpoint_signer", signer.run(), raft.clone()));
        let heartbeats = send_heartbeats(raft.clone(), config.timing, Arc::clone(&confirmations));
        tasks.spawn(stop_on_panic("heartbeats", heartbeats, raft.clone()));
        let finishing = finish_changes(raft.clone(), Duration::from_millis(config.timing.election_min_ms));
        tasks.spawn(stop_on_panic("joint_membership", finishing, raft.clone()));
        let round_trips = Arc::<RoundTrips>::default();
        let probes = Arc::clone(&round_trips).measure(raft.clone(), Arc::clone(&link), config.look_every);
        tasks.spawn(stop_on_panic("round_trips", probes, raft.clone()));
        tasks.spawn(count_leaders(raft.clone(), Arc::clone(&counters), node).in_current_span());
        let noting = hold.clone().flush_commit_index(config.look_every);
        tasks.spawn(stop_on_panic("flush_commit_index", noting, raft.clone()));
        let growing = snapshot_after(
            config.snapshot_every_bytes,
            config.look_every,
            hold.clone(),
            Arc::clone(&chain),
            raft.clone(),
        );
        tasks.spawn(stop_on_panic("snapshot_trigger", growing, raft.clone()));
        let guard = Arc::clone(&disk);
        tasks.spawn(stop_on_panic("disk_guard", async move { guard.watch().await }, raft.clone()));
        let monitor = Arc::new(HealthMonitor::new(
            Arc::clone(&chain),
            Arc::clone(&disk),
            Arc::clone(&counters),
            durable,
            config.look_every,
        ));
        let transfer = LeaderTransfer {
            raft: raft.clone(),
            link: Arc::clone(&link),
            monitor: Arc::clone(&monitor),
            reverted: Arc::clone(&reverted),
        };
        tasks.spawn(stop_on_panic("leader_transfer", transfer.run(), raft.clone()));
        let retention = Retention {
            raft: raft.clone(),
            chain: Arc::clone(&chain),
            history: Arc::clone(&history),
            base,
            snapshots: Arc::clone(&snapshots),
            log: hold.clone(),
            disk: Arc::clone(&disk),
            counters: Arc::clone(&counters),
            dir: config.dir.clone(),
            purged_for: None,
            every: config.look_every,
        };
        tasks.spawn(stop_on_panic("retention", retention.run(), raft.clone()));
        let quorum_room = Arc::new(QuorumRoom::new(&raft, &history, &config));
        // A simulated disk is never full or damaged, and rereading it every virtual second would take real time.
        let storage = (!config.is_simulated()).then(|| {
            Arc::new(StorageCheck::new(&config.dir, Arc::clone(&chain), hold.clone(), Arc::clone(&counters)))
        });
        if let Some(storage) = &storage {
            let checking = Arc::clone(storage).run(config.look_every);
            tasks.spawn(stop_on_panic("storage_check", checking, raft.clone()));
            let comparing = forks.clone().run(raft.clone(), Arc::clone(&link), config.look_every);
            tasks.spawn(stop_on_panic("forks", comparing, raft.clone()));
            tasks.spawn(stop_on_panic("quorum_room", Arc::clone(&quorum_room).run(), raft.clone()));
            let scrubber = Scrubber {
                storage: Arc::clone(storage),
                raft: raft.clone(),
                chain: Arc::clone(&chain),
                link: Arc::clone(&link),
                counters: Arc::clone(&counters),
                every: config.look_every,
            };
            tasks.spawn(stop_on_panic("block_repair", scrubber.run(), raft.clone()));
        }
        let tasks = tokio::sync::Mutex::new(tasks);
        Ok(Self {
            inner: Arc::new(Inner {
                node,
                config,
                raft,
                chain,
                snapshots,
                link,
                services,
                versions,
                history,
                genesis,
                tokens,
                session_offset,
                log: hold,
                queue,
                reads: Coalescer::default(),
                confirmations,
                counters,
                monitor,
                round_trips,
                forks,
                storage,
                reverted,
                recovery,
                contradiction,
                quorum_room,
                joining,
                admits: OnceLock::new(),
                disk,
                failure,
                tasks,
            }),
        })
    }
}

/// Runs an essential task. If it panics, the replica stops instead of accepting writes that nothing would process.
/// It logs in the span in which the replica was started, which may name a shard.
fn stop_on_panic(
    task: &'static str,
    run: impl Future<Output = ()>,
    raft: Raft<TypeConfig, StateMachine>,
) -> impl Future<Output = ()> {
    let guarded = async move {
        if AssertUnwindSafe(run).catch_unwind().await.is_err() {
            tracing::error!(task, "a task panicked; stopping the replica");
            // An error says that it has stopped already.
            let _ = raft.shutdown().await;
        }
    };
    guarded.in_current_span()
}

/// Random, except in a simulation, which must be a function of its seed.
fn session_offset(config: &ReplicaConfig) -> Result<u64, ReplicaError> {
    if config.is_simulated() {
        return Ok(0);
    }
    let failed = |error| format!("cannot start in {}: no random numbers: {error}", config.dir.display());
    getrandom::u64().map_err(|error| ReplicaError::Raft(failed(error)))
}

/// The leader of a new cluster sets the cluster version and then creates the genesis block.
async fn begin_chain(
    raft: Raft<TypeConfig, StateMachine>,
    chain: Arc<ReplicatedChain>,
    versions: Arc<Versions>,
    genesis: Arc<PendingGenesis>,
) {
    let mut metrics = raft.metrics();
    while !chain.has_begun() {
        let leads = metrics.borrow_and_update().state == ServerState::Leader;
        if leads {
            match versions.raise().await {
                Ok(()) => {}
                Err(SubmitError::Stopped) => return,
                Err(_) => {
                    tokio::time::sleep(BEGIN_PAUSE).await;
                    continue;
                }
            }
            match genesis
                .get()
                .map_or_else(|| chain.genesis_entry(), |params| chain.genesis_entry_with(params))
            {
                // Where this fails, another leader begins it, or this one later. Asking is a change by itself: without
                // the pause a leader that is not ready would be asked all the time.
                Ok(entry) => {
                    if raft.client_write(Command::new(entry)).await.is_err() {
                        tokio::time::sleep(BEGIN_PAUSE).await;
                    }
                }
                Err(error) => return tracing::error!(%error, "cannot create the genesis block"),
            }
        }
        if !chain.has_begun() && metrics.changed().await.is_err() {
            return;
        }
    }
    if let Err(error) = genesis.clear() {
        tracing::warn!(%error, "cannot remove the file `genesis`, which is no longer needed");
    }
}
