//! [`tensor_tools::chain_dir`] with the settings of this program.

use std::num::NonZeroU32;
use std::path::Path;

use tensor_chain::TensorChain;
use tensor_tools::chain_dir as local;
pub(crate) use tensor_tools::chain_dir::{SHARDS_DIR, no_chain, open_or_create_with};

use crate::config::Config;
use crate::exit::Failure;

/// See [`local::open_or_create`].
pub fn open_or_create(config: &Config, dim: Option<NonZeroU32>) -> Result<TensorChain, Failure> {
    Ok(local::open_or_create(&config.local(), dim)?)
}

/// See [`local::open_or_create_for`].
pub(crate) fn open_or_create_for(config: &Config, dim: u32, nnz: usize) -> Result<TensorChain, Failure> {
    Ok(local::open_or_create_for(&config.local(), dim, nnz)?)
}

/// See [`local::open`].
pub fn open(config: &Config) -> Result<TensorChain, Failure> {
    Ok(local::open(&config.local())?)
}

/// See [`local::open_for_reading`].
pub fn open_for_reading(config: &Config) -> Result<TensorChain, Failure> {
    Ok(local::open_for_reading(&config.local())?)
}

/// The directory that the user named. `--shard` makes the data directory that of a replica, two levels below.
pub(crate) fn node_dir(config: &Config) -> &Path {
    let levels = if config.client.shard.is_some_and(|shard| shard > 0) { 2 } else { 0 };
    config.data_dir.ancestors().nth(levels).unwrap_or(&config.data_dir)
}

/// Closes a chain cleanly, so that the next open also detects damage to the last block.
pub fn close(chain: TensorChain) -> Result<(), Failure> {
    Ok(chain.close()?)
}
