//! `migrate`: creates the first node of a new cluster from a directory's chain.

use std::fmt;
use std::fs::{File, TryLockError};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use clap::Args;
use serde::Serialize;
use tensor_chain::StoreError;
use tensor_chain::dir::DirError;
use tensor_chain::log::LOG_FILE_NAME;
use tensor_tools::output;
use tokio::runtime::Builder;

use super::node::{AddressArgs, runtime};
use crate::config::Config;
use crate::device;
use crate::exit::{Exit, Failure};
use crate::node::restore::migrate;

/// Arguments of `migrate`.
#[derive(Debug, Args)]
#[non_exhaustive]
pub struct MigrateArgs {
    /// The directory of the chain to copy.
    pub source: PathBuf,
    /// The node's addresses, which are recorded in the new cluster's membership.
    #[command(flatten)]
    pub addresses: AddressArgs,
}

#[derive(Serialize)]
struct Migrated<'d> {
    data_dir: &'d Path,
    node: String,
    cluster: String,
    blocks: u64,
    operations: u64,
    height: u64,
    tip_hash: String,
}

impl fmt::Display for Migrated<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { data_dir, node, cluster, blocks, operations, height, tip_hash } = self;
        writeln!(f, "migrated to {}: verified {blocks} blocks, {operations} operations", data_dir.display())?;
        writeln!(f, "tip       {height} {tip_hash}")?;
        writeln!(f, "node      {node}")?;
        write!(f, "cluster   {cluster}")
    }
}

pub(super) fn run(config: &Config, MigrateArgs { source, addresses }: MigrateArgs) -> Result<(), Failure> {
    check_source(&source, &config.data_dir)?;
    let _lock = keep_writers_out(&source)?;
    let addresses = addresses.advertised(&config.node);
    let kernels = device::open(config)?;
    let runtime = runtime(&mut Builder::new_current_thread())?;
    let (node, cluster, report) = runtime.block_on(migrate(&source, &config.data_dir, kernels, addresses))?;
    let migrated = Migrated {
        data_dir: &config.data_dir,
        node: node.node.to_string(),
        cluster: cluster.to_string(),
        blocks: report.blocks,
        operations: report.transactions,
        height: report.height.0,
        tip_hash: report.tip_hash.to_string(),
    };
    Ok(output::answer(config.output, &migrated)?)
}

fn failed(source: &Path, why: impl fmt::Display) -> Failure {
    Failure::new(Exit::Failed, format!("{}: {why}", source.display()))
}

fn check_source(source: &Path, target: &Path) -> Result<(), Failure> {
    if !source.join(LOG_FILE_NAME).try_exists().map_err(|error| failed(source, error))? {
        return Err(failed(source, "holds no chain"));
    }
    if source.join("REPLICATED").exists() {
        // Its blocks alone would lack the sessions, the tokens and possibly the last writes.
        let why = "belongs to a cluster: use `snapshot save` and `snapshot restore`. If its Raft log is damaged, \
                   copy it with `backup`, and migrate the copy";
        return Err(failed(source, why));
    }
    if is_within(target, source).map_err(|error| failed(source, error))? {
        let why = "is left unchanged: name a new directory outside it with --data-dir";
        return Err(Failure::new(Exit::Usage, format!("{} {why}", source.display())));
    }
    Ok(())
}

/// Whether `path`, which need not exist, is `dir` or lies below it.
fn is_within(path: &Path, dir: &Path) -> io::Result<bool> {
    let path = std::path::absolute(path)?;
    let dir = dir.canonicalize()?;
    let existing = path.ancestors().find_map(|ancestor| ancestor.canonicalize().ok());
    Ok(existing.is_some_and(|existing| existing.starts_with(dir)))
}

/// Takes a shared lock without writing. A write that the source acknowledged during the copy would be missing from it.
fn keep_writers_out(source: &Path) -> Result<Option<File>, Failure> {
    let lock = match File::open(source.join("LOCK")) {
        // Opening a directory creates this file, so without it the directory is not in use.
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        lock => lock.map_err(|error| failed(source, error))?,
    };
    match lock.try_lock_shared() {
        Ok(()) => Ok(Some(lock)),
        Err(TryLockError::WouldBlock) => {
            Err(StoreError::from(DirError::Locked { dir: source.to_owned() }).into())
        }
        Err(TryLockError::Error(error)) => Err(failed(source, error)),
    }
}
