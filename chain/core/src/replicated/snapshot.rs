//! Snapshots: the replicated state that is not in any block, as a byte stream. Together with the blocks, it is
//! everything that `apply` reads.
//!
//! ```text
//! header   format, position in the log, membership, what is final, tip
//! rows     each: length of the key, length of the value, key, value      (two u32 and the bytes)
//! end      a row without a key
//! digest   SHA-256 of all before it
//! ```
//!
//! The header has format 4. From cluster version 2 on it is prefixed with format 5 and that version, so that a program
//! refuses a snapshot whose rows it would not understand.
//!
//! Blocks are not copied. They are immutable, so the snapshot records only the length of the block log, and installing
//! it replays the missing blocks, or those after a base that comes with them. An installation can be interrupted at any
//! point and restarted.

use std::fmt;
use std::fs::{self, OpenOptions};
use std::io::{self, Read, Write};
use std::path::Path;
use std::sync::Arc;

use sha2::{Digest, Sha256};

use super::apply::applied_op;
use super::chain::{MEMBERSHIP, ReplicatedChain};
use super::control::Control;
use super::entry::LogPosition;
use super::finality::Finality;
use super::horizon::Horizon;
use super::two_phase::Locks;
use super::version::{self, FIRST_VERSION};
use crate::chain::TensorChain;
use crate::error::ChainError;
use crate::model::block::Block;
use crate::primitives::encoding::{Decode, DecodeError, Encode, Reader, Writer};
use crate::primitives::ids::{BlockHash, Height};
use crate::primitives::private_files::create_data_file;
use crate::storage::error::StoreError;
use crate::storage::index::{Entries, IndexOp, Keyspace};
use crate::storage::log::records::first_record;
use crate::storage::log::{Base, BlockBytes, CleanMarker, LOG_FILE_NAME, LogError, LogReader};
use crate::storage::tables::blocks;

const FORMAT: u16 = 4;
const VERSIONED_FORMAT: u16 = 5;
/// Length of the digest that ends a snapshot and identifies it.
pub const SNAPSHOT_DIGEST_BYTES: usize = 32;
/// Most bytes of a header, a key or a value.
const MAX_PART_BYTES: u32 = 1 << 20;
/// Rows that are written to the index at once.
const ROWS_AT_ONCE: usize = 4_096;

/// The metadata of a snapshot.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SnapshotHeader {
    /// The last applied log entry; `None` if there is none.
    pub position: Option<LogPosition>,
    /// The last applied membership record.
    pub membership: Vec<u8>,
    /// The checkpoint votes and the finalized checkpoint.
    pub finality: Finality,
    /// The tip; `None` before genesis.
    pub tip: Option<SnapshotTip>,
}

/// The tip of a snapshot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SnapshotTip {
    /// Its height.
    pub height: Height,
    /// Its hash.
    pub hash: BlockHash,
    /// Length of the block log in bytes, up to and including the tip.
    pub log_len: u64,
}

impl SnapshotTip {
    /// How a log ends that has this tip.
    #[doc(hidden)]
    #[must_use]
    pub const fn marker(self) -> CleanMarker {
        CleanMarker { log_len: self.log_len, tip: self.height, tip_hash: self.hash }
    }
}

