//! `snapshot`: exports a cluster to one file or adds to a folder of backups, and restores a new cluster from it.

use std::fmt;
use std::io::{BufWriter, IntoInnerError, Write};
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Subcommand;
use serde::Serialize;
use tensor_chain::atomic_io::AtomicWriter;
use tensor_chain::audit::{DirAudit, audit_snapshot_blocks};
use tensor_chain::log::{HeldLog, LOG_FILE_NAME};
use tensor_chain::{ChainId, VerifyDepth};
use tensor_client::{ClientConfig, ExportError};
use tensor_kernels::Kernels;
use tensor_shards::map::ROOT;
use tensor_tools::format::counted;
use tensor_tools::interrupt::InTheMaking;
use tensor_tools::output;
use tensor_tools::progress::Progress;
use tokio::runtime::Builder;

use super::node::{AddressArgs, runtime};
use super::{cluster, source};
use crate::config::Config;
use crate::device;
use crate::exit::{Exit, Failure};
use crate::node::backup_folder::{self, BackupFolder, Joined};
use crate::node::crdt_files::{KeysCopied, SnapshotFile};
use crate::node::restore::restore_from;

/// How long a node may take until it begins to send: it writes a snapshot first.
const SAVE_TIMEOUT: Duration = Duration::from_secs(90);

/// Subcommands of `snapshot`.
#[derive(Debug, Subcommand)]
#[non_exhaustive]
pub enum SnapshotAction {
    /// Save a point-in-time copy of the cluster: blocks, state, sessions and the CRDT store.
    ///
    /// The cluster stays online. The copy is verified before it replaces FILE. It holds no private keys or node
    /// addresses: it lets its holder read the chain and start a new cluster, but not join this one. Needs TENSORCHAIN_ADMIN_TOKEN.
    Save {
        /// The file to write. A folder, or a name that ends in /, gets an incremental backup: only what it lacks is added.
        file: PathBuf,
        /// Save this node's local state without a quorum check, for when the quorum is lost. May miss acknowledged
        /// writes, or hold part of a transaction across shards.
        #[arg(long)]
        stale: bool,
    },
    /// Remove the older backups of a folder, and the pruned blocks that only they need.
    #[non_exhaustive]
    Expire {
        /// The folder that `snapshot save` has added to.
        folder: PathBuf,
        /// The number of backups to keep.
        #[arg(long, value_name = "N", value_parser = tensor_tools::format::positive)]
        keep: NonZeroUsize,
    },
    /// Create the first node of a NEW cluster from a snapshot.
    ///
    /// Do not use this to repair a node of a running cluster; join a fresh node instead. The new cluster has the
    /// snapshot's blocks, history, values and sessions, but its own id, key and members. The snapshot is fully verified
    /// before anything is written to --data-dir, which must be empty or not exist. Start the node with the same addresses, then add others
    /// with `cluster ticket`.
    Restore {
        /// The file that `snapshot save` wrote. A folder stands for its newest backup.
        file: PathBuf,
        /// The node's addresses, which are recorded in the new cluster's membership.
        #[command(flatten)]
        addresses: AddressArgs,
    },
}

/// The number of shards in a snapshot. It displays after the tip, or not at all if it is one.
#[derive(Serialize)]
struct ShardCount(usize);

impl ShardCount {
    const fn of(snapshot: &SnapshotFile<'_>) -> Self {
        Self(snapshot.shards.len() + 1)
    }

    const fn is_one(&self) -> bool {
        self.0 == 1
    }
}

impl fmt::Display for ShardCount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_one() { Ok(()) } else { write!(f, " in shard 0, {} shards", self.0) }
    }
}

#[derive(Serialize)]
struct Saved<'f> {
    file: &'f Path,
    bytes: u64,
    height: u64,
    tip_hash: String,
    #[serde(skip_serializing_if = "ShardCount::is_one")]
    shards: ShardCount,
    #[serde(skip_serializing_if = "KeysCopied::is_none")]
    crdt_keys: KeysCopied,
}

