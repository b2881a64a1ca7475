//! Numbers terms in the order of their first occurrence.

use foldhash::HashMap;

use crate::workers::Workers;

/// Terms that one task spells out.
const TASK_TERMS: usize = 1 << 13;
/// In the table of ASCII trigrams, one that has not occurred.
const ABSENT: u32 = u32::MAX;

/// Three characters of 21 bits each, which are found faster than a string.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Trigram(u64);

impl Trigram {
    /// Six bits for each character.
    const ASCII_SLOTS: usize = 1 << 18;

    #[inline]
    pub(super) fn for_each(word: &str, mut visit: impl FnMut(Self)) {
        let mut characters = word.chars();
        let Some(first) = characters.next() else { return };
        let mut last = Self(u64::from(' ')).followed_by(first);
        for c in characters {
            last = last.followed_by(c);
            visit(last);
        }
        visit(last.followed_by(' '));
    }

    const fn followed_by(self, c: char) -> Self {
        Self((self.0 << 21 | c as u64) & (u64::MAX >> 1))
    }

    #[inline]
    const fn ascii_slot(self) -> Option<usize> {
        const ASCII_BITS: u64 = 0x7f << 42 | 0x7f << 21 | 0x7f;

        if self.0 & !ASCII_BITS != 0 {
            return None;
        }
        Some(
            ascii_code((self.0 >> 42) as u8) << 12
                | ascii_code((self.0 >> 21) as u8) << 6
                | ascii_code(self.0 as u8),
        )
    }

    fn text(self) -> Box<str> {
        let mut bytes = [0; 12];
        let mut length = 0;
        for shift in [42, 21, 0] {
            let c = char::from_u32((self.0 >> shift) as u32 & 0x1f_ffff).unwrap_or_default();
            length += c.encode_utf8(&mut bytes[length..]).len();
        }
        String::from_utf8_lossy(&bytes[..length]).into()
    }
}

/// Six bits that tell the ASCII characters of folded words apart. All have bit 5 set but `^`, which takes the code
/// of `~`.
const fn ascii_code(byte: u8) -> usize {
    (byte & 0x1f | byte >> 1 & 0x20) as usize
}

/// What a column counts.
#[derive(Clone)]
pub(super) enum Term {
    Trigram(Trigram),
    /// A word, an item or a number.
    Text(Box<str>),
}

/// The column of each term.
#[derive(Debug, Clone, Default)]
pub(super) struct Vocabulary {
    texts: HashMap<Box<str>, u32>,
    trigrams: HashMap<Trigram, u32>,
    /// The columns of the ASCII trigrams again, close together so that they stay in cache. It may be empty.
    ascii: Vec<u32>,
}

impl Vocabulary {
    /// For so many trigrams that it pays to fill a table of 1 MiB.
    pub(super) fn with_ascii_table() -> Self {
        Self { ascii: vec![ABSENT; Trigram::ASCII_SLOTS], ..Self::default() }
    }

    pub(super) fn len(&self) -> usize {
        self.texts.len() + self.trigrams.len()
    }

    /// `SparseBatch::new` refuses the column at which this saturates.
    pub(super) fn next_column(&self) -> u32 {
        u32::try_from(self.len()).unwrap_or(u32::MAX)
    }

    /// The most bytes that the tables allocate for `count` more terms.
    pub(super) fn bytes_to_add(&self, count: usize) -> u64 {
        /// A table that has just doubled has up to 16/7 slots of 25 bytes for a term, and its predecessor half as many.
        const BYTES_PER_TERM: usize = 88;

        let moved = |len: usize, capacity| if len + count > capacity { len } else { 0 };
        let texts = moved(self.texts.len(), self.texts.capacity());
        let trigrams = moved(self.trigrams.len(), self.trigrams.capacity());
        (BYTES_PER_TERM * (texts + trigrams + count)) as u64
    }

    #[inline]
    pub(super) fn find_text(&self, text: &str) -> Option<u32> {
        self.texts.get(text).copied()
    }

    #[inline]
    pub(super) fn find_trigram(&self, trigram: Trigram) -> Option<u32> {
        match trigram.ascii_slot().and_then(|slot| self.ascii.get(slot)) {
            Some(&column) => (column != ABSENT).then_some(column),
            None => self.trigrams.get(&trigram).copied(),
        }
    }

    /// Appends the columns of a word's trigrams, if the ASCII table has them all, and says whether it did.
    #[inline]
    pub(super) fn find_ascii_trigrams(&self, word: &str, columns: &mut Vec<u32>) -> bool {
        let Some(table) = self.ascii.first_chunk::<{ Trigram::ASCII_SLOTS }>() else { return false };
        let Some((&first, rest)) = word.as_bytes().split_first() else { return false };
        if !first.is_ascii() {
            return false;
        }

        let start = columns.len();
        // The code of a space is 0.
        let mut slot = ascii_code(first);
        let mut is_complete = true;
        let mut next = |byte: u8| {
            slot = (slot << 6 | ascii_code(byte)) % Trigram::ASCII_SLOTS;
            is_complete &= byte.is_ascii() & (table[slot] != ABSENT);
            table[slot]
        };
        columns.extend(rest.iter().map(|&byte| next(byte)));
        columns.push(next(b' '));

        if !is_complete {
            columns.truncate(start);
        }
        is_complete
    }

    /// The column of a term, which is the next one if the term is new.
    pub(super) fn insert(&mut self, term: Term) -> u32 {
        let next = self.next_column();
        match term {
            Term::Text(text) => *self.texts.entry(text).or_insert(next),
            Term::Trigram(trigram) => {
                let column = *self.trigrams.entry(trigram).or_insert(next);
                if let Some(entry) = trigram.ascii_slot().and_then(|slot| self.ascii.get_mut(slot)) {
                    *entry = column;
                }
                column
            }
        }
    }

    /// The term of each column.
    pub(super) fn into_terms(self) -> Vec<Term> {
        let mut terms = vec![Term::Trigram(Trigram(0)); self.len()];
        for (text, column) in self.texts {
            terms[column as usize] = Term::Text(text);
        }
        for (trigram, column) in self.trigrams {
            terms[column as usize] = Term::Trigram(trigram);
        }
        terms
    }

    /// The term of each column, spelled out.
    pub(super) fn into_texts(self, workers: &Workers) -> Vec<Box<str>> {
        let mut terms = self.into_terms();
        let mut texts = vec![Box::default(); terms.len()];
        workers.map(terms.chunks_mut(TASK_TERMS).zip(texts.chunks_mut(TASK_TERMS)), |(terms, texts)| {
            for (term, text) in terms.iter_mut().zip(texts) {
                *text = match term {
                    Term::Trigram(trigram) => trigram.text(),
                    Term::Text(own) => std::mem::take(own),
                };
            }
        });
        texts
    }
}
