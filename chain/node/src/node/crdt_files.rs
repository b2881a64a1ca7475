//! The CRDT store in data directories, backups and snapshot files.

use std::fmt;
use std::fs::File;
use std::io::{self, ErrorKind, Seek};
use std::path::{Path, PathBuf};

use serde::Serialize;
use tensor_chain::ChainId;
use tensor_cluster::RestoreError;
use tensor_cluster::inventory::{Finding, Inventory, Item, Mark};
use tensor_gossip::service::Gossip;
use tensor_gossip::store::{self, Store, StoreError};

use crate::exit::{self, Exit, Failure};
use crate::node::restore::of_snapshot;
use crate::node::{advertised, stored_ids};
use tensor_server::upstream::crdt_files::read_store;
use tensor_server::upstream::shard_files::{self, Section};

/// The store's file within its directory.
const FILE_NAME: &str = "store.log";

fn store_dir(data_dir: &Path) -> PathBuf {
    Item::CrdtStore.folder(data_dir)
}

/// Opens or creates the store of a node. One that is lost or outdated opens only if there are peers to fill it.
pub(crate) fn open(data_dir: &Path, cluster: ChainId, has_peers: bool) -> Result<Store, Failure> {
    let inventory = Inventory::of(data_dir);
    let finding = examine(data_dir, cluster)?;
    if let Some(fault) = describe(data_dir, finding) {
        if matches!(finding, Finding::Foreign(_)) {
            return Err(Failure::new(Exit::Corruption, fault));
        }
        if !has_peers {
            inventory.expect(Item::CrdtStore);
            let message = format!(
                "{fault}, and no other node has the CRDT store: put the right one back, or remove {} to go on \
                 without its keys",
                inventory.path(Item::CrdtStore).display()
            );
            return Err(Failure::new(Exit::Corruption, message));
        }
        tracing::warn!(
            "{fault}: copying the CRDT store from the peers, without the writes that had not reached them"
        );
        inventory.set(Mark::UnfilledCrdtStore);
    }

    let store = Store::open(&store_dir(data_dir)).map_err(|error| failure(&error))?;
    inventory.record(Item::CrdtStore, cluster);
    Ok(store)
}

/// Has a store that replaces a lost one reported until a peer has filled it, also across restarts.
pub(crate) fn await_filling(data_dir: &Path, gossip: &Gossip) {
    let inventory = Inventory::of(data_dir);
    if inventory.has(Mark::UnfilledCrdtStore) {
        gossip.await_filling(move || match inventory.clear(Mark::UnfilledCrdtStore) {
            Ok(()) => tracing::info!("the CRDT store has been copied from a peer"),
            Err(error) => {
                tracing::warn!(%error, "cannot record that the CRDT store has been copied from a peer")
            }
        });
    }
}

/// Whether a node's directory has the store that the node has used last.
pub(crate) fn examine(data_dir: &Path, cluster: ChainId) -> Result<Finding, Failure> {
    let inventory = Inventory::of(data_dir);
    // Any other error is reported when the file is opened.
    let has_data = !matches!(store_dir(data_dir).join(FILE_NAME).try_exists(), Ok(false));
    // Every node that has run has had a store, also before there were inventories.
    if !has_data && !inventory.exists() && advertised::has_run(data_dir) {
        return Ok(Finding::Missing);
    }
    inventory.examine(Item::CrdtStore, cluster, has_data).map_err(|error| Failure::new(Exit::Failed, error))
}

/// What is wrong with the store, if anything is.
pub(crate) fn describe(data_dir: &Path, finding: Finding) -> Option<String> {
    let dir = store_dir(data_dir);
    match finding {
        Finding::Expected => None,
        Finding::Missing => Some(format!("{} is missing", dir.join(FILE_NAME).display())),
        Finding::Earlier => Some(format!("{} is not the store that this node has used last", dir.display())),
        Finding::Foreign(found) => Some(found.describe(data_dir, Item::CrdtStore)),
    }
}

