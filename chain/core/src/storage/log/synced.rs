//! The file `REPLICATED`, which records the durable length of a log that is not synced after each block.
//!
//! Beyond that length a power loss can leave anything, including valid blocks after broken ones. The writer of such a
//! log must be able to write those blocks again.

use std::path::Path;
use std::{fs, io};

use super::{Damage, LogError};
use crate::primitives::atomic_io::atomic_write;

pub const FILE_NAME: &str = "REPLICATED";

/// Bytes of the log in `dir` that are durable; `None` where every block is synced.
pub(crate) fn read(dir: &Path) -> Result<Option<u64>, LogError> {
    let file = dir.join(FILE_NAME);
    let bytes = match fs::read(&file) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        bytes => bytes.map_err(|error| LogError::io(&file, error))?,
    };
    let len = bytes.first_chunk().map(|len| u64::from_le_bytes(*len)).filter(|len| bytes == encode(*len));
    match len {
        Some(len) => Ok(Some(len)),
        None => Err(LogError::Corrupt { file, offset: 0, height: None, reason: Damage::Marker }),
    }
}

/// Notes in `dir`, durably, that this many bytes of the log are durable.
pub(crate) fn write(dir: &Path, len: u64) -> Result<(), LogError> {
    let file = dir.join(FILE_NAME);
    atomic_write(&file, &encode(len)).map_err(|error| LogError::atomic(&file, error))
}

/// The length and its checksum.
fn encode(len: u64) -> [u8; 12] {
    let mut bytes = [0; 12];
    bytes[..8].copy_from_slice(&len.to_le_bytes());
    let crc = crc32c::crc32c(&bytes[..8]);
    bytes[8..].copy_from_slice(&crc.to_le_bytes());
    bytes
}
