//! The layout of the store's file, which is also the layout of an export.
//!
//! ```text
//! file   = header frame*
//! header = "TCCRDT\r\n" | version: u32 | base: u64 | CRC-32C of these
//! frame  = length: u32 | CRC-32C of the payload | CRC-32C of these and the frame's offset | payload
//! ```
//!
//! The first `base` bytes are known to be whole: they were written atomically, or a clean stop has raised `base` over
//! them. Each later frame is one commit, flushed before the next began, so a crash can tear only the last frame, and
//! never one in the base.

use crc32c::{crc32c, crc32c_append};
use tensor_chain::encoding::{Reader, Writer};

use super::StoreError;

/// The version of the format that this program writes.
pub(super) const VERSION: u32 = 1;
const MAGIC: &[u8; 8] = b"TCCRDT\r\n";
const HEADER_BYTES: usize = 24;
const FRAME_HEADER_BYTES: usize = 12;

/// A complete file that is being built in memory.
pub(super) struct Image(Vec<u8>);

impl Image {
    pub(super) fn new() -> Self {
        Self(vec![0; HEADER_BYTES])
    }

    pub(super) fn push(&mut self, payload: &[u8]) -> Result<(), StoreError> {
        let frame = frame(self.0.len() as u64, payload)?;
        self.0.extend_from_slice(&frame);
        Ok(())
    }

    pub(super) fn finish(mut self) -> Vec<u8> {
        let header = header(self.0.len() as u64);
        self.0[..HEADER_BYTES].copy_from_slice(&header);
        self.0
    }
}

/// The header of a file whose first `base` bytes are whole.
pub(super) fn header(base: u64) -> Vec<u8> {
    let mut header = Writer::new();
    header.raw(MAGIC);
    header.u32(VERSION);
    header.u64(base);
    header.u32(crc32c(header.as_bytes()));
    header.into_bytes()
}

/// The frame that holds `payload` at `offset`. The offset is in the checksum so that a copy of a frame inside a
/// user's value is not taken for a frame.
pub(super) fn frame(offset: u64, payload: &[u8]) -> Result<Vec<u8>, StoreError> {
    let length = u32::try_from(payload.len()).map_err(|_| StoreError::CommitTooLarge)?;
    let mut frame = Writer::with_capacity(FRAME_HEADER_BYTES + payload.len());
    frame.u32(length);
    frame.u32(crc32c(payload));
    frame.u32(crc32c_append(crc32c(frame.as_bytes()), &offset.to_le_bytes()));
    frame.raw(payload);
    Ok(frame.into_bytes())
}

/// Passes each payload of `file` and its offset to `visit`. Returns the length of the file without a torn last frame.
pub(super) fn read(
    file: &[u8],
    mut visit: impl FnMut(usize, &[u8]) -> Result<(), StoreError>,
) -> Result<usize, StoreError> {
    let base = read_header(file)?;
    let mut offset = HEADER_BYTES;
    while offset < file.len() {
        let start = offset + FRAME_HEADER_BYTES;
        let is_last = match frame_header(file, offset) {
            Some((length, checksum)) => match file[start..].get(..length) {
                Some(payload) if crc32c(payload) == checksum => {
                    visit(offset, payload)?;
                    offset = start + length;
                    continue;
                }
                _ => length >= file.len() - start,
            },
            None => !(offset + 1..file.len()).any(|later| is_frame(file, later)),
        };
        if is_last && offset as u64 >= base {
            break;
        }
        return Err(StoreError::damaged(offset, "a record is incomplete or fails its checksum"));
    }
    if (offset as u64) < base {
        return Err(StoreError::damaged(offset, "the file is truncated"));
    }
    Ok(offset)
}

/// Checks the header and returns the length of the base.
fn read_header(file: &[u8]) -> Result<u64, StoreError> {
    let Some(fields) = file.strip_prefix(MAGIC) else {
        return Err(StoreError::damaged(0, "this is not a CRDT store"));
    };
    let mut fields = Reader::new(fields);
    match (fields.u32(), fields.u64(), fields.u32()) {
        // A later version would have another checksum than ours.
        (Ok(found), Ok(base), Ok(checksum))
            if found > VERSION && header(base).ends_with(&checksum.to_le_bytes()) =>
        {
            Err(StoreError::damaged(MAGIC.len(), "the version fails the header's checksum"))
        }
        (Ok(found), ..) if found > VERSION => Err(StoreError::Version { found, supported: VERSION }),
        (Ok(VERSION), Ok(base), Ok(checksum)) if checksum == crc32c(&file[..HEADER_BYTES - 4]) => Ok(base),
        _ => Err(StoreError::damaged(0, "the header is incomplete or fails its checksum")),
    }
}

/// The length and checksum of the payload, if there is a valid frame header at `offset`.
fn frame_header(file: &[u8], offset: usize) -> Option<(usize, u32)> {
    let header = file[offset..].get(..FRAME_HEADER_BYTES)?;
    let mut fields = Reader::new(header);
    let (length, payload, own) = (fields.u32().ok()?, fields.u32().ok()?, fields.u32().ok()?);
    let valid = length > 0 && own == crc32c_append(crc32c(&header[..8]), &(offset as u64).to_le_bytes());
    valid.then_some((length as usize, payload))
}

fn is_frame(file: &[u8], offset: usize) -> bool {
    frame_header(file, offset).is_some_and(|(length, checksum)| {
        file[offset + FRAME_HEADER_BYTES..].get(..length).is_some_and(|payload| crc32c(payload) == checksum)
    })
}
