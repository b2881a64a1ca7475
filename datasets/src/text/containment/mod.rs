//! Scores the share of a test item that a document contains.
//!
//! Texts are compared by their [`Letters`]. An item is cut into overlapping passages of a few words, and its score is
//! the share of its letters that lie in passages which the document has. `passages` chooses them, and `index` finds them.
//! Letters are compared and not hashed, so no collision can change a score.

mod index;
mod passages;
#[cfg(test)]
mod tests;

use std::io;
use std::num::NonZeroUsize;
use std::ops::Range;

use foldhash::HashMap;
use tensor_kernels::{Control, Threshold};

use self::index::{Passage, PassageIndex};
use self::passages::Item;
use crate::memory::check_memory;
use crate::text::words::letters::{Letters, PADDING};

/// The default of [`ContainmentOptions::min_words`].
pub const DEFAULT_MIN_WORDS: NonZeroUsize = NonZeroUsize::new(6).unwrap();
/// The default of [`ContainmentOptions::threshold`].
pub const DEFAULT_CONTAINED_SHARE: &str = "0.5";
/// An item's words and passages, and their entries in hash tables, for each byte of its text.
const MEMORY_PER_BYTE: u64 = 24;
/// Characters before the passage that an excerpt begins with.
const CONTEXT_CHARS: usize = 40;

/// When a document contains an item.
#[derive(Debug, Clone, Copy)]
pub struct ContainmentOptions {
    /// The least share of the item's letters, above 0 and at most 1.
    pub threshold: Threshold,
    /// The fewest words in a row that can be told from ordinary text. A shorter item must equal the whole document.
    pub min_words: NonZeroUsize,
}

/// A test set, in which documents are looked up.
#[derive(Debug)]
pub struct TestItems {
    options: ContainmentOptions,
    /// Those of all distinct items, and their padding.
    letters: Vec<u8>,
    /// For each item, the letters that its score is a share of. It is 0 for an item without passages.
    counted: Vec<u32>,
    /// Those that fill an anchor, and the shorter ones.
    indexes: [PassageIndex; 2],
    /// The first item with these letters, of those that must equal a document.
    short_items: HashMap<Box<[u8]>, u32>,
    short_count: usize,
    empty_count: usize,
}

/// One thread's buffers.
#[derive(Debug, Default)]
pub(crate) struct Search {
    letters: Letters,
    /// The index and the position there of each passage that was found, and its start in the document.
    hits: Vec<(usize, usize, usize)>,
    /// The item of each passage, its letters among those of all items, and its start in the document.
    found: Vec<(u32, u32, u32, usize)>,
}

impl Search {
    /// The bytes of the last document's letters.
    pub(crate) fn document_letters(&self) -> usize {
        self.letters.bytes().len()
    }
}

impl TestItems {
    /// Indexes the items. A cancelled `control` gives [`io::ErrorKind::Interrupted`].
    pub fn new<T: AsRef<str>>(
        texts: &[T],
        options: ContainmentOptions,
        control: &Control,
    ) -> io::Result<Self> {
        let bytes: usize = texts.iter().map(|text| text.as_ref().len() + 1).sum();
        check_memory(MEMORY_PER_BYTE * bytes as u64)?;
        let mut all = Self {
            options,
            letters: Vec::new(),
            counted: vec![0; texts.len()],
            indexes: Default::default(),
            short_items: HashMap::default(),
            short_count: 0,
            empty_count: 0,
        };

        let items = all.read(texts)?;
        let passages = passages::of_items(&items, &all.letters, options.min_words.get(), &mut all.counted);
        if control.is_cancelled() {
            return Err(io::ErrorKind::Interrupted.into());
        }
        all.letters.extend([0; PADDING]);
        let (long, short) = passages.into_iter().partition(Passage::fills_anchor);
        all.indexes = [long, short].map(|passages| PassageIndex::new(passages, &all.letters));
        Ok(all)
    }

