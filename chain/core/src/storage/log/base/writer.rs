//! Writes a base sequentially, so that its digest can be computed without creating a file.

use std::io::{self, Write};

use sha2::{Digest, Sha256};

use super::{
    BaseRow, FILE_PREFIX_BYTES, HASHES_IN_PART, PART_HEADER_BYTES, SignedDigest, file_prefix, part_header,
    short_window_start,
};
use crate::primitives::encoding::{Encode, Writer};
use crate::primitives::hash::Hash;
use crate::primitives::ids::{BlockHash, Height};
use crate::storage::log::Frame;
use crate::storage::log::frame::FrameHeader;

/// Rows share a part up to this size, all of which is read to find one.
const ROWS_BYTES: usize = 8 << 10;
const WINDOW_PART_BYTES: usize = 1 << 20;

/// Takes the rows, then the window, then the hashes.
pub(crate) struct BaseWriter<W> {
    out: Digesting<W>,
    position: u64,
    part: Vec<u8>,
    rows: u64,
    directory: Vec<(String, u64)>,
    window: [u64; 2],
}

/// A base that lacks only its signatures.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Unsigned {
    pub(crate) digest: Hash,
    pub(crate) len: u64,
    directory: u64,
}

impl<W: Write> BaseWriter<W> {
    pub(crate) fn new(
        out: W,
        block: &Frame,
        (horizon, deltas_after): (Height, Height),
        params: &[u8],
        genesis: &[u8],
    ) -> io::Result<Self> {
        let mut out = Digesting(out, Sha256::new());
        let has_long_window = deltas_after < short_window_start(block.height, horizon);
        out.write_all(&file_prefix(has_long_window))?;
        let (position, part, directory) = (FILE_PREFIX_BYTES, Vec::new(), Vec::new());
        let mut writer = Self { out, position, part, rows: 0, directory, window: [0; 2] };
        let header = FrameHeader::new(block.height, &block.payload).to_bytes(block.offset);
        writer.write_part(&[&header[..], &block.payload].concat())?;
        let mut about = Writer::new();
        about.u64(block.offset);
        horizon.encode(&mut about);
        about.bytes(params);
        about.bytes(genesis);
        if has_long_window {
            deltas_after.encode(&mut about);
        }
        writer.write_part(about.as_bytes()).map(|()| writer)
    }

    pub(crate) fn row(&mut self, row: &BaseRow) -> io::Result<()> {
        let bytes = row.to_bytes();
        if self.part.len() + bytes.len() > ROWS_BYTES {
            self.end_part()?;
        }
        if self.part.is_empty() {
            self.directory.push((row.key.clone(), self.position));
        }
        self.part.extend(bytes);
        self.rows += 1;
        Ok(())
    }

    pub(crate) fn window(&mut self, window: &[u8]) -> io::Result<()> {
        self.end_part()?;
        let start = self.position;
        window.chunks(WINDOW_PART_BYTES).try_for_each(|content| self.write_part(content))?;
        self.window = [start, self.position];
        Ok(())
    }

    pub(crate) fn hash(&mut self, hash: BlockHash) -> io::Result<()> {
        self.part.extend(hash.0);
        if self.part.len() as u64 == 32 * HASHES_IN_PART { self.end_part() } else { Ok(()) }
    }

    pub(crate) fn finish(mut self) -> io::Result<Unsigned> {
        self.end_part()?;
        let (directory, mut content) = (self.position, Writer::new());
        let numbers = [self.rows, self.window[0], self.window[1], self.directory.len() as u64];
        numbers.into_iter().for_each(|number| content.varint(number));
        for (key, position) in &self.directory {
            content.str(key);
            content.varint(*position);
        }
        self.write_part(content.as_bytes())?;
        Ok(Unsigned { digest: self.out.1.finalize().into(), len: self.position, directory })
    }

    fn end_part(&mut self) -> io::Result<()> {
        let part = std::mem::take(&mut self.part);
        if part.is_empty() { Ok(()) } else { self.write_part(&part) }
    }

    fn write_part(&mut self, content: &[u8]) -> io::Result<()> {
        u32::try_from(content.len())
            .map_err(|_| io::Error::other("the state has too many keys for a base"))?;
        self.out.write_all(&part_header(self.position, content))?;
        self.position += PART_HEADER_BYTES + content.len() as u64;
        self.out.write_all(content)
    }
}

/// Completes a base.
pub(crate) fn write_signed(mut out: impl Write, base: Unsigned, signed: &SignedDigest) -> io::Result<()> {
    let content = signed.to_bytes();
    out.write_all(&[&part_header(base.len, &content)[..], &content, &base.directory.to_le_bytes()].concat())
}

pub(super) struct Digesting<W>(pub(super) W, pub(super) Sha256);

impl<W: Write> Write for Digesting<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let count = self.0.write(bytes)?;
        self.1.update(&bytes[..count]);
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}
