//! The characters that change the meaning of a text but are no part of its words: comparisons, currencies and signs.

use std::borrow::Cow;

use unicode_normalization::UnicodeNormalization;

/// The most letters of a grade with a minus, such as `BBB-`. A dash after a longer word is a hyphen.
const MAX_GRADE_LETTERS: usize = 3;

/// The symbols of a row's cells in their order, each in one spelling.
pub(super) fn symbols(cells: &[&str]) -> String {
    let mut found = String::new();
    for &cell in cells {
        // Folding, as for words, would drop the symbols beyond ASCII.
        let text: Cow<'_, str> = if cell.is_ascii() { cell.into() } else { cell.nfkc().collect() };
        for (at, c) in text.char_indices().filter(|(_, c)| !c.is_alphanumeric()) {
            let before = &text[..at];
            let after = &text[at + c.len_utf8()..];
            match c {
                '≤' | '≦' | '⩽' => found.push_str("<="),
                '≥' | '≧' | '⩾' => found.push_str(">="),
                '≠' => found.push_str("!="),
                '<' | '>' | '=' | '≈' | '±' | '%' | '‰' => found.push(c),
                '!' if after.starts_with('=') => found.push(c),
                // As in `18+`. Before a number it changes nothing, and after a letter it belongs to the word.
                '+' if before.ends_with(char::is_numeric) => found.push(c),
                '(' if is_bracketed_amount(after) => found.push('-'),
                _ if is_currency(c) => found.push(c),
                _ if is_dash(c) && is_minus(before, after) => found.push('-'),
                _ => {}
            }
        }
    }
    found
}

/// Whether a dash between these texts is a sign, as in `–40`, `-€5`, `100-` and `A-`, and not a hyphen.
fn is_minus(before: &str, after: &str) -> bool {
    let word = &before[before.trim_end_matches(char::is_alphanumeric).len()..];
    if word.is_empty() {
        // The dash in `(555)-1234` only separates.
        let amount = after.trim_start_matches(|c| c == '.' || is_currency(c));
        return amount.starts_with(char::is_numeric) && !before.ends_with([')', '.']);
    }

    if after.starts_with(char::is_alphanumeric) {
        return false;
    }
    if word.ends_with(char::is_numeric) {
        return !after.trim_start().starts_with(char::is_numeric);
    }
    word.chars().count() <= MAX_GRADE_LETTERS
}

/// Whether the text after an opening bracket is a negative amount as accounts write it, such as `(1,200.50)`. It must
/// end the cell, unlike the area code in `(555) 1234`.
fn is_bracketed_amount(after: &str) -> bool {
    let Some(amount) = after.trim_end().strip_suffix(')') else { return false };
    amount.contains(char::is_numeric)
        && amount.chars().all(|c| c.is_numeric() || matches!(c, '.' | ',') || is_currency(c))
}

const fn is_dash(c: char) -> bool {
    matches!(c, '-' | '\u{2010}'..='\u{2015}' | '\u{2212}')
}

const fn is_currency(c: char) -> bool {
    matches!(
        c,
        '$' | '¢' | '£' | '¤' | '¥'
        | '\u{58f}' | '\u{60b}' | '\u{9f3}' | '\u{e3f}' | '\u{17db}' // dram, afghani, taka, baht and riel
        | '\u{20a0}'..='\u{20cf}' // the block Currency Symbols, with € and ₹
    )
}
