//! A cache of recently read long values. They are stored in the block log, and the system call dominates the cost of a
//! read.
//!
//! Entries are keyed by the position of the operation that wrote the value. That is immutable, so they never go stale.

use quick_cache::Weighter;
use quick_cache::sync::Cache;

use crate::storage::tables::position::OpPosition;
use crate::storage::thresholds::StorageThresholds;

/// Beside the copy of a longer value its system call does not count.
const MOST_VALUE_BYTES: usize = 16 << 10;

#[derive(Debug)]
pub(crate) struct ValueCache(Cache<OpPosition, Vec<u8>, Bytes>);

#[derive(Clone)]
struct Bytes;

impl Weighter<OpPosition, Vec<u8>> for Bytes {
    fn weight(&self, _: &OpPosition, value: &Vec<u8>) -> u64 {
        (size_of::<(OpPosition, Vec<u8>)>() + value.len()) as u64
    }
}

impl ValueCache {
    /// One of `shares` caches that divide the budget.
    pub(crate) fn new(shares: usize) -> Self {
        let bytes = StorageThresholds::get().value_cache_bytes / shares;
        Self(Cache::with_weighter(bytes / 1_024, bytes as u64, Bytes))
    }

    /// The value that was written at a place: as it was kept, or else as `read` finds it.
    pub(crate) fn get_or<E>(
        &self,
        place: OpPosition,
        read: impl FnOnce() -> Result<Vec<u8>, E>,
    ) -> Result<Vec<u8>, E> {
        if let Some(value) = self.0.get(&place) {
            return Ok(value);
        }
        let value = read()?;
        if value.len() <= MOST_VALUE_BYTES {
            self.0.insert(place, value.clone());
        }
        Ok(value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::primitives::ids::Height;

    const MOST_BYTES: usize = StorageThresholds::UNIT_TESTS.value_cache_bytes;

    #[test]
    fn what_was_read_is_kept_under_its_own_place_and_within_bounds() {
        let cache = ValueCache::new(1);
        let at = |height, position| OpPosition { height: Height(height), position };
        let read = |place, len| cache.get_or(place, || Ok::<_, ()>(vec![0; len])).unwrap().len();
        let kept = |place| cache.get_or(place, || Err(())).map_or(0, |value| value.len());
        let places = [at(1, 0), at(1, 1), at(2, 0), at(2, 1)];
        for (place, len) in places.into_iter().zip([200, 300, 400, MOST_VALUE_BYTES + 1]) {
            assert_eq!((kept(place), read(place, len)), (0, len));
        }
        assert_eq!(places.map(kept), [200, 300, 400, 0]);
        let many = (0..2_000).map(|position| at(3, position));
        assert!(many.clone().map(|place| read(place, MOST_VALUE_BYTES)).sum::<usize>() > MOST_BYTES);
        assert!(many.map(kept).sum::<usize>() <= MOST_BYTES);
    }
}
