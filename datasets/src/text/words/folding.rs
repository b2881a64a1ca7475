//! Gives spellings that look or read the same one form.

use unicode_normalization::UnicodeNormalization;

use super::ascii::ascii_prefix_len;
use super::character::{Properties, normalised};

const DOT_ABOVE: char = '\u{307}';

/// The text case-folded and in Unicode's form NFKC.
pub(crate) fn fold(text: &str) -> String {
    let mut folded = String::new();
    fold_into(text, &mut folded);
    folded
}

/// Replaces the contents of `folded` with the [folded](fold) text.
///
/// Normalising is slow, so it gets only the segments that may need it. A segment runs from one
/// [boundary](Properties::is_boundary) to the next, and nearly always is one character.
pub(crate) fn fold_into(mut text: &str, folded: &mut String) {
    folded.clear();
    folded.reserve(text.len());
    while let Some(start) = first_changing_segment(text) {
        let (unchanged, rest) = text.split_at(start);
        let next = rest.char_indices().skip(1).find(|&(_, c)| Properties::of(c).is_boundary());
        let segment;
        (segment, text) = rest.split_at(next.map_or(rest.len(), |(at, _)| at));

        folded.push_str(unchanged);
        push_segment(segment, folded);
    }
    folded.push_str(text);
    folded.make_ascii_lowercase();
}

/// The start of the first segment of which more may change than the case of ASCII letters.
fn first_changing_segment(text: &str) -> Option<usize> {
    let mut characters = text[ascii_prefix_len(text.as_bytes())..].chars();
    loop {
        let c = characters.next()?;
        let rest = characters.as_str();
        if c.is_ascii() {
            characters = rest[ascii_prefix_len(rest.as_bytes())..].chars();
            continue;
        }

        let properties = Properties::of(c);
        if !properties.is_boundary_folding_to(c) {
            let at = text.len() - rest.len() - c.len_utf8();
            return Some(if properties.is_boundary() {
                at
            } else {
                text.floor_char_boundary(at.saturating_sub(1))
            });
        }
    }
}

fn push_segment(segment: &str, folded: &mut String) {
    let mut properties = segment.chars().map(Properties::of);
    match [properties.next(), properties.next(), properties.next()] {
        [Some(only), None, _] if let Some(c) = only.folded() => folded.push(c),
        // One mark, such as a tone of Thai or a virama, has no other to change places with.
        [Some(base), Some(mark), None] if base.is_boundary() && base.is_inert() && mark.is_inert() => {
            folded.push_str(segment);
        }
        _ => push_normalised(segment, folded),
    }
}

#[inline(never)]
fn push_normalised(segment: &str, folded: &mut String) {
    let mut follows_i = false;
    for c in normalised(segment.chars()) {
        // The Turkish İ folds to an i with a second dot.
        if !(follows_i && c == DOT_ABOVE) {
            folded.push(c);
        }
        follows_i = c == 'i';
    }
}

/// Drops the accents of Latin, Greek and Cyrillic letters. The marks of other scripts are vowels and tones, and stay.
pub(crate) fn without_accents(text: &str) -> String {
    let mut plain = String::with_capacity(text.len());
    for c in text.nfd().filter(|c| !('\u{300}'..='\u{36f}').contains(c)) {
        // These have no decomposition.
        match c {
            'ø' | 'Ø' => plain.push('o'),
            'ł' | 'Ł' => plain.push('l'),
            'đ' | 'Đ' | 'ð' | 'Ð' => plain.push('d'),
            'ħ' | 'Ħ' => plain.push('h'),
            'ı' => plain.push('i'),
            'æ' | 'Æ' => plain.push_str("ae"),
            'œ' | 'Œ' => plain.push_str("oe"),
            'þ' | 'Þ' => plain.push_str("th"),
            other => plain.push(other),
        }
    }
    plain
}
