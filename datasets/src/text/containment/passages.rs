//! Cuts test items into passages, and leaves out the wording that many of them share.
//!
//! A shared instruction can be most of each item. If it counted, every document with that instruction would contain
//! them all, and one with only the question would contain none.

use std::ops::Range;

use foldhash::HashMap;

use super::index::Passage;
use crate::text::words::letters::{Letters, is_unspaced_word};

/// A passage takes further words until it has so many bytes, since a few digits or short words are common in any text.
const MIN_PASSAGE_BYTES: u32 = 24;
/// A passage of so many distinct items belongs to a template.
const TEMPLATE_ITEMS: usize = 5;

/// The words of an item. A character of a script without spaces counts as half a word.
pub(super) struct Item {
    number: u32,
    /// Where each word begins among the letters of all items, and where the last ends.
    bounds: Vec<u32>,
    /// The half words before each bound.
    halves: Vec<usize>,
}

impl Item {
    /// Its letters come after `offset` others.
    pub(super) fn new(number: u32, letters: &Letters, offset: usize) -> Self {
        let mut halves = vec![0];
        let mut sum = 0;
        for word in letters.bounds().windows(2) {
            sum += if is_unspaced_word(&letters.bytes()[word[0]..word[1]]) { 1 } else { 2 };
            halves.push(sum);
        }
        Self {
            number,
            bounds: letters.bounds().iter().map(|bound| (offset + bound) as u32).collect(),
            halves,
        }
    }

    const fn all_words(&self) -> Range<usize> {
        0..self.bounds.len() - 1
    }

    pub(super) fn is_shorter_than(&self, min_words: usize) -> bool {
        !self.has_words(self.all_words(), min_words)
    }

    fn has_words(&self, words: Range<usize>, min_words: usize) -> bool {
        (self.halves[words.end] - self.halves[words.start]) / 2 >= min_words
    }

    fn passage(&self, words: Range<usize>) -> Passage {
        Passage { item: self.number, start: self.bounds[words.start], end: self.bounds[words.end] }
    }

    /// For each of some words, the shortest run from it on that is long enough and ends among them.
    fn runs(&self, words: Range<usize>, min_words: usize) -> impl Iterator<Item = Range<usize>> {
        let mut end = words.start;
        words.clone().map_while(move |start| {
            let is_long = |&end: &usize| {
                self.has_words(start..end, min_words)
                    && self.bounds[end] - self.bounds[start] >= MIN_PASSAGE_BYTES
            };
            end = (end.max(start)..=words.end).find(is_long)?;
            Some(start..end)
        })
    }

    /// The stretches between the template's words that are long enough.
    fn own_stretches(&self, min_words: usize, is_template: impl Fn(Passage) -> bool) -> Vec<Range<usize>> {
        let mut stretches = Vec::new();
        let mut start = 0;
        for run in self.runs(self.all_words(), min_words).filter(|run| is_template(self.passage(run.clone())))
        {
            stretches.push(start..run.start.max(start));
            start = run.end;
        }
        stretches.push(start..self.all_words().end);
        stretches.retain(|stretch| self.has_words(stretch.clone(), min_words));
        stretches
    }
}

/// The passages of distinct items. Sets the `counted` letters of each, which its passages cover.
pub(super) fn of_items(
    items: &[Item],
    letters: &[u8],
    min_words: usize,
    counted: &mut [u32],
) -> Vec<Passage> {
    let counts = count_items(items, letters, min_words);
    let is_template = |passage: Passage| counts[passage.letters(letters)].0 as usize >= TEMPLATE_ITEMS;

    let mut passages = Vec::new();
    for item in items {
        let mut stretches = item.own_stretches(min_words, is_template);
        for stretch in &stretches {
            passages.extend(item.runs(stretch.clone(), min_words).map(|run| item.passage(run)));
        }
        // Too little of its own tells such an item from the others, so a document must have all of it.
        if stretches.is_empty() {
            stretches.push(item.all_words());
        }

        // A whole stretch is found also where the document divides its words in another way.
        for whole in stretches.into_iter().map(|stretch| item.passage(stretch)) {
            counted[item.number as usize] += whole.end - whole.start;
            passages.push(whole);
        }
    }
    passages
}

/// For each passage, the number of items that have it, and the last of them.
fn count_items<'a>(items: &[Item], letters: &'a [u8], min_words: usize) -> HashMap<&'a [u8], (u32, u32)> {
    let mut counts = HashMap::<_, (u32, u32)>::default();
    for item in items {
        for run in item.runs(item.all_words(), min_words) {
            let (count, last) = counts.entry(item.passage(run).letters(letters)).or_insert((1, item.number));
            *count += u32::from(std::mem::replace(last, item.number) != item.number);
        }
    }
    counts
}
