//! The positions of a counting sort: count the keys, place each item, then look up the range of a key.

use std::ops::Range;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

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

    /// The positions for parts whose items follow each other within each key, given the lengths of all but the last.
    /// Only the last one's [`range`](Self::range) is valid, and it covers all parts.
    pub(crate) fn of_parts(totals: &[u32], earlier_lens: &[Vec<u32>]) -> Vec<Self> {
        let mut parts = vec![Self::of_lens(totals)];
        for (part, lens) in earlier_lens.iter().enumerate() {
            let starts = parts[part].bounds[1..].iter().zip(lens).map(|(start, len)| start + len);
            parts.push(Self { bounds: std::iter::once(0).chain(starts).collect() });
        }
        parts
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

/// Where a [`Scatter`] writes.
pub(crate) trait Places<T> {
    fn prefetch(&self, position: usize);
    /// Ignores a position beyond the end.
    fn write(&mut self, position: usize, item: T);
}

impl<T> Places<T> for &mut [T] {
    #[inline(always)]
    fn prefetch(&self, position: usize) {
        prefetch(&self[position], 0);
    }

    #[inline(always)]
    fn write(&mut self, position: usize, item: T) {
        if let Some(place) = self.get_mut(position) {
            *place = item;
        }
    }
}

/// Several threads fill these, each at positions of its own.
impl Places<u64> for &[AtomicU64] {
    #[inline(always)]
    fn prefetch(&self, position: usize) {
        prefetch(&self[position], 0);
    }

    #[inline(always)]
    fn write(&mut self, position: usize, item: u64) {
        if let Some(place) = self.get(position) {
            place.store(item, Relaxed);
        }
    }
}

/// Writes items to scattered positions. Stores that miss the cache wait for each other, so each is delayed while its
/// line is prefetched. Dropping it writes the last ones.
pub(crate) struct Scatter<T: Copy, P: Places<T>> {
    places: P,
    pending: [(usize, T); PENDING_WRITES],
    count: usize,
}

impl<'a, T: Copy + Default> Scatter<T, &'a mut [T]> {
    pub(crate) fn new(items: &'a mut [T]) -> Self {
        Self::into_places(items)
    }
}

impl<T: Copy + Default, P: Places<T>> Scatter<T, P> {
    pub(crate) fn into_places(places: P) -> Self {
        Self { places, pending: [(usize::MAX, T::default()); _], count: 0 }
    }

    #[inline(always)]
    pub(crate) fn put(&mut self, position: usize, item: T) {
        self.places.prefetch(position);
        let oldest = std::mem::replace(&mut self.pending[self.count % PENDING_WRITES], (position, item));
        self.count += 1;
        self.places.write(oldest.0, oldest.1);
    }
}

impl<T: Copy, P: Places<T>> Drop for Scatter<T, P> {
    fn drop(&mut self) {
        for (position, item) in self.pending {
            self.places.write(position, item);
        }
    }
}
