//! The record of the replicas and stores that a node holds, so that no other folder is taken for one of them.
//!
//! Each folder has a `LABEL`, and `inventory/` has a copy. The copy is written after the label and before the folder is
//! used, and is removed before the folder is deleted. So a crash leaves no record of a folder that is rightly absent,
//! and none that is newer than its folder.

mod label;
#[cfg(test)]
mod tests;

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::{fmt, fs};

use tensor_chain::ChainId;
use tensor_chain::atomic_io::{atomic_write, settle_data_dir, sync_dir};
use tensor_chain::replicated::two_phase::{MAX_SHARDS, ShardId};

use self::label::Label;

const DIR_NAME: &str = "inventory";
const LABEL_FILE: &str = "LABEL";

/// A folder that a node would create if it did not find it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Item {
    /// The replica of a shard above 0.
    Replica(ShardId),
    /// The CRDT store.
    CrdtStore,
}

impl Item {
    /// Its folder in a data directory.
    #[must_use]
    pub fn folder(self, data_dir: &Path) -> PathBuf {
        match self {
            Self::Replica(shard) => data_dir.join("shards").join(shard.to_string()),
            Self::CrdtStore => data_dir.join("crdt"),
        }
    }

    fn name(self) -> String {
        match self {
            Self::Replica(shard) => format!("shard-{shard}"),
            Self::CrdtStore => "crdt".to_owned(),
        }
    }

    fn named(name: &str) -> Option<Self> {
        match name {
            "crdt" => Some(Self::CrdtStore),
            _ => name.strip_prefix("shard-")?.parse().ok().map(Self::Replica),
        }
    }
}

impl fmt::Display for Item {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Replica(shard) => write!(f, "the replica of shard {shard}"),
            Self::CrdtStore => f.write_str("the CRDT store"),
        }
    }
}

/// A fact that an empty file in the inventory stands for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mark {
    /// The CRDT store replaces a lost one, and no peer has filled it yet.
    UnfilledCrdtStore,
    /// Every replica that the node holds has a record. Without this mark, only the shard map can tell.
    AllReplicasRecorded,
}

/// What is in the folder of an item.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Finding {
    /// What the node has used last. That includes nothing, if it has never held the item.
    Expected,
    /// Nothing, although the node has held the item.
    Missing,
    /// The right item, but not the copy that the node has used last. It may lack what the node has acknowledged.
    Earlier,
    /// Something else.
    Foreign(Foreign),
}

/// What a folder holds in the place of its item.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Foreign {
    /// Another item of this cluster.
    Item(Item),
    /// Data of another cluster.
    Cluster,
}

impl Foreign {
    /// Names the folder of `expected`, and the place where its content belongs.
    #[must_use]
    pub fn describe(self, data_dir: &Path, expected: Item) -> String {
        let folder = expected.folder(data_dir);
        let content = match self {
            Self::Item(found) => format!("{found}, which belongs in {}", found.folder(data_dir).display()),
            Self::Cluster => format!("data of another cluster than that of {}", data_dir.display()),
        };
        format!("{} holds {content}: mount or move each folder to its own place", folder.display())
    }
}

/// The record in one data directory.
#[derive(Debug, Clone)]
pub struct Inventory {
    data_dir: PathBuf,
    dir: PathBuf,
}

impl Inventory {
    /// Reads and writes nothing.
    #[must_use]
    pub fn of(data_dir: &Path) -> Self {
        Self { data_dir: data_dir.to_owned(), dir: data_dir.join(DIR_NAME) }
    }

    /// Whether any release has kept a record here.
    #[must_use]
    pub fn exists(&self) -> bool {
        self.dir.exists()
    }

    /// The file that records an item.
    #[must_use]
    pub fn path(&self, item: Item) -> PathBuf {
        self.dir.join(item.name())
    }

