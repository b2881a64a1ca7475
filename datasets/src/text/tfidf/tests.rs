//! TF-IDF rows against examples and against their definition.

use std::collections::BTreeMap;

use super::*;
use crate::text::numbers::for_each_number;
use crate::text::words::{fold, for_each_item, for_each_word};

fn terms_of(text: &str, terms: Terms) -> Vec<String> {
    TextRows::new(&[&[text]], terms, false).unwrap().terms.into_iter().map(String::from).collect()
}

#[test]
fn terms_ignore_case_and_punctuation() {
    assert_eq!(terms_of("Öl-AG, 3", Terms::Words), ["öl", "ag", "3"]);
    assert_eq!(terms_of("Öl-AG, 3", Terms::Trigrams), [" öl", "öl ", " ag", "ag ", " 3 "]);
    assert_eq!(terms_of("Mu\u{308}ller", Terms::Words), ["müller"]);
    assert_eq!(terms_of("東京都", Terms::Trigrams), [" 東京", "東京都", "京都 "]);
}

#[test]
fn weights_come_from_all_lists() {
    let rows = tfidf(&[&["red red fox", "?"], &["fox"]], Terms::Words).unwrap();
    let red = 2.0 * (1.0 + 2f64.ln());
    let fox = 1.0 + (4f64 / 3.0).ln();
    let expected = [red, fox].map(|weight| (weight / red.hypot(fox)) as f32);
    assert_eq!(rows[0].row(0), (&[0, 1][..], &expected[..]));
    assert!(rows[0].row(1).0.is_empty());
    assert_eq!((rows[1].dim(), rows[1].row(0)), (2, (&[1][..], &[1.0][..])));
}

#[test]
fn a_weight_repeats_its_cell_and_stop_words_do_not_count() {
    let options = TermOptions {
        weights: vec![2.0, 1.0],
        stop_words: "THE, of".into(),
        ..TermOptions::new(Terms::Words)
    };
    let weighted =
        TextRows::with_options(&[&["the red fox", "fox of Oslo", "", "Oslo"]], &options).unwrap().rows;
    let repeated = tfidf(&[&["red fox red fox fox Oslo", "Oslo"]], Terms::Words).unwrap();
    (0..2).for_each(|row| assert_eq!(weighted[0].row(row), repeated[0].row(row)));
}

#[test]
fn texts_without_words_are_empty_rows() {
    let rows = tfidf(&[&["", "--"]], Terms::Trigrams).unwrap();
    assert_eq!((rows[0].rows(), rows[0].nnz()), (2, 0));
}

/// Empty, short and long texts with repeated terms, in which new terms keep appearing.
fn varied_texts() -> Vec<String> {
    const STEMS: [&str; 9] = ["Red", "c++", "Öl", "東京", "-1.", "aaaa", "p0", "0pé", "Ёж"];
    let word = |seed: usize| format!("{}{}", STEMS[seed % STEMS.len()], seed % 1_013);
    let text = |row: usize| Vec::from_iter((0..row % 17).map(|at| word(row * at / 7))).join(", ");
    (0..2_400).map(text).collect()
}

fn terms_by_definition(text: &str, kind: Terms) -> Vec<String> {
    let mut terms = Vec::new();
    if kind == Terms::Items {
        for_each_item(text, |item| terms.push(item.to_owned()));
        return terms;
    }

    for_each_word(&fold(text), |word| match kind {
        Terms::Words => terms.push(word.to_owned()),
        _ => terms.extend(Vec::from_iter(format!(" {word} ").chars()).windows(3).map(String::from_iter)),
    });
    for_each_number(&fold(text), kind == Terms::Trigrams, |number| terms.push(number.to_owned()));
    terms
}

