//! Makes the set of shingles of one text after another.

use foldhash::HashSet;
use xxhash_rust::xxh3::{xxh3_128, xxh3_128_with_seed};

use super::hasher::{ShingleHasher, recycle};
use super::messages::{END_OF_MESSAGE, messages_of};
use super::{SMALL_SET, ShingleOptions, column_of};

/// No column has this number.
const FREE_SLOT: u32 = u32::MAX;
/// In a table this sparse, a column seldom finds another in its slot.
const SLOTS_PER_COLUMN: usize = 8;
/// Columns that would fill more than half of this table get one that grows with the distinct ones.
const MAX_SLOTS: usize = 1 << 18;

/// The shingles of a text.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ShingleSet<'a> {
    /// Distinct, in the order of the text, and never `u32::MAX`.
    pub columns: &'a [u32],
    /// The distinct whole hashes, ascending, if there are at most [`SMALL_SET`]. Otherwise empty.
    pub hashes: &'a [u64],
    /// The sets of its [messages](super::messages), if it has any and they were asked for.
    pub messages: &'a [u32],
}

impl ShingleSet<'_> {
    /// Equal only for sets with the same shingles in the same order, and the same messages.
    pub(crate) fn fingerprint(self) -> u128 {
        let others = [bytemuck::cast_slice(self.hashes), bytemuck::cast_slice(self.messages)];
        let filled = others.into_iter().zip(1..).filter(|(bytes, _): &(&[u8], u64)| !bytes.is_empty());
        let of_columns = xxh3_128(bytemuck::cast_slice(self.columns));
        filled.fold(of_columns, |hash, (bytes, seed)| hash ^ xxh3_128_with_seed(bytes, seed))
    }
}

/// One thread's buffers for making sets.
pub(crate) struct Shingler {
    hasher: ShingleHasher,
    columns: Vec<u32>,
    hashes: Vec<u64>,
    messages: Vec<u32>,
    /// A hash set of columns, with linear probing.
    table: Vec<u32>,
}

impl Shingler {
    pub(crate) fn new(options: &ShingleOptions) -> Self {
        Self {
            hasher: ShingleHasher::new(options),
            columns: Vec::new(),
            hashes: Vec::new(),
            messages: Vec::new(),
            table: Vec::new(),
        }
    }

    pub(crate) fn set_of(&mut self, text: &str) -> ShingleSet<'_> {
        self.hash_distinct(text);
        ShingleSet { columns: &self.columns, hashes: &self.hashes, messages: &[] }
    }

    /// As [`set_of`](Self::set_of), with ascending columns.
    pub(super) fn sorted_set_of(&mut self, text: &str) -> ShingleSet<'_> {
        self.hash(text);
        self.columns.sort_unstable();
        self.columns.dedup();
        ShingleSet { columns: &self.columns, hashes: &self.hashes, messages: &[] }
    }

    /// As [`set_of`](Self::set_of), with the messages in the `cells` that the text is made of. The first of several
    /// cells identifies the row, so it counts as a message too.
    pub(crate) fn set_with_messages(&mut self, text: &str, cells: &[impl AsRef<str>]) -> ShingleSet<'_> {
        self.hash_messages(cells, cells.len() > 1);
        self.hash_distinct(text);
        ShingleSet { columns: &self.columns, hashes: &self.hashes, messages: &self.messages }
    }

    /// The messages of those cells that are lists.
    pub(crate) fn messages_of_lists(cells: &[&str], options: &ShingleOptions) -> Vec<u32> {
        if cells.iter().enumerate().all(|(column, cell)| messages_of(cell, column).is_none()) {
            return Vec::new();
        }
        let mut shingler = Self::new(options);
        shingler.hash_messages(cells, false);
        shingler.messages
    }

    fn hash_messages(&mut self, cells: &[impl AsRef<str>], includes_first_cell: bool) {
        recycle(&mut self.messages);
        for (column, cell) in cells.iter().map(AsRef::as_ref).enumerate() {
            match messages_of(cell, column) {
                Some(messages) => messages.iter().for_each(|message| self.add_message(message)),
                None if column == 0 && includes_first_cell => self.add_message(cell),
                None => {}
            }
        }
    }

    fn add_message(&mut self, message: &str) {
        self.hash_distinct(message);
        self.messages.extend_from_slice(&self.columns);
        self.messages.push(END_OF_MESSAGE);
    }

    fn hash_distinct(&mut self, text: &str) {
        self.hash(text);
        if self.columns.len() <= MAX_SLOTS / 2 {
            self.drop_repeats_by_table();
        } else {
            let mut seen = HashSet::default();
            self.columns.retain(|&column| seen.insert(column));
        }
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
