//! Creates a new cluster's first data directory, atomically, from a snapshot or an embedded chain.

use std::ffi::{OsStr, OsString};
use std::fmt::Display;
use std::fs;
use std::io::{self, ErrorKind};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use tensor_chain::atomic_io::{atomic_write, settle_dir, sync_dir};
use tensor_chain::dir::{DataDir, FORMAT_FILE};
use tensor_chain::replicated::SnapshotError;
use tensor_chain::{ChainConfig, ChainId, LogCopy, StoreError, VerifyDepth, VerifyReport, verify_dir_with};
use tensor_cluster::api::Peer;
use tensor_cluster::inventory::{Inventory, Item};
use tensor_cluster::{RestoreError, Restored};
use tensor_kernels::Kernels;
use tensor_shards::groups::{shard_dir, shards_in};
use tensor_shards::map::{ROOT, ShardId};
use tensor_tools::interrupt::InTheMaking;

use super::backup_folder::folder_of;
use super::crdt_files::{self, SnapshotFile};
use super::{cluster_id, in_shard};
use crate::exit::{Exit, Failure};
use tensor_server::upstream::shard_files::Section;

/// Creates a node's data directory from a snapshot, with a new key and a new cluster id. The data is built in
/// a temporary directory (inside `dir` if that exists, otherwise beside it) and moved into place once
/// verified. `peer_address` and `http_address` are the node's advertised addresses.
///
/// # Errors
/// The snapshot fails verification (exit code 5), or the directory is not empty or cannot be written.
pub async fn restore(
    snapshot: &Path,
    dir: &Path,
    kernels: Kernels,
    addresses: (String, String),
) -> Result<(Restored, ChainId), Failure> {
    restore_from(&SnapshotFile::open(snapshot)?, dir, kernels, addresses).await
}

/// Like [`restore`], from a file that is open already.
pub(crate) async fn restore_from(
    snapshot: &SnapshotFile<'_>,
    dir: &Path,
    kernels: Kernels,
    (peer_address, http_address): (String, String),
) -> Result<(Restored, ChainId), Failure> {
    let building = begin(dir, "restore")?;
    let chain = ChainConfig { kernels: Some(kernels), ..ChainConfig::new("tensorchain") };
    let at = |node| Peer { node, peer_address, http_address };
    let restored = tensor_cluster::restore_backup(
        snapshot.path,
        snapshot.ledger_offset,
        blocks_beside(snapshot.path, ROOT),
        &building.path,
        chain.clone(),
        at.clone(),
    )
    .await
    .map_err(|error| of_snapshot(snapshot.path, error))?;
    for section in &snapshot.shards {
        let shard =
            restore_shard(snapshot.path, section, &building.path, chain.clone(), at.clone()(restored.node));
        shard.await.map_err(|error| in_shard(section.shard, &of_snapshot(snapshot.path, error)))?;
    }
    snapshot.store.restore(&building.path)?;
    Ok((restored, finish(building, dir)?))
}

/// A shard's blocks in the folder of a snapshot file, if that has any.
fn blocks_beside(snapshot: &Path, shard: ShardId) -> Option<LogCopy> {
    folder_of(snapshot).map(|folder| LogCopy::at(&shard_dir(&folder, shard)))
}

/// Makes `me`, whose data directory is `data`, the only voter of a shard. The map follows once the node runs.
async fn restore_shard(
    snapshot: &Path,
    section: &Section,
    data: &Path,
    chain: ChainConfig,
    me: Peer,
) -> Result<(), RestoreError> {
    let (dir, export) = (shard_dir(data, section.shard), data.join("export"));
    io::copy(&mut section.open(snapshot)?, &mut fs::File::create(&export)?)?;
    // A restore takes the key from its directory. A running shard gets it from the node.
    let key_of = |dir: &Path| DataDir::open(dir).map(|dir| dir.identity_path()).map_err(io::Error::other);
    let key = key_of(&dir)?;
    fs::copy(key_of(data)?, &key)?;
    tensor_cluster::restore_backup(&export, 0, blocks_beside(snapshot, section.shard), &dir, chain, |_| me)
        .await?;
    Ok(fs::remove_file(key).and_then(|()| fs::remove_file(export))?)
}

