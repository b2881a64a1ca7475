//! Gives different shingles of small sets different columns, since one collision can make two short texts equal.
//!
//! A shingle moves to an unused column, and does so in every text that has it. So no texts lose a shingle that they
//! share, none gain one, and joins, searches and the test for equal rows need to know nothing of hashes.

use std::io;

use foldhash::{HashMap, HashSet};

use super::chunk::Chunk;
use super::hasher::ShingleHasher;
use super::{COLUMNS, ShingleOptions, column_of};
use crate::memory::check_memory;
use crate::workers::{Workers, take_front};

/// A hash in a form that sorts by column: that is the high half, and the quotient by [`COLUMNS`] the low half.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Key(u64);

impl Key {
    fn of(hash: u64) -> Self {
        let quotient = (hash / u64::from(COLUMNS)) as u32;
        Self(u64::from(column_of(hash)) << u32::BITS | u64::from(quotient))
    }

    const fn column(self) -> u32 {
        (self.0 >> u32::BITS) as u32
    }
}

/// Rewrites the rows so that no two of the chunks' whole hashes have the same column.
pub(super) fn separate(
    mut chunks: Vec<&mut Chunk<'_>>,
    options: &ShingleOptions,
    workers: &Workers,
) -> io::Result<()> {
    let displaced = displaced_keys(&mut chunks, workers)?;
    if displaced.is_empty() {
        return Ok(());
    }

    let unused = unused_columns(&chunks, displaced.len(), workers)?;
    let moves = Moves {
        old_columns: displaced.iter().map(|key| key.column()).collect(),
        new_columns: displaced.into_iter().zip(unused).collect(),
    };
    workers.map(chunks, |chunk| moves.apply(chunk, options));
    Ok(())
}

/// Takes the hashes out of the chunks, and returns all but the lowest key of each column.
fn displaced_keys(chunks: &mut [&mut Chunk<'_>], workers: &Workers) -> io::Result<Vec<Key>> {
    let count: usize = chunks.iter().map(|chunk| chunk.hashes.len()).sum();
    check_memory((size_of::<Key>() * count) as u64)?;

    let mut keys = Vec::new();
    let mut rest = workers.grow(&mut keys, count);
    let copies = chunks.iter_mut().map(|chunk| (take_front(&mut rest, chunk.hashes.len()), chunk));
    workers.map(copies, |(keys, chunk)| {
        for (key, hash) in keys.iter_mut().zip(std::mem::take(&mut chunk.hashes)) {
            *key = Key::of(hash);
        }
    });
    workers.sort(&mut keys);

    let collisions = keys.array_windows().filter(|[a, b]| a.column() == b.column() && a != b);
    Ok(collisions.map(|&[_, higher]| higher).collect())
}

/// The lowest `count` columns that no row has.
fn unused_columns(chunks: &[&mut Chunk<'_>], count: usize, workers: &Workers) -> io::Result<Vec<u32>> {
    let mut limit = count.min(COLUMNS as usize) as u32;
    while limit < COLUMNS {
        limit = limit.saturating_mul(2);
        let used = workers.map(chunks, |chunk| {
            Vec::from_iter(chunk.columns.iter().copied().filter(|&column| column < limit))
        });
        let used = HashSet::from_iter(used.into_iter().flatten());

        let unused = Vec::from_iter((0..limit).filter(|column| !used.contains(column)).take(count));
        if unused.len() == count {
            return Ok(unused);
        }
    }
    Err(io::Error::other(format!("the texts have more than {COLUMNS} different shingles")))
}

/// The shingles that change their column.
struct Moves {
    old_columns: HashSet<u32>,
    new_columns: HashMap<Key, u32>,
}

impl Moves {
    /// Hashes those texts again that may have such a shingle.
    fn apply(&self, chunk: &mut Chunk<'_>, options: &ShingleOptions) {
        let mut hasher = ShingleHasher::new(options);
        let mut rewritten = Chunk { texts: chunk.texts, ..Chunk::default() };
        rewritten.columns.reserve_exact(chunk.columns.len());

        for (text, row) in chunk.texts.iter().zip(chunk.rows()) {
            if row.iter().any(|column| self.old_columns.contains(column)) {
                rewritten.push_row(&self.row_of(text, &mut hasher));
            } else {
                rewritten.push_row(row);
            }
        }
        *chunk = rewritten;
    }

    fn row_of(&self, text: &str, hasher: &mut ShingleHasher) -> Vec<u32> {
        let column = |key: Key| self.new_columns.get(&key).copied().unwrap_or_else(|| key.column());
        let mut row = Vec::new();
        hasher.hash(text, &mut |hashes| row.extend(hashes.iter().map(|&hash| column(Key::of(hash)))));
        row.sort_unstable();
        row.dedup();
        row
    }
}

#[cfg(test)]
mod tests {
    use tensor_kernels::Threads;

    use super::*;

    #[test]
    fn a_shingle_moves_to_no_column_that_is_in_use() {
        let mut chunk = Chunk::default();
        chunk.push_row(&[0, 1, 3, 4, 5]);
        assert_eq!(unused_columns(&[&mut chunk], 2, &Workers::new(Threads::Auto, 1)).unwrap(), [2, 6]);
    }
}