/// Why a snapshot could not be written or installed.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotError {
    /// The chain could not be read or written, or the snapshot's blocks could not be appended.
    #[error(transparent)]
    Chain(#[from] ChainError),
    /// The snapshot could not be read or written.
    #[error("snapshot: {0}")]
    Io(#[from] io::Error),
    /// The header cannot be decoded.
    #[error("invalid snapshot header: {0}")]
    Header(#[from] DecodeError),
    /// A header, key or value exceeds the size limit.
    #[error("a snapshot record has {got} bytes, at most {MAX_PART_BYTES} are allowed")]
    TooLong {
        /// Its declared length.
        got: u32,
    },
    /// The digest does not match the content.
    #[error("the snapshot is corrupt: its digest does not match")]
    Digest,
    /// The accompanying blocks do not end at the snapshot's tip.
    #[error("the blocks end at {got:?}, but the snapshot's tip is {expected}")]
    Tip {
        /// Hash of the snapshot's tip.
        expected: BlockHash,
        /// Hash of the block found at that height, if any.
        got: Option<BlockHash>,
    },
}

impl From<StoreError> for SnapshotError {
    fn from(error: StoreError) -> Self {
        Self::Chain(error.into())
    }
}

impl From<LogError> for SnapshotError {
    fn from(error: LogError) -> Self {
        StoreError::from(error).into()
    }
}

impl From<crate::storage::index::IndexError> for SnapshotError {
    fn from(error: crate::storage::index::IndexError) -> Self {
        StoreError::from(error).into()
    }
}

impl SnapshotHeader {
    /// Reads the header from the start of a snapshot.
    ///
    /// # Errors
    /// The header is invalid, or reading fails.
    pub fn read(snapshot: impl Read) -> Result<Self, SnapshotError> {
        Ok(Self::read_with_version(snapshot)?.0)
    }

    fn read_with_version(mut snapshot: impl Read) -> Result<(Self, u32), SnapshotError> {
        let part = read_part(&mut snapshot)?;
        let Some(rest) = part.strip_prefix(&VERSIONED_FORMAT.to_le_bytes()) else {
            return Ok((Self::from_bytes(&part)?, FIRST_VERSION));
        };
        let mut reader = Reader::new(rest);
        let (version, header) = (version::decode(&mut reader)?, Self::decode(&mut reader)?);
        reader.finish()?;
        Ok((header, version))
    }

    /// Reads exactly one snapshot, verifies its digest, and returns its header.
    ///
    /// # Errors
    /// The snapshot is invalid, or reading fails.
    pub fn check(snapshot: impl Read) -> Result<Self, SnapshotError> {
        let mut snapshot = Digesting { inner: snapshot, digest: Sha256::new() };
        let header = Self::read(&mut snapshot)?;
        read_rows(snapshot, |_, _| Ok(()))?;
        Ok(header)
    }
}

impl Horizon {
    /// Reads exactly one snapshot, verifies its digest, and returns its horizon if it has one.
    ///
    /// # Errors
    /// The snapshot is invalid, or reading fails.
    #[doc(hidden)]
    pub fn in_snapshot(snapshot: impl Read) -> Result<Option<Self>, SnapshotError> {
        let (mut snapshot, mut found) = (Digesting { inner: snapshot, digest: Sha256::new() }, None);
        SnapshotHeader::read(&mut snapshot)?;
        read_rows(snapshot, |key, row| {
            found = Self::in_row(&key, &row)?.or(found.take());
            Ok(())
        })?;
        Ok(found.map(|(_, horizon)| horizon))
    }
}

/// A point-in-time snapshot that has not been written out yet.
pub struct SnapshotDraft {
    header: SnapshotHeader,
    version: u32,
    rows: Entries,
    /// Keeps the index open for as long as there are rows to read.
    _chain: Arc<TensorChain>,
}

impl SnapshotDraft {
    /// The snapshot's metadata.
    #[must_use]
    pub const fn header(&self) -> &SnapshotHeader {
        &self.header
    }

    /// Writes the snapshot to `out`. Entries can be applied concurrently.
    ///
    /// # Errors
    /// The chain cannot be read, or writing fails.
    pub fn write(self, out: impl Write) -> Result<(), SnapshotError> {
        let mut out = Digesting { inner: out, digest: Sha256::new() };
        let mut header = Writer::new();
        if self.version > FIRST_VERSION {
            header.u16(VERSIONED_FORMAT);
            header.u32(self.version);
        }
        self.header.encode(&mut header);
        write_part(&mut out, header.as_bytes())?;
        for row in self.rows {
            let (key, value) = row?;
            write_part(&mut out, &key)?;
            write_part(&mut out, &value)?;
        }
        write_part(&mut out, &[])?;
        let Digesting { mut inner, digest } = out;
        inner.write_all(&digest.finalize())?;
        Ok(inner.flush()?)
    }
}

impl fmt::Debug for SnapshotDraft {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SnapshotDraft").field("header", &self.header).finish_non_exhaustive()
    }
}

impl ReplicatedChain {
    /// Captures a snapshot of the state after the entries applied so far, excluding the blocks. No entry may be applied
    /// until this returns.
    ///
    /// # Errors
    /// The chain cannot be read.
    pub fn snapshot(&self) -> Result<SnapshotDraft, SnapshotError> {
        let store = self.chain().store();
        let position = self.applied()?;
        let tip = self.chain().ledger().ok().map(|ledger| ledger.tip());
        let tip = tip.map(|tip| {
            // Without reading the block if possible: it may be damaged, and a failed snapshot stops the node.
            let at_tip = store.log().filter(|log| log.tip() == Some(tip.height));
            let log_len = at_tip.map_or_else(|| store.end_of(tip.height), |log| Ok(log.end()))?;
            Ok::<_, StoreError>(SnapshotTip { height: tip.height, hash: tip.hash, log_len })
        });
        let membership = self.membership()?.unwrap_or_default();
        let header =
            SnapshotHeader { position, membership, finality: self.finality(), tip: tip.transpose()? };
        let rows = store.index().entries(Keyspace::Sessions)?;
        Ok(SnapshotDraft { header, version: self.cluster_version(), rows, _chain: Arc::clone(self.chain()) })
    }

    /// Prepares `dir` to receive the blocks that accompany a snapshot, and returns the offset at which the transfer
    /// must start.
    ///
    /// All replicas have byte-identical block logs, so the blocks that this node already has are not transferred. They
    /// are left as a hole in a sparse file, whose length is the returned offset.
    ///
    /// # Errors
    /// The directory cannot be written.
    pub fn expect_blocks(&self, dir: &Path) -> Result<u64, SnapshotError> {
        let (store, file) = (self.chain().store(), dir.join(LOG_FILE_NAME));
        let held = match fs::metadata(&file) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => 0,
            metadata => metadata?.len(),
        };
        let base =
            Base::heights_in(dir)?.pop().map(|height| Base::open(&Base::path_in(dir, height))).transpose()?;
        let own_len = self.held_len(base.as_ref());
        let params = store.log().map(|log| log.params()).or(base.as_ref().map(|base| &base.params[..]));
        let Some(params) = params.filter(|_| own_len > held) else { return Ok(held) };
        if file.exists() {
            fs::remove_file(&file)?;
        }
        create_data_file(&file)?.write_all(&first_record(params))?;
        OpenOptions::new().write(true).open(file)?.set_len(own_len)?;
        Ok(own_len)
    }

    /// The offset from which blocks are needed, given a base that comes with them.
    fn held_len(&self, base: Option<&Base>) -> u64 {
        self.chain().store().log_len().max(base.map_or(0, |base| base.block.end))
    }

    /// Checks that the block log in `dir` continues this chain's log and ends at the snapshot's tip. The part that this
    /// chain already has is not read and can be missing.
    ///
    /// # Errors
    /// The log is corrupt, has the wrong length, or ends with a different block.
    pub fn check_blocks(&self, tip: SnapshotTip, dir: &Path) -> Result<(), SnapshotError> {
        if self.held_len(None) >= tip.log_len {
            return Ok(());
        }
        let log = LogReader::open_read_only(dir)?;
        let mut frames = log.frames_from(self.held_len(log.base().as_deref()));
        let mut last = log.base().map(|base| base.block.clone());
        for frame in &mut frames {
            last = Some(frame?);
        }
        let hash = last.as_ref().map(blocks::decode).transpose()?.map(|block| block.hash());
        let end = last.as_ref().map(|frame| (frame.height, frame.end));
        match (hash == Some(tip.hash) && end == Some((tip.height, tip.log_len)), frames.tail()) {
            (true, None) => Ok(()),
            _ => Err(SnapshotError::Tip { expected: tip.hash, got: hash }),
        }
    }

    /// Installs a snapshot that is ahead of this chain. `blocks` is a directory whose block log covers at least the
    /// range from the end of this chain's log to the snapshot's tip. If it is `None`, this chain's log must already
    /// reach that tip. The state is durable when this returns.
    ///
    /// # Errors
    /// The snapshot or a block is corrupt or does not continue this chain. Calling again with a valid snapshot resumes
    /// the installation; no entry may be applied until then.
    pub fn install_snapshot(
        &self,
        snapshot: impl Read,
        blocks: Option<&Path>,
    ) -> Result<SnapshotHeader, SnapshotError> {
        let mut snapshot = Digesting { inner: snapshot, digest: Sha256::new() };
        let (header, version) = SnapshotHeader::read_with_version(&mut snapshot)?;
        self.locks().stale_at.get_or_insert(self.chain().height());
        if let Some(tip) = header.tip {
            self.compare_with(&header)?;
            self.replay_to(tip, blocks)?;
        }
        let store = self.chain().store();
        store.raise_format(version)?;
        store.clear_space(Keyspace::Sessions)?;
        let mut ops = Vec::new();
        read_rows(snapshot, |key, value| {
            ops.push(IndexOp::put(Keyspace::Sessions, key, value));
            match ops.len() {
                ..ROWS_AT_ONCE => Ok(()),
                _ => Ok(store.write(std::mem::take(&mut ops))?),
            }
        })?;
        ops.push(IndexOp::put(Keyspace::Meta, MEMBERSHIP.to_vec(), header.membership.clone()));
        ops.extend(header.position.map(applied_op));
        self.write_finality(header.finality.clone(), ops)?;
        let control = Control::load(store.index())?;
        *self.control() = control;
        self.enforce_horizon();
        *self.locks() = Locks::load(store.index())?;
        self.sync()?;
        Ok(header)
    }

    /// Replays the block log in `dir` into this chain, which must have no blocks, and returns the tip. Every block is
    /// checked as in [`install_snapshot`](Self::install_snapshot). `dir` is only read; a torn tail is left out.
    ///
    /// # Errors
    /// The log is missing, empty or corrupt, or a block fails a check.
    pub fn import_blocks(&self, dir: &Path) -> Result<SnapshotTip, SnapshotError> {
        let (log, mut last) = (LogReader::open_read_only(dir)?, None);
        for frame in log.frames() {
            last = Some(frame?);
        }
        let last = last.ok_or(ChainError::NotInitialized)?;
        let tip = SnapshotTip { height: last.height, hash: blocks::decode(&last)?.hash(), log_len: last.end };
        self.check_base_in(dir)?;
        self.replay_to(tip, Some(dir))?;
        self.adopt_base()?;
        Ok(tip)
    }

    /// Checks the base in a directory with a log, if it has one. Installing a snapshot checks only its state root.
    ///
    /// # Errors
    /// It is damaged, or of another chain.
    #[doc(hidden)]
    pub fn check_base_in(&self, dir: &Path) -> Result<(), SnapshotError> {
        Ok(LogReader::open_read_only(dir)?.base().map_or(Ok(()), |base| self.check_base(&base))?)
    }

    /// Whether what is final already is what is here, as far as the chain goes: a chain that is another one must not
    /// be continued.
    fn compare_with(&self, header: &SnapshotHeader) -> Result<(), ChainError> {
        let Some(finalized) = header.finality.finalized() else { return Ok(()) };
        match self.chain().ledger() {
            Ok(ledger) if ledger.tip().height >= finalized.height => self.compare(finalized),
            _ => Ok(()),
        }
    }

    /// Appends the blocks above the present tip up to the given one: first those that the own log has already.
    fn replay_to(&self, tip: SnapshotTip, blocks: Option<&Path>) -> Result<(), SnapshotError> {
        let store = self.chain().store();
        if let Some(log) = store.log() {
            let next = match self.chain().ledger() {
                Ok(ledger) => store.end_of(ledger.tip().height)?,
                Err(_) => log.start(),
            };
            self.append_up_to(tip, log.params(), store.blocks_from(next).map(|block| Ok(block?.1)))?;
        }
        if let Some(dir) = blocks {
            let log = LogReader::open_read_only(dir)?;
            if let Some(base) = log.base().filter(|base| base.height() <= tip.height) {
                self.install_base(&base)?;
            }
            let frames = log.frames_from(store.log_len());
            self.append_up_to(tip, log.params(), frames.map(|frame| blocks::decode(&frame?)))?;
        }
        match (self.has_begun() && tip.height <= self.chain().height())
            .then(|| store.hash(tip.height))
            .transpose()?
        {
            Some(hash) if hash == tip.hash => Ok(()),
            got => Err(SnapshotError::Tip { expected: tip.hash, got }),
        }
    }

    /// Appends those blocks of a log that lie above the present tip, up to the given one.
    fn append_up_to(
        &self,
        tip: SnapshotTip,
        params: &[u8],
        blocks: impl Iterator<Item = Result<Block, StoreError>>,
    ) -> Result<(), SnapshotError> {
        for block in blocks {
            let block = block?;
            if block.header.height > tip.height {
                break;
            }
            match self.chain().ledger() {
                Err(_) => {
                    let params = Decode::from_bytes(params).map_err(StoreError::Params)?;
                    self.begin(&params, &block.stamp())?;
                }
                Ok(ledger) if block.header.height > ledger.tip().height => {
                    ledger.append_replicated(&block)?
                }
                Ok(_) => {}
            }
        }
        Ok(())
    }
}