#[derive(Serialize)]
struct RestoredNode<'d> {
    data_dir: &'d Path,
    node: String,
    cluster: String,
    height: u64,
    #[serde(skip_serializing_if = "ShardCount::is_one")]
    shards: ShardCount,
    #[serde(skip_serializing_if = "KeysCopied::is_none")]
    crdt_keys: KeysCopied,
}

impl fmt::Display for RestoredNode<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { data_dir, node, cluster, height, shards, crdt_keys } = self;
        writeln!(f, "restored to {}: tip {height}{shards}{crdt_keys}", data_dir.display())?;
        writeln!(f, "node      {node}")?;
        write!(f, "cluster   {cluster}")
    }
}

pub(super) fn run(config: &Config, command: SnapshotAction) -> Result<(), Failure> {
    match command {
        SnapshotAction::Save { file, stale }
            if file.is_dir() || file.as_os_str().as_encoded_bytes().ends_with(b"/") =>
        {
            add_to_folder(config, &file, stale, |saved| answer(config, saved))
        }
        SnapshotAction::Save { file, stale } => save(config, &file, stale),
        SnapshotAction::Expire { folder, keep } => {
            if !folder.join(LOG_FILE_NAME).exists() {
                return Err(Failure::new(
                    Exit::Failed,
                    format!("{} is not a folder of backups", folder.display()),
                ));
            }
            let removed = BackupFolder::open(&folder)?.keep(keep)?;
            Ok(output::field(
                config.output,
                "removed",
                removed,
                format_args!("removed {}", counted(removed as u64, "backup")),
            )?)
        }
        SnapshotAction::Restore { file, addresses } => restore_to(config, &file, addresses),
    }
}

/// Downloads a snapshot without what is `held`, into the temporary file of `file`.
fn download(
    config: &Config,
    file: &Path,
    stale: bool,
    held: &[HeldLog],
) -> Result<(AtomicWriter, InTheMaking), Failure> {
    let timeouts = ClientConfig { attempt_timeout: SAVE_TIMEOUT, deadline: SAVE_TIMEOUT };
    let ledger = source::admin(config, &source::connect(config, &cluster::endpoints(config), timeouts)?)?;
    // A node that is not there is not waited for so long.
    cluster::seen(config)?;
    let failed = |error| Failure::of_file(file, &error);
    let mut writer = AtomicWriter::private(file).map_err(failed)?;
    let in_the_making = InTheMaking::new(writer.settle().map_err(failed)?);
    let mut writer = BufWriter::new(writer);
    let downloaded = ledger.administer(|admin| async {
        match admin.snapshot_after(stale, held, |part| writer.write_all(part)).await {
            Err(ExportError::Client(error)) => Err(error),
            begun => Ok(begun),
        }
    });
    downloaded?.map_err(|error| match error {
        ExportError::Broken(_) => {
            let hint = "a node breaks off at a damaged block, so see its log, then retry or ask another";
            Failure::new(Exit::Failed, format!("{error}; {} was not written: {hint}", file.display()))
        }
        error => error.into(),
    })?;
    Ok((writer.into_inner().map_err(IntoInnerError::into_error).map_err(ExportError::Io)?, in_the_making))
}

/// Adds the cluster's blocks to a folder that is never expired.
pub(super) fn archive(config: &Config, dir: &Path) -> Result<(), Failure> {
    BackupFolder::open(dir)?.mark_as_archive()?;
    add_to_folder(config, dir, false, |_| Ok(()))
}

