//! Applies the conditions for texts that are compared by their terms, in which one word or number weighs too little.

use std::borrow::Cow;
use std::sync::OnceLock;

use xxhash_rust::xxh3::xxh3_64;

use super::messages;
use super::own_words::Words;
use crate::text::numbers::for_each_value;
use crate::text::shingles::Shingler;
use crate::text::words::{fold, for_each_word, is_alphanumeric, is_numeric, without_accents};
use crate::text::{DEFAULT_SHINGLE_WORDS, LONG_TEXT_CHARS, ShingleOptions, TextTable};
use crate::workers::Workers;

/// Rows that one task frees.
const TASK_ROWS: usize = 1_024;

/// Reads each row when it is first in a pair.
pub(crate) struct Records<'a> {
    table: TextTable<'a>,
    shingles: ShingleOptions,
    whole_numbers: bool,
    known: Vec<OnceLock<Box<Record>>>,
}

/// Numbers, symbols and cells are compared by their hashes.
struct Record {
    /// Those of each cell.
    values: Vec<Values>,
    words: Words,
    /// The words of each cell, if there are several cells.
    cells: Vec<u64>,
    messages: Vec<u32>,
}

/// The numbers of a cell, each as often as it occurs, and its symbols.
#[derive(Default)]
struct Values {
    ascending: Vec<u64>,
    /// The same without the symbols, some of which may be mere separators.
    numbers: Vec<u64>,
    /// Whether the cell begins with a number and has more than numbers, as `12 oz` does.
    is_quantity: bool,
    /// Whether the cell is neither empty nor long, so that one more number names something else, as in `Toy Story 2`.
    is_name: bool,
}

impl Values {
    fn agree_with(&self, other: &Self) -> bool {
        let needs_equal_numbers = self.is_quantity || other.is_quantity || self.is_name && other.is_name;
        if needs_equal_numbers && self.numbers != other.numbers {
            return false;
        }
        is_subset(&self.ascending, &other.ascending) || is_subset(&other.ascending, &self.ascending)
    }
}

impl<'a> Records<'a> {
    /// `whole_numbers` is that of [`TermOptions`](crate::text::TermOptions). Of the `shingles`, the length does not count.
    pub(crate) fn new(table: TextTable<'a>, shingles: ShingleOptions, whole_numbers: bool) -> Self {
        Self {
            table,
            shingles: ShingleOptions { words: DEFAULT_SHINGLE_WORDS, ..shingles },
            whole_numbers,
            known: std::iter::repeat_with(OnceLock::new).take(table.rows()).collect(),
        }
    }

    /// Whether neither row says something that contradicts the other.
    pub(crate) fn allow_drop(&self, kept: usize, row: usize) -> bool {
        let [a, b] = [kept, row].map(|row| self.known[row].get_or_init(|| Box::new(self.read(row))));

        a.values.iter().zip(&b.values).all(|(a, b)| a.agree_with(b))
            && !have_swapped_cells(&a.cells, &b.cells)
            && messages::are_alike(&a.messages, &b.messages)
            && !have_other_words(a, b)
    }

    fn read(&self, row: usize) -> Record {
        let cells = self.table.cells(row);
        let folded = Vec::from_iter(cells.iter().map(|cell| self.fold(cell)));
        let messages = Shingler::messages_of_lists(cells, &self.shingles);
        let several = if cells.len() > 1 { folded.as_slice() } else { &[] };
        Record {
            values: folded.iter().enumerate().map(|(column, cell)| self.values_of(column, cell)).collect(),
            words: if messages.is_empty() { words_of_short_cells(&folded) } else { Words::default() },
            cells: several.iter().map(|cell| hash_of_words(cell)).collect(),
            messages,
        }
    }