/// A reader or writer whose bytes are digested on the way.
struct Digesting<T> {
    inner: T,
    digest: Sha256,
}

impl<W: Write> Write for Digesting<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let count = self.inner.write(bytes)?;
        self.digest.update(&bytes[..count]);
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}

impl<R: Read> Read for Digesting<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.inner.read(buffer)?;
        self.digest.update(&buffer[..count]);
        Ok(count)
    }
}

/// Reads what follows the header: the rows, and the digest, which must be that of all before it.
fn read_rows(
    mut snapshot: Digesting<impl Read>,
    mut each: impl FnMut(Vec<u8>, Vec<u8>) -> Result<(), SnapshotError>,
) -> Result<(), SnapshotError> {
    loop {
        let key = read_part(&mut snapshot)?;
        if key.is_empty() {
            break;
        }
        let value = read_part(&mut snapshot)?;
        each(key, value)?;
    }
    let Digesting { mut inner, digest } = snapshot;
    let mut stated = [0; SNAPSHOT_DIGEST_BYTES];
    inner.read_exact(&mut stated)?;
    match stated == <[u8; SNAPSHOT_DIGEST_BYTES]>::from(digest.finalize()) {
        true => Ok(()),
        false => Err(SnapshotError::Digest),
    }
}

fn write_part(out: &mut impl Write, bytes: &[u8]) -> io::Result<()> {
    // What could not be read again must not replace what can.
    let len = u32::try_from(bytes.len()).ok().filter(|len| *len <= MAX_PART_BYTES);
    let len =
        len.ok_or_else(|| io::Error::other(format!("a record of {} bytes is too large", bytes.len())))?;
    out.write_all(&len.to_le_bytes())?;
    out.write_all(bytes)
}

