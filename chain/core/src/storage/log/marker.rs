//! The clean-shutdown marker: a file `CLEAN` next to the log that records how the log ended.
//!
//! While it exists, every byte of the log must be intact. Without it, the last block may have been torn by a crash.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use super::{Damage, LogError};
use crate::primitives::atomic_io::{AtomicIoError, atomic_write, sync_dir};
use crate::primitives::encoding::{Decode, DecodeError, Encode, Reader, Writer};
use crate::primitives::ids::{BlockHash, Height};

/// The state of a log when it was closed cleanly.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CleanMarker {
    /// Length of the log file in bytes.
    pub log_len: u64,
    /// Height of the last block.
    pub tip: Height,
    /// Hash of the last block.
    pub tip_hash: BlockHash,
}

pub const FILE_NAME: &str = "CLEAN";
const MAGIC: [u8; 8] = *b"TCCLEAN\n";

/// magic, log length, height, hash, crc32c of all before.
impl Encode for CleanMarker {
    fn encode(&self, writer: &mut Writer) {
        writer.raw(&MAGIC);
        writer.u64(self.log_len);
        writer.u64(self.tip.0);
        self.tip_hash.encode(writer);
        writer.u32(crc32c::crc32c(writer.as_bytes()));
    }
}

impl CleanMarker {
    fn parse(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(bytes);
        let magic = reader.array()?;
        let marker = Self {
            log_len: reader.u64()?,
            tip: Height(reader.u64()?),
            tip_hash: BlockHash::decode(&mut reader)?,
        };
        reader.u32()?;
        reader.finish()?;
        // One encoding per marker: the checksum and the magic are right if and only if the bytes come back.
        if magic != MAGIC || marker.to_bytes() != bytes {
            return Err(DecodeError::Invalid { what: "marker" });
        }
        Ok(marker)
    }

    /// The marker of a log in `dir`; `None` where there is none.
    ///
    /// # Errors
    /// The marker is corrupt, or an I/O error occurs.
    pub(super) fn read(dir: &Path) -> Result<Option<Self>, LogError> {
        let file = path(dir);
        match fs::read(&file) {
            Ok(bytes) => match Self::parse(&bytes) {
                Ok(marker) => Ok(Some(marker)),
                Err(_) => Err(LogError::Corrupt { file, offset: 0, height: None, reason: Damage::Marker }),
            },
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(LogError::io(&file, error)),
        }
    }

    /// Removes a corrupt marker, so that the log opens as after a crash.
    ///
    /// # Errors
    /// An I/O error occurs.
    pub(crate) fn remove_if_corrupt(dir: &Path) -> Result<(), LogError> {
        match Self::read(dir) {
            Err(error @ LogError::Corrupt { .. }) => {
                tracing::error!(%error, "removing the clean-shutdown marker, and recovering as after a crash");
                Self::remove(dir)
            }
            read => read.map(drop),
        }
    }

    /// Leaves the marker in `dir`, durably.
    ///
    /// # Errors
    /// An I/O error occurs.
    pub(crate) fn write(&self, dir: &Path) -> Result<(), LogError> {
        let file = path(dir);
        atomic_write(&file, &self.to_bytes()).map_err(|error| LogError::atomic(&file, error))
    }

    /// Takes the marker away, durably.
    ///
    /// # Errors
    /// An I/O error occurs.
    pub(crate) fn remove(dir: &Path) -> Result<(), LogError> {
        let file = path(dir);
        let removed = fs::remove_file(&file).map_err(AtomicIoError::from);
        removed.and_then(|()| sync_dir(dir)).map_err(|error| LogError::atomic(&file, error))
    }
}

fn path(dir: &Path) -> PathBuf {
    dir.join(FILE_NAME)
}