    fn values_of(&self, column: usize, folded: &str) -> Values {
        let mut ascending = Vec::new();
        let mut has_only_numbers = true;
        for_each_word(folded, |word| {
            has_only_numbers &= word.chars().all(is_numeric);
            if !word.contains(is_alphanumeric) {
                ascending.push(xxh3_64(word.as_bytes()));
            }
        });
        // Dates, postcodes and phone numbers are often mistyped in true duplicates.
        if column > 0 && has_only_numbers {
            return Values::default();
        }

        let mut numbers = Vec::new();
        for_each_value(folded, self.whole_numbers, |number| numbers.push(xxh3_64(number.as_bytes())));
        numbers.sort_unstable();
        ascending.sort_unstable();
        ascending.dedup();
        ascending.extend(&numbers);
        ascending.sort_unstable();
        let begins_with_number = folded.chars().find(|&c| is_alphanumeric(c)).is_some_and(is_numeric);
        let is_name = folded.contains(is_alphanumeric) && is_short(folded);
        Values { ascending, numbers, is_quantity: begins_with_number && !has_only_numbers, is_name }
    }

    fn fold(&self, cell: &str) -> String {
        let has_accents = self.shingles.fold_accents && !cell.is_ascii();
        fold(&if has_accents { without_accents(cell).into() } else { Cow::from(cell) })
    }
}

impl Drop for Records<'_> {
    fn drop(&mut self) {
        let read = self.known.iter().filter(|record| record.get().is_some()).count();
        let workers = Workers::new(self.shingles.threads, read / TASK_ROWS);
        workers.map(self.known.chunks_mut(TASK_ROWS), |records| records.fill_with(OnceLock::new));
    }
}

fn hash_of_words(folded: &str) -> u64 {
    let mut words = String::new();
    for_each_word(folded, |word| words.extend([word, " "]));
    xxh3_64(words.as_bytes())
}

fn is_short(cell: &str) -> bool {
    cell.chars().nth(LONG_TEXT_CHARS).is_none()
}

/// A near copy of a long text may have other words, and comparing them all would take quadratic time.
fn words_of_short_cells(folded: &[String]) -> Words {
    let mut words = Words::default();
    for (column, cell) in folded.iter().enumerate() {
        if is_short(cell) {
            words.add_cell(column, cell);
        }
    }
    words
}

fn have_other_words(a: &Record, b: &Record) -> bool {
    if a.cells.is_empty() {
        return a.words.differ_from(&b.words);
    }
    // An equal cell, such as a category, must not supply the word that another cell lacks.
    let differs = |column: usize| a.cells[column] != b.cells[column];
    a.words.in_columns(differs).differ_from(&b.words.in_columns(differs))
}

fn is_subset(some: &[u64], ascending: &[u64]) -> bool {
    let mut rest = ascending.iter();
    some.iter().all(|value| rest.any(|other| other == value))
}

