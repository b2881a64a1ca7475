//! Opens a replica's files, and finds out whether it may take part in elections.

use std::sync::Arc;

use tensor_chain::replicated::ReplicatedChain;
use tensor_chain::replicated::two_phase::ShardId;
use tensor_chain::{ChainError, Identity, NodeId, StoreError, StoreOptions, TensorStore};

use crate::raft::config::ReplicaConfig;
use crate::raft::counters::Counters;
use crate::raft::error::{FirstFailure, ReplicaError};
use crate::raft::log::store::LogStore;
use crate::raft::replica::contradiction::Contradiction;
use crate::raft::replica::genesis::PendingGenesis;
use crate::raft::replica::joining::Joining;
use crate::raft::replica::recovery::Recovery;
use crate::raft::replica::truncation::{Finding, Stored};
use crate::raft::snapshot::Snapshots;

/// What a further replica of a node takes from the first.
#[derive(Clone)]
pub(super) struct Sibling {
    pub(super) identity: Arc<Identity>,
    pub(super) count: ShardId,
}

/// Everything in a replica's directory.
pub(super) struct Opened {
    pub(super) node: NodeId,
    pub(super) chain: Arc<ReplicatedChain>,
    pub(super) snapshots: Arc<Snapshots>,
    pub(super) log: LogStore,
    pub(super) genesis: Arc<PendingGenesis>,
    pub(super) joining: Option<Arc<Joining>>,
    pub(super) recovery: Arc<Recovery>,
    pub(super) contradiction: Arc<Contradiction>,
}

impl Opened {
    /// Blocks until the files are open and checked.
    pub(super) fn new(
        config: &ReplicaConfig,
        sibling: Option<Sibling>,
        counters: Arc<Counters>,
        failure: FirstFailure,
    ) -> Result<Self, ReplicaError> {
        let dir = &config.dir;
        let shares = sibling.as_ref().map_or(1, |sibling| sibling.count.into());
        let is_sibling = sibling.is_some();

        let store = open_store(config, sibling).map_err(ChainError::from)?;
        let node = store.identity().map_err(ChainError::from)?.node_id();
        let chain = Arc::new(ReplicatedChain::open(store, config.chain.clone())?);
        let snapshots =
            Snapshots::open(dir, &chain).map_err(|error| match chain.chain().store().divergence() {
                Some(&divergence) => ReplicaError::Chain(divergence.into()),
                None => ReplicaError::Snapshot(error),
            })?;

        let log = LogStore::open_shared(&dir.join("raft"), counters, failure, shares);
        let log = log.map_err(ReplicaError::Log)?.checked_early_by(Arc::clone(&chain));
        #[cfg(feature = "simulation")]
        let log = log.on(config.simulated.as_ref().map(|simulated| Arc::clone(&simulated.disk)));
        let stored = Stored { dir, log: &log, chain: &chain, snapshots: &snapshots, node, is_sibling };
        let recovery = Arc::new(reconcile(&stored)?);
        log.restore_backlog(chain.applied()?.map(|position| position.index));

        // A restored replica has a chain, though its log is empty.
        let is_new = log.is_empty() && !chain.has_begun();
        // A node's first replica has a new id whenever it has a new log.
        let joining = if is_sibling { Joining::load(dir, is_new, Arc::clone(&recovery)) } else { Ok(None) };
        Ok(Self {
            node,
            chain,
            snapshots: Arc::new(snapshots),
            log,
            genesis: Arc::new(PendingGenesis::load(dir).map_err(ReplicaError::Log)?),
            joining: joining.map_err(ReplicaError::Log)?,
            recovery,
            contradiction: Arc::new(Contradiction::load(dir).map_err(ReplicaError::Log)?),
        })
    }

    pub(super) fn may_stand_for_election(&self) -> bool {
        self.joining.is_none()
            && self.recovery.evidence().is_none()
            && self.contradiction.evidence().is_none()
    }
}

/// Acts on what the chain proves about the log, before openraft's own repairs erase that evidence.
fn reconcile(stored: &Stored<'_>) -> Result<Recovery, ReplicaError> {
    let Stored { dir, log, chain, snapshots, .. } = *stored;
    let evidence = match stored.check()? {
        Finding::Complete { committed } => {
            log.note_committed(committed).map_err(ReplicaError::LogWrite)?;
            None
        }
        Finding::Lost { evidence } => Some(evidence),
    };
    let recovery = Recovery::load(dir, evidence.as_deref()).map_err(ReplicaError::LogWrite)?;

    // openraft purges such a log up to the applied entry, and a snapshot must cover what is purged.
    let snapshot = snapshots.current().map_err(ReplicaError::Snapshot)?;
    if chain.applied()? > log.last().max(snapshot.and_then(|snapshot| snapshot.header.position)) {
        chain.sync()?;
        snapshots.draft(chain).and_then(|draft| draft.finish()).map_err(ReplicaError::Snapshot)?;
    }
    Ok(recovery)
}

fn open_store(config: &ReplicaConfig, sibling: Option<Sibling>) -> Result<TensorStore, StoreError> {
    let options = sibling.map_or_else(StoreOptions::default, |Sibling { identity, count }| {
        StoreOptions::default().with_identity(identity).with_memory_shares(count.into())
    });
    #[cfg(feature = "simulation")]
    if let Some(simulated) = &config.simulated {
        return TensorStore::open_replicated_over_with(&config.dir, simulated.disk.index(), &options);
    }
    TensorStore::open_replicated_with(&config.dir, &options)
}
