//! Applies the conditions for shingles to some rows in memory, for a join that lists its pairs.

use std::sync::OnceLock;

use foldhash::{HashMap, HashSet};

use super::{Frequency, Passages, Wording};
use crate::text::shingles::Shingler;
use crate::text::{ShingleOptions, TextTable};

/// The shingles of some rows, among which their frequencies are counted.
pub(crate) struct Wordings<'a> {
    rows: &'a [u32],
    passages: Passages,
    /// The columns and then the messages of one row after another.
    words: Vec<u32>,
    /// Where each of those begins, and where the last ends.
    bounds: Vec<usize>,
    frequencies: OnceLock<HashMap<u32, u32>>,
}

impl<'a> Wordings<'a> {
    /// The `rows` must ascend.
    pub(crate) fn new(table: TextTable<'_>, rows: &'a [u32], options: &ShingleOptions) -> Self {
        let mut shingler = Shingler::new(options);
        let mut words = Vec::new();
        let mut bounds = vec![0];
        for row in rows.iter().map(|&row| row as usize) {
            let set = shingler.set_with_messages(&table.text(row), table.cells(row));
            for columns in [set.columns, set.messages] {
                words.extend_from_slice(columns);
                bounds.push(words.len());
            }
        }
        Self { rows, passages: Passages::new(options.words), words, bounds, frequencies: OnceLock::new() }
    }

    /// Whether `row` says nothing that `kept` does not.
    pub(crate) fn allow_drop(&self, kept: usize, row: usize) -> bool {
        let position = |row: usize| self.rows.partition_point(|&other| (other as usize) < row);
        let [kept, row] = [kept, row].map(|row| self.at(position(row)));
        if kept == row {
            return true;
        }
        if !row.has_messages_like(kept) {
            return false;
        }

        let in_kept = HashSet::from_iter(kept.columns);
        let is_own = Vec::from_iter(row.columns.iter().map(|column| !in_kept.contains(column)));
        if !self.passages.exist_in(&is_own) {
            return true;
        }
        let counts = self.frequencies.get_or_init(|| self.count());
        let frequency = |column| Frequency { rows: counts[column], shortest_message: 0 };
        !self.passages.keep_text(&is_own, &Vec::from_iter(row.columns.iter().map(frequency)))
    }

    fn at(&self, position: usize) -> Wording<'_> {
        let [start, middle, end] = [0, 1, 2].map(|offset| self.bounds[2 * position + offset]);
        Wording { columns: &self.words[start..middle], messages: &self.words[middle..end] }
    }

    fn count(&self) -> HashMap<u32, u32> {
        let distinct = HashSet::from_iter((0..self.rows.len()).map(|position| self.at(position)));
        let mut counts = HashMap::default();
        for &column in distinct.iter().flat_map(|wording| wording.columns) {
            *counts.entry(column).or_default() += 1;
        }
        counts
    }
}
