//! The rules for where a word begins and ends.

use std::ops::Range;

use super::ascii::scan_plain_words;
use super::character::{Properties, is_alphanumeric};
use super::symbols::{may_be_symbol, symbol_at};

/// Bit masks pay only if at least this many bytes of ASCII follow.
const MIN_ASCII: usize = 4;

/// Takes the words of a text, in order.
pub(crate) trait WordVisitor {
    fn word(&mut self, word: &str);

    /// Takes the place of [`word`](Self::word) for most words that are an ASCII part of the text.
    #[inline]
    fn ascii_word(&mut self, text: &str, range: Range<usize>) {
        self.word(&text[range]);
    }
}

impl<F: FnMut(&str)> WordVisitor for F {
    #[inline]
    fn word(&mut self, word: &str) {
        self(word);
    }
}

/// Calls `visit` with each word of a [folded](super::fold) text.
///
/// A word is a run of letters and digits with their combining marks, and any `+` or `#` after a final letter, as in
/// `C++`. Single letters with dots between them are one word. A [symbol](symbol_at) is a word too.
pub(crate) fn for_each_word(text: &str, mut visit: impl FnMut(&str)) {
    visit_words(text, &mut visit);
}

/// As [`for_each_word`], for a visitor that has a faster way with ASCII.
pub(crate) fn visit_words(text: &str, visitor: &mut impl WordVisitor) {
    let mut rest = text;
    let mut initials = String::new();
    loop {
        if rest.as_bytes().first_chunk::<MIN_ASCII>().is_some_and(|next| next.is_ascii()) {
            rest = &text[scan_plain_words(text, text.len() - rest.len(), visitor)..];
        }

        rest = rest.trim_start_matches(|c| !is_alphanumeric(c) && !may_be_symbol(c));
        let Some(first) = rest.chars().next() else { return };
        if !is_alphanumeric(first) {
            if let Some(word) = symbol_at(text, text.len() - rest.len()) {
                visitor.word(word);
            }
            rest = &rest[first.len_utf8()..];
            continue;
        }

        let mut word;
        (word, rest) = split_word(rest);
        if rest.starts_with('.') && is_letter(word) {
            word.clone_into(&mut initials);
            while let Some((initial, after)) = split_initial(rest) {
                initials.push_str(initial);
                rest = after;
            }
            word = &initials;
        }
        visitor.word(word);
    }
}

/// Calls `visit` with the parts of a word: each character of a script without spaces with its marks, and what lies
/// between.
#[inline]
pub(crate) fn split_unspaced(word: &str, mut visit: impl FnMut(&[u8])) {
    let mut start = 0;
    let mut after_unspaced = false;
    for (at, c) in word.char_indices() {
        let properties = Properties::of(c);
        if (properties.is_unspaced() || after_unspaced) && !properties.is_mark() {
            if at > start {
                visit(&word.as_bytes()[start..at]);
            }
            start = at;
            after_unspaced = properties.is_unspaced();
        }
    }
    visit(&word.as_bytes()[start..]);
}

/// The word at the start of `text`, and the rest.
fn split_word(text: &str) -> (&str, &str) {
    const SIGNS: [char; 2] = ['+', '#'];

    let end = text.find(|c| !Properties::of(c).continues_word()).unwrap_or(text.len());
    let (word, rest) = text.split_at(end);
    if rest.starts_with(SIGNS) && word.ends_with(|c| Properties::of(c).is_alphabetic()) {
        return text.split_at(text.len() - rest.trim_start_matches(SIGNS).len());
    }
    (word, rest)
}

fn is_letter(word: &str) -> bool {
    let mut properties = word.chars().map(Properties::of);
    properties.next().is_some_and(Properties::is_alphabetic) && properties.all(Properties::is_mark)
}

/// The single letter after a leading dot, and the rest. After a space that letter needs a dot of its own: `J. R. R.`
fn split_initial(text: &str) -> Option<(&str, &str)> {
    let text = text.strip_prefix('.')?;
    let (word, rest) = split_word(text.trim_prefix(' '));
    let is_initial = is_letter(word) && (!text.starts_with(' ') || rest.starts_with('.'));
    is_initial.then_some((word, rest))
}