    /// The shards whose replicas are recorded.
    ///
    /// # Errors
    /// The directory cannot be read.
    pub fn replicas(&self) -> io::Result<Vec<ShardId>> {
        let entries = match fs::read_dir(&self.dir) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries?.collect::<io::Result<Vec<_>>>()?,
        };
        let shard_of = |entry: &fs::DirEntry| match Item::named(entry.file_name().to_str()?)? {
            Item::Replica(shard) => (1..MAX_SHARDS).contains(&shard).then_some(shard),
            Item::CrdtStore => None,
        };
        Ok(entries.iter().filter_map(shard_of).collect())
    }

    /// Compares the folder of an item with its record. `has_data` says whether the item's own files are there.
    ///
    /// # Errors
    /// The label or the record cannot be read.
    pub fn examine(&self, item: Item, cluster: ChainId, has_data: bool) -> io::Result<Finding> {
        let label = Label::read(&self.label_path(item))?;
        let record = Label::read(&self.path(item))?;

        // A node that is alone takes a new cluster id if it loses the old one.
        let is_of_this_cluster = |label: Label| {
            label.cluster == cluster || record.is_some_and(|record| record.cluster == label.cluster)
        };
        Ok(match (label, record) {
            (Some(label), _) if !is_of_this_cluster(label) => Finding::Foreign(Foreign::Cluster),
            (Some(label), _) if label.item != item => Finding::Foreign(Foreign::Item(label.item)),
            _ if !has_data && self.path(item).try_exists()? => Finding::Missing,
            (Some(label), Some(record)) if label.continues(&record) => Finding::Expected,
            (_, Some(_)) => Finding::Earlier,
            (_, None) => Finding::Expected,
        })
    }

    /// Declares the item's folder to be the one in use, so that every copy that was made of it so far is
    /// [`Finding::Earlier`]. A failure is only logged, since the node must also start on a full disk.
    pub fn record(&self, item: Item, cluster: ChainId) {
        let label = self.own_label(item).and_then(|own| own.map_or_else(|| Label::new(item, cluster), Ok));
        warn_of_failure(&self.path(item), label.and_then(|label| self.write_label(label.next(cluster))));
    }

    /// Like [`record`](Self::record), after the item was closed. A folder that has vanished meanwhile is left alone.
    pub fn record_close(&self, item: Item) {
        if let Ok(Some(label)) = self.own_label(item) {
            warn_of_failure(&self.path(item), self.write_label(label.next(label.cluster)));
        }
    }

    /// Records that the node holds an item, without saying which copy. A failure is only logged.
    pub fn expect(&self, item: Item) {
        self.create(&self.path(item));
    }

    /// Removes the record of an item durably, if there is one.
    ///
    /// # Errors
    /// The directory cannot be written.
    pub fn remove(&self, item: Item) -> io::Result<()> {
        self.remove_file(&self.path(item))
    }

    /// Whether a mark is set.
    #[must_use]
    pub fn has(&self, mark: Mark) -> bool {
        self.mark_path(mark).exists()
    }

    /// Sets a mark durably. A failure is only logged.
    pub fn set(&self, mark: Mark) {
        self.create(&self.mark_path(mark));
    }

    /// Clears a mark durably.
    ///
    /// # Errors
    /// The directory cannot be written.
    pub fn clear(&self, mark: Mark) -> io::Result<()> {
        self.remove_file(&self.mark_path(mark))
    }

    /// The label in the item's folder, unless the record says that it is not the last one.
    fn own_label(&self, item: Item) -> io::Result<Option<Label>> {
        let record = Label::read(&self.path(item))?;
        let is_own =
            |label: &Label| label.item == item && record.is_none_or(|record| label.continues(&record));
        Ok(Label::read(&self.label_path(item))?.filter(is_own))
    }

    fn write_label(&self, label: Label) -> io::Result<()> {
        let text = label.to_string();
        atomic_write(self.label_path(label.item), text.as_bytes())?;
        self.write(&self.path(label.item), &text)
    }

    fn label_path(&self, item: Item) -> PathBuf {
        item.folder(&self.data_dir).join(LABEL_FILE)
    }

    fn mark_path(&self, mark: Mark) -> PathBuf {
        self.dir.join(match mark {
            Mark::UnfilledCrdtStore => "crdt-lost",
            Mark::AllReplicasRecorded => "all-shards",
        })
    }

    fn create(&self, file: &Path) {
        if !file.exists() {
            warn_of_failure(file, self.write(file, ""));
        }
    }

    fn write(&self, file: &Path, text: &str) -> io::Result<()> {
        if !self.exists() {
            settle_data_dir(&self.dir)?;
        }
        Ok(atomic_write(file, text.as_bytes())?)
    }

    fn remove_file(&self, file: &Path) -> io::Result<()> {
        match fs::remove_file(file) {
            Ok(()) => Ok(sync_dir(&self.dir)?),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            Err(error) => Err(error),
        }
    }
}

fn warn_of_failure(file: &Path, outcome: io::Result<()>) {
    if let Err(error) = outcome {
        tracing::warn!(file = %file.display(), %error, "cannot add to the inventory; will retry at the next start");
    }
}
