//! A scratch file, or its stand-in for texts that are held in memory anyway.

use std::io;
use std::sync::{PoisonError, RwLock};

use bytemuck::Pod;

use crate::memory::check_memory;
use crate::scratch::{ScratchFile, Segment};

/// The free memory is checked whenever so much more is stored.
const CHECKED_BYTES: u64 = 16 << 20;

#[derive(Debug)]
pub enum Scratch {
    File(ScratchFile),
    Memory(RwLock<Pieces>),
}

/// What each call has appended, with its offset.
#[derive(Debug, Default)]
pub struct Pieces {
    pieces: Vec<(u64, Box<[u8]>)>,
    bytes: u64,
}

impl Scratch {
    /// An empty one in the same place.
    pub fn sibling(&self) -> io::Result<Self> {
        match self {
            Self::File(file) => ScratchFile::new(file.folder()).map(Self::File),
            Self::Memory(_) => Ok(Self::Memory(RwLock::default())),
        }
    }

    pub fn bytes(&self) -> u64 {
        match self {
            Self::File(file) => file.bytes(),
            Self::Memory(memory) => memory.read().unwrap_or_else(PoisonError::into_inner).bytes,
        }
    }

    /// Returns the offset of the items, in bytes.
    pub fn append<T: Pod>(&self, items: &[T]) -> io::Result<u64> {
        match self {
            Self::File(file) => file.append(items),
            Self::Memory(memory) => {
                let piece = Box::from(bytemuck::cast_slice(items));
                memory.write().unwrap_or_else(PoisonError::into_inner).push(piece)
            }
        }
    }

    pub fn read<T: Pod>(&self, offset: u64, items: &mut [T]) -> io::Result<()> {
        match self {
            Self::File(file) => file.read(offset, items),
            Self::Memory(memory) => memory
                .read()
                .unwrap_or_else(PoisonError::into_inner)
                .read(offset, bytemuck::cast_slice_mut(items)),
        }
    }

    pub fn append_segment<T: Pod>(&self, first_row: u32, items: &[T]) -> io::Result<Segment> {
        Ok(Segment { first_row, len: items.len(), offset: self.append(items)? })
    }

    pub fn read_segment<T: Pod>(&self, segment: &Segment) -> io::Result<Vec<T>> {
        let mut items = vec![T::zeroed(); segment.len];
        self.read(segment.offset, &mut items)?;
        Ok(items)
    }
}

impl Pieces {
    fn push(&mut self, piece: Box<[u8]>) -> io::Result<u64> {
        let offset = self.bytes;
        let end = offset + piece.len() as u64;
        if end / CHECKED_BYTES > offset / CHECKED_BYTES {
            check_memory(2 * CHECKED_BYTES)?;
        }
        self.pieces.push((offset, piece));
        self.bytes = end;
        Ok(offset)
    }

    fn read(&self, mut offset: u64, mut bytes: &mut [u8]) -> io::Result<()> {
        let first = self.pieces.partition_point(|(start, piece)| start + piece.len() as u64 <= offset);
        let mut pieces = self.pieces[first..].iter();
        while !bytes.is_empty() {
            let (start, piece) = pieces.next().ok_or(io::ErrorKind::UnexpectedEof)?;
            let available = &piece[(offset - start) as usize..];
            let count = available.len().min(bytes.len());
            bytes[..count].copy_from_slice(&available[..count]);
            bytes = &mut bytes[count..];
            offset += count as u64;
        }
        Ok(())
    }
}
