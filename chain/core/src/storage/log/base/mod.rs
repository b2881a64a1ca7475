//! A base: a file with the state after one block, which replaces the blocks below it.
//!
//! It is sorted by key, so reads use it in place. All replicas produce the same bytes, apart from the signatures.
//!
//! ```text
//! file        magic "TCSTBASE" │ version u32 │ frame │ about │ rows… │ window… │ hashes… │ directory │ signed
//!             │ position of the directory u64
//! each part   length u32 │ crc32c of its position u64 and its content │ content
//! frame       the block, as the log has it
//! about       its offset in the log │ horizon │ chain parameters │ genesis block
//!             │ in version 2, the height above which the window has all supplied deltas
//! rows        key │ height │ position │ 0 deleted, 1 bytes or 2 vector │ end of the value in its block │ value
//! window      what later verdicts need of the last blocks
//! hashes      of every block up to this one, 256 in a part
//! directory   rows │ position of the window │ of the hashes │ list of (first key │ position) for the parts with rows
//! signed      SHA-256 of all before │ list of (public key │ signature)
//! ```

mod row;
mod writer;

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

pub(crate) use row::{BaseRow, order};
pub use row::{BaseSignature, SignedDigest};
use sha2::{Digest, Sha256};
pub(crate) use writer::{BaseWriter, Unsigned, write_signed};

use super::frame::{FRAME_HEADER_BYTES, FrameHeader, file_header};
use super::{Damage, Frame, HeldFile, LogError};
use crate::model::operation::BEGIN_WINDOW;
use crate::primitives::atomic_io::AtomicWriter;
use crate::primitives::encoding::{Decode, DecodeError, Reader};
use crate::primitives::ids::{BlockHash, Height};
use crate::primitives::platform::FileExt;

const MAGIC: [u8; 8] = *b"TCSTBASE";
/// A base has this version only if its deltas reach further back than [`short_window_start`].
const LONG_WINDOW_VERSION: u32 = 2;
const FIRST_VERSION: u32 = 1;
const FILE_PREFIX_BYTES: u64 = 12;
const PART_HEADER_BYTES: u64 = 8;
const HASHES_IN_PART: u64 = 256;
const NAME_PREFIX: &str = "base-";

/// An open base. It stays readable when its file is replaced.
#[derive(Debug)]
pub struct Base {
    bytes: Parts,
    /// The last block that it covers. The log has it too.
    pub(crate) block: Frame,
    /// Transactions that began below this height are refused, so it remembers nothing for them.
    pub(crate) horizon: Height,
    /// It has the supplied deltas of all blocks above this height.
    pub(crate) deltas_after: Height,
    pub(crate) params: Vec<u8>,
    pub(crate) genesis: Vec<u8>,
    pub(crate) rows: u64,
    pub(crate) signed: SignedDigest,
    /// The first key of each part with rows, and its position.
    directory: Vec<(Box<str>, u64)>,
    window: Range<u64>,
    directory_position: u64,
    digested: u64,
    scrubbed: AtomicU64,
}

/// The bytes of a base, anywhere in a file.
#[derive(Debug)]
struct Parts {
    file: File,
    path: PathBuf,
    within: Range<u64>,
    is_damaged: AtomicBool,
}

impl Parts {
    const fn len(&self) -> u64 {
        self.within.end - self.within.start
    }

    fn corrupt(&self, offset: u64) -> LogError {
        self.is_damaged.store(true, Ordering::Relaxed);
        LogError::Corrupt { file: self.path.clone(), offset, height: None, reason: Damage::Payload }
    }

    fn read(&self, position: u64, len: u64) -> Result<Vec<u8>, LogError> {
        position.checked_add(len).filter(|end| *end <= self.len()).ok_or_else(|| self.corrupt(position))?;
        let mut bytes = vec![0; len as usize];
        self.file.read_exact_at(&mut bytes, self.within.start + position).map_err(|error| {
            match error.kind() {
                io::ErrorKind::UnexpectedEof => self.corrupt(position),
                _ => LogError::io(&self.path, error),
            }
        })?;
        Ok(bytes)
    }

    /// The content of the part at a position, and the position of the next.
    fn part(&self, position: u64) -> Result<(Vec<u8>, u64), LogError> {
        let header = self.read(position, PART_HEADER_BYTES)?;
        let len = Reader::new(&header).u32().map_or(0, u64::from);
        let content = self.read(position + PART_HEADER_BYTES, len)?;
        match part_header(position, &content)[..] == header {
            true => Ok((content, position + PART_HEADER_BYTES + len)),
            false => Err(self.corrupt(position)),
        }
    }

