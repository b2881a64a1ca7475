//! `backup`: a consistent copy of the chain, and of the CRDT store if the directory has one.

use std::path::PathBuf;

use clap::Args;
use rustix::fs::Mode;
use rustix::process::umask;
use serde::Serialize;
use tensor_chain::dir::holds_chain;
use tensor_shards::groups::shards_in;
use tensor_tools::output;

use super::snapshot::Missing;
use crate::chain_dir;
use crate::config::Config;
use crate::exit::{Exit, Failure};
use crate::node::crdt_files::{self, KeysCopied, StoreCopy};

#[derive(Serialize)]
struct Copied {
    to: PathBuf,
    height: u64,
    #[serde(skip_serializing_if = "KeysCopied::is_none")]
    crdt_keys: KeysCopied,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    missing: Vec<Missing>,
}

/// Arguments of `backup`.
#[derive(Debug, Default, Args)]
#[non_exhaustive]
pub struct BackupArgs {
    /// The directory to create.
    pub to: PathBuf,
    /// Allow an earlier backup of this chain there, and add only the new blocks. The CRDT store is not updated.
    #[arg(long)]
    pub incremental: bool,
}

pub(super) fn run(config: &Config, args: BackupArgs) -> Result<(), Failure> {
    let BackupArgs { to, incremental } = args;
    // A node holds only some shards, and may have stopped between the parts of a transaction.
    if config.client.shard.is_none() && shards_in(&config.data_dir).is_ok_and(|shards| !shards.is_empty()) {
        let message = format!(
            "{} belongs to a sharded cluster: `snapshot save` makes a consistent copy of all shards, and --shard N copies one",
            config.data_dir.display()
        );
        return Err(Failure::new(Exit::Usage, message));
    }
    let chain = chain_dir::open_for_reading(config)?;
    let is_update = incremental && holds_chain(&to);
    // An interrupted backup may have its blocks and no store yet.
    let store = if is_update && crdt_files::exists_in(&to) {
        StoreCopy::default()
    } else {
        StoreCopy::of_dir(&config.data_dir)?
    };
    // Keep the copy private, since it holds all of the chain's data.
    let usual = umask(Mode::RWXG | Mode::RWXO);
    let copied = if is_update { chain.update_backup(&to) } else { chain.backup(&to) };
    let copied = copied.map_err(Failure::from).and_then(|height| store.restore(&to).map(|()| height));
    umask(usual);
    let height = copied?;
    let usage = chain.usage()?;
    let missing =
        Vec::from_iter(Missing::of(config.client.shard.unwrap_or(0), usage.horizon.0..usage.first_height.0));
    missing.iter().for_each(|missing| missing.warn(config));
    chain_dir::close(chain)?;
    let (height, crdt_keys) = (height.0, store.keys());
    let text = format!("copied to {}: {} blocks{crdt_keys}", to.display(), height.saturating_add(1));
    Ok(output::answer_as(config.output, &Copied { to, height, crdt_keys, missing }, &text)?)
}