/// Like [`restore`], from the embedded chain in `source`, which is only read. Also returns the verification of the
/// copy.
pub(crate) async fn migrate(
    source: &Path,
    dir: &Path,
    kernels: Kernels,
    (peer_address, http_address): (String, String),
) -> Result<(Restored, ChainId, VerifyReport), Failure> {
    let building = begin(dir, "migrate")?;
    let chain = ChainConfig { kernels: Some(kernels.clone()), ..ChainConfig::new("tensorchain") };
    let at = |node| Peer { node, peer_address, http_address };
    let migrated =
        tensor_cluster::migrate(source, &building.path, chain, at).await.map_err(|error| match error {
            RestoreError::Snapshot(SnapshotError::Chain(error)) | RestoreError::Chain(error) => error.into(),
            error => of_snapshot(source, error),
        })?;
    crdt_files::StoreCopy::of_dir(source)?.restore(&building.path)?;
    // The replay has checked verdicts and state roots. This reads back what it wrote, from the genesis block on.
    let report = verify_dir_with(&building.path, VerifyDepth::Links, kernels)?;
    Ok((migrated, finish(building, dir)?, report))
}

fn in_dir(dir: &Path, error: impl Display) -> Failure {
    Failure::new(Exit::Failed, format!("{}: {error}", dir.display()))
}

fn begin(dir: &Path, verb: &str) -> Result<Building, Failure> {
    Building::remove_abandoned(dir).map_err(|error| in_dir(dir, error))?;
    if let Some(name) = something_in(dir).map_err(|error| in_dir(dir, error))? {
        let name = name.to_string_lossy();
        return Err(in_dir(
            dir,
            format!("is not empty (found {name:?}): {verb} into a new or empty directory"),
        ));
    }
    Building::of(dir).map_err(|error| in_dir(dir, error))
}

/// Draws the cluster id, writes the inventory and moves the directory into place.
fn finish(building: Building, dir: &Path) -> Result<ChainId, Failure> {
    let data_dir = DataDir::open(&building.path).map_err(StoreError::from)?;
    let (cluster, _) = cluster_id::of(&data_dir, None)?;
    drop(data_dir);

    let replicas = shards_in(&building.path).map_err(|error| in_dir(dir, error))?.into_iter();
    let store = crdt_files::exists_in(&building.path).then_some(Item::CrdtStore);
    for item in replicas.map(Item::Replica).chain(store) {
        Inventory::of(&building.path).record(item, cluster);
    }
    building.move_to(dir).map_err(|error| in_dir(dir, error))?;
    // Opening closes a directory that was made beforehand to other users.
    DataDir::open(dir).map_err(StoreError::from)?;
    Ok(cluster)
}

/// An entry of the directory, other than those that every new volume has.
fn something_in(dir: &Path) -> io::Result<Option<OsString>> {
    let entries = match fs::read_dir(dir) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        entries => entries?,
    };
    let mut names = entries.map(|entry| entry.map(|entry| entry.file_name()));
    names.find(|name| name.as_ref().map_or(true, |name| name != "lost+found")).transpose()
}

/// The file in which a [`Building`] lists its entries before it moves them one by one.
const MOVING: &str = "MOVING";

/// A directory in the making; gone with whatever is in it unless it is moved.
struct Building {
    path: PathBuf,
    _in_the_making: InTheMaking,
    /// Tells it from one whose process was killed.
    _lock: fs::File,
}

impl Building {
    /// Where it is built, and how its name starts. In the directory itself if there is one: it may be a volume, or all
    /// that this user may write.
    fn place(dir: &Path) -> io::Result<(&Path, String)> {
        let name = dir.file_name().ok_or_else(|| io::Error::other("is not a valid directory name"))?;
        let parent = match dir.parent() {
            _ if dir.exists() => dir,
            Some(parent) if !parent.as_os_str().is_empty() => parent,
            _ => Path::new("."),
        };
        Ok((parent, format!(".{}.restoring-", name.to_string_lossy())))
    }

