//! Makes the set of shingles of one text after another.

use super::hasher::{ShingleHasher, recycle};
use super::{SMALL_SET, ShingleOptions, column_of};

/// No column has this number.
const FREE_SLOT: u32 = u32::MAX;
/// In a table this sparse, a column seldom finds another in its slot.
const SLOTS_PER_COLUMN: usize = 8;
/// Columns that would fill more than half of this table are sorted instead, which takes no memory.
const MAX_SLOTS: usize = 1 << 18;

/// The shingles of a text.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ShingleSet<'a> {
    /// Distinct, in any order, and never `u32::MAX`.
    pub columns: &'a [u32],
    /// The distinct whole hashes, ascending, if there are at most [`SMALL_SET`]. Otherwise empty.
    pub hashes: &'a [u64],
}

/// One thread's buffers for making sets.
pub(crate) struct Shingler {
    hasher: ShingleHasher,
    columns: Vec<u32>,
    hashes: Vec<u64>,
    /// A hash set of columns, with linear probing.
    table: Vec<u32>,
}

impl Shingler {
    pub(crate) fn new(options: &ShingleOptions) -> Self {
        Self {
            hasher: ShingleHasher::new(options),
            columns: Vec::new(),
            hashes: Vec::new(),
            table: Vec::new(),
        }
    }

    pub(crate) fn set_of(&mut self, text: &str) -> ShingleSet<'_> {
        self.hash(text);
        if self.columns.len() <= MAX_SLOTS / 2 {
            self.drop_repeats_by_table();
        } else {
            self.drop_repeats_by_sorting();
        }
        ShingleSet { columns: &self.columns, hashes: &self.hashes }
    }

    /// As [`set_of`](Self::set_of), with ascending columns.
    pub(super) fn sorted_set_of(&mut self, text: &str) -> ShingleSet<'_> {
        self.hash(text);
        self.drop_repeats_by_sorting();
        ShingleSet { columns: &self.columns, hashes: &self.hashes }
    }

    /// Fills `hashes`, and `columns` with their repeats.
    fn hash(&mut self, text: &str) {
        recycle(&mut self.columns);
        self.hashes.clear();
        self.hasher.hash(text, &mut |hashes| {
            self.columns.extend(hashes.iter().map(|&hash| column_of(hash)));
            for hash in hashes {
                if self.hashes.len() > SMALL_SET {
                    break;
                }
                if !self.hashes.contains(hash) {
                    self.hashes.push(*hash);
                }
            }
        });

        if self.hashes.len() > SMALL_SET {
            self.hashes.clear();
        }
        self.hashes.sort_unstable();
    }

    fn drop_repeats_by_table(&mut self) {
        let slots = (SLOTS_PER_COLUMN * self.columns.len()).next_power_of_two().min(MAX_SLOTS);
        self.table.clear();
        self.table.resize(slots, FREE_SLOT);
        let table = &mut self.table[..slots];
        let columns = &mut self.columns[..];

        // Whether a column is a repeat cannot be predicted, so no branch depends on that alone.
        let mut distinct = 0;
        for at in 0..columns.len() {
            let column = columns[at];
            let mut slot = column as usize & (slots - 1);
            while (table[slot] ^ column).min(table[slot] ^ FREE_SLOT) != 0 {
                slot = (slot + 1) & (slots - 1);
            }
            columns[distinct] = column;
            distinct += usize::from(table[slot] == FREE_SLOT);
            table[slot] = column;
        }
        self.columns.truncate(distinct);
    }

    fn drop_repeats_by_sorting(&mut self) {
        self.columns.sort_unstable();
        self.columns.dedup();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_huge_text_has_distinct_columns_and_its_memory_is_given_back() {
        let count = MAX_SLOTS + 1;
        let text: String = (0..count).map(|word| format!("w{} ", word % 1_000)).collect();
        let mut shingler = Shingler::new(&ShingleOptions::new(2.try_into().unwrap()));
        assert_eq!(shingler.set_of(&text.repeat(2)).columns.len(), 1_001);

        shingler.set_of("a short text");
        assert!(shingler.columns.capacity() < count);
    }
}
