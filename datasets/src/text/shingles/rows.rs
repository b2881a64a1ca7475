//! Builds the sparse rows of lists of texts in memory, on several threads.

use std::io;

use tensor_kernels::{Control, SparseBatch};

use super::chunk::Chunk;
use super::collisions::separate;
use super::{COLUMNS, ShingleOptions};
use crate::memory::check_memory;
use crate::text::progress;
use crate::workers::{Workers, take_front};

/// Bytes of text that are hashed between two checks of memory.
pub(super) const BATCH_BYTES: usize = 8 << 20;
/// Bytes of text in one task.
const CHUNK_BYTES: usize = 1 << 16;
/// Even an empty text costs about as much as this many bytes.
const ROW_BYTES: usize = 16;
/// The folded text, and for a word of two bytes its column and its hash, in lists that double.
const MEMORY_PER_BYTE: u64 = 12;

/// What becomes of different shingles of small sets that have the same column.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Collisions {
    Keep,
    Separate,
}

/// A matrix for each list.
pub(super) fn build(
    lists: &[Vec<&str>],
    options: &ShingleOptions,
    collisions: Collisions,
    control: &Control,
) -> io::Result<Vec<SparseBatch<'static>>> {
    let bytes: usize = lists.iter().map(|texts| bytes_of(texts)).sum();
    let workers = Workers::new(options.threads, bytes / CHUNK_BYTES);

    progress::begin(control, lists.iter().map(Vec::len).sum());
    let mut hashed = Vec::new();
    for texts in lists {
        let mut chunks = Vec::new();
        for batch in split_by_bytes(texts, BATCH_BYTES) {
            check_memory(MEMORY_PER_BYTE * bytes_of(batch) as u64)?;
            chunks
                .extend(workers.map(split_by_bytes(batch, CHUNK_BYTES), |texts| Chunk::new(texts, options)));
            control.advance(batch.len() as u64);
            progress::check_cancelled(control)?;
        }
        hashed.push(chunks);
    }

    if collisions == Collisions::Separate {
        separate(hashed.iter_mut().flatten().collect(), options, &workers)?;
    }
    hashed.into_iter().map(|chunks| concatenate(chunks, &workers)).collect()
}

fn bytes_of(texts: &[&str]) -> usize {
    texts.iter().map(|text| text.len() + ROW_BYTES).sum()
}

/// Consecutive texts, each time as few as reach `limit`.
fn split_by_bytes<'a>(texts: &'a [&'a str], limit: usize) -> impl Iterator<Item = &'a [&'a str]> {
    let mut bytes = 0;
    texts.split_inclusive(move |text| {
        bytes += text.len() + ROW_BYTES;
        let is_full = bytes >= limit;
        if is_full {
            bytes = 0;
        }
        is_full
    })
}

fn concatenate(chunks: Vec<Chunk<'_>>, workers: &Workers) -> io::Result<SparseBatch<'static>> {
    let rows: usize = chunks.iter().map(|chunk| chunk.ends.len()).sum();
    let entries: usize = chunks.iter().map(|chunk| chunk.columns.len()).sum();
    check_memory((size_of::<usize>() * rows + size_of::<u32>() * entries) as u64)?;

    let mut indptr = Vec::with_capacity(rows + 1);
    let mut start = 0;
    indptr.push(start);
    for chunk in &chunks {
        indptr.extend(chunk.ends.iter().map(|end| start + end));
        start += chunk.columns.len();
    }

    // Zeroed pages are mapped when they are first written, so the threads share that work too.
    let mut indices = vec![0; entries];
    let mut rest = &mut indices[..];
    let copies = chunks.into_iter().map(|chunk| (take_front(&mut rest, chunk.columns.len()), chunk));
    workers.map(copies, |(target, chunk)| target.copy_from_slice(&chunk.columns));

    check_memory((size_of::<f32>() * entries) as u64)?;
    let mut values = vec![0.0; entries];
    workers.map(values.chunks_mut(CHUNK_BYTES), |values| values.fill(1.0));
    SparseBatch::new(COLUMNS, indptr, indices, values).map_err(io::Error::other)
}
