//! Tells a word that a short record has of its own from another spelling of a word that its partner has.

use std::ops::Range;

use crate::text::words::{for_each_word, is_alphanumeric, is_numeric};

/// From so many words in a cell on, one more marks a variant. In a shorter name it is often a legal form or a title.
const MIN_DESCRIPTION_WORDS: usize = 3;
/// Among shorter words, one letter makes another word: `ham` and `jam`, `XL` and `XXL`.
const MIN_RESPELT_LETTERS: usize = 4;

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

    /// Whether both rows have a word of their own in one column, or either has in a column of descriptions.
    pub(super) fn differ_from(&self, other: &Self) -> bool {
        let unshared = self.unshared_with(other);
        let others_unshared = other.unshared_with(self);
        let own = columns_of_own_words(&unshared, &others_unshared);
        let others_own = columns_of_own_words(&others_unshared, &unshared);

        let has_descriptions = |column: &usize| self.is_description(*column) && other.is_description(*column);
        own.iter().any(|column| others_own.contains(column))
            || own.iter().chain(&others_own).any(has_descriptions)
    }

    fn is_description(&self, column: usize) -> bool {
        self.words.iter().filter(|word| word.column == column).count() >= MIN_DESCRIPTION_WORDS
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

fn columns_of_own_words(words: &[(usize, &str)], others: &[(usize, &str)]) -> Vec<usize> {
    let is_own = |word: &str| !others.iter().any(|&(_, other)| are_one_word(word, other));
    words.iter().filter(|(_, word)| is_own(word)).map(|&(column, _)| column).collect()
}

/// Whether one word is a misspelling or an abbreviation of the other.
fn are_one_word(a: &str, b: &str) -> bool {
    let mut words = [a, b].map(|word| (word.chars().count(), word));
    words.sort_unstable();
    let [(short_letters, short), (long_letters, long)] = words;
    if long_letters < MIN_RESPELT_LETTERS {
        return false;
    }
    if long_letters - short_letters <= 1 {
        return strsim::osa_distance(short, long) <= 1;
    }
    // More than half of a word is often another one, as `with` is of `without`.
    2 * short_letters <= long_letters && abbreviates(short, long)
}

/// Whether `long` begins with the first letter of `short`, and has its others in order.
fn abbreviates(short: &str, long: &str) -> bool {
    let mut short = short.chars();
    let mut long = long.chars();
    short.next() == long.next() && short.all(|letter| long.any(|other| other == letter))
}
