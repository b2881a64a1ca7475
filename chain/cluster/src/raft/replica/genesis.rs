//! Creates a cluster with chosen parameters.
//!
//! The first leader creates the genesis block some time after Raft is initialized. So the parameters are first written
//! to the file `genesis`, where a restart finds them, and the node admits no other member until the block exists. No
//! node that lacks them can therefore lead.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use tensor_chain::atomic_io::{atomic_write, sync_dir};
use tensor_chain::encoding::{Decode, Encode};
use tensor_chain::{BlockHash, ChainError, ChainParams, Parameters};

use crate::api::{AdminError, Peer};
use crate::raft::replica::Replica;

const FILE: &str = "genesis";

/// Why a cluster was not created with the requested parameters.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum InitError {
    /// As for [`Replica::initialize`].
    #[error(transparent)]
    Admin(#[from] AdminError),
    /// The cluster exists and has other parameters.
    #[error("the cluster is already initialized with other parameters, which cannot be changed: {0}")]
    OtherParameters(Parameters),
    /// A chain cannot have these parameters.
    #[error(transparent)]
    Invalid(#[from] ChainError),
    /// The parameters could not be saved. Nothing was initialized.
    #[error("cannot save the parameters: {0}")]
    Io(#[from] io::Error),
}

/// The parameters of a genesis block that is yet to be created. The file holds them as the block log does, with the
/// block version first, followed by their hash.
#[derive(Debug)]
pub(super) struct PendingGenesis {
    dir: PathBuf,
    params: Mutex<Option<ChainParams>>,
    /// Held while a cluster is initialized.
    pub(super) initializing: tokio::sync::Mutex<()>,
}

impl PendingGenesis {
    pub(super) fn load(dir: &Path) -> io::Result<Self> {
        let path = dir.join(FILE);
        let failed = |kind, cause: &str| io::Error::new(kind, format!("{}: {cause}", path.display()));
        let params = match std::fs::read(&path) {
            Ok(bytes) => Some(decode(&bytes).ok_or_else(|| failed(ErrorKind::InvalidData, "damaged"))?),
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            Err(error) => return Err(failed(error.kind(), &error.to_string())),
        };
        Ok(Self {
            dir: dir.to_owned(),
            params: Mutex::new(params),
            initializing: tokio::sync::Mutex::new(()),
        })
    }

    pub(super) fn get(&self) -> Option<ChainParams> {
        self.params.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    fn set(&self, params: ChainParams) -> io::Result<()> {
        let mut pending = self.params.lock().unwrap_or_else(PoisonError::into_inner);
        let mut bytes = params.to_bytes();
        bytes.extend(params.hash().0);
        // First: a write that fails may still leave the file, which `clear` must then remove.
        *pending = Some(params);
        atomic_write(self.dir.join(FILE), &bytes).map_err(io::Error::other)
    }

    pub(super) fn clear(&self) -> io::Result<()> {
        let mut pending = self.params.lock().unwrap_or_else(PoisonError::into_inner);
        if pending.is_some() {
            match std::fs::remove_file(self.dir.join(FILE)) {
                Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
                _ => sync_dir(&self.dir).map_err(io::Error::other)?,
            }
            *pending = None;
        }
        Ok(())
    }
}

fn decode(bytes: &[u8]) -> Option<ChainParams> {
    let (params, hash) = bytes.split_last_chunk::<32>()?;
    ChainParams::from_bytes(params).ok().filter(|params| params.hash().0 == *hash)
}

impl Replica {
    /// Creates a new cluster with these parameters and with this node, `me`, as its only voter. Returns once the
    /// genesis block exists. If the node stops before that, it is either not initialized or creates the block after its
    /// restart.
    ///
    /// # Errors
    /// See [`InitError`].
    pub async fn initialize_with(&self, me: Peer, parameters: Parameters) -> Result<(), InitError> {
        let params = self.inner.config.chain.clone().with_parameters(parameters).new_params()?;
        let genesis = &self.inner.genesis;
        let _one_at_a_time = genesis.initializing.lock().await;
        if !self.members().await?.is_empty() {
            // In this order: the pending parameters are cleared after the chain has begun.
            let fixed = genesis.get().or_else(|| self.chain().params().ok().cloned());
            return Err(match fixed.as_ref().map(Parameters::from) {
                Some(other) if other != parameters => InitError::OtherParameters(other),
                _ => AdminError::AlreadyInitialized.into(),
            });
        }
        genesis.set(params)?;
        self.initialize_raft(vec![me]).await?;
        let mut status = self.watch();
        let begun = status.until(|status| status.tip_hash != BlockHash::default());
        let _ = tokio::time::timeout(self.write_timeout(), begun).await;
        if self.inner.chain.has_begun() { Ok(()) } else { Err(AdminError::Unknown.into()) }
    }

    /// Discards the parameters of an earlier attempt that did not initialize Raft.
    pub(super) async fn discard_unused_parameters(&self) -> Result<(), AdminError> {
        if self.inner.genesis.get().is_some() && self.members().await?.is_empty() {
            self.inner.genesis.clear().map_err(|error| AdminError::InitFailed {
                reason: format!("cannot discard the parameters of an earlier attempt: {error}"),
            })?;
        }
        Ok(())
    }

    /// Refuses, for now, a new member that could become leader without knowing the parameters.
    pub(super) fn check_no_pending_genesis(&self) -> Result<(), AdminError> {
        match self.inner.genesis.get().is_some() && !self.inner.chain.has_begun() {
            true => Err(AdminError::NotLeader { leader: None }),
            false => Ok(()),
        }
    }
}
