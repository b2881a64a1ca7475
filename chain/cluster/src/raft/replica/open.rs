//! Opens a replica's files, and finds out whether it may take part in elections.

use std::io;
use std::path::Path;
use std::sync::Arc;

use tensor_chain::dir::DataDir;
use tensor_chain::replicated::ReplicatedChain;
use tensor_chain::replicated::two_phase::ShardId;
use tensor_chain::{ChainError, Identity, NodeId, StoreError, StoreOptions, TensorStore};

use crate::raft::config::ReplicaConfig;
use crate::raft::counters::Counters;
use crate::raft::error::{FirstFailure, ReplicaError};
use crate::raft::log::store::LogStore;
use crate::raft::log::{damage, owner};
use crate::raft::replica::contradiction::Contradiction;
use crate::raft::replica::genesis::PendingGenesis;
use crate::raft::replica::joining::Joining;
use crate::raft::replica::recovery::Recovery;
use crate::raft::replica::truncation::{Finding, Progress, Stored};
use crate::raft::runtime::marker::Marker;
use crate::raft::snapshot::Snapshots;

/// What a further replica of a node takes from the first.
#[derive(Clone)]
pub(super) struct Sibling {
    pub(super) identity: Arc<Identity>,
    pub(super) count: ShardId,
    /// Whether the cluster has other members.
    pub(super) has_peers: bool,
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
        let knows_peers = sibling.as_ref().is_some_and(|sibling| sibling.has_peers);

        let store = open_store(config, sibling).map_err(ChainError::from)?;
        let node = store.identity().map_err(ChainError::from)?.node_id();
        let chain = Arc::new(ReplicatedChain::open(store, config.chain.clone())?);
        let snapshots =
            Snapshots::open(dir, &chain).map_err(|error| match chain.chain().store().divergence() {
                Some(&divergence) => ReplicaError::Chain(divergence.into()),
                None => ReplicaError::Snapshot(error),
            })?;

        let progress = Progress::of(&chain, &snapshots)?;
        let log_dir = dir.join("raft");
        // Only a shard's replica knows its chain before the first block.
        let chain_id = chain.chain().params().ok().map(|params| params.chain_id);
        let chain_id = chain_id.or(config.chain.chain_id.filter(|_| is_sibling));
        chain_id.map_or(Ok(()), |id| owner::check(&log_dir, id)).map_err(ReplicaError::Log)?;
        let open_log = || {
            let log = LogStore::open_shared(&log_dir, Arc::clone(&counters), failure.clone(), shares)?;
            progress.check_consistent(&log, dir).map(|()| log)
        };
        let log = match open_log() {
            Err(error)
                if damage::is_damage(&error, &log_dir) && progress.has_other_voter(node, knows_peers) =>
            {
                set_log_aside(dir, &error).map_err(ReplicaError::LogWrite)?;
                open_log()
            }
            log => log,
        };
        let log = log.map_err(ReplicaError::Log)?.checked_early_by(Arc::clone(&chain));
        if let Some(id) = chain_id {
            owner::record(&log_dir, id);
        }
        #[cfg(feature = "simulation")]
        let log = log.on(config.simulated.as_ref().map(|simulated| Arc::clone(&simulated.disk)));
        let stored = Stored { dir, log: &log, chain: &chain, snapshots: &snapshots, node, knows_peers };
        let recovery = Arc::new(reconcile(&stored, &progress)?);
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

/// Records that `dir`, which may be empty, is not what the replica has used last. It has forgotten entries and its
/// vote, so it counts towards no quorum until it has recovered.
///
/// # Errors
/// The directory cannot be written.
pub fn mark_entries_as_lost(dir: &Path, evidence: &str) -> io::Result<()> {
    let _locked = DataDir::open(dir).map_err(io::Error::other)?;
    Marker::lost_entries(dir).write(evidence)
}

/// Turns a damaged Raft log into a lost one, and keeps its files. The loss is recorded first, in case of a crash.
fn set_log_aside(dir: &Path, error: &io::Error) -> io::Result<()> {
    Marker::lost_entries(dir).write("the Raft log was damaged")?;
    let kept = damage::set_aside(&dir.join("raft"))?;
    tracing::error!(
        %error,
        kept = %kept.display(),
        "the Raft log is damaged: keeping it under another name, and getting its entries from the other voters"
    );
    Ok(())
}

/// Acts on what the chain proves about the log, before openraft's own repairs erase that evidence.
fn reconcile(stored: &Stored<'_>, progress: &Progress) -> Result<Recovery, ReplicaError> {
    let Stored { dir, log, chain, snapshots, .. } = *stored;
    let evidence = match stored.compare(progress).map_err(ReplicaError::Log)? {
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
    let options = sibling.map_or_else(StoreOptions::default, |Sibling { identity, count, .. }| {
        StoreOptions::default().with_identity(identity).with_memory_shares(count.into())
    });
    #[cfg(feature = "simulation")]
    if let Some(simulated) = &config.simulated {
        return TensorStore::open_replicated_over_with(&config.dir, simulated.disk.index(), &options);
    }
    TensorStore::open_replicated_with(&config.dir, &options)
}