    /// Notes the letters and the short items, and returns the other distinct ones.
    fn read<T: AsRef<str>>(&mut self, texts: &[T]) -> io::Result<Vec<Item>> {
        let mut letters = Letters::default();
        let mut seen = foldhash::HashSet::<Box<[u8]>>::default();
        let mut items = Vec::new();
        for (number, text) in (0..).zip(texts) {
            letters.read(text.as_ref());
            if u32::try_from((self.letters.len() + letters.bytes().len()).max(texts.len())).is_err() {
                return Err(io::Error::other("the test items have over 4 GiB of text; give fewer at a time"));
            }

            let item = Item::new(number, &letters, self.letters.len());
            if letters.bytes().is_empty() {
                self.empty_count += 1;
            } else if item.is_shorter_than(self.options.min_words.get()) {
                self.short_items.entry(letters.bytes().into()).or_insert(number);
                self.short_count += 1;
            } else if seen.insert(letters.bytes().into()) {
                self.letters.extend_from_slice(letters.bytes());
                items.push(item);
            }
        }
        Ok(items)
    }

    /// The number of items.
    #[must_use]
    pub const fn count(&self) -> usize {
        self.counted.len()
    }

    /// The least share of an item that a contaminated document has.
    #[must_use]
    pub const fn threshold(&self) -> Threshold {
        self.options.threshold
    }

    /// Whether no item has a letter, so that none can be found.
    #[must_use]
    pub const fn are_all_empty(&self) -> bool {
        self.empty_count == self.count()
    }

    /// Says which items cannot be found inside a document.
    #[must_use]
    pub fn warnings(&self) -> Vec<String> {
        let words = self.options.min_words;
        let kinds = [
            (
                self.short_count,
                format!("items of fewer than {words} words are found only as a whole document"),
            ),
            (self.empty_count, "items without letters or digits match nothing".to_owned()),
        ];
        let present = kinds.into_iter().filter(|&(count, _)| count > 0);
        present.map(|(count, what)| format!("{what} ({count} of {})", self.count())).collect()
    }

    /// The item of which a document has the largest share, and that share, if it reaches the threshold. A tie goes to
    /// the first item.
    pub(crate) fn find(&self, document: &str, search: &mut Search) -> Option<(u32, f64)> {
        self.find_passages(document, search);
        let mut best = self.short_items.get(search.letters.bytes()).map(|&item| (item, 1.0));
        for passages in search.found.chunk_by(|a, b| a.0 == b.0) {
            let item = passages[0].0;
            let covered = covered_letters(passages.iter().map(|&(_, start, end, _)| start..end));
            let share = f64::from(covered) / f64::from(self.counted[item as usize]);
            if best.is_none_or(|(other, most)| share > most || (share == most && item < other)) {
                best = Some((item, share));
            }
        }
        best.filter(|&(_, share)| share >= self.options.threshold.to_f64())
    }

    /// Fills `found`, in ascending order.
    fn find_passages(&self, document: &str, search: &mut Search) {
        let Search { letters, hits, found } = search;
        letters.read(document);
        hits.clear();
        for (number, index) in self.indexes.iter().enumerate() {
            index.search(&self.letters, letters, |position, start| hits.push((number, position, start)));
        }
        hits.sort_unstable();
        hits.dedup_by_key(|&mut (number, position, _)| (number, position));

        found.clear();
        for &(number, position, place) in &*hits {
            let equal = self.indexes[number].equal_passages(&self.letters, position);
            found.extend(equal.map(|passage| (passage.item, passage.start, passage.end, place)));
        }
        found.sort_unstable();
    }

    /// A document from shortly before its first passage of an item on.
    #[must_use]
    pub fn excerpt(&self, document: &str, item: usize) -> String {
        let mut search = Search::default();
        self.find_passages(document, &mut search);
        let places = search.found.iter().filter(|found| found.0 as usize == item).map(|found| found.3);
        let mut letters_before = places.min().unwrap_or(0);

        let is_reached = |c: char| {
            search.letters.read(c.encode_utf8(&mut [0; 4]));
            let left = letters_before.checked_sub(search.letters.bytes().len());
            letters_before = left.unwrap_or(0);
            left.is_none()
        };
        let passage = document.chars().position(is_reached).unwrap_or(0);
        match document.char_indices().nth(passage.saturating_sub(CONTEXT_CHARS)) {
            Some((start @ 1.., _)) => format!("…{}", &document[start..]),
            _ => document.to_owned(),
        }
    }
}

/// The size of the union of ranges whose starts ascend.
fn covered_letters(ranges: impl Iterator<Item = Range<u32>>) -> u32 {
    let mut covered = 0;
    let mut end = 0;
    for range in ranges {
        covered += range.end.saturating_sub(range.start.max(end));
        end = end.max(range.end);
    }
    covered
}
