//! Folding and splitting without any fast path, and texts that try the fast paths, for tests.

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use unicode_normalization::char::is_combining_mark;

use super::character::normalised;
use super::symbols::symbol_at;

pub(crate) fn fold(text: &str) -> String {
    String::from_iter(normalised(text.chars())).replace("i\u{307}", "i")
}

pub(crate) fn words(whole: &str) -> Vec<String> {
    let mut text = whole;
    let mut words = Vec::new();
    let mut word = String::new();
    while let Some(first) = text.chars().next() {
        if !first.is_alphanumeric() {
            words.extend(symbol_at(whole, whole.len() - text.len()).map(str::to_owned));
            text = &text[first.len_utf8()..];
            continue;
        }

        let part;
        (part, text) = split_word(text);
        word.push_str(part);
        if !(is_letter(part) && has_next_initial(text)) {
            words.push(std::mem::take(&mut word));
        }
    }
    words
}

fn split_word(text: &str) -> (&str, &str) {
    let mut rest = text.trim_start_matches(|c: char| c.is_alphanumeric() || is_combining_mark(c));
    if text[..text.len() - rest.len()].ends_with(char::is_alphabetic) {
        rest = rest.trim_start_matches(['+', '#']);
    }
    text.split_at(text.len() - rest.len())
}

fn is_letter(word: &str) -> bool {
    word.starts_with(char::is_alphabetic) && word.chars().skip(1).all(is_combining_mark)
}

fn has_next_initial(text: &str) -> bool {
    if let Some((word, rest)) = text.strip_prefix(". ").map(split_word) {
        return is_letter(word) && rest.starts_with('.');
    }
    text.strip_prefix('.').is_some_and(|rest| is_letter(split_word(rest).0))
}

/// Endless seeded texts, each of a few runs from alphabets whose characters interact.
pub(crate) fn tricky_texts() -> impl Iterator<Item = String> {
    let alphabets = [
        "abcdefghijklmnopqrstuvwxyzAZ09",
        "etaoinETAOIN09 \n_@[`{/:\0",
        "aZ1... +#",
        "0159---..$ ,/x(:−٣½⁄",
        "ab12   **//--++==<>!$%^()|~€≤≠№★★⁻–",
        "iIİıeéÅßẞΣᾳǅй™Ｃ．＋ﬁⒶ<=. \u{ad}\u{200d}\u{fe0f}",
        "aiαᾳé<\u{ad}\u{301}\u{307}\u{316}\u{323}\u{334}\u{338}\u{344}\u{345}\u{5b0}",
        "東京𠀀𰀀\u{f900}かがｶﾞ\u{3099}。，😀a1+.",
        "가각ㄱㅏ\u{1100}\u{1161}\u{11a8}\u{200c}",
        "ขา\u{e33}\u{e38}\u{e49}कनऩ\u{958}\u{93c}\u{94d}\u{9c7}\u{9be}\u{f73}. ",
    ];
    let alphabets = alphabets.map(|alphabet| Vec::from_iter(alphabet.chars()));
    let mut random = ChaCha8Rng::seed_from_u64(1);
    let mut below = move |limit: usize| random.next_u32() as usize % limit;

    std::iter::repeat_with(move || {
        let mut text = String::new();
        for _ in 0..below(10) {
            let alphabet = &alphabets[below(alphabets.len())];
            let longest = [4, 12, 100][below(3)];
            text.extend((0..below(longest)).map(|_| alphabet[below(alphabet.len())]));
            if below(8) == 0 {
                text.extend(char::from_u32(below(0x2_0000) as u32));
            }
        }
        text
    })
}
