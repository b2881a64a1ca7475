//! A log within one file, as a snapshot file has it after its state.
//!
//! A complete log is stored unchanged. A pruned log, or the part of a log that a backup lacks, has this layout:
//!
//! ```text
//! magic "TCPARTLG" │ version u16 │ height of the base u64 │ length of the next two u64 │ first offset u64
//! │ file header of the log │ the base, unless the reader has it │ the log from that offset on
//! ```

use std::io::{self, Cursor, Read, Seek, SeekFrom, Write};
use std::path::Path;
use std::sync::Arc;

use super::base::Base;
use super::frame::file_header;
use super::reader::{FILE_NAME, read_header};
use crate::primitives::encoding::{DecodeError, Reader, Writer};
use crate::primitives::ids::Height;
use crate::primitives::private_files::create_data_file;

const MAGIC: &[u8] = b"TCPARTLG";
const VERSION: u16 = 1;
pub(super) const PREFIX_BYTES: u64 = 34;

/// How much of a chain's log someone holds already.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[doc(hidden)]
pub struct HeldLog {
    /// The height of their base; 0 if they have none.
    pub base: Height,
    /// The offset at which their log ends.
    pub len: u64,
}

/// The start of a log that is not whole.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[doc(hidden)]
pub struct PartialLog {
    /// The height of the base that the log starts from; 0 if it has none.
    pub base: Height,
    header_len: u64,
    pub(super) skipped: u64,
    pub(super) from: u64,
}

impl PartialLog {
    /// Reads it; `None` for a whole log.
    ///
    /// # Errors
    /// It has an unknown version, or cannot be read.
    pub fn read(mut log: impl Read) -> io::Result<Option<Self>> {
        let mut bytes = Vec::new();
        log.by_ref().take(PREFIX_BYTES).read_to_end(&mut bytes)?;
        let Some(mut reader) = bytes.strip_prefix(MAGIC).map(Reader::new) else { return Ok(None) };
        let mut fields =
            || Ok::<_, DecodeError>((reader.u16()?, reader.u64()?, reader.u64()?, reader.u64()?));
        match fields().map_err(|_| io::ErrorKind::UnexpectedEof)? {
            (VERSION, base, skipped, from) => Ok(Some(Self {
                base: Height(base),
                header_len: read_header(log)?.len() as u64,
                skipped,
                from,
            })),
            (version, ..) => {
                let why = format!("unknown snapshot version {version}; it may be from a later release");
                Err(io::Error::new(io::ErrorKind::InvalidData, why))
            }
        }
    }

    /// Whether its base is in the same file.
    #[must_use]
    pub const fn has_base(self) -> bool {
        self.skipped > self.header_len
    }

    /// The bytes that a log which ends at `log_len` takes in the file that starts with `log`.
    ///
    /// # Errors
    /// As [`read`](Self::read).
    pub fn packed_len(log: impl Read, log_len: u64) -> io::Result<u64> {
        let len = |log: Self| {
            log.skipped.saturating_add(PREFIX_BYTES).saturating_add(log_len.saturating_sub(log.from))
        };
        Ok(Self::read(log)?.map_or(log_len, len))
    }

    /// Writes a packed log into an empty directory. What it lacks is a hole in `blocks.log`.
    ///
    /// # Errors
    /// It is only the newest part of a backup, or an I/O error occurs.
    pub fn unpack(mut log: impl Read + Seek, dir: &Path) -> io::Result<()> {
        let (start, mut blocks) = (log.stream_position()?, create_data_file(&dir.join(FILE_NAME))?);
        match Self::read(&mut log)? {
            None => drop(log.seek(SeekFrom::Start(start))?),
            Some(partial) if !partial.has_base() => {
                return Err(io::Error::new(io::ErrorKind::InvalidData, INCOMPLETE));
            }
            Some(Self { base, skipped, from, .. }) => {
                log.seek(SeekFrom::Start(start + PREFIX_BYTES))?;
                let mut skipped = (&mut log).take(skipped);
                let header = read_header(&mut skipped)?;
                io::copy(&mut skipped, &mut create_data_file(&Base::path_in(dir, base))?)?;
                blocks.write_all(&header)?;
                blocks.set_len(from)?;
                blocks.seek(SeekFrom::End(0))?;
            }
        }
        io::copy(&mut log, &mut blocks).map(drop)
    }
}

pub(crate) const INCOMPLETE: &str = "it is one backup of a folder, and needs the blocks in that folder";

/// What comes before the blocks that someone lacks of a log which ends at `log_len`.
#[doc(hidden)]
pub struct PackedStart {
    /// Its bytes.
    pub bytes: Box<dyn Read + Send>,
    /// Their number.
    pub len: u64,
    /// The offset from which the log follows.
    pub from: u64,
}

impl std::fmt::Debug for PackedStart {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("PackedStart")
            .field("len", &self.len)
            .field("from", &self.from)
            .finish_non_exhaustive()
    }
}

impl PackedStart {
    pub(crate) fn new(params: &[u8], base: Option<&Arc<Base>>, held: HeldLog, log_len: u64) -> Self {
        let (height, first) = base.map_or((Height::GENESIS, 0), |base| (base.height(), base.block.end));
        let from = held.len.max(first).min(log_len);
        if from == 0 {
            return Self { bytes: Box::new(io::empty()), len: 0, from };
        }
        let (header, base) = (file_header(params), base.filter(|_| held.base != height));
        let skipped = header.len() as u64 + base.map_or(0, |base| base.len());
        let mut prefix = Writer::new();
        prefix.raw(MAGIC);
        prefix.u16(VERSION);
        [height.0, skipped, from].into_iter().for_each(|number| prefix.u64(number));
        prefix.raw(&header);
        let prefix = Cursor::new(prefix.into_bytes());
        let bytes: Box<dyn Read + Send> = match base {
            Some(base) => Box::new(prefix.chain(base.reader(0))),
            None => Box::new(prefix),
        };
        Self { bytes, len: PREFIX_BYTES + skipped, from }
    }
}
