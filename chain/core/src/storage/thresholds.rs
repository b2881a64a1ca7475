//! The sizes at which the index and the state tree change how they write.
//!
//! Tests write too little to reach the shipped values, so `TENSOR_CHAIN_TEST_SMALL_STORAGE=1` selects small ones for a
//! whole process. The values decide only when data is written and by which path, never a hash: a directory
//! written with one setting opens with the other.

use std::ffi::OsStr;
use std::sync::OnceLock;

const SMALL_STORAGE_VARIABLE: &str = "TENSOR_CHAIN_TEST_SMALL_STORAGE";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct StorageThresholds {
    /// A batch of at least this many changes is written as a sorted table, bypassing the journal.
    pub(super) long_batch: usize,
    /// The same while the index is small.
    pub(super) least_long_batch: usize,
    /// Bytes of buffered index changes that are flushed together.
    pub(super) flush_bytes: usize,
    /// Bytes of a segment of the block log at which the next one begins.
    pub(super) segment_bytes: u64,
    /// Bytes of state tree nodes in memory from which saved ones are evicted.
    pub(super) tree_bytes: usize,
    /// Bytes of changesets by which the saved state tree may lag behind the tip.
    pub(super) tree_lag_bytes: usize,
    /// Bytes of the index's block cache, and of the short batches that it collects before they become a table.
    pub(super) index_bytes: usize,
    /// Bytes of the value cache.
    pub(super) value_cache_bytes: usize,
}

impl StorageThresholds {
    /// The tree holds about 1.5 million keys in memory, and catches up in a few seconds after a crash.
    const SHIPPED: Self = Self {
        long_batch: 50_000,
        least_long_batch: 5_000,
        flush_bytes: 32 << 20,
        segment_bytes: 64 << 20,
        tree_bytes: 256 << 20,
        tree_lag_bytes: 512 << 20,
        index_bytes: 32 << 20,
        value_cache_bytes: 8 << 20,
    };
    /// For integration and fault tests, so that their crashes hit both write paths and a saved tree, and caches fill.
    const SMALL: Self = Self {
        long_batch: 60,
        least_long_batch: 60,
        flush_bytes: 8 << 10,
        segment_bytes: 4 << 20,
        tree_bytes: 256 << 10,
        tree_lag_bytes: 16 << 10,
        index_bytes: 1 << 20,
        value_cache_bytes: 1 << 20,
    };
    /// For this crate's unit tests, which write only a few keys.
    pub(super) const UNIT_TESTS: Self = Self {
        long_batch: 6,
        least_long_batch: 6,
        flush_bytes: 32,
        tree_bytes: 4 << 10,
        tree_lag_bytes: 16 << 10,
        ..Self::SHIPPED
    };

    /// The thresholds of this process. The environment is read once.
    pub(super) fn get() -> Self {
        static CHOSEN: OnceLock<StorageThresholds> = OnceLock::new();
        if cfg!(test) {
            return Self::UNIT_TESTS;
        }
        *CHOSEN.get_or_init(|| Self::for_setting(std::env::var_os(SMALL_STORAGE_VARIABLE).as_deref()))
    }

    fn for_setting(setting: Option<&OsStr>) -> Self {
        if setting.is_some_and(|value| value == "1") { Self::SMALL } else { Self::SHIPPED }
    }
}

/// Whether this process uses the small thresholds, for other crates that shrink their own.
#[doc(hidden)]
#[must_use]
pub fn uses_small_storage() -> bool {
    StorageThresholds::get() == StorageThresholds::SMALL
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_value_1_selects_the_small_thresholds() {
        let chosen = |value: Option<&str>| StorageThresholds::for_setting(value.map(OsStr::new));
        assert_eq!(chosen(Some("1")), StorageThresholds::SMALL);
        for value in [None, Some(""), Some("0")] {
            assert_eq!(chosen(value), StorageThresholds::SHIPPED);
        }
    }
}
