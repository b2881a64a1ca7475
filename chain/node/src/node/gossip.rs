//! Runs gossip and the CRDT store beside the replica, which supplies the members, the codebook and the link.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tensor_chain::encoding::Decode;
use tensor_chain::{CODEBOOK_KEY, ChainError, GlobalCodebook, Height, Identity, TensorChain};
use tensor_cluster::Replica;
use tensor_cluster::api::{Member, Peer};
use tensor_cluster::multiplexer::ServiceId;
use tensor_cluster::transport::KnownNodes;
use tensor_gossip::members;
use tensor_gossip::service::{Config, Gossip, GossipError, Host, Links};
use tensor_gossip::store::Store;
use tensor_kernels::Kernels;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::advertised::Advertised;
use super::crdt_files;
use super::{relocation, standing};
use crate::config::Limits;
use crate::exit::{Exit, Failure};

/// Pause between checks for a new codebook. Until then vectors are rounded against the previous one.
const CODEBOOK_PAUSE: Duration = Duration::from_millis(250);

/// What gossip needs from the replica.
pub(super) struct ReplicaHost {
    replica: Replica,
    known: KnownNodes,
    advertised: Advertised,
    /// The chain's codebook, and the height that wrote it.
    codebook: Mutex<Option<(Height, Arc<GlobalCodebook>)>>,
}

impl ReplicaHost {
    pub(super) fn new(replica: &Replica, known: &KnownNodes, advertised: &Advertised) -> Self {
        Self {
            replica: replica.clone(),
            known: known.clone(),
            advertised: advertised.clone(),
            codebook: Mutex::default(),
        }
    }

    /// Starts gossip. Call it before peers can connect, so that none of their requests is refused.
    pub(super) fn start(
        self: &Arc<Self>,
        identity: Arc<Identity>,
        store: Store,
        detector: members::Config,
        limits: &Limits,
        kernels: Kernels,
    ) -> Result<Gossip, Failure> {
        let replica = &self.replica;
        let mut config = Config::new(self.advertised.peer().clone());
        config.kernels = Some(kernels);
        config.probe_interval = detector.probe_interval();
        config.suspicion_timeout = Some(detector.suspicion_timeout());
        limits.set_gossip(&mut config);
        let links =
            Links { gossip: replica.link(ServiceId::Gossip), repair: replica.link(ServiceId::Repair) };
        let gossip =
            Gossip::start(config, identity, store, links, Arc::<Self>::clone(self)).map_err(failure)?;
        replica.register(ServiceId::Gossip, gossip.gossip_service());
        replica.register(ServiceId::Repair, gossip.repair_service());
        replica.watch_file(gossip.file_source());
        Ok(gossip)
    }

    /// Keeps the codebook current until the replica stops. Reading it may block, and gossip asks for it often.
    pub(super) async fn follow_codebook(self: Arc<Self>) {
        let mut checked = None;
        loop {
            let chain = self.replica.chain();
            let height = chain.height();
            if checked.replace(height) != Some(height) {
                let host = Arc::clone(&self);
                if let Ok(Err(error)) = spawn_blocking(move || host.load_codebook(&chain, height)).await {
                    // Usual before the genesis block. The replica reports storage errors itself.
                    tracing::debug!(%error, "cannot read the codebook");
                }
            }
            tokio::select! {
                () = self.replica.stopped() => return,
                () = sleep(CODEBOOK_PAUSE) => {}
            }
        }
    }

    fn load_codebook(&self, chain: &TensorChain, height: Height) -> Result<(), ChainError> {
        let stored = chain.get_with_height(CODEBOOK_KEY, height)?;
        let loaded = self.loaded().as_ref().map(|(written, _)| *written);
        if stored.as_ref().map(|(written, _)| *written) != loaded {
            let codebook = stored.and_then(|(written, bytes)| {
                let codebook = GlobalCodebook::from_bytes(&bytes).ok()?;
                (!codebook.is_empty()).then(|| (written, Arc::new(codebook)))
            });
            *self.loaded() = codebook;
        }
        Ok(())
    }

    fn loaded(&self) -> MutexGuard<'_, Option<(Height, Arc<GlobalCodebook>)>> {
        self.codebook.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Host for ReplicaHost {
    fn members(&self) -> Vec<Member> {
        let mut members = self.replica.watch_cluster().now().members;
        // Gossip announces a move whenever this node's entry has other addresses than it advertises. Unless the node
        // has moved, an operator has registered those, so gossip must not see them.
        let me = self.advertised.peer();
        if !self.advertised.has_moved()
            && let Some(own) = members.iter_mut().find(|member| member.peer.node == me.node)
        {
            own.peer.clone_from(me);
        }
        members
    }

    fn codebook(&self) -> Option<Arc<GlobalCodebook>> {
        self.loaded().as_ref().map(|(_, codebook)| Arc::clone(codebook))
    }

    fn is_turned_away(&self) -> bool {
        standing::is_turned_away(&self.replica, &self.known)
    }

    fn moved(&self, peer: &Peer) {
        if peer.has_sound_addresses() {
            tokio::spawn(relocation::accept(self.replica.clone(), self.known.clone(), peer.clone()));
        }
    }
}

/// The message and exit code of an error that stops the node.
pub(super) fn failure(error: GossipError) -> Failure {
    match error {
        GossipError::Store(error) => crdt_files::failure(&error),
        GossipError::Config(_) => Failure::new(Exit::BadConfig, error),
        error => Failure::new(Exit::Failed, error),
    }
}
