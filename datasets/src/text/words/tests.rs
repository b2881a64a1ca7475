//! Examples of the rules, and the fast paths against the reference.

use unicode_normalization::UnicodeNormalization;

use super::*;

fn assert_as_reference(text: &str) {
    let folded = fold(text);
    assert_eq!(folded, reference::fold(text), "{text:?}");

    let mut found = Vec::new();
    for_each_word(&folded, |word| found.push(word.to_owned()));
    assert_eq!(found, reference::words(&folded), "{text:?}");
}

#[test]
fn the_fast_paths_change_nothing() {
    reference::tricky_texts().take(5_000).for_each(|text| assert_as_reference(&text));
}

#[test]
fn each_rule_holds_at_each_position_of_a_window() {
    for rule in [
        "c++ d", "a.b.c", "a. b. c", "a.bc", "a.b1", "a.é", "abé", "1+1", "x", "a<=b", "1 * 2", "a-€",
        "=======",
    ] {
        for length in 0..140 {
            assert_as_reference(&(" ".repeat(length) + rule));
            assert_as_reference(&("z".repeat(length) + rule));
        }
    }
}

#[test]
#[ignore = "slow tier"]
fn every_character_folds_and_splits_as_in_the_reference() {
    for c in '\0'..=char::MAX {
        assert_eq!(is_numeric(c), c.is_numeric());
        if reference::fold(&c.to_string()) == " " {
            assert_as_reference(&format!("a{c}b"));
        } else {
            // Its own decomposition tries every pair that composes.
            let parts = String::from_iter(c.nfd());
            assert_as_reference(&format!("{c}\u{334} word{c}+ é{c} {c}\u{334} {parts} a.{c}.b"));
        }
    }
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
        ("C# C++11 #1 2+2", "c#|c++|11|1|2|+|2"),
        ("S.A. de C.V. 1.2 a.bc", "sa|de|cv|1|2|a|bc"),
        ("Plan B. A new start", "plan|b|a|new|start"),
    ] {
        assert_eq!(words(text), expected);
    }
}

#[test]
fn a_symbol_is_a_word() {
    for (text, expected) in [
        ("a<b a > b", "a|<|b|a|>|b"),
        ("$100 €100 100₹ 5% 5‰", "$|100|€|100|100|₹|5|%|5|‰"),
        ("good😀 bad 😡", "good|😀|bad|😡"),
        ("x == 1, x != 1, x ≠ 1!", "x|==|1|x|!|=|1|x|!|=|1"),
        ("age ≥ 18, age>=18, 18+", "age|>|=|18|age|>|=|18|18|+"),
        ("★★★ ========== ──┼──", "★★★|====="),
        ("№5 20℃ ＜", "no|5|20|°|c|<"),
        ("Acme® | ~Acme™ © \u{fffd}", "acme|acme"),
    ] {
        assert_eq!(words(text), expected);
    }
}

#[test]
fn an_operator_or_a_sign_is_a_word() {
    for (text, expected) in [
        ("12 + 7, 12 - 7, 12 * 7, 12 / 7", "12|+|7|12|-|7|12|*|7|12|/|7"),
        ("12+7, 12*7, 12/7, 12^7, 12**7, ½", "12|+|7|12|*|7|12|/|7|12|^|7|12|**|7|1|/|2"),
        ("x − y, (x)/(y), 3 * -4", "x|-|y|x|/|y|3|*|4"),
        ("price * count, price / count", "price|*|count|price|/|count"),
        ("-€5, 100-, A-, BBB− stable", "-|€|5|100|-|a|-|bbb|-|stable"),
        ("(1,200.50) | ($5)", "(|1|200|50|(|$|5"),
    ] {
        assert_eq!(words(text), expected);
    }
}

#[test]
fn the_same_characters_are_no_words_as_punctuation() {
    for text in [
        "Smith-Jones, Smith - Jones, Smith- Jones, Smith/Jones",
        "COVID-19, 555-1234, (555) 1234, tel. +49 30",
        "2024/03/04, https://example.org/about",
        "**bold** and *italic* -- hello!\n* item\n - item\n---",
        "The Matrix (1999)",
    ] {
        assert!(words(text).chars().all(|c| c.is_alphanumeric() || c == '|'), "{}", words(text));
    }
}
