//! Turns texts into sets of hashed word shingles, whose Jaccard index says how much wording two texts share.

mod shingler;
mod small_sets;

use std::io;
use std::num::NonZeroUsize;

use rayon::prelude::*;
use tensor_kernels::{SparseBatch, Threads};

use crate::files::check_memory;

pub(crate) use shingler::{ShingleSet, Shingler};
pub(crate) use small_sets::{SMALL_SET, shared_hashes};

/// The most that a sparse matrix can have.
const COLUMNS: u32 = u32::MAX;
/// Bytes of text that are hashed between two checks of memory.
const BATCH_BYTES: usize = 8 << 20;
/// Bytes of text that pay for starting a thread.
const THREAD_BYTES: usize = 1 << 16;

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
/// Words are those of [`Terms`](crate::Terms), except that each character of a script without spaces counts as one. A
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
/// Rows that do not fit in memory or in a [`SparseBatch`]; threads that cannot be started.
pub fn shingles<T: AsRef<str>>(texts: &[T], options: &ShingleOptions) -> io::Result<SparseBatch<'static>> {
    check_memory(24 * texts.len() as u64)?;
    // The rest is not generic, so that it is optimised with this crate and not with the caller's.
    rows_of(&texts.iter().map(AsRef::as_ref).collect::<Vec<_>>(), options)
}

fn rows_of(mut texts: &[&str], options: &ShingleOptions) -> io::Result<SparseBatch<'static>> {
    let useful = texts.iter().map(|text| text.len()).sum::<usize>() / THREAD_BYTES + 1;
    // Rayon's global pool would have no threads in a forked child.
    let pool = rayon::ThreadPoolBuilder::new().num_threads(options.threads.count().min(useful));
    let pool = pool.build().map_err(io::Error::other)?;
    let (mut indptr, mut indices) = (Vec::with_capacity(texts.len() + 1), Vec::new());
    indptr.push(0);
    while !texts.is_empty() {
        let (mut count, mut bytes) = (0, 0);
        while count < texts.len() && bytes < BATCH_BYTES {
            bytes += texts[count].len() + size_of::<Vec<u32>>();
            count += 1;
        }
        // The folded text, and for a word of two bytes its column and its hash, in a list that doubles.
        check_memory(12 * bytes as u64)?;
        let batch = texts[..count]
            .par_iter()
            .map_init(|| Shingler::new(options), |shingler, text| shingler.set_of(text).columns.to_vec());
        for row in pool.install(|| batch.collect::<Vec<_>>()) {
            if indices.len() + row.len() > indices.capacity() {
                check_memory(8 * (indices.len() + row.len()) as u64)?;
            }
            indices.extend_from_slice(&row);
            indptr.push(indices.len());
        }
        texts = &texts[count..];
    }
    check_memory(4 * indices.len() as u64)?;
    let values = vec![1.0; indices.len()];
    SparseBatch::new(COLUMNS, indptr, indices, values).map_err(io::Error::other)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(text: &str, words: usize) -> Vec<u32> {
        shingles(&[text], &ShingleOptions::new(words.try_into().unwrap())).unwrap().indices().to_vec()
    }

    /// The columns are those that the C library xxHash gives.
    #[test]
    fn the_hash_is_fixed() {
        assert_eq!(of("The quick, brown FÖX!", 3), [552_379_010, 1_530_801_570]);
    }

    #[test]
    fn a_short_text_is_one_shingle_and_an_empty_one_none() {
        assert_eq!(["", " ?! ", "red", "red fox"].map(|text| of(text, usize::MAX).len()), [0, 0, 1, 1]);
        assert_eq!(of("red fox", 5), of("Red fox.", 2));
        assert_ne!(of("red fox", 5), of("fox red", 5));
        assert_ne!(of("red fox", 5), of("redf ox", 5));
    }

    #[test]
    fn numbers_keep_their_sign_and_order() {
        assert_ne!(of("a balance of -100", 3), of("a balance of 100", 3));
        assert_ne!(of("1.5 mg", 1), of("5.1 mg", 1));
        assert_eq!(of("call 555-1234", 2), of("call 555 1234", 2));
    }

    #[test]
    fn each_character_of_a_script_without_spaces_is_a_word() {
        assert_eq!(of("東京でiPhone15を買う", 2), of("東 京 で iphone15 を 買 う", 2));
        assert_eq!(["東京でiPhone15を買う", "ข้าว", "서울 특별시"].map(|text| of(text, 1).len()), [7, 3, 2]);
    }

    #[test]
    fn rows_keep_their_order_across_batches_and_threads() {
        let texts: Vec<_> =
            (0..9).map(|row| format!("café {row}{}end", " ".repeat(BATCH_BYTES / 7))).collect();
        let options = ShingleOptions {
            words: 2.try_into().unwrap(),
            fold_accents: true,
            threads: Threads::from_count(3),
        };
        let rows = shingles(&texts, &options).unwrap();
        (0..9).for_each(|row| assert_eq!(rows.row(row).0, of(&format!("cafe {row} end"), 2)));
    }
}
