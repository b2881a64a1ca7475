//! `snapshot`: exports a cluster to one file or adds to a folder of backups, and restores a new cluster from it.

mod download;

use std::fmt;
use std::num::NonZeroUsize;
use std::ops::Range;
use std::path::{Path, PathBuf};

use clap::Subcommand;
use serde::Serialize;
use tensor_chain::audit::DirAudit;
use tensor_chain::log::LOG_FILE_NAME;
use tensor_chain::{BlockHash, ChainId, Height, VerifyDepth};
use tensor_client::ExportError;
use tensor_datasets::files::OutputKind;
use tensor_kernels::Kernels;
use tensor_shards::map::ROOT;
use tensor_tools::format::counted;
use tensor_tools::progress::Progress;
use tensor_tools::{notice, output};
use tokio::runtime::Builder;

use self::download::Wanted;
use super::node::{AddressArgs, runtime};
use crate::config::Config;
use crate::device;
use crate::exit::{Exit, Failure};
use crate::node::backup_folder::{self, BackupFolder};
use crate::node::crdt_files::{KeysCopied, SnapshotFile};
use crate::node::restore::restore_from;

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
struct Saved {
    file: PathBuf,
    bytes: u64,
    height: u64,
    tip_hash: String,
    #[serde(skip_serializing_if = "ShardCount::is_one")]
    shards: ShardCount,
    #[serde(skip_serializing_if = "KeysCopied::is_none")]
    crdt_keys: KeysCopied,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    missing: Vec<Missing>,
}

impl Saved {
    fn of(download: &SnapshotFile<'_>, file: &Path, height: Height, tip: BlockHash) -> Result<Self, Failure> {
        Ok(Self {
            file: file.to_owned(),
            bytes: std::fs::metadata(download.path).map_err(ExportError::Io)?.len(),
            height: height.0,
            tip_hash: tip.to_string(),
            shards: ShardCount::of(download),
            crdt_keys: download.store.keys(),
            missing: Missing::in_snapshot(download)?,
        })
    }
}

/// Heights that a copy lacks, because its node was still fetching them or could not read them.
#[derive(Serialize)]
pub(super) struct Missing {
    shard: u16,
    from: u64,
    to: u64,
}

impl Missing {
    pub(super) fn of(shard: u16, heights: Range<u64>) -> Option<Self> {
        Some(Self { shard, from: heights.start, to: heights.last()? })
    }

    fn in_snapshot(file: &SnapshotFile<'_>) -> Result<Vec<Self>, Failure> {
        Ok(backup_folder::missing_heights(file)?
            .into_iter()
            .filter_map(|(shard, heights)| Self::of(shard, heights))
            .collect())
    }

