//! Splits a text into words, so that spellings which look or read the same give the same words.

use caseless::Caseless;
use serde_json::value::RawValue;
use unicode_normalization::UnicodeNormalization;
use unicode_normalization::char::is_combining_mark;

/// Calls `visit` with each word: case-folded and in Unicode's form NFKC.
///
/// A word is a run of letters and digits with their combining marks, and any `+` or `#` after a final letter, as in
/// `C++`. Single letters with dots between them are one word.
pub(crate) fn for_each_word(text: &str, mut visit: impl FnMut(&str)) {
    let text = if text.is_ascii() { text.to_ascii_lowercase() } else { fold(text) };
    let (mut rest, mut initials) = (&*text, String::new());
    while let Some(start) = rest.find(char::is_alphanumeric) {
        let word;
        (word, rest) = split_word(&rest[start..]);
        if is_letter(word) && has_next_initial(rest) {
            initials.push_str(word);
        } else if initials.is_empty() {
            visit(word);
        } else {
            initials.push_str(word);
            visit(&initials);
            initials.clear();
        }
    }
}

/// Calls `visit` with each item of a list: JSON, Python's `['a', 'b']`, or items with `,`, `;` or `|` between them.
pub(crate) fn for_each_item(text: &str, mut visit: impl FnMut(&str)) {
    if let Ok(items) = serde_json::from_str::<Vec<&RawValue>>(text) {
        for item in items.into_iter().map(RawValue::get).filter(|&item| item != "null") {
            visit(serde_json::from_str::<String>(item).as_deref().unwrap_or(item));
        }
        return;
    }
    let listed = text.trim().strip_prefix(['[', '{']).and_then(|rest| rest.strip_suffix([']', '}']));
    // NumPy prints no commas.
    let is_quoted = listed.is_some_and(|items| items.starts_with(['\'', '"']));
    let is_spaced = listed.is_some_and(|items| is_quoted || !items.contains(','));
    let mut quote = None;
    let is_separator = |c: char| {
        if is_quoted && matches!(c, '\'' | '"') && quote.is_none_or(|open| open == c) {
            quote = quote.xor(Some(c));
        }
        quote.is_none() && (matches!(c, ',' | ';' | '|') || (is_spaced && c.is_whitespace()))
    };
    let items = listed.unwrap_or(text).split(is_separator).map(|item| item.trim().trim_matches(['\'', '"']));
    items.filter(|item| !item.is_empty()).for_each(visit);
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

fn fold(text: &str) -> String {
    // The soft hyphen, joiners and variation selectors change only how a word is drawn.
    let is_drawn =
        |c: &char| !matches!(c, '\u{ad}' | '\u{200c}' | '\u{200d}' | '\u{2060}' | '\u{fe00}'..='\u{fe0f}');
    // NFKC spells out symbols, which would attach the "TM" of ™ to a word. Full-width ASCII is left to it.
    let is_kept = |c: char| c.is_ascii() || continues_word(c) || ('！'..='～').contains(&c);
    let kept = text.chars().filter(is_drawn).map(|c| if is_kept(c) { c } else { ' ' });
    // The Turkish İ folds to an i with a second dot.
    kept.nfkd().default_case_fold().nfkc().collect::<String>().replace("i\u{307}", "i")
}

fn is_mark(c: char) -> bool {
    !c.is_ascii() && is_combining_mark(c)
}

fn continues_word(c: char) -> bool {
    c.is_alphanumeric() || is_mark(c)
}

/// The word at the start of `text`, and the rest.
fn split_word(text: &str) -> (&str, &str) {
    let (word, rest) = text.split_at(text.find(|c| !continues_word(c)).unwrap_or(text.len()));
    let rest = if word.ends_with(char::is_alphabetic) { rest.trim_start_matches(['+', '#']) } else { rest };
    text.split_at(text.len() - rest.len())
}

fn is_letter(word: &str) -> bool {
    let mut characters = word.chars();
    characters.next().is_some_and(char::is_alphabetic) && characters.all(is_mark)
}

/// Whether a dot and a single letter follow. After a space that letter needs a dot of its own: `J. R. R.`
fn has_next_initial(rest: &str) -> bool {
    let Some(rest) = rest.strip_prefix('.') else { return false };
    let (word, after) = split_word(rest.strip_prefix(' ').unwrap_or(rest));
    is_letter(word) && (!rest.starts_with(' ') || after.starts_with('.'))
}

#[cfg(test)]
mod tests {
    use super::{for_each_item, for_each_word, without_accents};

    fn words(text: &str) -> String {
        let mut found = Vec::new();
        for_each_word(text, |word| found.push(word.to_owned()));
        found.join("|")
    }

    #[test]
    fn forms_that_read_the_same_give_the_same_words() {
        for (texts, expected) in [
            (&["Müller", "MU\u{308}LLER", "Mül\u{ad}ler™"][..], "müller"),
            (&["Straße", "STRASSE"], "strasse"),
            (&["ΟΔΟΣ", "οδος"], "οδοσ"),
            (&["İZMİR", "izmir", "I\u{307}zmir"], "izmir"),
            (&["Ｃ＋＋ ﬁle", "c++, file"], "c++|file"),
            (&["ｶﾞｽ", "ガス", "カ\u{3099}ス"], "ガス"),
            (&["Q.R.Z. Ltd.", "Q.R.Z Ltd", "Q. R. Z. Ltd", "QRZ ltd"], "qrz|ltd"),
            (&["Coca-Cola", "Coca Cola", "Coca.Cola"], "coca|cola"),
        ] {
            texts.iter().for_each(|text| assert_eq!(words(text), expected, "{text}"));
        }
    }

    #[test]
    fn accents_fold_but_vowel_signs_stay() {
        assert_eq!(words(&without_accents("Łódź Bjørn Café ข้าว")), "lodz|bjorn|cafe|ข้าว");
    }

    #[test]
    fn lists_give_their_items_however_they_are_written() {
        for text in [r#"["a b", "c,d", 7, null]"#, "['a b', 'c,d', 7]", "['a b' 'c,d' '7']"] {
            let mut items = Vec::new();
            for_each_item(text, |item| items.push(item.to_owned()));
            assert_eq!(items, ["a b", "c,d", "7"], "{text}");
        }
    }

    #[test]
    fn marks_and_signs_belong_to_their_word() {
        for (text, expected) in [
            ("ข้าว ข่าว", "ข้าว|ข่าว"),
            ("कर्म", "कर्म"),
            ("C# C++11 #1 2+2", "c#|c++|11|1|2|2"),
            ("S.A. de C.V. 1.2 a.bc", "sa|de|cv|1|2|a|bc"),
            ("Plan B. A new start", "plan|b|a|new|start"),
        ] {
            assert_eq!(words(text), expected);
        }
    }
}
