//! Distributes records to partitions by ranges of their keys, all in one scratch file.
//!
//! A partition is a linked list of chunks on disk, so its memory does not grow with its length.

use std::io;
use std::marker::PhantomData;
use std::ops::RangeInclusive;
use std::sync::{Mutex, MutexGuard, PoisonError};

use bytemuck::{Pod, Zeroable};

use super::{Scratch, StoredSets};
use crate::tasks::corpus::sets::limits::Limits;

/// A partition of this size is sorted within a core's cache.
const IDEAL_PARTITION_BYTES: u64 = 1 << 20;
/// Enough to occupy the workers, and to isolate a frequent key in a few splits.
const MIN_PARTITIONS: u64 = 32;
const MAX_CHUNK_BYTES: usize = 32 << 10;

/// Has at least the size of a [`ChunkPointer`].
pub trait Record: Pod + Send + Sync {
    /// Whether the records of one key can be handled in pieces, if they are too many for memory.
    const ALLOWS_PIECES: bool = false;

    fn key(&self) -> u32;
}

/// A chunk ends with one more record, whose bytes are the pointer to the chunk before.
#[derive(Debug, Clone, Copy, Pod, Zeroable)]
#[repr(C, packed)]
struct ChunkPointer {
    offset: u64,
    records: u32,
}

#[derive(Debug, Clone, Copy)]
pub struct Partition {
    pub records: u64,
    pub chunks: usize,
    pub min_key: u32,
    pub max_key: u32,
    last: ChunkPointer,
}

/// One worker's unwritten records for each partition.
pub struct Outbox<T>(Vec<Vec<T>>);

pub struct Partitions<T> {
    file: Scratch,
    partitions: Vec<Mutex<Partition>>,
    first_key: u32,
    /// Partitions for each key, times 2³².
    scale: u64,
    chunk_records: usize,
    record: PhantomData<T>,
}

impl<T: Record> Partitions<T> {
    /// Prepares for about this many records, spread evenly over the keys.
    pub fn new(
        sets: &StoredSets,
        limits: &Limits,
        keys: RangeInclusive<u32>,
        records: u64,
    ) -> io::Result<Self> {
        let ideal = records * size_of::<T>() as u64 / IDEAL_PARTITION_BYTES.min(limits.sort_bytes as u64 / 2);
        let count = ideal.max(MIN_PARTITIONS).min(limits.partitions as u64);
        let chunk_bytes = (limits.outbox_bytes / count as usize).min(MAX_CHUNK_BYTES);
        let empty =
            Partition { records: 0, chunks: 0, min_key: u32::MAX, max_key: 0, last: ChunkPointer::zeroed() };
        Ok(Self {
            file: sets.new_scratch()?,
            partitions: (0..count).map(|_| Mutex::new(empty)).collect(),
            first_key: *keys.start(),
            scale: (count << 32) / (u64::from(keys.end() - keys.start()) + 1),
            chunk_records: chunk_bytes / size_of::<T>(),
            record: PhantomData,
        })
    }

    pub fn outbox(&self) -> Outbox<T> {
        Outbox(self.partitions.iter().map(|_| Vec::with_capacity(self.chunk_records + 1)).collect())
    }

    #[inline]
    pub fn push(&self, outbox: &mut Outbox<T>, record: T) -> io::Result<()> {
        let number = ((u64::from(record.key() - self.first_key) * self.scale) >> 32) as usize;
        let chunk = &mut outbox.0[number];
        chunk.push(record);
        if chunk.len() >= self.chunk_records {
            self.write_chunk(number, chunk)?;
        }
        Ok(())
    }

    pub fn flush(&self, outbox: Outbox<T>) -> io::Result<()> {
        for (number, mut chunk) in outbox.0.into_iter().enumerate() {
            if !chunk.is_empty() {
                self.write_chunk(number, &mut chunk)?;
            }
        }
        Ok(())
    }

    #[inline(never)]
    fn write_chunk(&self, number: usize, chunk: &mut Vec<T>) -> io::Result<()> {
        let mut partition = lock(&self.partitions[number]);
        let records = chunk.len() as u32;
        partition.records += u64::from(records);
        partition.chunks += 1;
        partition.min_key = chunk.iter().map(T::key).fold(partition.min_key, u32::min);
        partition.max_key = chunk.iter().map(T::key).fold(partition.max_key, u32::max);

        let mut trailer = T::zeroed();
        *pointer_in(&mut trailer) = partition.last;
        chunk.push(trailer);
        partition.last = ChunkPointer { offset: self.file.append(chunk)?, records };
        chunk.clear();
        Ok(())
    }

    /// The partitions that have records, once all outboxes are flushed.
    pub fn filled(&self) -> impl Iterator<Item = Partition> {
        self.partitions.iter().map(|partition| *lock(partition)).filter(|partition| partition.records > 0)
    }

    pub fn records(&self) -> u64 {
        self.filled().map(|partition| partition.records).sum()
    }

    /// Replaces `records` by those of a partition. It needs room for one more.
    pub fn read_all(&self, partition: &Partition, records: &mut Vec<T>) -> io::Result<()> {
        records.resize(partition.records as usize + 1, T::zeroed());
        let mut chunk = partition.last;
        let mut start = 0;
        for _ in 0..partition.chunks {
            let end = start + chunk.records as usize;
            self.file.read(chunk.offset, &mut records[start..=end])?;
            chunk = *pointer_in(&mut records[end]);
            start = end;
        }
        records.pop();
        Ok(())
    }

    /// Reads the next chunk of a partition that several workers share.
    pub fn take_chunk(&self, unread: &Mutex<Partition>) -> io::Result<Vec<T>> {
        let mut unread = lock(unread);
        let len = unread.last.records as usize;
        let mut records = vec![T::zeroed(); len + 1];
        self.file.read(unread.last.offset, &mut records)?;
        unread.last = *pointer_in(&mut records[len]);
        records.pop();
        Ok(records)
    }
}

fn pointer_in<T: Record>(trailer: &mut T) -> &mut ChunkPointer {
    const { assert!(size_of::<T>() >= size_of::<ChunkPointer>()) };
    bytemuck::from_bytes_mut(&mut bytemuck::bytes_of_mut(trailer)[..size_of::<ChunkPointer>()])
}

fn lock(partition: &Mutex<Partition>) -> MutexGuard<'_, Partition> {
    partition.lock().unwrap_or_else(PoisonError::into_inner)
}