fn read_part(from: &mut impl Read) -> Result<Vec<u8>, SnapshotError> {
    let mut len = [0; 4];
    from.read_exact(&mut len)?;
    let got = u32::from_le_bytes(len);
    if got > MAX_PART_BYTES {
        return Err(SnapshotError::TooLong { got });
    }
    let mut bytes = vec![0; got as usize];
    from.read_exact(&mut bytes)?;
    Ok(bytes)
}

impl Encode for SnapshotHeader {
    fn encode(&self, writer: &mut Writer) {
        writer.u16(FORMAT);
        writer.bool(self.position.is_some());
        if let Some(position) = self.position {
            position.encode(writer);
        }
        writer.bytes(&self.membership);
        self.finality.encode(writer);
        writer.bool(self.tip.is_some());
        if let Some(SnapshotTip { height, hash, log_len }) = self.tip {
            height.encode(writer);
            hash.encode(writer);
            writer.varint(log_len);
        }
    }
}

impl Decode for SnapshotHeader {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        if reader.u16()? != FORMAT {
            return Err(DecodeError::Invalid { what: "snapshot format: unsupported version" });
        }
        let position = match reader.bool()? {
            true => Some(LogPosition::decode(reader)?),
            false => None,
        };
        let membership = reader.bytes()?.to_vec();
        let finality = Finality::decode(reader)?;
        let tip = match reader.bool()? {
            true => Some(SnapshotTip {
                height: Height::decode(reader)?,
                hash: BlockHash::decode(reader)?,
                log_len: reader.varint()?,
            }),
            false => None,
        };
        Ok(Self { position, membership, finality, tip })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_is_written_that_could_not_be_read_again() {
        let longest = vec![7; MAX_PART_BYTES as usize];
        let mut written = Vec::new();
        write_part(&mut written, &longest).unwrap();
        assert_eq!(read_part(&mut written.as_slice()).unwrap(), longest);
        write_part(&mut written, &[&longest[..], &[7]].concat()).unwrap_err();
        assert_eq!(written.len(), 4 + longest.len());
    }
}
