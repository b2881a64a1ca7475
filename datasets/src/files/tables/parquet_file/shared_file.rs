//! An open file that several threads read. The library's readers of a `File` would share its position.

use std::fs::File;
use std::io::{self, BufReader, Read};
use std::sync::Arc;

use ::parquet::errors::Result;
use ::parquet::file::reader::{ChunkReader, Length};
use bytes::Bytes;

use crate::scratch::read_at;

/// Enough for the usual header of a page.
const BUFFER_BYTES: usize = 1 << 10;

pub(super) struct SharedFile {
    file: Arc<File>,
    bytes: u64,
}

pub(super) struct Tail {
    file: Arc<File>,
    offset: u64,
}

impl SharedFile {
    pub(super) fn new(file: File) -> io::Result<Self> {
        Ok(Self { bytes: file.metadata()?.len(), file: Arc::new(file) })
    }

    fn tail(&self, offset: u64) -> Tail {
        Tail { file: Arc::clone(&self.file), offset }
    }
}

impl Length for SharedFile {
    fn len(&self) -> u64 {
        self.bytes
    }
}

impl ChunkReader for SharedFile {
    type T = BufReader<Tail>;

    fn get_read(&self, start: u64) -> Result<Self::T> {
        Ok(BufReader::with_capacity(BUFFER_BYTES, self.tail(start)))
    }

    fn get_bytes(&self, start: u64, length: usize) -> Result<Bytes> {
        if start.saturating_add(length as u64) > self.bytes {
            return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
        }
        let mut bytes = vec![0; length];
        self.tail(start).read_exact(&mut bytes)?;
        Ok(bytes.into())
    }
}

impl Read for Tail {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        read_at(&self.file, bytes, &mut self.offset)
    }
}