    fn decode<T>(
        &self,
        position: u64,
        read: impl FnOnce(&mut Reader<'_>) -> Result<T, DecodeError>,
    ) -> Result<(T, u64), LogError> {
        let (content, next) = self.part(position)?;
        Ok((read(&mut Reader::new(&content)).map_err(|_| self.corrupt(position))?, next))
    }
}

/// The height above which a base of the first version has all supplied deltas.
fn short_window_start(height: Height, horizon: Height) -> Height {
    Height(height.0.saturating_sub(BEGIN_WINDOW)).max(horizon)
}

fn file_prefix(has_long_window: bool) -> Vec<u8> {
    let version = if has_long_window { LONG_WINDOW_VERSION } else { FIRST_VERSION };
    [&MAGIC[..], &version.to_le_bytes()].concat()
}

fn part_header(position: u64, content: &[u8]) -> [u8; PART_HEADER_BYTES as usize] {
    let crc = crc32c::crc32c_append(crc32c::crc32c(&position.to_le_bytes()), content);
    (u64::from(crc) << 32 | content.len() as u64).to_le_bytes()
}

impl Base {
    /// Where in a base the frame of its block starts.
    pub(super) const FRAME_POSITION: u64 = FILE_PREFIX_BYTES + PART_HEADER_BYTES;

    pub(crate) fn path_in(dir: &Path, height: Height) -> PathBuf {
        dir.join(format!("{NAME_PREFIX}{height}"))
    }

    /// The heights of the bases in a directory, ascending. The last one counts.
    pub(crate) fn heights_in(dir: &Path) -> Result<Vec<Height>, LogError> {
        let height = |name: String| name.strip_prefix(NAME_PREFIX)?.parse().ok().map(Height);
        let mut heights: Vec<Height> = super::segments::names_in(dir)?.filter_map(height).collect();
        heights.sort_unstable();
        Ok(heights)
    }

    /// Removes the bases of a directory whose heights are not wanted.
    pub(crate) fn remove_in(dir: &Path, is_wanted: impl Fn(Height) -> bool) -> Result<(), LogError> {
        let unwanted = Self::heights_in(dir)?.into_iter().filter(|height| !is_wanted(*height));
        unwanted
            .map(|height| Self::path_in(dir, height))
            .try_for_each(|path| fs::remove_file(&path).map_err(|error| LogError::io(&path, error)))
    }

    /// Opens a file that is a base, and reads its directory.
    pub(crate) fn open(path: &Path) -> Result<Self, LogError> {
        Self::open_within(path, None)
    }

    /// Like [`open`](Self::open), for a range of the file.
    pub(super) fn open_within(path: &Path, within: Option<Range<u64>>) -> Result<Self, LogError> {
        let failed = |error| LogError::io(path, error);
        let file = File::open(path).map_err(failed)?;
        let len = file.metadata().map_err(failed)?.len();
        let within = within.map_or(0..len, |within| within.start.min(len)..within.end.min(len));
        let bytes = Parts { file, path: path.to_owned(), within, is_damaged: AtomicBool::new(false) };
        let prefix = bytes.read(0, FILE_PREFIX_BYTES)?;
        let version = match prefix.strip_prefix(&MAGIC).and_then(|version| Reader::new(version).u32().ok()) {
            Some(version @ FIRST_VERSION..=LONG_WINDOW_VERSION) => version,
            Some(got) => {
                return Err(LogError::UnknownVersion {
                    file: bytes.path,
                    got,
                    expected: LONG_WINDOW_VERSION,
                });
            }
            None => return Err(bytes.corrupt(0)),
        };
        let (frame, next) = bytes.part(FILE_PREFIX_BYTES)?;
        let ((offset, horizon, params, genesis, deltas_after), _) = bytes.decode(next, |about| {
            let (offset, horizon) = (about.u64()?, Height::decode(about)?);
            let (params, genesis) = (about.bytes()?.to_vec(), about.bytes()?.to_vec());
            let deltas_after = (version == LONG_WINDOW_VERSION).then(|| Height::decode(about)).transpose()?;
            about.clone().finish().map(|()| (offset, horizon, params, genesis, deltas_after))
        })?;
        let block = frame.split_first_chunk::<FRAME_HEADER_BYTES>().and_then(|(header, payload)| {
            let header = FrameHeader::parse(header, offset).filter(|header| header.fits(payload))?;
            let end = offset.checked_add(header.frame_len())?;
            Some(Frame { offset, end, height: header.height, payload: payload.to_vec() })
        });
        let block = block.ok_or_else(|| bytes.corrupt(FILE_PREFIX_BYTES))?;
        let deltas_after = deltas_after.unwrap_or(short_window_start(block.height, horizon));
        let last = bytes.len() - 8;
        let position = Reader::new(&bytes.read(last, 8)?).u64().unwrap_or(0);
        let ((rows, window, directory), digested) = bytes.decode(position, |reader| {
            let (rows, window) = (reader.varint()?, reader.varint()?..reader.varint()?);
            let parts = (0..reader.count(2)?).map(|_| Ok((reader.str()?.into(), reader.varint()?)));
            Ok((rows, window, parts.collect::<Result<Vec<_>, DecodeError>>()?))
        })?;
        match bytes.decode(digested, SignedDigest::decode)? {
            (signed, end) if end == last && horizon <= block.height && window.end <= position => Ok(Self {
                bytes,
                block,
                horizon,
                deltas_after,
                params,
                genesis,
                rows,
                signed,
                directory,
                window,
                directory_position: position,
                digested,
                scrubbed: 0.into(),
            }),
            _ => Err(bytes.corrupt(last)),
        }
    }

