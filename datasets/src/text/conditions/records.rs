//! Applies the conditions for texts that are compared by their terms, in which numbers and columns weigh too little.

use std::borrow::Cow;

use foldhash::HashMap;

use super::messages;
use crate::text::numbers::for_each_value;
use crate::text::shingles::Shingler;
use crate::text::words::{fold, for_each_word, is_alphanumeric, without_accents};
use crate::text::{DEFAULT_SHINGLE_WORDS, ShingleOptions, TextTable};

/// Reads each row when it is first in a pair.
pub(crate) struct Records<'a> {
    table: TextTable<'a>,
    fold_accents: bool,
    whole_numbers: bool,
    shingler: Shingler,
    /// Gives each distinct number, symbol and cell a short id.
    ids: HashMap<String, u32>,
    known: Vec<Option<Box<Record>>>,
}

struct Record {
    /// The numbers and symbols of the first cell, ascending.
    values: Vec<u32>,
    /// The words of each cell, if there are several cells.
    cells: Vec<u32>,
    messages: Vec<u32>,
}

impl<'a> Records<'a> {
    /// The options are those of [`TermOptions`](crate::text::TermOptions).
    pub(crate) fn new(table: TextTable<'a>, fold_accents: bool, whole_numbers: bool) -> Self {
        Self {
            table,
            fold_accents,
            whole_numbers,
            shingler: Shingler::new(&ShingleOptions {
                fold_accents,
                ..ShingleOptions::new(DEFAULT_SHINGLE_WORDS)
            }),
            ids: HashMap::default(),
            known: std::iter::repeat_with(|| None).take(table.rows()).collect(),
        }
    }

    /// Whether neither row says something that contradicts the other.
    pub(crate) fn allow_drop(&mut self, kept: usize, row: usize) -> bool {
        for row in [kept, row] {
            if self.known[row].is_none() {
                self.known[row] = Some(Box::new(self.read(row)));
            }
        }
        let (Some(a), Some(b)) = (&self.known[kept], &self.known[row]) else { return false };

        (is_subset(&a.values, &b.values) || is_subset(&b.values, &a.values))
            && !have_swapped_cells(&a.cells, &b.cells)
            && messages::are_alike(&a.messages, &b.messages)
    }

    fn read(&mut self, row: usize) -> Record {
        let cells = self.table.cells(row);
        let first = self.fold(cells[0]);
        let mut values = Vec::new();
        for_each_value(&first, self.whole_numbers, |number| values.push(self.id_of(number)));
        for_each_word(&first, |word| {
            if !word.contains(is_alphanumeric) {
                values.push(self.id_of(word));
            }
        });
        values.sort_unstable();
        values.dedup();

        let several = if cells.len() > 1 { cells } else { &[] };
        Record {
            values,
            cells: several.iter().map(|cell| self.id_of_words(cell)).collect(),
            messages: self.shingler.messages_of_lists(cells).to_vec(),
        }
    }

    fn fold(&self, cell: &str) -> String {
        let has_accents = self.fold_accents && !cell.is_ascii();
        fold(&if has_accents { without_accents(cell).into() } else { Cow::from(cell) })
    }

    fn id_of_words(&mut self, cell: &str) -> u32 {
        let mut words = String::new();
        for_each_word(&self.fold(cell), |word| words.extend([word, " "]));
        self.id_of(&words)
    }

    fn id_of(&mut self, text: &str) -> u32 {
        if let Some(&id) = self.ids.get(text) {
            return id;
        }
        let id = self.ids.len() as u32;
        self.ids.insert(text.to_owned(), id);
        id
    }
}

fn is_subset(some: &[u32], ascending: &[u32]) -> bool {
    some.iter().all(|value| ascending.binary_search(value).is_ok())
}

fn have_swapped_cells(a: &[u32], b: &[u32]) -> bool {
    let differing = || a.iter().zip(b).filter(|(a, b)| a != b);
    differing().any(|(in_a, in_b)| differing().any(|other| other == (in_b, in_a)))
}