    fn of(dir: &Path) -> io::Result<Self> {
        let (parent, prefix) = Self::place(dir)?;
        settle_dir(parent).map_err(io::Error::other)?;
        let path = parent.join(format!("{prefix}{}", std::process::id()));
        fs::DirBuilder::new().mode(0o700).create(&path)?;
        let (in_the_making, lock) = (InTheMaking::new(&path), fs::File::open(&path)?);
        // Where directories cannot be locked, none is taken for abandoned either.
        let _ = lock.try_lock();
        Ok(Self { path, _in_the_making: in_the_making, _lock: lock })
    }

    /// Removes what earlier attempts left when they were killed.
    fn remove_abandoned(dir: &Path) -> io::Result<()> {
        let (parent, prefix) = Self::place(dir)?;
        for entry in fs::read_dir(parent).into_iter().flatten().flatten() {
            let name = entry.file_name();
            let process = name.to_str().and_then(|name| name.strip_prefix(&prefix)?.parse::<u32>().ok());
            if process.is_some()
                && entry.file_type()?.is_dir()
                && fs::File::open(entry.path()).is_ok_and(|lock| lock.try_lock().is_ok())
            {
                tracing::warn!(dir = %entry.path().display(), "removing what an interrupted attempt left");
                Self::remove(&entry.path())?;
            }
        }
        Ok(())
    }

    /// Removes one, with the files that it had already moved into the directory around it, unless those were all.
    fn remove(building: &Path) -> io::Result<()> {
        let is_unfinished =
            building.join(FORMAT_FILE).exists() && !building.with_file_name(FORMAT_FILE).exists();
        if is_unfinished && let Ok(names) = fs::read_to_string(building.join(MOVING)) {
            for name in names.lines().filter(|name| !name.contains('/')) {
                if !building.join(name).exists() {
                    fs::rename(building.with_file_name(name), building.join(name))?;
                }
            }
            fs::remove_file(building.join(MOVING))?;
        }
        fs::remove_dir_all(building)
    }

    /// Puts it in its place for good.
    fn move_to(self, dir: &Path) -> io::Result<()> {
        if !dir.exists() {
            fs::rename(&self.path, dir)?;
            return sync_dir(self.path.parent().unwrap_or(Path::new("."))).map_err(io::Error::other);
        }
        let mut names = fs::read_dir(&self.path)?
            .map(|entry| entry.map(|entry| entry.file_name()))
            .collect::<io::Result<Vec<_>>>()?;
        // Without this file the others are no data directory: it goes last.
        names.sort_by_key(|name| name == FORMAT_FILE);
        atomic_write(self.path.join(MOVING), names.join(OsStr::new("\n")).as_encoded_bytes())?;
        for name in names {
            if name == FORMAT_FILE {
                sync_dir(dir).map_err(io::Error::other)?;
            }
            fs::rename(self.path.join(&name), dir.join(&name))?;
        }
        sync_dir(dir).map_err(io::Error::other)
    }
}

impl Drop for Building {
    fn drop(&mut self) {
        // Not there any more where it was moved.
        let _ = Self::remove(&self.path);
    }
}

/// Maps a restore error to a message and an exit code.
#[must_use]
pub fn of_snapshot(file: &Path, error: RestoreError) -> Failure {
    let exit = match &error {
        RestoreError::Io(io) if io.kind() == ErrorKind::StorageFull => Exit::NoSpace,
        RestoreError::Snapshot(SnapshotError::Chain(error))
            if Failure::from(error.clone()).exit() == Exit::NoSpace =>
        {
            Exit::NoSpace
        }
        RestoreError::Io(_) | RestoreError::Chain(_) => Exit::Failed,
        RestoreError::Snapshot(_)
        | RestoreError::CutShort
        | RestoreError::Length { .. }
        | RestoreError::NoChain => Exit::Mismatch,
    };
    Failure::new(exit, format!("{}: {error}", file.display()))
}
