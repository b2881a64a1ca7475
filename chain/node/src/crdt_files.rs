//! The CRDT store in data directories, backups and snapshot files.
//!
//! A snapshot of a cluster whose store has no keys is the ledger's export alone. Any other is:
//!
//! ```text
//! "TCSNAPCR"   version: u16 = 1   length: u64   the store's export, of that length   the ledger's export
//! ```
//!
//! Integers are little-endian. The ledger's export starts with a length of at most 2^20, so never with the magic. The
//! store comes first, so that no truncated file looks like a complete one without a store.

use std::fmt;
use std::fs::File;
use std::io::{self, ErrorKind, Read, Seek};
use std::path::Path;

use serde::Serialize;
use tensor_cluster::RestoreError;
use tensor_gossip::store::{self, Store, StoreError};

use crate::exit::{self, Exit, Failure};
use crate::node::restore::of_snapshot;
use crate::shard_files::{self, Section, read_array};

/// The store's directory within a data directory.
const DIR_NAME: &str = "crdt";
const MAGIC: &[u8] = b"TCSNAPCR";
const VERSION: u16 = 1;

/// Opens or creates the store of a data directory.
pub(crate) fn open(data_dir: &Path) -> Result<Store, Failure> {
    Store::open(&data_dir.join(DIR_NAME)).map_err(|error| failure(&error))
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

/// What precedes a store's export of `len` bytes in a snapshot.
pub(crate) fn snapshot_header(len: usize) -> Vec<u8> {
    [MAGIC, &VERSION.to_le_bytes(), &(len as u64).to_le_bytes()].concat()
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
        let export = store::export_dir(&data_dir.join(DIR_NAME));
        let copy = export.and_then(|export| export.map(Self::verify).transpose());
        Ok(copy.map_err(|error| failure(&error))?.unwrap_or_default())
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
        Store::restore(&data_dir.join(DIR_NAME), &self.export).map_err(|error| failure(&error))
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
        let start = file.stream_position().map_err(unreadable)?;
        if read_array::<{ MAGIC.len() }>(&mut file).map_err(unreadable)? != MAGIC {
            return Ok(Self { path, store: StoreCopy::default(), ledger_offset: start, shards });
        }
        let version = u16::from_le_bytes(read_array(&mut file).map_err(unreadable)?);
        if version != VERSION {
            return Err(invalid(format!(
                "unknown snapshot version {version}; it may be from a later release"
            )));
        }
        let len = u64::from_le_bytes(read_array(&mut file).map_err(unreadable)?);
        if len > file.metadata().map_err(unreadable)?.len() {
            return Err(of_snapshot(path, RestoreError::CutShort));
        }
        let mut export = Vec::new();
        file.take(len).read_to_end(&mut export).map_err(unreadable)?;
        let ledger_offset = start + snapshot_header(export.len()).len() as u64 + len;
        let store = StoreCopy::verify(export).map_err(|error| invalid(error.to_string()))?;
        Ok(Self { path, store, ledger_offset, shards })
    }
}