    pub(super) fn warn(&self, config: &Config) {
        let Self { shard, from, to } = self;
        notice::warning(
            &config.local(),
            format_args!(
                "this copy has all live data, but lacks the history at heights {from} to {to} of shard {shard}, \
                 which its node was still fetching or could not read. Keep any earlier backup that has them"
            ),
        );
    }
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
        SnapshotAction::Save { file, stale } => {
            let wanted = Wanted { stale, allow_partial: true };
            let saved = match file.is_dir() || file.as_os_str().as_encoded_bytes().ends_with(b"/") {
                true => add_to_folder(config, &BackupFolder::open(&file)?, wanted)?,
                false => save(config, &file, wanted)?,
            };
            answer(config, &saved)
        }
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

/// Adds the cluster's whole history to a folder.
pub(super) fn archive(config: &Config, folder: &BackupFolder<'_>) -> Result<(), Failure> {
    add_to_folder(config, folder, Wanted { stale: false, allow_partial: false }).map(drop)
}

fn add_to_folder(config: &Config, folder: &BackupFolder<'_>, wanted: Wanted) -> Result<Saved, Failure> {
    let file = &folder.next_backup();
    download::from_any_node(config, wanted, |node| {
        let held = folder.held();
        let mut download = node.download(file, &held)?;
        if let Some(held) = folder.held_for(&SnapshotFile::open(&download.path)?, &held)? {
            drop(download);
            download = node.download(file, &held)?;
        }
        let _progress = Progress::spinner(&config.local(), "verifying");
        let snapshot = SnapshotFile::open(&download.path)?;
        if node.lacks_crdt_keys {
            backup_folder::mark_as_partial(file)?;
        }
        let tip = folder.add(&snapshot, file)?;
        Ok(Saved::of(&snapshot, file, tip.height, tip.hash)?)
    })
}

fn answer(config: &Config, saved: &Saved) -> Result<(), Failure> {
    let Saved { file, bytes, height, tip_hash, shards, crdt_keys, missing } = saved;
    missing.iter().for_each(|missing| missing.warn(config));
    let text =
        format!("saved to {}: {bytes} bytes, tip {height} {tip_hash}{shards}{crdt_keys}", file.display());
    Ok(output::answer_as(config.output, saved, &text)?)
}

fn save(config: &Config, file: &Path, wanted: Wanted) -> Result<Saved, Failure> {
    OutputKind::Snapshot.check_replaces(file).map_err(|error| Failure::of_file(file, &error.into()))?;
    let kernels = device::open(config)?;
    download::from_any_node(config, wanted, |node| {
        let download = node.download(file, &[])?;
        // Verify now: a bad snapshot would otherwise be noticed only at a restore, and must not replace a good one.
        let (DirAudit { report, chain, .. }, snapshot) =
            check(config, &download.path, &kernels).map_err(|failure| {
                let message = failure.message().unwrap_or_default();
                let message = message.replace(&download.path.display().to_string(), "the download");
                Failure::new(failure.exit(), format!("{message}; {} was not written", file.display()))
            })?;
        let saved = Saved::of(&snapshot, file, report.height, report.tip_hash)?;
        if let Some(earlier) = file.is_file().then(|| SnapshotFile::open(file).ok()).flatten() {
            keep_if_richer(&earlier, &snapshot, chain, node.lacks_crdt_keys)?;
        }
        download.writer.commit().map_err(|error| Failure::of_file(file, &error))?;
        Ok(saved)
    })
}

/// Refuses to replace a backup that has something which the new one lacks.
fn keep_if_richer(
    earlier: &SnapshotFile<'_>,
    new: &SnapshotFile<'_>,
    chain: ChainId,
    lacks_crdt_keys: bool,
) -> Result<(), Failure> {
    let keep = |why: String| {
        let remedy = "save to another file, or move this one away";
        Err(Failure::new(
            Exit::Failed,
            format!("{} was not replaced: {why}; {remedy}", earlier.path.display()),
        ))
    };
    if let Some(other) = earlier.chain().filter(|other| *other != chain) {
        return keep(format!(
            "it is a backup of another chain, {other}, and the cluster has {chain}. Check --endpoint"
        ));
    }

    // A file that is too damaged to name its tips is of no use.
    let new_tips = backup_folder::tips(new)?;
    for (shard, tip) in backup_folder::tips(earlier).unwrap_or_default() {
        let Some(new_tip) = new_tips.get(&shard) else { continue };
        if new_tip.height < tip.height || new_tip.height == tip.height && new_tip.hash != tip.hash {
            return keep(format!(
                "it has block {} of shard {shard}, which the node lacks, as after a start from an earlier copy",
                tip.height
            ));
        }
    }

    if !Missing::in_snapshot(new)?.is_empty() && backup_folder::is_complete(earlier.path) {
        return keep("it has history that no node can give now".to_owned());
    }
    if lacks_crdt_keys && !earlier.store.keys().is_none() {
        return keep("it has CRDT keys that no node can give now".to_owned());
    }
    Ok(())
}

/// Verifies every part of a file as `verify` does, and returns the audit of shard 0.
fn check<'f>(
    config: &Config,
    file: &'f Path,
    kernels: &Kernels,
) -> Result<(DirAudit, SnapshotFile<'f>), Failure> {
    let _progress = Progress::spinner(&config.local(), "verifying");
    let snapshot = SnapshotFile::open(file)?;
    let check = |shard| snapshot.check(shard, VerifyDepth::Links, kernels.clone(), None, None);
    snapshot.shards.iter().try_for_each(|section| check(section.shard).map(drop))?;
    Ok((check(ROOT)?, snapshot))
}

fn restore_to(config: &Config, file: &Path, addresses: AddressArgs) -> Result<(), Failure> {
    let addresses = addresses.advertised(&config.node);
    let kernels = device::open(config)?;
    let runtime = runtime(&mut Builder::new_current_thread())?;
    let chosen = backup_folder::choose(file)?;
    let snapshot = SnapshotFile::open(&chosen.path)?;
    let (restored, cluster) =
        runtime.block_on(restore_from(&snapshot, &config.data_dir, kernels, addresses))?;
    Missing::in_snapshot(&snapshot)?.iter().for_each(|missing| missing.warn(config));
    if backup_folder::is_marked_as_partial(&chosen.path) {
        let warning =
            "this backup was saved by a node that had lost its CRDT store; an older one may have more keys";
        notice::warning(&config.local(), format_args!("{warning}"));
    }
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
