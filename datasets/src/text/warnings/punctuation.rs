//! Texts that only the punctuation between their digits keeps apart, such as `555.1234` and `555-1234`.

use std::hash::{BuildHasher, Hash, Hasher};

use foldhash::HashMap;
use foldhash::quality::FixedState;
use tensor_kernels::Threads;

use super::{TASK_TEXTS, quoted};
use crate::memory::fits_in_memory;
use crate::text::numbers::{for_each_number, have_other_numbers};
use crate::text::words::{fold, for_each_word, is_number_punctuation};
use crate::workers::Workers;

/// Longer texts are not examined, since one number hardly changes their scores.
const MAX_TEXT_BYTES: usize = 500;
/// The most memory that the table of spellings takes for a text, while it grows.
const BYTES_PER_TEXT: u64 = 96;
/// Texts that are hashed before they are compared. The first example ends the search.
const ROUND_TEXTS: usize = 128 * TASK_TEXTS;

/// A warning if two texts would be equal without [`TermOptions::whole_numbers`](crate::text::TermOptions::whole_numbers),
/// and have the same digits and signs in the same order. With `right`, they must be of different lists.
///
/// `option` is how the user turns that setting off.
pub fn of_number_punctuation<T: AsRef<str> + Sync>(
    left: &[T],
    right: Option<&[T]>,
    option: &str,
    threads: Threads,
) -> Option<String> {
    // Advice must not make a job fail.
    if !fits_in_memory(BYTES_PER_TEXT * left.len() as u64) {
        return None;
    }

    let workers = Workers::new(threads, (left.len() + right.map_or(0, <[T]>::len)) / TASK_TEXTS);
    let [first, second] = first_example(left, right, &workers)?.map(quoted);
    Some(format!(
        "some texts score below 1 only because of the punctuation between their digits (first: {first} and \
         {second}); {option} ignores it, but also makes 1.5 equal to 5.1"
    ))
}

fn first_example<'a, T: AsRef<str> + Sync>(
    left: &'a [T],
    right: Option<&'a [T]>,
    workers: &Workers,
) -> Option<[&'a str; 2]> {
    let mut spellings = HashMap::default();
    for (text, hash) in candidates(left, workers) {
        let first = *spellings.entry(hash).or_insert(text);
        if right.is_none() && differ_in_punctuation(first, text) {
            return Some([first, text]);
        }
    }

    for (text, hash) in candidates(right.unwrap_or_default(), workers) {
        if let Some(&first) = spellings.get(&hash)
            && differ_in_punctuation(first, text)
        {
            return Some([first, text]);
        }
    }
    None
}

/// The texts that may be part of an example, each with the hash of its words.
fn candidates<'a, T: AsRef<str> + Sync>(
    texts: &'a [T],
    workers: &Workers,
) -> impl Iterator<Item = (&'a str, u64)> {
    let task = |texts: &'a [T]| {
        let is_candidate = |text: &&str| text.len() <= MAX_TEXT_BYTES && has_separated_digits(text);
        Vec::from_iter(
            texts.iter().map(AsRef::as_ref).filter(is_candidate).map(|text| (text, hash_of_words(text))),
        )
    };
    texts.chunks(ROUND_TEXTS).flat_map(move |round| workers.map(round.chunks(TASK_TEXTS), task)).flatten()
}

/// Whether only punctuation or spaces stand between two runs of digits in one cell.
fn has_separated_digits(text: &str) -> bool {
    let from_first_to_last_digit = text.trim_matches(|c: char| !c.is_numeric());
    from_first_to_last_digit
        .split(char::is_numeric)
        .any(|gap| !gap.is_empty() && !gap.contains(|c: char| c.is_alphabetic() || c == '|'))
}

fn hash_of_words(text: &str) -> u64 {
    let mut hasher = FixedState::default().build_hasher();
    for_each_word(&fold(text), |word| {
        if !is_number_punctuation(word) {
            word.hash(&mut hasher);
        }
    });
    hasher.finish()
}

/// For two texts with the same words.
fn differ_in_punctuation(a: &str, b: &str) -> bool {
    if a == b {
        return false;
    }

    let a = fold(a);
    let b = fold(b);
    !have_other_numbers(&a, &b) && number_terms(&a) != number_terms(&b)
}

fn number_terms(text: &str) -> Vec<String> {
    let mut terms = Vec::new();
    for_each_number(text, false, |number| terms.push(number.to_owned()));
    terms
}