    pub(crate) const fn height(&self) -> Height {
        self.block.height
    }

    pub(crate) fn genesis_frame(&self) -> Frame {
        let offset = file_header(&self.params).len() as u64;
        let end = offset + (FRAME_HEADER_BYTES + self.genesis.len()) as u64;
        Frame { offset, end, height: Height::GENESIS, payload: self.genesis.clone() }
    }

    /// Whether the blocks below it are gone for good, and not just missing on this node.
    pub(crate) fn is_horizon(&self) -> bool {
        self.horizon == self.height()
    }

    /// Whether it has the version that programs from before cluster version 9 cannot read.
    pub(crate) fn has_long_window(&self) -> bool {
        self.deltas_after < short_window_start(self.height(), self.horizon)
    }

    pub(crate) const fn len(&self) -> u64 {
        self.bytes.len()
    }

    pub(crate) const fn unsigned_len(&self) -> u64 {
        self.digested
    }

    pub(super) fn held_file(&self) -> HeldFile {
        let Parts { file, path, within, .. } = &self.bytes;
        HeldFile { path: path.clone(), min_len: within.end, handle: file.metadata().ok() }
    }

    /// Its file, and where in that it starts.
    pub(crate) fn place(&self) -> (&Path, u64) {
        (&self.bytes.path, self.bytes.within.start)
    }

    /// Copies it into a directory, atomically, in place of any base of its height.
    pub(crate) fn copy_into(self: &Arc<Self>, dir: &Path) -> Result<(), LogError> {
        let path = Self::path_in(dir, self.height());
        let copy = || {
            let mut file = AtomicWriter::for_data(&path)?;
            io::copy(&mut self.reader(0), &mut file)?;
            file.commit()
        };
        copy().map_err(|error| LogError::atomic(&path, error))
    }

    /// Opens a base and checks every byte of it; `None` if it is missing or damaged.
    pub(crate) fn open_if_sound(path: &Path) -> Option<Arc<Self>> {
        Self::open(path).ok().map(Arc::new).filter(|base| base.check_digest().is_ok())
    }

    /// Whether a read has met damage.
    pub(crate) fn is_damaged(&self) -> bool {
        self.bytes.is_damaged.load(Ordering::Relaxed)
    }

    /// The error for content that has the right checksums and is wrong.
    pub(crate) fn corrupt(&self) -> LogError {
        self.bytes.corrupt(0)
    }

    /// The last write of a key, unless that deleted it at or below the horizon.
    pub(crate) fn get(&self, key: &str) -> Result<Option<BaseRow>, LogError> {
        let after =
            self.directory.partition_point(|(first, _)| order(first.as_bytes()) <= order(key.as_bytes()));
        let Some(&(_, position)) = self.directory[..after].last() else { return Ok(None) };
        Ok(self.bytes.decode(position, |reader| BaseRow::find(reader, key))?.0)
    }

    /// All rows, in [`order`].
    pub(crate) fn all_rows(&self) -> impl Iterator<Item = Result<BaseRow, LogError>> {
        self.rows_around("")
    }