fn have_swapped_cells(a: &[u64], b: &[u64]) -> bool {
    let differing = || a.iter().zip(b).filter(|(a, b)| a != b);
    differing().any(|(in_a, in_b)| differing().any(|other| other == (in_b, in_a)))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A bar separates the cells. The order of the rows must not matter.
    fn are_duplicates(a: &str, b: &str) -> bool {
        let cells = Vec::from_iter(a.split('|').chain(b.split('|')));
        let shingles = ShingleOptions::new(DEFAULT_SHINGLE_WORDS);
        let records = Records::new(TextTable::new(&cells, cells.len() / 2), shingles, true);
        let allows_drop = records.allow_drop(0, 1);
        assert_eq!(records.allow_drop(1, 0), allows_drop, "{a} and {b}");
        allows_drop
    }

    fn assert_distinct(pairs: &[(&str, &str)]) {
        for (a, b) in pairs {
            assert!(!are_duplicates(a, b), "{a} and {b}");
        }
    }

    fn assert_duplicates(pairs: &[(&str, &str)]) {
        for (a, b) in pairs {
            assert!(are_duplicates(a, b), "{a} and {b}");
        }
    }

    #[test]
    fn another_quantity_keeps_a_row_in_any_cell() {
        assert_distinct(&[
            ("BOLOGNA|12 OZ", "BOLOGNA|16 OZ"),
            ("BOLOGNA|12OZ", "BOLOGNA|16OZ"),
            ("BOLOGNA|12 OZ", "BOLOGNA|12 LB"),
            ("BOLOGNA|8 OZ", "BOLOGNA|8 1/2 OZ"),
            ("BOLOGNA|.5 LB", "BOLOGNA|"),
            ("BOLOGNA|$3", "BOLOGNA|$4"),
            ("Acme|Bologna, 12 oz", "Acme|Bologna, 16 oz"),
            ("Acme|Drill X100", "Acme|Drill X200"),
            ("Wrangler 4dr 4X4", "Wrangler 2dr 4X4"),
            ("Wrangler 4X4", "Wrangler 4X2"),
            ("Toy Story", "Toy Story 2"),
            ("Porsche|Panamera S", "Porsche|Panamera 4S"),
        ]);
    }

    #[test]
    fn the_same_quantity_or_a_mistyped_bare_number_keeps_no_row() {
        assert_duplicates(&[
            ("BOLOGNA|12 OZ", "Bologna|12oz."),
            ("BOLOGNA|1.5 LB", "BOLOGNA|1,5 lb"),
            ("Acme|Drill X100", "Acme|"),
            ("Ada Byron|1815-12-10|4021", "Ada Byron|1815-12-01|4012"),
        ]);
    }

    #[test]
    fn another_word_keeps_a_row() {
        assert_distinct(&[
            (
                "Peaches, dehydrated (low-moisture), sulfured, uncooked",
                "Apricots, dehydrated (low-moisture), sulfured, uncooked",
            ),
            ("Celery, with salt", "Celery, without salt"),
            ("Chestnuts, peeled", "Chestnuts, unpeeled"),
            ("Pork, broiled", "Pork, braised"),
            ("Vitamin A", "Vitamin D"),
            ("Head VIII", "Head VII"),
            ("Reflections VIII", "Reflections VI"),
            ("Mild sauce", "Wild sauce"),
            ("Acme Ltd", "Acme Inc"),
            ("Qt core module", "Qt Concurrent module"),
            ("Pango library", "PangoCairo library"),
            ("Qt Widgets module", "Qt WebEngineWidgets module"),
            ("Shirt|XL", "Shirt|XXL"),
            ("Сок яблочный", "Сок томатный"),
            ("Cards and party supplies|Everyday cards", "Cards and party supplies|Everyday party"),
            ("Grocery|Private|Tuna|6 oz", "Grocery|National|Tuna|6 oz"),
            ("Amelia|Hartley|2016-04-11|14 Orchard Way", "Oliver|Hartley|2016-04-11|14 Orchard Way"),
        ]);
    }

    #[test]
    fn another_spelling_keeps_no_row() {
        assert_duplicates(&[
            ("Amelia|Hartley", "Amelai|Hartly"),
            ("Jürgen Müller", "Jurgen Muller"),
            ("Acme Tools Limited", "Acme Tool Ltd"),
            ("John Smith|3 Canal Street", "Smith, J.|3 Canal St"),
            ("Dept of Physics, Univ of Leeds", "Department of Physics, University of Leeds"),
            ("Whole wheat corn bread", "Wholewheat cornbread"),
            ("Ada|Upper Canal Street", "Ada|Upper Cana lStreet"),
            ("Mary Ann|Evans", "Mary|Ann Evans"),
        ]);
    }

    #[test]
    fn an_added_word_counts_unless_it_is_a_legal_form_or_fills_an_empty_cell() {
        assert_distinct(&[
            ("Ice creams, vanilla", "Ice creams, vanilla, light"),
            ("Ham, chopped, canned", "Ham, chopped, not canned"),
            ("Cheeseburger", "Double Cheeseburger"),
            ("Toyota|Corolla", "Toyota|Corolla Hybrid"),
            ("6\" Turkey Breast", "6\" Turkey Breast & Ham"),
        ]);
        assert_duplicates(&[
            ("Acme Tools", "Acme Tools Ltd"),
            ("Acme Power Tools", "The Acme Power Tools Company"),
            ("Ada Byron|Kirkby in Ashfield|", "Ada Byron||writer"),
        ]);
    }

    #[test]
    fn the_words_of_a_long_cell_do_not_count() {
        let long = "river stone ".repeat(LONG_TEXT_CHARS / 10);
        assert!(are_duplicates(&format!("Spade|{long} oak"), &format!("Spade|{long} steel")));
        assert!(!are_duplicates(&format!("Spade|{long}"), &format!("Fork|{long}")));
    }
}
