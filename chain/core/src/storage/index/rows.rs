//! The buffered changes of one keyspace, stored contiguously in an arena.
//!
//! A change costs a copy but no allocation, and all of them are freed at once.

use std::ops::Range;

/// Approximate memory for a row and its place in a hash table, besides its key and value.
const OVERHEAD_BYTES: usize = if cfg!(test) { 1 } else { size_of::<Row>() + 16 };

/// Keys with their values, numbered in the order of their arrival.
#[derive(Debug, Default)]
pub(super) struct Rows {
    bytes: Vec<u8>,
    rows: Vec<Row>,
}

/// Where a key and its value are in the arena. A deleted key has no value.
#[derive(Debug)]
struct Row {
    key: Range<usize>,
    value: Option<Range<usize>>,
}

impl Rows {
    pub(super) fn with_capacity(rows: usize, bytes: usize) -> Self {
        Self { bytes: Vec::with_capacity(bytes), rows: Vec::with_capacity(rows) }
    }

    pub(super) const fn len(&self) -> usize {
        self.rows.len()
    }

    /// Approximate size in memory.
    pub(super) const fn bytes(&self) -> usize {
        self.bytes.len() + self.rows.len() * OVERHEAD_BYTES
    }

    pub(super) fn key(&self, row: usize) -> &[u8] {
        &self.bytes[self.rows[row].key.clone()]
    }

    pub(super) fn value(&self, row: usize) -> Option<&[u8]> {
        self.rows[row].value.clone().map(|value| &self.bytes[value])
    }

    pub(super) fn push(&mut self, key: &[u8], value: Option<&[u8]>) {
        let key = self.store(key);
        let value = value.map(|value| self.store(value));
        self.rows.push(Row { key, value });
    }

    pub(super) fn set_value(&mut self, row: usize, value: Option<&[u8]>) {
        match (self.rows[row].value.clone(), value) {
            (Some(old), Some(new)) if old.len() == new.len() => self.bytes[old].copy_from_slice(new),
            _ => self.rows[row].value = value.map(|value| self.store(value)),
        }
    }

    fn store(&mut self, bytes: &[u8]) -> Range<usize> {
        let start = self.bytes.len();
        self.bytes.extend_from_slice(bytes);
        start..self.bytes.len()
    }

    /// The rows by their keys. Those lie all over megabytes, so their first bytes are sorted beside the rows, as
    /// numbers.
    pub(super) fn sorted(&self) -> impl Iterator<Item = u32> {
        let head = |key: &[u8]| {
            let mut head = [[0; 8]; 2];
            head.as_flattened_mut().iter_mut().zip(key).for_each(|(place, &byte)| *place = byte);
            head.map(u64::from_be_bytes).into()
        };
        let mut rows: Vec<((u64, u64), u32)> =
            (0..self.rows.len()).map(|row| (head(self.key(row)), row as u32)).collect();
        rows.sort_by_key(|&((high, low), _)| u128::from(high) << 64 | u128::from(low));
        for alike in rows.chunk_by_mut(|a, b| a.0 == b.0) {
            alike.sort_unstable_by_key(|&(_, row)| self.key(row as usize));
        }
        rows.into_iter().map(|(_, row)| row)
    }
}