fn add_to_folder(
    config: &Config,
    dir: &Path,
    stale: bool,
    report: impl FnOnce(&Saved<'_>) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let folder = BackupFolder::open(dir)?;
    let file = &folder.next_backup();
    let (mut writer, _in_the_making) = download(config, file, stale, &folder.held()?)?;
    let _progress = Progress::spinner(&config.local(), "verifying");
    let download = SnapshotFile::open(writer.settle().map_err(|error| Failure::of_file(file, &error))?)?;
    let (tip, bytes) =
        (folder.add(&download, file)?, std::fs::metadata(download.path).map_err(ExportError::Io)?.len());
    let (shards, crdt_keys) = (ShardCount::of(&download), download.store.keys());
    report(&Saved { file, bytes, height: tip.height.0, tip_hash: tip.hash.to_string(), shards, crdt_keys })
}

fn answer(config: &Config, saved: &Saved<'_>) -> Result<(), Failure> {
    let Saved { file, bytes, height, tip_hash, shards, crdt_keys } = saved;
    let text =
        format!("saved to {}: {bytes} bytes, tip {height} {tip_hash}{shards}{crdt_keys}", file.display());
    Ok(output::answer_as(config.output, saved, &text)?)
}

fn save(config: &Config, file: &Path, stale: bool) -> Result<(), Failure> {
    let (kernels, failed) = (device::open(config)?, |error| Failure::of_file(file, &error));
    let (mut writer, _in_the_making) = download(config, file, stale, &[])?;
    // What is no snapshot would only be found when it is needed, and must not replace one that is.
    let written = writer.settle().map_err(failed)?;
    let (DirAudit { report, chain, .. }, shards, crdt_keys) =
        check(config, written, &kernels).map_err(|failure| {
            let message = failure.message().unwrap_or_default();
            let message = message.replace(&written.display().to_string(), "the download");
            Failure::new(failure.exit(), format!("{message}; {} was not written", file.display()))
        })?;
    keep_other_chain(file, chain)?;
    writer.commit().map_err(failed)?;
    let bytes = std::fs::metadata(file).map_err(ExportError::Io)?.len();
    let (height, tip_hash) = (report.height.0, report.tip_hash.to_string());
    answer(config, &Saved { file, bytes, height, tip_hash, shards, crdt_keys })
}

/// A wrong endpoint, or a cluster that was created anew, must not cost the only copy of another chain.
fn keep_other_chain(file: &Path, chain: ChainId) -> Result<(), Failure> {
    let earlier = file.is_file().then(|| SnapshotFile::open(file).ok()?.chain()).flatten();
    let Some(other) = earlier.filter(|earlier| *earlier != chain) else { return Ok(()) };
    let message = format!(
        "{} was not replaced: it is a backup of another chain, {other}, and the cluster has {chain}. Check --endpoint, \
         save to another file, or move this one away",
        file.display()
    );
    Err(Failure::new(Exit::Failed, message))
}

/// Verifies every part of a file as `verify` does, and returns the audit of shard 0.
fn check(
    config: &Config,
    file: &Path,
    kernels: &Kernels,
) -> Result<(DirAudit, ShardCount, KeysCopied), Failure> {
    let _progress = Progress::spinner(&config.local(), "verifying");
    let snapshot = SnapshotFile::open(file)?;
    let check = |shard| {
        snapshot.check(shard, |blocks, tip| {
            audit_snapshot_blocks(blocks, tip, VerifyDepth::Links, kernels.clone(), None, None)
        })
    };
    snapshot.shards.iter().try_for_each(|section| check(section.shard).map(drop))?;
    Ok((check(ROOT)?, ShardCount::of(&snapshot), snapshot.store.keys()))
}

fn restore_to(config: &Config, file: &Path, addresses: AddressArgs) -> Result<(), Failure> {
    let addresses = addresses.advertised(&config.node);
    let kernels = device::open(config)?;
    let runtime = runtime(&mut Builder::new_current_thread())?;
    let joined = backup_folder::join(file)?;
    let snapshot = SnapshotFile::open(joined.as_ref().map_or(file, Joined::path))?;
    let (restored, cluster) =
        runtime.block_on(restore_from(&snapshot, &config.data_dir, kernels, addresses))?;
    let answer = RestoredNode {
        data_dir: &config.data_dir,
        node: restored.node.to_string(),
        cluster: cluster.to_string(),
        height: restored.height.0,
        shards: ShardCount::of(&snapshot),
        crdt_keys: snapshot.store.keys(),
    };
    Ok(output::answer(config.output, &answer)?)
}

impl From<ExportError> for Failure {
    fn from(error: ExportError) -> Self {
        match error {
            ExportError::Client(error) => error.into(),
            error => Self::new(Exit::Failed, error),
        }
    }
}
