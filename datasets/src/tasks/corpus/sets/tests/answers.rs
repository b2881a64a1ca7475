//! The answer is that of the definition, whatever the limits.

use super::*;

fn score<T: Ord>(a: &[T], b: &[T], percent: usize) -> Option<f64> {
    let shared = a.iter().filter(|item| b.binary_search(item).is_ok()).count();
    let either = a.len() + b.len() - shared;
    if either == 0 {
        return None;
    }
    (100 * shared >= percent * either).then(|| shared as f64 / either as f64)
}

fn by_definition(rows: &[Row], percent: usize) -> Vec<DroppedRow> {
    let sets: Vec<_> = rows.iter().map(set_of).collect();
    let pair = |row: usize, kept: usize| {
        let mut found = score(&sets[row].columns, &sets[kept].columns, percent)?;
        if !sets[row].hashes.is_empty() && !sets[kept].hashes.is_empty() {
            found = score(&sets[row].hashes, &sets[kept].hashes, percent)?;
        }
        Some(DroppedRow { row, kept, score: found })
    };

    let mut kept = Vec::new();
    let mut dropped = Vec::new();
    for row in 0..rows.len() {
        match kept.iter().find_map(|&kept| pair(row, kept)) {
            Some(duplicate) => dropped.push(duplicate),
            None => kept.push(row),
        }
    }
    dropped
}

/// Rows from a vocabulary with colliding words, most of them edited copies of earlier ones.
fn edited_rows(random: &mut Random) -> Vec<Row> {
    let longest = random.pick(&[3, 8, 16, 50, 400]);
    let words = longest * random.pick(&[2, 5, 40]);
    let mut vocabulary = random.row(words);
    for word in 0..words / 5 {
        vocabulary.push(vocabulary[word] ^ 1);
    }

    let mut rows: Vec<Row> = Vec::new();
    for _ in 0..(12_000 / longest).min(160) {
        if rows.is_empty() || random.below(4) == 0 {
            rows.push((0..random.below(longest)).map(|_| random.pick(&vocabulary)).collect());
            continue;
        }

        let mut row = random.pick(&rows);
        let edits = row.len() / 5 + 2;
        for _ in 0..random.below(edits).min(row.len()) {
            row.swap_remove(random.below(row.len()));
        }
        row.extend((0..random.below(edits)).map(|_| random.pick(&vocabulary)));
        rows.push(row);
    }
    rows
}

pub(super) fn tiny_limits(random: &mut Random) -> Limits {
    Limits {
        budget: 0,
        workers: random.pick(&[1, 1, 3]),
        counters: random.pick(&[20, 1000]),
        partitions: random.pick(&[2, 5]),
        outbox_bytes: random.pick(&[300, 5000]),
        sort_bytes: random.pick(&[400, 100_000, 100_000]),
        links_per_entry: random.pick(&[0, 1, 3]),
        segment_words: random.pick(&[1, 100, 10_000]),
        index_bytes: random.pick(&[0, 3000, 1 << 20]),
        cache_bytes: 0,
        window_slots: random.pick(&[3, 100]),
        row_bytes: random.pick(&[1000, 1 << 20]),
    }
}

#[test]
fn random_rows_get_the_answer_of_the_definition() {
    for seed in 0..64 {
        let mut random = Random::new(seed);
        let rows = edited_rows(&mut random);
        let limits = tiny_limits(&mut random);
        let percent = [1, 20, 50, 60, 75, 80, 90, 100][seed as usize % 8];
        let found = search(&rows, &format!("{percent}e-2"), limits);
        assert_eq!(found.dropped, by_definition(&rows, percent), "seed {seed}, {limits:?}");
    }
}

/// The columns that a pair does not share come first in the order, so that no bound has any slack.
#[test]
fn pairs_exactly_on_the_threshold_are_found() {
    let mut random = Random::new(0);
    let mut rows = Vec::new();
    for unshared in [1, 2, 7, 20, 70] {
        for in_first in [0, 1, unshared / 2, unshared] {
            let hashes = distinct(random.row(5 * unshared).into_iter());
            rows.push([&hashes[..in_first], &hashes[unshared..]].concat());
            rows.push(hashes[in_first..].to_vec());
        }
    }

    let expected: Vec<_> =
        (1..rows.len()).step_by(2).map(|row| DroppedRow { row, kept: row - 1, score: 0.8 }).collect();
    for links_per_entry in [0, 3] {
        let limits = Limits { links_per_entry, counters: 1, ..roomy_limits() };
        assert_eq!(search(&rows, "0.8", limits).dropped, expected);
        assert_eq!(search(&rows, "0.80000000000000000000000000000000000001", limits).dropped, []);
    }
}

/// Two rows need every column that they share with a crowd of others, and one that is only theirs.
#[test]
fn long_lists_outside_the_cores_complete_the_count() {
    let mut random = Random::new(0);
    let hashes = distinct(random.row(3000).into_iter());
    let (own, boilerplate) = hashes.split_at(hashes.len() - 19);
    let mut rows: Vec<_> = own.as_chunks::<11>().0.iter().map(|own| [own, boilerplate].concat()).collect();
    rows[250][0] = rows[40][0];

    let limits = Limits { counters: 1, ..roomy_limits() };
    assert_eq!(search(&rows, "0.5", limits).dropped, [DroppedRow { row: 250, kept: 40, score: 0.5 }]);
}

#[test]
fn all_digits_of_a_threshold_count() {
    for (shared, either) in [(1, 3), (7, 10), (1, 2_000_000_011), (433_494_437, 701_408_733)] {
        let digits = u128::from(shared) * 10_u128.pow(28) / u128::from(either);
        let is_reached = |digits: u128| {
            Jaccard::new(format!("{digits}e-28").parse().unwrap()).is_reached(shared, shared + either)
        };
        assert!(is_reached(digits), "{shared}/{either}");
        assert!(!is_reached(digits + 1), "{shared}/{either}");
    }
}

#[test]
fn empty_sets_are_no_pairs() {
    assert_eq!(search(&vec![Vec::new(); 100], "1e-300", roomy_limits()).dropped, []);
}

#[test]
fn a_corpus_may_have_no_rows() {
    assert_eq!(search(&[], "0.8", roomy_limits()).dropped, []);
}

#[test]
fn rows_from_a_template_have_the_answer_of_the_definition() {
    for (fields, percent) in [(4, 80), (8, 80), (8, 60), (40, 85)] {
        let rows = templated_rows(8_000 / fields, fields);
        let expected = by_definition(&rows, percent);
        assert!(!expected.is_empty());

        // The smaller index has planes for only some sizes.
        for index_bytes in [4 << 20, 300_000] {
            let limits = Limits { index_bytes, segment_words: 1_000, ..roomy_limits() };
            assert_eq!(search(&rows, &format!("0.{percent}"), limits).dropped, expected, "{fields} fields");
        }
    }
}
