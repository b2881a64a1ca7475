//! The positions of a counting sort: count the keys, place each item, then look up the range of a key.

use std::ops::Range;

use crate::platform::prefetch::prefetch;

/// The stores that a [`Scatter`] delays.
const PENDING_WRITES: usize = 64;

/// Consecutive ranges, one for each key, of at most `u32::MAX` items in all.
pub(crate) struct Buckets {
    /// Entry `key + 1` moves from the start of the key's range to its end while the items are placed.
    bounds: Vec<u32>,
}

impl Buckets {
    /// Ranges for these keys, which are below `count`.
    #[inline]
    pub(crate) fn of_keys(count: usize, keys: impl Iterator<Item = u32>) -> Self {
        let mut bounds = vec![0; count + 1];
        let lens = &mut bounds[1..];
        keys.for_each(|key| lens[key as usize] += 1);
        Self::accumulate(bounds)
    }

    pub(crate) fn of_lens(lens: &[u32]) -> Self {
        Self::accumulate([&[0], lens].concat())
    }

    fn accumulate(mut bounds: Vec<u32>) -> Self {
        let mut start = 0;
        for bound in &mut bounds {
            let len = *bound;
            *bound = start;
            start += len;
        }
        Self { bounds }
    }

    /// The position of the next item with this key.
    #[inline(always)]
    pub(crate) fn place(&mut self, key: u32) -> usize {
        let next = &mut self.bounds[key as usize + 1];
        *next += 1;
        *next as usize - 1
    }

    /// The positions of a key, once all items are placed.
    #[inline(always)]
    pub(crate) fn range(&self, key: u32) -> Range<usize> {
        let bounds = &self.bounds[key as usize..key as usize + 2];
        bounds[0] as usize..bounds[1] as usize
    }
}

/// Writes items to scattered positions. Stores that miss the cache wait for each other, so each is delayed while its
/// line is prefetched. Dropping it writes the last ones.
pub(crate) struct Scatter<'a, T: Copy> {
    items: &'a mut [T],
    pending: [(usize, T); PENDING_WRITES],
    count: usize,
}

impl<'a, T: Copy + Default> Scatter<'a, T> {
    pub(crate) fn new(items: &'a mut [T]) -> Self {
        Self { items, pending: [(usize::MAX, T::default()); _], count: 0 }
    }
}

impl<T: Copy> Scatter<'_, T> {
    #[inline(always)]
    pub(crate) fn put(&mut self, position: usize, item: T) {
        prefetch(&self.items[position], 0);
        let oldest = std::mem::replace(&mut self.pending[self.count % PENDING_WRITES], (position, item));
        self.count += 1;
        self.write(oldest);
    }

    #[inline(always)]
    fn write(&mut self, (position, item): (usize, T)) {
        if let Some(place) = self.items.get_mut(position) {
            *place = item;
        }
    }
}

impl<T: Copy> Drop for Scatter<'_, T> {
    fn drop(&mut self) {
        for pending in self.pending {
            self.write(pending);
        }
    }
}