    /// The rows of those parts that may have a key with this prefix, in [`order`].
    pub(crate) fn rows_around(&self, prefix: &str) -> impl Iterator<Item = Result<BaseRow, LogError>> {
        let may_have = move |first: &str, next: &str| {
            let is_outside = next <= prefix || first > prefix && !first.starts_with(prefix);
            prefix.is_empty() || first.len() != next.len() || !is_outside
        };
        let parts = self.directory.iter().enumerate().filter(move |(number, (first, _))| {
            self.directory.get(number + 1).is_none_or(|(next, _)| may_have(first, next))
        });
        parts.flat_map(|(_, (first, position))| {
            let rows = self.bytes.decode(*position, |reader| {
                let rows = std::iter::from_fn(|| (reader.remaining() > 0).then(|| BaseRow::decode(reader)));
                let rows = rows.collect::<Result<Vec<_>, _>>()?;
                let is_listed = rows.first().is_some_and(|row| row.key == **first);
                is_listed.then_some(rows).ok_or(DecodeError::Invalid { what: "directory" })
            });
            let (rows, error) = rows.map_or_else(|error| (Vec::new(), Some(error)), |(rows, _)| (rows, None));
            rows.into_iter().map(Ok).chain(error.map(Err))
        })
    }

    pub(crate) fn window(&self) -> Result<Vec<u8>, LogError> {
        let (mut window, mut position) = (Vec::new(), self.window.start);
        while position < self.window.end {
            let (content, next) = self.bytes.part(position)?;
            window.extend(content);
            position = next;
        }
        Ok(window)
    }

    /// The hashes of the block at a height that it covers, and of some after that.
    pub(crate) fn hashes_from(&self, height: Height) -> Result<Vec<BlockHash>, LogError> {
        let part = (height.0 / HASHES_IN_PART).saturating_mul(PART_HEADER_BYTES + 32 * HASHES_IN_PART);
        let position = self.window.end.saturating_add(part);
        let (content, _) = self.bytes.part(position)?;
        let hashes = content.as_chunks().0.get((height.0 % HASHES_IN_PART) as usize..).unwrap_or_default();
        if hashes.is_empty() {
            Err(self.bytes.corrupt(position))
        } else {
            Ok(hashes.iter().copied().map(BlockHash).collect())
        }
    }

    pub(crate) fn hash(&self, height: Height) -> Result<BlockHash, LogError> {
        Ok(self.hashes_from(height)?[0])
    }

    /// Rereads about `budget` bytes from the disk, from where the last call ended.
    pub(crate) fn scrub(&self, budget: u64) -> Result<(), LogError> {
        let from = self.scrubbed.load(Ordering::Relaxed);
        let mut position = from.max(FILE_PREFIX_BYTES);
        super::records::evict(&self.bytes.file, position, budget);
        if from == 0 {
            self.check_ends()?;
        }
        while position <= self.digested && position - from < budget {
            position = self.bytes.part(position)?.1;
        }
        self.scrubbed.store(if position > self.digested { 0 } else { position }, Ordering::Relaxed);
        Ok(())
    }

    /// Checks the first and the last bytes, which belong to no part and are otherwise read only at a start.
    fn check_ends(&self) -> Result<(), LogError> {
        let last = self.len() - 8;
        if self.bytes.read(0, FILE_PREFIX_BYTES)? != file_prefix(self.has_long_window()) {
            return Err(self.corrupt());
        }
        let is_sound = self.bytes.read(last, 8)? == self.directory_position.to_le_bytes();
        if is_sound { Ok(()) } else { Err(self.bytes.corrupt(last)) }
    }

    /// Checks that its bytes on the disk are those that were signed.
    pub(crate) fn check_digest(self: &Arc<Self>) -> Result<(), LogError> {
        super::records::evict(&self.bytes.file, self.bytes.within.start, self.len());
        let mut digest = writer::Digesting(io::sink(), Sha256::new());
        let mut bytes = io::BufReader::with_capacity(1 << 18, self.reader(0).take(self.digested));
        io::copy(&mut bytes, &mut digest)
            .and_then(|_| digest.flush())
            .map_err(|error| LogError::io(&self.bytes.path, error))?;
        if digest.1.finalize()[..] == self.signed.digest { Ok(()) } else { Err(self.corrupt()) }
    }

    /// Its bytes from a position on, unchecked.
    pub(crate) fn reader(self: &Arc<Self>, position: u64) -> impl Read + Send + use<> {
        BaseBytes { base: Arc::clone(self), position }
    }
}

struct BaseBytes {
    base: Arc<Base>,
    position: u64,
}

impl Read for BaseBytes {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let Parts { file, within, .. } = &self.base.bytes;
        let len = self.base.len().saturating_sub(self.position).min(buffer.len() as u64) as usize;
        file.read_exact_at(&mut buffer[..len], within.start.saturating_add(self.position))?;
        self.position += len as u64;
        Ok(len)
    }
}
