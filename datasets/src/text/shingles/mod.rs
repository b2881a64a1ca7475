//! Turns texts into sets of hashed word shingles, whose Jaccard index says how much wording two texts share.

mod chunk;
mod collisions;
mod hasher;
pub(crate) mod messages;
mod rows;
mod shingler;
mod small_sets;
#[cfg(test)]
mod tests;

use std::io;
use std::num::NonZeroUsize;

use tensor_kernels::{Control, SparseBatch, Threads};

use crate::memory::check_memory;
use rows::Collisions;

pub(crate) use shingler::{ShingleSet, Shingler};
pub(crate) use small_sets::{SMALL_SET, shared_hashes};

/// The most that a sparse matrix can have.
const COLUMNS: u32 = u32::MAX;

/// How [`shingles()`] reads texts.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct ShingleOptions {
    /// Words in a shingle.
    pub words: NonZeroUsize,
    /// Whether `é` counts as `e`.
    pub fold_accents: bool,
    /// The most threads to use. The result does not depend on it.
    pub threads: Threads,
}

impl ShingleOptions {
    /// Shingles of this many words, with their accents, on all cores.
    #[must_use]
    pub const fn new(words: NonZeroUsize) -> Self {
        Self { words, fold_accents: false, threads: Threads::Auto }
    }
}

/// A row for each text, with a 1 in the column of each of its shingles: its runs of this many consecutive words.
///
/// Words are those of [`Terms`](crate::text::Terms), except that each character of a script without spaces counts as one. A
/// text with too few words is one shingle, and a text without any gives an empty row. A negative number is one more
/// element, and with shingles of one word, so is a number of several parts.
///
/// A column is the XXH3-64 hash of the words' own XXH3-64 hashes, in little-endian order, modulo 2³² − 1. So a row
/// depends on neither the other texts nor the machine. Two shingles whose columns collide count as the same.
///
/// ```
/// use tensor_datasets::{ShingleOptions, shingles};
/// let rows = shingles(&["To be, or not to be", "not to be or not"], &ShingleOptions::new(2.try_into()?))?;
/// assert_eq!((rows.row(0).0.len(), rows.row(0)), (4, rows.row(1)));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
///
/// # Errors
/// Rows that do not fit in memory or in a [`SparseBatch`].
pub fn shingles<T: AsRef<str>>(texts: &[T], options: &ShingleOptions) -> io::Result<SparseBatch<'static>> {
    Ok(rows_of(&[texts], options, Collisions::Keep, &Control::new())?.remove(0))
}

/// The rows of [`shingles()`] for lists that are compared within or with each other, and with nothing else.
///
/// Where different shingles of short texts have the same column, all but one get columns of their own. So any kernel
/// scores two short texts as by their 64-bit hashes.
///
/// # Errors
/// As for [`shingles()`]; [`io::ErrorKind::Interrupted`] if the control is cancelled.
pub fn shingles_to_compare<T: AsRef<str>>(
    lists: &[&[T]],
    options: &ShingleOptions,
    control: &Control,
) -> io::Result<Vec<SparseBatch<'static>>> {
    rows_of(lists, options, Collisions::Separate, control)
}

fn rows_of<T: AsRef<str>>(
    lists: &[&[T]],
    options: &ShingleOptions,
    collisions: Collisions,
    control: &Control,
) -> io::Result<Vec<SparseBatch<'static>>> {
    check_memory(lists.iter().map(|texts| (size_of::<&str>() * texts.len()) as u64).sum())?;
    // The rest is not generic, so that it is optimised with this crate and not with the caller's.
    let lists: Vec<Vec<&str>> = lists.iter().map(|texts| texts.iter().map(AsRef::as_ref).collect()).collect();
    rows::build(&lists, options, collisions, control)
}

#[inline]
const fn column_of(hash: u64) -> u32 {
    (hash % COLUMNS as u64) as u32
}
