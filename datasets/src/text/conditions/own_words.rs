//! Tells a word that a short record has of its own from another spelling of a word that its partner has.

use std::ops::Range;

use crate::text::words::{for_each_word, is_alphanumeric, is_numeric};

/// Words that a name may have or lack.
const OPTIONAL_WORDS: [&str; 20] = [
    "ag",
    "and",
    "bv",
    "co",
    "company",
    "corp",
    "corporation",
    "gmbh",
    "inc",
    "incorporated",
    "limited",
    "llc",
    "llp",
    "ltd",
    "mr",
    "mrs",
    "nv",
    "plc",
    "pty",
    "the",
];
/// Among shorter words, one letter makes another word: `ham` and `jam`, `XL` and `XXL`.
const MIN_RESPELT_LETTERS: usize = 4;
/// A longer word is rather a part of a compound, as `Pango` is of `PangoCairo`.
const MAX_ABBREVIATION_LETTERS: usize = 4;

/// The words of a row, without their digits.
#[derive(Default)]
pub(super) struct Words {
    /// Nothing separates the words, so two neighbours can be read as one.
    letters: String,
    words: Vec<Word>,
}

struct Word {
    column: usize,
    bytes: Range<usize>,
}

impl Words {
    pub(super) fn add_cell(&mut self, column: usize, folded: &str) {
        for_each_word(folded, |word| {
            for part in word.split(is_numeric).filter(|part| part.contains(is_alphanumeric)) {
                self.push(column, part);
            }
        });
    }

    fn push(&mut self, column: usize, text: &str) {
        let start = self.letters.len();
        self.letters.push_str(text);
        self.words.push(Word { column, bytes: start..self.letters.len() });
    }

    pub(super) fn in_columns(&self, is_chosen: impl Fn(usize) -> bool) -> Self {
        let mut chosen = Self::default();
        for word in self.words.iter().filter(|word| is_chosen(word.column)) {
            chosen.push(word.column, self.text_of(word));
        }
        chosen
    }

    /// Whether either row has a word of its own in a column that the other has filled.
    pub(super) fn differ_from(&self, other: &Self) -> bool {
        let unshared = self.unshared_with(other);
        let others_unshared = other.unshared_with(self);
        let own = own_words(&unshared, &others_unshared);
        let others_own = own_words(&others_unshared, &unshared);

        let is_replaced = |&(column, _): &(usize, &str)| others_own.iter().any(|other| other.0 == column);
        let is_added = |&(column, word): &(usize, &str)| {
            !OPTIONAL_WORDS.contains(&word) && self.fills(column) && other.fills(column)
        };
        own.iter().any(is_replaced) || own.iter().chain(&others_own).any(is_added)
    }

    fn fills(&self, column: usize) -> bool {
        self.words.iter().any(|word| word.column == column)
    }

    /// The words that the other row has in no cell, however it splits them, each with its column.
    fn unshared_with(&self, other: &Self) -> Vec<(usize, &str)> {
        let is_shared = |at: usize| {
            let with_neighbours = &self.words[at.saturating_sub(1)..self.words.len().min(at + 2)];
            other.has(self.text_of(&self.words[at]))
                || self.compounds(with_neighbours).any(|compound| other.has(compound))
        };
        let unshared = self.words.iter().enumerate().filter(|&(at, _)| !is_shared(at));
        unshared.map(|(_, word)| (word.column, self.text_of(word))).collect()
    }

    fn has(&self, text: &str) -> bool {
        self.words.iter().any(|word| self.text_of(word) == text)
            || self.compounds(&self.words).any(|compound| compound == text)
    }

    fn text_of(&self, word: &Word) -> &str {
        &self.letters[word.bytes.clone()]
    }

    fn compounds(&self, words: &[Word]) -> impl Iterator<Item = &str> {
        words.array_windows().map(|[first, second]| &self.letters[first.bytes.start..second.bytes.end])
    }
}

fn own_words<'a>(words: &[(usize, &'a str)], others: &[(usize, &str)]) -> Vec<(usize, &'a str)> {
    let is_own = |&(_, word): &(usize, &str)| !others.iter().any(|&(_, other)| are_one_word(word, other));
    words.iter().copied().filter(is_own).collect()
}

/// Whether one word is a misspelling or an abbreviation of the other.
fn are_one_word(a: &str, b: &str) -> bool {
    let mut words = [a, b].map(|word| (word.chars().count(), word));
    words.sort_unstable();
    let [(short_letters, short), (long_letters, long)] = words;
    // Typos seldom change the first letter, whereas `mild` and `wild` differ there.
    if long_letters < MIN_RESPELT_LETTERS || short.chars().next() != long.chars().next() {
        return false;
    }
    if is_roman_numeral(short) && is_roman_numeral(long) {
        return false;
    }
    if long_letters - short_letters <= 1 {
        return strsim::osa_distance(short, long) <= 1;
    }
    // More than half of a word is often another one, as `with` is of `without`.
    short_letters <= MAX_ABBREVIATION_LETTERS && 2 * short_letters <= long_letters && abbreviates(short, long)
}

/// Up to 89, which covers volumes and sequels, and spells hardly any word.
fn is_roman_numeral(word: &str) -> bool {
    word.chars().all(|letter| matches!(letter, 'i' | 'v' | 'x' | 'l'))
}

/// Whether `long` has the letters of `short` in order. One that skips letters and ends in a vowel is a word itself, as
/// `core` is beside `concurrent`.
fn abbreviates(short: &str, long: &str) -> bool {
    if short.len() == MAX_ABBREVIATION_LETTERS && short.ends_with(['a', 'e', 'i', 'o', 'u']) {
        return long.starts_with(short);
    }
    let mut long = long.chars();
    short.chars().all(|letter| long.any(|other| other == letter))
}