/// Whether a data directory has a store, sound or not.
pub(crate) fn exists_in(data_dir: &Path) -> bool {
    !matches!(store::export_dir(&store_dir(data_dir)), Ok(None))
}

/// The message and exit code of a store's error.
pub(crate) fn failure(error: &StoreError) -> Failure {
    let exit = match error {
        StoreError::Io { error, .. } => exit::of_io(error),
        StoreError::Damaged { .. } | StoreError::Version { .. } => Exit::Corruption,
        StoreError::Failed(_) => Exit::SyncFailed,
        _ => Exit::Failed,
    };
    Failure::new(exit, error)
}

/// A verified export of a store, or nothing.
#[derive(Default)]
pub(crate) struct StoreCopy {
    export: Vec<u8>,
    keys: usize,
}

impl StoreCopy {
    /// Copies the store of a data directory, if it has one.
    pub(crate) fn of_dir(data_dir: &Path) -> Result<Self, Failure> {
        let export = store::export_dir(&store_dir(data_dir));
        let copy = export.and_then(|export| export.map(Self::verify).transpose());
        match copy {
            Ok(copy) => Ok(copy.unwrap_or_default()),
            // The error's own advice is for a node, which has peers.
            Err(StoreError::Damaged { path: Some(path), offset, reason })
                if stored_ids(data_dir).is_err() =>
            {
                let advice = "use another backup, or move this file away to go on without the CRDT store";
                let message = format!("{} is damaged at byte {offset}: {reason}; {advice}", path.display());
                Err(Failure::new(Exit::Corruption, message))
            }
            Err(error) => Err(failure(&error)),
        }
    }

    fn verify(export: Vec<u8>) -> Result<Self, StoreError> {
        Ok(Self { keys: store::check_export(&export)?, export })
    }

    pub(crate) const fn keys(&self) -> KeysCopied {
        KeysCopied(self.keys)
    }

    /// Creates the store of a data directory under a new replica id, unless there are no keys to copy.
    pub(crate) fn restore(&self, data_dir: &Path) -> Result<(), Failure> {
        if self.keys == 0 {
            return Ok(());
        }
        Store::restore(&store_dir(data_dir), &self.export).map_err(|error| failure(&error))
    }
}

/// The number of CRDT keys in a copy. It displays as the end of a report's line, or not at all if it is zero.
#[derive(Clone, Copy, Serialize)]
pub(crate) struct KeysCopied(usize);

impl KeysCopied {
    pub(crate) const fn is_none(&self) -> bool {
        self.0 == 0
    }
}

impl fmt::Display for KeysCopied {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            0 => Ok(()),
            1 => f.write_str(", 1 CRDT key"),
            keys => write!(f, ", {keys} CRDT keys"),
        }
    }
}

/// A snapshot file whose store has been read and verified.
pub(crate) struct SnapshotFile<'p> {
    pub(crate) path: &'p Path,
    pub(crate) store: StoreCopy,
    /// Where the ledger's export starts.
    pub(crate) ledger_offset: u64,
    /// The shards other than 0.
    pub(crate) shards: Vec<Section>,
}

impl<'p> SnapshotFile<'p> {
    pub(crate) fn open(path: &'p Path) -> Result<Self, Failure> {
        let invalid = |why: String| Failure::new(Exit::Mismatch, format!("{}: {why}", path.display()));
        let unreadable = |error: io::Error| match error.kind() {
            ErrorKind::UnexpectedEof => of_snapshot(path, RestoreError::CutShort),
            ErrorKind::InvalidData => invalid(error.to_string()),
            _ => of_snapshot(path, error.into()),
        };
        let mut file = File::open(path).map_err(unreadable)?;
        let shards = shard_files::read_header(&mut file).map_err(unreadable)?;
        let store = read_store(&mut file).map_err(unreadable)?.map(StoreCopy::verify).transpose();
        let store = store.map_err(|error| invalid(error.to_string()))?.unwrap_or_default();
        let ledger_offset = file.stream_position().map_err(unreadable)?;
        Ok(Self { path, store, ledger_offset, shards })
    }
}
