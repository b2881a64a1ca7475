//! Examples of sets, the fast paths against the definition, and collisions.

use std::collections::BTreeSet;

use xxhash_rust::xxh3::xxh3_64;

use super::rows::BATCH_BYTES;
use super::*;
use crate::text::numbers::for_each_number;
use crate::text::words::{reference, split_unspaced};

/// Two shingles with the same column.
const COLLIDING: [&str; 2] = ["item 59276", "item 100373"];

fn options(words: usize) -> ShingleOptions {
    ShingleOptions::new(words.try_into().unwrap())
}

fn of(text: &str, words: usize) -> Vec<u32> {
    shingles(&[text], &options(words)).unwrap().indices().to_vec()
}

/// The columns are those that the C library xxHash gives.
#[test]
fn the_hash_is_fixed() {
    assert_eq!(of("The quick, brown FÖX!", 3), [552_379_010, 1_530_801_570]);
}

#[test]
fn a_short_text_is_one_shingle_and_an_empty_one_none() {
    assert_eq!(["", " ?! ", "red", "red fox"].map(|text| of(text, usize::MAX).len()), [0, 0, 1, 1]);
    assert_eq!(of("red fox", 5), of("Red fox.", 2));
    assert_ne!(of("red fox", 5), of("fox red", 5));
    assert_ne!(of("red fox", 5), of("redf ox", 5));
}

#[test]
fn numbers_keep_their_sign_and_order() {
    assert_ne!(of("a balance of -100", 3), of("a balance of 100", 3));
    assert_ne!(of("1.5 mg", 1), of("5.1 mg", 1));
    assert_eq!(of("call 555-1234", 2), of("call 555 1234", 2));
}

#[test]
fn each_character_of_a_script_without_spaces_is_a_word() {
    assert_eq!(of("東京でiPhone15を買う", 2), of("東 京 で iphone15 を 買 う", 2));
    assert_eq!(["東京でiPhone15を買う", "ข้าว", "서울 특별시"].map(|text| of(text, 1).len()), [7, 3, 2]);
}

#[test]
fn rows_keep_their_order_across_batches_and_threads() {
    let texts: Vec<_> = (0..9).map(|row| format!("café {row}{}end", " ".repeat(BATCH_BYTES / 7))).collect();
    let options =
        ShingleOptions { words: 2.try_into().unwrap(), fold_accents: true, threads: Threads::from_count(3) };
    let rows = shingles(&texts, &options).unwrap();
    (0..9).for_each(|row| assert_eq!(rows.row(row).0, of(&format!("cafe {row} end"), 2)));
}

fn hashes_by_definition(text: &str, length: usize) -> BTreeSet<u64> {
    let text = reference::fold(text);
    let mut words = Vec::new();
    for word in reference::words(&text) {
        split_unspaced(&word, |part| words.push(xxh3_64(part).to_le_bytes()));
    }

    let shingles = words.windows(words.len().clamp(1, length));
    let mut hashes: BTreeSet<u64> = shingles.map(|words| xxh3_64(words.as_flattened())).collect();
    for_each_number(&text, false, |number| {
        if length == 1 || number.starts_with("=-") {
            hashes.insert(xxh3_64(number.as_bytes()));
        }
    });
    hashes
}

/// A text of this many different words.
fn distinct_words(count: usize) -> String {
    (0..count).map(|word| format!(" w{word}")).collect()
}

#[test]
fn sets_are_those_of_the_definition() {
    let mut texts = Vec::from_iter(reference::tricky_texts().take(1_000));
    texts.push(texts[..100].concat().repeat(2));
    texts.extend((0..40).chain(254..262).chain(511..514).map(distinct_words));
    texts.push("to be ".repeat(1_000));

    for length in [1, 2, 5, 13, 300] {
        let mut shingler = Shingler::new(&options(length));
        for text in &texts {
            let mut hashes = Vec::from_iter(hashes_by_definition(text, length));
            let columns = BTreeSet::from_iter(hashes.iter().map(|hash| (hash % u64::from(u32::MAX)) as u32));
            if hashes.len() > SMALL_SET {
                hashes.clear();
            }

            let set = shingler.set_of(text);
            let mut found = set.columns.to_vec();
            found.sort_unstable();
            assert_eq!(found, Vec::from_iter(columns), "{length}: {text:?}");
            assert_eq!(set.hashes, hashes, "{length}: {text:?}");
        }
    }
}

#[test]
fn a_billion_unrelated_rows_have_no_pair_beyond_the_small_sets() {
    const PAIRS: f64 = 5e17;
    for a in SMALL_SET + 1..200 {
        for b in 1..=a {
            // The least overlap with a Jaccard index of 0.1.
            let needed = (a + b).div_ceil(11);
            let factor =
                |k: usize| ((a - k) * b.saturating_sub(k)) as f64 / (k + 1) as f64 / f64::from(COLUMNS);
            assert!(PAIRS * (0..needed).map(factor).product::<f64>() < 1e-11, "{a} and {b}");
        }
    }
}

#[test]
fn the_public_rows_keep_their_collisions() {
    let rows = shingles(&COLLIDING, &options(2)).unwrap();
    assert_eq!(rows.row(0), rows.row(1));
}

#[test]
fn a_separated_shingle_is_still_shared_with_each_text_that_has_it() {
    let [left, right] = COLLIDING.map(|shingle| {
        [String::new(), shingle.to_owned(), shingle.to_owned() + &distinct_words(100), "a b".to_owned()]
    });
    let both = [COLLIDING.join(" ")];

    for lists in [&[&left[..], &right][..], &[&left, &[], &both]] {
        let batches = shingles_to_compare(lists, &options(2), &Control::new()).unwrap();
        let rows =
            Vec::from_iter(batches.iter().flat_map(|rows| (0..rows.rows()).map(|row| rows.row(row).0)));
        let sets = Vec::from_iter(lists.concat().iter().map(|text| hashes_by_definition(text, 2)));
        for a in 0..sets.len() {
            for b in 0..sets.len() {
                let shared = rows[a].iter().filter(|column| rows[b].contains(column)).count();
                assert_eq!(shared, sets[a].intersection(&sets[b]).count(), "{a} and {b}");
            }
        }
    }
}

#[test]
fn many_short_texts_get_different_columns_whatever_the_threads() {
    let texts = Vec::from_iter((0..200_000).map(|row| format!("item {row}")));
    let [alone, together] = [1, 3].map(|threads| {
        let options = ShingleOptions { threads: Threads::from_count(threads), ..options(5) };
        shingles_to_compare(&[&texts], &options, &Control::new()).unwrap().remove(0)
    });
    assert_eq!(alone.indices(), together.indices());
    assert_eq!(BTreeSet::from_iter(alone.indices()).len(), texts.len());
}
