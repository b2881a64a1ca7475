//! Splits a text into words, so that spellings which look or read the same give the same words.

use caseless::Caseless;
use serde_json::value::RawValue;
use unicode_normalization::UnicodeNormalization;
use unicode_normalization::char::is_combining_mark;

/// Calls `visit` with each word of a [folded](fold) text.
///
/// A word is a run of letters and digits with their combining marks, and any `+` or `#` after a final letter, as in
/// `C++`. Single letters with dots between them are one word.
pub(crate) fn for_each_word(text: &str, mut visit: impl FnMut(&str)) {
    let (mut rest, mut initials) = (text, String::new());
    while let Some(start) = rest.find(char::is_alphanumeric) {
        let word;
        (word, rest) = split_word(&rest[start..]);
        if rest.starts_with('.') && is_letter(word) && has_next_initial(rest) {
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

/// Calls `visit` with the parts of a word: each character of a script without spaces with its marks, and what lies
/// between.
pub(crate) fn split_unspaced(word: &str, mut visit: impl FnMut(&str)) {
    if word.is_ascii() {
        return visit(word);
    }
    let (mut start, mut after_unspaced) = (0, false);
    for (at, c) in word.char_indices() {
        let unspaced = is_unspaced(c);
        if (unspaced || after_unspaced) && !is_mark(c) {
            if at > start {
                visit(&word[start..at]);
            }
            (start, after_unspaced) = (at, unspaced);
        }
    }
    visit(&word[start..]);
}

const fn is_unspaced(c: char) -> bool {
    matches!(c,
        '\u{e00}'..='\u{eff}' // Thai and Lao
        | '\u{1000}'..='\u{109f}' // Myanmar
        | '\u{1780}'..='\u{17ff}' // Khmer
        | '\u{3005}'..='\u{30ff}' | '\u{31f0}'..='\u{31ff}' // kana and iteration marks
        | '\u{3400}'..='\u{9fff}' | '\u{f900}'..='\u{faff}' | '\u{20000}'..='\u{3ffff}' // Han
    )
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

/// The text case-folded and in Unicode's form NFKC.
///
/// Normalising is slow, and most long texts have only a few characters that need it. No ASCII character combines with
/// what precedes it, so a text can be cut before any of them.
pub(crate) fn fold(mut text: &str) -> String {
    let mut folded = String::with_capacity(text.len());
    while let Some(first) = first_non_ascii(text.as_bytes()) {
        let end = text.as_bytes()[first..]
            .iter()
            .position(u8::is_ascii)
            .map_or(text.len(), |length| first + length);
        let start = first.saturating_sub(1);
        folded.push_str(&text[..start]);
        match &text[start..end] {
            run if run.chars().all(|c| c.is_ascii() || is_folded(c)) => folded.push_str(run),
            run => folded.extend(normalised(run)),
        }
        text = &text[end..];
    }
    folded.push_str(text);
    folded.make_ascii_lowercase();
    // The Turkish İ folds to an i with a second dot.
    if folded.contains('\u{307}') { folded.replace("i\u{307}", "i") } else { folded }
}

/// Common letters that normalising leaves alone unless a mark follows: small Latin and Cyrillic ones, and Hangul.
const fn is_folded(c: char) -> bool {
    matches!(c, 'à'..='ö' | 'ø'..='ÿ' | 'а'..='џ' | '가'..='힣')
}

fn first_non_ascii(bytes: &[u8]) -> Option<usize> {
    let skipped = 32 * bytes.chunks(32).position(|chunk| !chunk.is_ascii())?;
    Some(skipped + bytes[skipped..].iter().position(|byte| !byte.is_ascii())?)
}

fn normalised(text: &str) -> impl Iterator<Item = char> {
    // The soft hyphen, joiners and variation selectors change only how a word is drawn.
    let is_drawn =
        |c: &char| !matches!(c, '\u{ad}' | '\u{200c}' | '\u{200d}' | '\u{2060}' | '\u{fe00}'..='\u{fe0f}');
    // NFKC spells out symbols, which would attach the "TM" of ™ to a word. Full-width ASCII is left to it.
    let is_kept = |c: char| c.is_ascii() || continues_word(c) || ('！'..='～').contains(&c);
    let kept = text.chars().filter(is_drawn).map(move |c| match c {
        '−' => '-',
        c if is_kept(c) => c,
        _ => ' ',
    });
    kept.nfkd().default_case_fold().nfkc()
}

fn is_mark(c: char) -> bool {
    !c.is_ascii() && is_combining_mark(c)
}

fn continues_word(c: char) -> bool {
    c.is_alphanumeric() || is_mark(c)
}

/// The word at the start of `text`, and the rest.
#[inline]
fn split_word(text: &str) -> (&str, &str) {
    let plain = text.bytes().take_while(u8::is_ascii_lowercase).count();
    match text.as_bytes().get(plain) {
        Some(b' ' | b',' | b'.') => text.split_at(plain),
        _ => split_any_word(text),
    }
}

fn split_any_word(text: &str) -> (&str, &str) {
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
    use super::*;

    proptest::proptest! {
        #[test]
        fn the_fast_paths_change_nothing(
            text in "([a-zI<=+#., ]{1,40}|[éй가İßΣ™Ｃｶﾞ\u{ad}\u{200d}\u{301}\u{307}\u{323}\u{338}\u{345}]{1,3}|.){0,20}"
        ) {
            assert_eq!(fold(&text), String::from_iter(normalised(&text)).replace("i\u{307}", "i"));
            assert_eq!(split_word(&text), split_any_word(&text));
        }
    }

    #[test]
    fn letters_that_skip_normalising_do_not_need_it() {
        let letters = String::from_iter(('\0'..=char::MAX).filter(|&c| is_folded(c)));
        assert_eq!(String::from_iter(normalised(&letters)), letters);
    }

    fn words(text: &str) -> String {
        let mut found = Vec::new();
        for_each_word(&fold(text), |word| found.push(word.to_owned()));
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
