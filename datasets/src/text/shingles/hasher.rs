//! Computes the 64-bit hashes of a text's shingles, a block of words at a time.

use std::ops::Range;

use xxhash_rust::xxh3::xxh3_64;

use super::ShingleOptions;
use crate::text::numbers::{for_each_negative_number, for_each_number};
use crate::text::words::{WordVisitor, fold_into, split_unspaced, visit_words, without_accents};

/// Words that are hashed together. Their buffers stay in the first-level cache.
const BLOCK: usize = 256;
/// The longest inputs of XXH3's first two methods.
const SHORT_WORD: usize = 3;
const MEDIUM_WORD: usize = 8;
/// XXH3 is faster on a length that is known in advance, so the usual ones get their own code: that of a shingle, and
/// that of a character in a script without spaces.
const USUAL_WORDS: usize = 5;
const UNSPACED_BYTES: usize = 3;
/// A buffer that one text has made larger than this is given back.
const RETAINED_BYTES: usize = 1 << 20;

/// In little-endian order.
type WordHash = [u8; 8];

/// One thread's buffers for hashing texts.
pub(super) struct ShingleHasher {
    options: ShingleOptions,
    folded: String,
    block: Box<WordBlock>,
    /// The words that begin no shingle yet.
    words: Vec<WordHash>,
    shingles: Vec<u64>,
}

impl ShingleHasher {
    pub(super) fn new(options: &ShingleOptions) -> Self {
        Self {
            options: *options,
            folded: String::new(),
            block: Box::new(WordBlock::new()),
            words: Vec::new(),
            shingles: Vec::new(),
        }
    }

    /// Gives `visit` the hashes of all elements of a text's set, some at a time, and with their repeats.
    pub(super) fn hash(&mut self, text: &str, visit: &mut dyn FnMut(&[u64])) {
        let mut folded = std::mem::take(&mut self.folded);
        if self.options.fold_accents && !text.is_ascii() {
            fold_into(&without_accents(text), &mut folded);
        } else {
            fold_into(text, &mut folded);
        }

        let mut pass = Pass { hasher: self, text: folded.as_bytes(), has_shingle: false, visit };
        visit_words(&folded, &mut pass);
        pass.finish();

        // Longer shingles keep the order of a number's parts by themselves.
        let visit_number = |number: &str| visit(&[xxh3_64(number.as_bytes())]);
        if self.options.words.get() == 1 {
            for_each_number(&folded, false, visit_number);
        } else {
            for_each_negative_number(&folded, visit_number);
        }

        recycle(&mut self.words);
        if folded.capacity() <= RETAINED_BYTES {
            self.folded = folded;
        }
    }
}

/// Empties a buffer, and frees what an unusually long text has left in it.
pub(super) fn recycle<T>(buffer: &mut Vec<T>) {
    buffer.clear();
    buffer.shrink_to(RETAINED_BYTES / size_of::<T>());
}

/// The pass over the words of one folded text.
struct Pass<'a> {
    hasher: &'a mut ShingleHasher,
    text: &'a [u8],
    has_shingle: bool,
    visit: &'a mut dyn FnMut(&[u64]),
}

impl WordVisitor for Pass<'_> {
    fn word(&mut self, word: &str) {
        split_unspaced(word, |part| {
            let hash = match part.as_array::<UNSPACED_BYTES>() {
                Some(character) => xxh3_64(character),
                None => hash_out_of_line(part),
            };
            self.hasher.block.push_hash(hash);
            self.flush_if_full();
        });
    }

    #[inline]
    fn ascii_word(&mut self, _: &str, range: Range<usize>) {
        self.hasher.block.push_word(range);
        self.flush_if_full();
    }
}

/// Keeps its caller small enough to be inlined.
#[inline(never)]
fn hash_out_of_line(word: &[u8]) -> u64 {
    xxh3_64(word)
}

impl Pass<'_> {
    #[inline]
    fn flush_if_full(&mut self) {
        if self.hasher.block.len == BLOCK {
            self.flush();
        }
    }

    /// Visits the shingles that end in the block.
    #[inline(never)]
    fn flush(&mut self) {
        let ShingleHasher { options, block, words, shingles, .. } = &mut *self.hasher;
        words.extend_from_slice(block.take_hashes(self.text));

        shingles.clear();
        match options.words.get() {
            USUAL_WORDS => {
                shingles.extend(words.array_windows::<USUAL_WORDS>().map(|run| xxh3_64(run.as_flattened())));
            }
            length => shingles.extend(words.windows(length).map(|run| xxh3_64(run.as_flattened()))),
        }
        words.drain(..shingles.len());

        self.has_shingle |= !shingles.is_empty();
        (self.visit)(shingles);
    }

    fn finish(mut self) {
        self.flush();
        if !self.has_shingle && !self.hasher.words.is_empty() {
            (self.visit)(&[xxh3_64(self.hasher.words.as_flattened())]);
        }
    }
}

/// Consecutive words. XXH3 branches on the length, and a mispredicted branch costs more than the hash, so words wait
/// in a queue for each of its methods.
struct WordBlock {
    hashes: [WordHash; BLOCK],
    len: usize,
    queues: [Queue; 3],
}

#[derive(Clone, Copy)]
struct Queue {
    words: [QueuedWord; BLOCK],
    len: usize,
}

#[derive(Clone, Copy, Default)]
struct QueuedWord {
    start: usize,
    end: usize,
    /// Its position in the block.
    slot: usize,
}

impl WordBlock {
    fn new() -> Self {
        let queue = Queue { words: [QueuedWord::default(); BLOCK], len: 0 };
        Self { hashes: [WordHash::default(); BLOCK], len: 0, queues: [queue; 3] }
    }

    #[inline]
    const fn push_hash(&mut self, hash: u64) {
        self.hashes[self.len] = hash.to_le_bytes();
        self.len += 1;
    }

    #[inline]
    fn push_word(&mut self, Range { start, end }: Range<usize>) {
        let length = end - start;
        let queue = &mut self.queues[usize::from(length > SHORT_WORD) + usize::from(length > MEDIUM_WORD)];
        queue.words[queue.len] = QueuedWord { start, end, slot: self.len };
        queue.len += 1;
        self.len += 1;
    }

    /// Empties the block, and returns the hashes of its words in order.
    fn take_hashes(&mut self, text: &[u8]) -> &[WordHash] {
        for queue in &mut self.queues {
            for word in &queue.words[..queue.len] {
                self.hashes[word.slot] = xxh3_64(&text[word.start..word.end]).to_le_bytes();
            }
            queue.len = 0;
        }
        &self.hashes[..std::mem::take(&mut self.len)]
    }
}
