//! A segmented array that grows without reallocating. Doubling a 100 MB vector would stall a block for 0.1 s.

use std::ops::{Index, IndexMut};

/// Items of a segment. Few in tests, so that they see several.
const ITEMS: usize = if cfg!(test) { 8 } else { 4_096 };

/// Items by the number that they got when they were pushed.
#[derive(Debug)]
pub(super) struct Segments<T> {
    segments: Vec<Vec<T>>,
    len: u32,
}

impl<T> Segments<T> {
    pub(super) fn new() -> Self {
        // The first one grows as it is filled: most small trees stay small.
        Self { segments: vec![Vec::new()], len: 0 }
    }

    /// Adds an item, one of a few million at most, and returns its number.
    pub(super) fn push(&mut self, item: T) -> u32 {
        let segment = self.len as usize / ITEMS;
        if segment == self.segments.len() {
            self.segments.push(Vec::with_capacity(ITEMS));
        }
        self.segments[segment].push(item);
        self.len += 1;
        self.len - 1
    }

    /// Bytes that the items take.
    pub(super) const fn bytes(&self) -> usize {
        self.len as usize * size_of::<T>()
    }
}

impl<T> Index<u32> for Segments<T> {
    type Output = T;

    fn index(&self, number: u32) -> &T {
        &self.segments[number as usize / ITEMS][number as usize % ITEMS]
    }
}

impl<T> IndexMut<u32> for Segments<T> {
    fn index_mut(&mut self, number: u32) -> &mut T {
        &mut self.segments[number as usize / ITEMS][number as usize % ITEMS]
    }
}
