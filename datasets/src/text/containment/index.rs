//! Finds the passages that begin and end with a word of a document.
//!
//! At each word, one lookup of the next few letters, the *anchor*, nearly always shows that no passage begins there.

use std::ops::Range;

use foldhash::HashMap;

use crate::text::words::letters::{Letters, PADDING};

const ANCHOR_BYTES: usize = PADDING;

/// Some words of an item, as a range among the letters of all items.
#[derive(Debug, Clone, Copy)]
pub(super) struct Passage {
    pub(super) item: u32,
    pub(super) start: u32,
    pub(super) end: u32,
}

impl Passage {
    pub(super) fn letters(self, all: &[u8]) -> &[u8] {
        &all[self.start as usize..self.end as usize]
    }

    pub(super) const fn fills_anchor(&self) -> bool {
        (self.end - self.start) as usize >= ANCHOR_BYTES
    }
}

#[derive(Debug, Default)]
pub(super) struct PassageIndex {
    /// Sorted by their letters.
    passages: Vec<Passage>,
    /// The bytes of an anchor that every passage has.
    mask: u128,
    /// The passages that begin with each anchor.
    anchors: HashMap<u128, Range<u32>>,
}

/// The first bytes of some padded letters.
#[inline]
fn anchor_at(letters: &[u8], start: usize) -> u128 {
    letters[start..].first_chunk().map_or(0, |&bytes| u128::from_le_bytes(bytes))
}

impl PassageIndex {
    /// `all` are the padded letters of the items.
    pub(super) fn new(mut passages: Vec<Passage>, all: &[u8]) -> Self {
        passages.sort_unstable_by_key(|passage| passage.letters(all));
        let shortest =
            passages.iter().map(|passage| passage.letters(all).len()).min().unwrap_or(ANCHOR_BYTES);
        let mask = u128::MAX >> (8 * ANCHOR_BYTES.saturating_sub(shortest));

        let mut anchors = HashMap::<u128, Range<u32>>::default();
        for (position, passage) in (0..).zip(&passages) {
            let anchor = anchor_at(all, passage.start as usize) & mask;
            anchors.entry(anchor).or_insert(position..position).end += 1;
        }
        Self { passages, mask, anchors }
    }

    /// Visits the position of the last of each set of equal passages that the document has, and their start there.
    pub(super) fn search(&self, all: &[u8], document: &Letters, mut visit: impl FnMut(usize, usize)) {
        if self.passages.is_empty() {
            return;
        }
        let padded = document.padded_bytes();
        let bounds = document.bounds();
        for (word, &start) in bounds.iter().enumerate() {
            if let Some(range) = self.anchors.get(&(anchor_at(padded, start) & self.mask)) {
                self.for_each_prefix(all, range, &document.bytes()[start..], &mut |position, len| {
                    // A word has at least one byte.
                    let ends = &bounds[word..bounds.len().min(word + len + 1)];
                    if ends.binary_search(&(start + len)).is_ok() {
                        visit(position, start);
                    }
                });
            }
        }
    }

    /// Visits the position and the length of the distinct passages of a range with which a text begins.
    #[inline(never)]
    fn for_each_prefix(
        &self,
        all: &[u8],
        range: &Range<u32>,
        mut text: &[u8],
        visit: &mut dyn FnMut(usize, usize),
    ) {
        let mut candidates = &self.passages[range.start as usize..range.end as usize];
        // The last passage that does not sort after the text begins with each one that the text begins with.
        while let Some(last) =
            candidates.partition_point(|passage| passage.letters(all) <= text).checked_sub(1)
        {
            let passage = candidates[last].letters(all);
            let shared = passage.iter().zip(text).take_while(|(a, b)| a == b).count();
            let is_prefix = shared == passage.len();
            if is_prefix {
                visit(range.start as usize + last, shared);
            }
            text = &text[..shared - usize::from(is_prefix)];
            candidates = &candidates[..last];
        }
    }

    /// The passage at a position, and the earlier ones with the same letters.
    pub(super) fn equal_passages(&self, all: &[u8], position: usize) -> impl Iterator<Item = Passage> {
        let letters = self.passages[position].letters(all);
        self.passages[..=position]
            .iter()
            .rev()
            .copied()
            .take_while(move |passage| passage.letters(all) == letters)
    }
}
