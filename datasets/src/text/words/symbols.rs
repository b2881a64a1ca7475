//! The rules for which symbols are words, so that `a < b` differs from `a > b`, and `$100` from `€100`.

use super::character::{Properties, is_alphanumeric, is_numeric};

/// A longer run of one symbol is a drawn line, whose length says nothing. A rating has up to five stars.
const MAX_RUN: usize = 5;
/// The most letters of a grade with a minus, such as `BBB-`. A dash after a longer word is a hyphen.
const MAX_GRADE_LETTERS: usize = 3;
const YEAR_DIGITS: usize = 4;

/// Whether [`symbol_at`] can find a word that begins with this character.
#[inline]
pub(super) fn may_be_symbol(c: char) -> bool {
    matches!(c, '!' | '(' | '*' | '-' | '/') || Properties::of(c).is_symbol()
}

/// Whether a word is a minus, a fraction's slash, or the bracket of a negative amount.
pub(crate) fn is_number_punctuation(word: &str) -> bool {
    matches!(word, "-" | "/" | "(")
}

/// The word of a symbol that begins at this offset of a folded text. A run of one symbol, such as `==`, is one word.
pub(super) fn symbol_at(text: &str, at: usize) -> Option<&str> {
    let (before, rest) = text.split_at(at);
    let symbol = rest.chars().next()?;
    if before.ends_with(symbol) {
        return None;
    }

    let count = rest.chars().take(MAX_RUN).take_while(|&c| c == symbol).count();
    let (word, after) = rest.split_at(count * symbol.len_utf8());
    let is_word = match word {
        "!" => after.starts_with('='),
        "(" => is_bracketed_amount(after),
        "+" => !is_plus_sign(before, after),
        "-" => is_subtraction(before, after) || is_minus_sign(before, after),
        "*" | "**" => is_between_words(before, after) || is_spaced_between_words(before, after),
        "/" | "//" => is_fraction(before, after) || is_spaced_between_words(before, after),
        _ => Properties::of(symbol).is_symbol(),
    };
    is_word.then_some(word)
}

fn is_between_words(before: &str, after: &str) -> bool {
    before.ends_with(|c| is_alphanumeric(c) || matches!(c, ')' | ']'))
        && after.trim_prefix('-').starts_with(|c| is_alphanumeric(c) || matches!(c, '(' | '$'))
}

fn is_spaced_between_words(before: &str, after: &str) -> bool {
    without_spaces(before, after).is_some_and(|(before, after)| is_between_words(before, after))
}

/// A dash without spaces is a hyphen, as in `555-1234`, and so is one between longer words.
fn is_subtraction(before: &str, after: &str) -> bool {
    without_spaces(before, after).is_some_and(|(before, after)| is_between_operands(before, after))
}

/// A date has a second slash.
fn is_fraction(before: &str, after: &str) -> bool {
    is_between_operands(before, after)
        && !before.trim_end_matches(is_numeric).ends_with('/')
        && !after.trim_start_matches(is_numeric).starts_with('/')
}

fn without_spaces<'a>(before: &'a str, after: &'a str) -> Option<(&'a str, &'a str)> {
    before.strip_suffix(' ').zip(after.strip_prefix(' '))
}

fn is_between_operands(before: &str, after: &str) -> bool {
    is_operand(before.chars().rev(), ')') && is_operand(after.trim_prefix('-').chars(), '(')
}

/// Whether the characters beside an operator, from the nearest on, are a number, a single letter or this bracket.
fn is_operand(mut characters: impl Iterator<Item = char>, bracket: char) -> bool {
    let Some(nearest) = characters.next() else { return false };
    let is_letter = |c| Properties::of(c).is_alphabetic();
    nearest == bracket
        || is_numeric(nearest)
        || (is_letter(nearest) && !characters.next().is_some_and(is_letter))
}

/// As in `+49 30`, where it changes nothing.
fn is_plus_sign(before: &str, after: &str) -> bool {
    after.starts_with(is_numeric) && !is_operand(before.trim_suffix(' ').chars().rev(), ')')
}

/// As in `-€5`, `100-` and `A-`. A minus directly before a number is a part of that number's own term.
fn is_minus_sign(before: &str, after: &str) -> bool {
    if after.starts_with(is_alphanumeric) {
        return false;
    }
    if before.ends_with(is_numeric) {
        return !after.trim_prefix(' ').starts_with(is_numeric);
    }

    match before.chars().rev().take(MAX_GRADE_LETTERS + 1).take_while(|&c| is_alphanumeric(c)).count() {
        0 => after.strip_prefix(is_currency).is_some_and(|amount| amount.starts_with(is_numeric)),
        letters => letters <= MAX_GRADE_LETTERS,
    }
}

/// Whether the text after an opening bracket is a negative amount as accounts write it, such as `(1,200.50)`. It must
/// end its cell, unlike the area code in `(555) 1234`, and must not be a year.
fn is_bracketed_amount(after: &str) -> bool {
    let number = after.strip_prefix(is_currency).unwrap_or(after);
    let rest = number.trim_start_matches(|c| is_numeric(c) || matches!(c, '.' | ','));
    let amount = &after[..after.len() - rest.len()];
    let is_year = amount.len() == YEAR_DIGITS && amount.chars().all(is_numeric);
    number.starts_with(is_numeric) && !is_year && (rest == ")" || rest.starts_with(") | "))
}

fn is_currency(c: char) -> bool {
    Properties::of(c).is_currency()
}