fn rows_by_definition(cells: &[String], options: &TermOptions) -> TextRows {
    let mut terms: Vec<Box<str>> = Vec::new();
    let mut columns = BTreeMap::new();
    let mut counted = Vec::new();
    for row in cells.chunks(options.weights.len()) {
        let mut counts = BTreeMap::<usize, f64>::new();
        for (cell, &weight) in row.iter().zip(&options.weights) {
            for term in terms_by_definition(cell, options.terms) {
                let column = *columns.entry(term.clone()).or_insert(terms.len());
                terms.extend((column == terms.len()).then(|| term.into()));
                *counts.entry(column).or_default() += f64::from(weight);
            }
        }
        counted.push(counts);
    }

    let mut frequencies = vec![0.0; terms.len()];
    counted.iter().flat_map(BTreeMap::keys).for_each(|&column| frequencies[column] += 1.0);
    let idf = |column: usize| 1.0 + libm::log((1 + counted.len()) as f64 / (1.0 + frequencies[column]));

    let mut indptr = vec![0];
    let mut indices = Vec::new();
    let mut values = Vec::new();
    for counts in &counted {
        let weighted = counts.iter().map(|(&column, &count)| f64::from(count as f32) * idf(column));
        let norm = weighted.clone().map(|value| value * value).sum::<f64>().sqrt();
        values.extend(
            weighted.map(|value| if options.terms == Terms::Items { 1.0 } else { (value / norm) as f32 }),
        );
        indices.extend(counts.keys().map(|&column| column as u32));
        indptr.push(indices.len());
    }
    TextRows { rows: vec![SparseBatch::new(terms.len() as u32, indptr, indices, values).unwrap()], terms }
}

#[test]
fn every_number_of_threads_gives_the_bits_of_the_definition() {
    let texts = varied_texts();
    for terms in [Terms::Trigrams, Terms::Words, Terms::Items] {
        let mut options = TermOptions { weights: vec![999.9, 0.001], ..TermOptions::new(terms) };
        let expected = rows_by_definition(&texts, &options);
        for threads in [1, 3] {
            options.threads = Threads::from_count(threads);
            let found = TextRows::with_options(&[&texts], &options).unwrap();
            assert!(found.terms == expected.terms, "{terms:?} on {threads} threads");
            assert!(found.rows == expected.rows, "{terms:?} on {threads} threads");
        }
    }
}

#[test]
fn a_later_row_depends_only_on_its_text() {
    let texts = varied_texts();
    for terms in [Terms::Trigrams, Terms::Items] {
        let (vectorizer, known) =
            Vectorizer::fit(&texts[..50], &TermOptions::new(terms), &Control::new()).unwrap();
        let together = vectorizer.transform(&texts[..400], Threads::from_count(3)).unwrap();

        (0..known.rows()).for_each(|row| assert_eq!(together.row(row), known.row(row)));
        for row in 0..together.rows() {
            let alone = vectorizer.transform(&texts[row..=row], Threads::Auto).unwrap();
            assert_eq!(together.row(row), alone.row(0));
        }
    }
}

#[test]
fn unknown_terms_count_in_the_length_of_a_later_row() {
    let (vectorizer, _) =
        Vectorizer::fit(&["fox"], &TermOptions::new(Terms::Words), &Control::new()).unwrap();
    let rows = vectorizer.transform(&["a a a fox b b b b"], Threads::Auto).unwrap();

    let unknown = 5.0 * (1.0 + 2f64.ln());
    let expected = [1.0, unknown].map(|weight| (weight / unknown.hypot(1.0)) as f32);
    assert_eq!(rows.row(0), (&[0, 1][..], &expected[..]));
}

/// The bytes of `ñ` have the same six bits as `c1`.
#[test]
fn the_table_of_ascii_trigrams_serves_no_other_word() {
    let mut texts = vec!["ac1 c1a"; 500];
    texts.push("añ ña");
    let found = TextRows::new(&[&texts], Terms::Trigrams, false).unwrap();
    assert_eq!(found.rows[0].row(500).0, [6, 7, 8, 9]);
}
