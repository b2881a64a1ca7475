//! The CRDT store in a snapshot file.
//!
//! A snapshot of a cluster whose store has no keys is the ledger's export alone. Any other is:
//!
//! ```text
//! "TCSNAPCR"   version: u16 = 1   length: u64   the store's export, of that length   the ledger's export
//! ```
//!
//! Integers are little-endian. The ledger's export starts with a length of at most 2^20, so never with the magic. The
//! store comes first, so that no truncated file looks like a complete one without a store.

use std::io::{self, ErrorKind, Read, Seek, SeekFrom};

use super::shard_files::read_array;

const MAGIC: &[u8] = b"TCSNAPCR";
const VERSION: u16 = 1;

/// What precedes a store's export of `len` bytes in a snapshot.
pub(crate) fn snapshot_header(len: usize) -> Vec<u8> {
    [MAGIC, &VERSION.to_le_bytes(), &(len as u64).to_le_bytes()].concat()
}

/// Returns the store's export, if the snapshot has one here, and moves to the start of the ledger's.
pub fn read_store(file: &mut (impl Read + Seek)) -> io::Result<Option<Vec<u8>>> {
    let (start, end) = (file.stream_position()?, file.seek(SeekFrom::End(0))?);
    file.seek(SeekFrom::Start(start))?;
    if read_array::<{ MAGIC.len() }>(file)? != MAGIC {
        return file.seek(SeekFrom::Start(start)).map(|_| None);
    }
    let version = u16::from_le_bytes(read_array(file)?);
    if version != VERSION {
        let why = format!("unknown snapshot version {version}; it may be from a later release");
        return Err(io::Error::new(ErrorKind::InvalidData, why));
    }
    let len = u64::from_le_bytes(read_array(file)?);
    if len > end {
        return Err(ErrorKind::UnexpectedEof.into());
    }
    let mut export = Vec::new();
    file.take(len).read_to_end(&mut export).map(|_| Some(export))
}
