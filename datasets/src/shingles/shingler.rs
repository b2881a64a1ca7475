//! Makes the set of shingles of one text after another.

use xxhash_rust::xxh3::xxh3_64;

use super::{COLUMNS, SMALL_SET, ShingleOptions};
use crate::numbers::for_each_number;
use crate::words::{fold, for_each_word, split_unspaced, without_accents};

/// The shingles of a text.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ShingleSet<'a> {
    /// Distinct, in any order, and never `u32::MAX`.
    pub columns: &'a [u32],
    /// The distinct whole hashes, ascending, if there are at most [`SMALL_SET`]. Otherwise empty.
    pub hashes: &'a [u64],
}

/// One thread's buffers for hashing texts.
pub(crate) struct Shingler {
    options: ShingleOptions,
    words: Vec<[u8; 8]>,
    hashes: Vec<u64>,
    columns: Vec<u32>,
}

impl Shingler {
    pub(crate) fn new(options: &ShingleOptions) -> Self {
        Self { options: *options, words: Vec::new(), hashes: Vec::new(), columns: Vec::new() }
    }

    pub(crate) fn set_of(&mut self, text: &str) -> ShingleSet<'_> {
        let plain = (self.options.fold_accents && !text.is_ascii()).then(|| without_accents(text));
        let text = fold(plain.as_deref().unwrap_or(text));
        self.words.clear();
        for_each_word(&text, |word| {
            split_unspaced(word, |part| self.words.push(xxh3_64(part.as_bytes()).to_le_bytes()));
        });

        let shingles = self.words.windows(self.words.len().clamp(1, self.options.words.get()));
        self.hashes.clear();
        self.hashes.extend(shingles.map(|words| xxh3_64(words.as_flattened())));
        // Longer shingles keep the order of a number's parts by themselves.
        for_each_number(&text, false, |number| {
            if self.options.words.get() == 1 || number.starts_with("=-") {
                self.hashes.push(xxh3_64(number.as_bytes()));
            }
        });

        self.columns.clear();
        self.columns.extend(self.hashes.iter().map(|hash| (hash % u64::from(COLUMNS)) as u32));
        self.columns.sort_unstable();
        self.columns.dedup();
        if self.columns.len() <= SMALL_SET {
            self.hashes.sort_unstable();
            self.hashes.dedup();
        }
        if self.hashes.len() > SMALL_SET {
            self.hashes.clear();
        }
        ShingleSet { columns: &self.columns, hashes: &self.hashes }
    }
}
