//! Dropped rows that may mean something else than their kept rows, although their score is high.

use std::collections::BTreeMap;

use foldhash::HashSet;
use tensor_kernels::Threads;

use super::{TASK_TEXTS, quoted};
use crate::text::numbers::have_other_numbers;
use crate::text::words::{fold, for_each_word};
use crate::workers::Workers;

/// Joins the cells of a row. It is no part of a word or a number.
const SEPARATOR: &str = " | ";

/// What a score ignores, or weighs too little.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Difference {
    /// `1.5 mg` and `5.1 mg` in a long name.
    Numbers,
    /// From Oslo to Rome, and from Rome to Oslo.
    Columns,
}

impl Difference {
    /// The first kind by which two rows of cells differ.
    fn between(a: &[&str], b: &[&str]) -> Option<Self> {
        if a == b {
            return None;
        }

        let a_text = a.join(SEPARATOR);
        let b_text = b.join(SEPARATOR);
        if have_other_numbers(&a_text, &b_text) {
            Some(Self::Numbers)
        } else if has_moved_word(a, b) {
            Some(Self::Columns)
        } else {
            None
        }
    }

    const fn description(self) -> &'static str {
        match self {
            Self::Numbers => "other numbers",
            Self::Columns => "their words in other columns",
        }
    }
}

/// The first dropped row with one kind of difference, and how many there are.
struct Finding {
    row: usize,
    kept: usize,
    count: usize,
}

/// One warning for each kind of difference between dropped rows and their kept rows.
///
/// `dropped` gives each dropped row with its kept row, and `cells` the compared cells of a row.
pub fn of_dropped_rows<'a>(
    dropped: impl Iterator<Item = (usize, usize)>,
    cells: impl Fn(usize) -> Vec<&'a str> + Sync,
    threads: Threads,
) -> Vec<String> {
    let dropped = Vec::from_iter(dropped);
    let workers = Workers::new(threads, dropped.len() / TASK_TEXTS);
    let differences = workers.map(dropped.chunks(TASK_TEXTS), |pairs| {
        Vec::from_iter(pairs.iter().map(|&(row, kept)| Difference::between(&cells(row), &cells(kept))))
    });

    let mut findings = BTreeMap::new();
    for ((row, kept), difference) in dropped.into_iter().zip(differences.into_iter().flatten()) {
        if let Some(difference) = difference {
            findings.entry(difference).or_insert(Finding { row, kept, count: 0 }).count += 1;
        }
    }

    let mut warnings = Vec::new();
    for (difference, Finding { row, kept, count }) in findings {
        let what = difference.description();
        let own = quoted(&cells(row).join(SEPARATOR));
        let other = quoted(&cells(kept).join(SEPARATOR));
        warnings.push(format!(
            "some dropped rows have {what} than the row that is kept ({count} in all, first: row {row}, {own} for \
             {other}); if those tell rows apart, block on the columns that hold them"
        ));
    }
    warnings
}

/// Whether one column has a word only in the first row, and another column has it only in the second.
fn has_moved_word(a: &[&str], b: &[&str]) -> bool {
    let differing = a.iter().zip(b).filter(|(a, b)| a != b);
    if differing.clone().count() < 2 {
        return false;
    }

    let mut only_in_a = HashSet::default();
    let mut only_in_b = HashSet::default();
    for (a_cell, b_cell) in differing {
        let a_words = words(a_cell);
        let b_words = words(b_cell);
        only_in_a.extend(a_words.difference(&b_words).cloned());
        only_in_b.extend(b_words.difference(&a_words).cloned());
    }
    !only_in_a.is_disjoint(&only_in_b)
}

fn words(cell: &str) -> HashSet<String> {
    let mut words = HashSet::default();
    for_each_word(&fold(cell), |word| {
        words.insert(word.to_owned());
    });
    words
}
