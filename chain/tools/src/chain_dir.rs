//! Opens, creates and closes the chain in the data directory.

use std::num::NonZeroU32;
use std::path::Path;
use std::time::Duration;

use tensor_chain::dir::{DataDir, DirError, IDENTITY_FILE, holds_chain};
use tensor_chain::identity::IdentityError;
use tensor_chain::log::LOG_FILE_NAME;
use tensor_chain::{ChainConfig, Identity, Parameters, StoreError, TensorChain, TensorStore};
use tensor_kernels::Kernels;

use crate::config::Config;
use crate::exit::{Exit, Failure};
use crate::platform::refuses_writes;
use crate::{device, notice};

/// The folder in a node's directory that holds its replicas of the shards above 0.
pub const SHARDS_DIR: &str = "shards";
/// How long a command waits for the lock before it says so. Waiting behind a few other commands is not worth a line.
const QUIET_WAIT: Duration = Duration::from_secs(1);

/// Opens the chain, or creates it with vectors of `dim` components. Waits for the directory's lock.
pub fn open_or_create(config: &Config, dim: Option<NonZeroU32>) -> Result<TensorChain, Failure> {
    let kernels = device::open(config)?;
    chain_in(TensorStore::open_locked(lock(config)?)?, kernels, dim)
}

/// Opens the chain, or creates it for vectors like one that has `nnz` non-zero components of `dim`. Says so if that is
/// an embedding, which gets the dense preset.
pub fn open_or_create_for(config: &Config, dim: u32, nnz: usize) -> Result<TensorChain, Failure> {
    let Some(dim) = NonZeroU32::new(dim) else { return open_or_create(config, None) };
    let parameters = Parameters::for_vector(dim, nnz);
    let (chain, is_new) = open_or_create_with(config, parameters)?;
    if is_new && parameters.structural_threshold == Parameters::JACCARD_OFF {
        let dir = config.data_dir.display();
        notice::info(
            config,
            format_args!("created a chain in {dir} with dimension {dim} and the dense preset"),
        );
    }
    Ok(chain)
}

/// Opens the chain, or creates it with these parameters. Also returns whether it was created.
pub fn open_or_create_with(config: &Config, parameters: Parameters) -> Result<(TensorChain, bool), Failure> {
    let kernels = Some(device::open(config)?);
    let dir = lock(config)?;
    let is_new = !dir.path().join(LOG_FILE_NAME).exists();
    let new = ChainConfig { kernels, ..ChainConfig::new("tensorchain") }.with_parameters(parameters);
    let chain = TensorChain::with_config(TensorStore::open_locked(dir)?, new);
    chain.initialize()?;
    Ok((chain, is_new))
}

/// Opens an existing chain. Waits for the directory's lock.
///
/// # Errors
/// As [`open_or_create`]; exit 1 if there is no chain.
pub fn open(config: &Config) -> Result<TensorChain, Failure> {
    let dir = &config.data_dir;
    if holds_chain(dir) {
        let kernels = device::open(config)?;
        // Fails if blocks are lost.
        let store = TensorStore::open_locked(lock(config)?)?;
        if dir.join(LOG_FILE_NAME).exists() {
            return chain_in(store, kernels, None);
        }
    }
    Err(no_chain(dir))
}

/// Opens an existing chain for a command that only reads. Nothing is written to a read-only directory.
///
/// # Errors
/// As [`open`]; exit 2 if the directory has several shards and none is chosen.
pub fn open_for_reading(config: &Config) -> Result<TensorChain, Failure> {
    let dir = &config.data_dir;
    require_one_chain(config)?;
    if !holds_chain(dir) {
        return open(config);
    }
    if is_read_only(dir) {
        notice::detail(config, format_args!("{} is read-only: building an index in memory", dir.display()));
    } else if let Some(refusal) = key_refusal(dir) {
        notice::warning(config, format_args!("{refusal}. Reading without it, with an index in memory"));
    } else {
        match open(config) {
            // Recovery after a crash may need room, such as for the copy of a torn tail.
            Err(failure) if failure.exit() == Exit::NoSpace => {
                let cause = failure.message().unwrap_or_default();
                notice::warning(config, format_args!("{cause}. Reading with an index in memory"));
            }
            opened => return opened,
        }
    }
    let kernels = device::open(config)?;
    chain_in(TensorStore::open_read_only(dir)?, kernels, None)
}

/// Why the directory's private key may not be used. A read needs none.
fn key_refusal(dir: &Path) -> Option<IdentityError> {
    let file = Some(dir.join(IDENTITY_FILE)).filter(|file| file.exists())?;
    let refusal = Identity::load_or_create(file).err()?;
    matches!(refusal, IdentityError::FileMode { .. } | IdentityError::Io { .. }).then_some(refusal)
}

/// Refuses a directory with several shards unless one is chosen.
fn require_one_chain(config: &Config) -> Result<(), Failure> {
    let dir = &config.data_dir;
    if config.shard.is_none() && dir.join(SHARDS_DIR).is_dir() && holds_chain(dir) {
        let message = format!(
            "{} belongs to a sharded cluster: choose one shard with --shard, or use --endpoint for all",
            dir.display()
        );
        return Err(Failure::new(Exit::Usage, message));
    }
    Ok(())
}

/// The error for a directory without a chain.
pub fn no_chain(dir: &Path) -> Failure {
    let message = format!(
        "no chain in {}: create one with `tensorchain put`, or choose another directory with --data-dir",
        dir.display()
    );
    Failure::new(Exit::Failed, message)
}

fn chain_in(store: TensorStore, kernels: Kernels, dim: Option<NonZeroU32>) -> Result<TensorChain, Failure> {
    let new = ChainConfig::new("tensorchain");
    let embedding_dim = dim.unwrap_or(new.embedding_dim);
    let chain = TensorChain::with_config(store, ChainConfig { kernels: Some(kernels), embedding_dim, ..new });
    chain.initialize()?;
    Ok(chain)
}

/// Locks the data directory, waiting up to the configured timeout.
fn lock(config: &Config) -> Result<DataDir, Failure> {
    let dir = &config.data_dir;
    let timeout = config.lock_timeout;
    let locked = match DataDir::open_timeout(dir, timeout.min(QUIET_WAIT)) {
        Err(DirError::Locked { .. }) if timeout > QUIET_WAIT => {
            let dir_name = dir.display();
            notice::info(
                config,
                format_args!(
                    "waiting up to {timeout:?} for the lock on {dir_name}; if a node runs there, use --endpoint"
                ),
            );
            DataDir::open_timeout(dir, timeout - QUIET_WAIT)
        }
        locked => locked,
    };
    locked.map_err(|error| match error {
        DirError::Locked { .. } => {
            let message = format!(
                "{} is in use: still locked by another process after {timeout:?}; nothing was changed. \
                 Raise --lock-timeout-ms, or use --endpoint if a node runs there",
                dir.display()
            );
            Failure::new(Exit::Failed, message)
        }
        error => StoreError::from(error).into(),
    })
}

/// Whether opening the chain could not write what it needs to.
fn is_read_only(dir: &Path) -> bool {
    refuses_writes(dir) || ["LOCK", LOG_FILE_NAME, "index"].iter().any(|name| refuses_writes(&dir.join(name)))
}
