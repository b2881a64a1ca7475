//! Which item a document contains, and which share of it.

use proptest::prelude::*;

use super::*;

const QUESTION: &str = "What's the well-known boiling point of ethanol at sea level?";

fn items<T: AsRef<str>>(texts: &[T]) -> TestItems {
    let threshold = DEFAULT_CONTAINED_SHARE.parse().unwrap();
    TestItems::new(texts, ContainmentOptions { threshold, min_words: DEFAULT_MIN_WORDS }, &Control::new())
        .unwrap()
}

fn find(items: &TestItems, document: &str) -> Option<(u32, f64)> {
    items.find(document, &mut Search::default())
}

fn words(numbers: Range<usize>) -> String {
    Vec::from_iter(numbers.map(|number| format!("w{number:04}"))).join(" ")
}

#[test]
fn case_punctuation_and_spacing_do_not_hide_an_item() {
    let items = items(&["another item that has enough words", QUESTION]);
    for quoted in [
        QUESTION,
        "WHATS THE WELLKNOWN BOILING POINT OF ETHANOL AT SEA LEVEL",
        "what s the well known boiling-point of eth-\nanol, at ｓｅａ level",
    ] {
        assert_eq!(find(&items, &format!("Quiz. {quoted} Answer: 78")), Some((1, 1.0)), "{quoted}");
    }
    assert_eq!(find(&items, "The boiling point of water at sea level is well known."), None);
}

#[test]
fn the_score_is_the_share_of_the_item_at_any_length() {
    for length in [20, 2_000] {
        let items = items(&[words(0..length)]);
        assert_eq!(find(&items, &words(length / 2..3_000)), Some((0, 0.5)));
        assert_eq!(find(&items, &words(length / 2 + 1..3_000)), None);
    }
    let edited = words(0..20).replace("w0010", "other");
    assert_eq!(find(&items(&[words(0..20)]), &edited), Some((0, 0.95)));
}

#[test]
fn a_short_item_must_equal_the_document() {
    let items = items(&[
        "Who wrote the first novel?",
        "?",
        "Is 1 + 2 = 3 or 4",
        "水在多少度沸腾",
        "乙醇在海平面的沸点是多少摄氏度",
    ]);
    assert_eq!(find(&items, "who wrote the first novel"), Some((0, 1.0)));
    assert_eq!(find(&items, "Nobody knows who wrote the first novel."), None);
    assert_eq!(find(&items, "?"), None);
    assert_eq!(find(&items, "So: is 1+2=3 or 4, then?"), Some((2, 1.0)));
    assert_eq!(find(&items, "So: is 1+2=3 or 45, then?"), None);
    assert_eq!(find(&items, "请问水在多少度沸腾呢"), None);
    assert_eq!(find(&items, "请问乙醇在海平面的沸点是多少摄氏度呢"), Some((4, 1.0)));
    assert!(items.warnings()[0].ends_with("(2 of 5)") && items.warnings()[1].ends_with("(1 of 5)"));
}

#[test]
fn a_shared_instruction_does_not_count() {
    let instruction = words(0..100);
    let question = |item: usize| words(1_000 + 20 * item..1_010 + 20 * item);
    let mut texts = Vec::from_iter((0..5).map(|item| format!("{instruction} {}", question(item))));
    texts.push(format!("{instruction} Why so?"));
    let items = items(&texts);

    assert_eq!(find(&items, &format!("{instruction} {}", question(9))), None);
    assert_eq!(find(&items, &question(3)), Some((3, 1.0)));
    assert_eq!(find(&items, &texts[5]), Some((5, 1.0)));
}

#[test]
fn an_excerpt_begins_near_the_item() {
    let excerpt = items(&[QUESTION]).excerpt(&format!("{} É {QUESTION}", words(0..500)), 0);
    assert!(excerpt.starts_with('…') && excerpt.ends_with(QUESTION), "{excerpt}");
    assert_eq!(excerpt.chars().count(), 1 + CONTEXT_CHARS + QUESTION.len());
}

proptest! {
    /// Two letters make items that begin alike, repeat themselves and share templates.
    #[test]
    fn every_verbatim_item_is_found_whole(texts in prop::collection::vec("([ab]{1,5} ){6,30}", 1..40)) {
        let items = items(&texts);
        for text in &texts {
            prop_assert_eq!(find(&items, &format!("ab a. {text} b")).map(|(_, share)| share), Some(1.0));
        }
    }
}
