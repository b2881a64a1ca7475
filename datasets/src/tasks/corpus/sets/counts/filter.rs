//! A Bloom filter of columns with one word for each lookup. Every shingle of the corpus is looked up, so it is kept small
//! enough for a cache.

use std::sync::atomic::{AtomicU64, Ordering};

/// About one in 30 other columns then passes.
const COLUMNS_PER_WORD: u64 = 8;
/// Columns that are looked up together.
const BLOCK: usize = u64::BITS as usize;

pub(super) struct Filter(Vec<AtomicU64>);

impl Filter {
    pub(super) fn new(columns: u64, max_bytes: usize) -> Self {
        let words = (columns / COLUMNS_PER_WORD).min((max_bytes / size_of::<u64>()) as u64) + 1;
        Self((0..words).map(|_| AtomicU64::new(0)).collect())
    }

    #[inline]
    pub(super) fn insert(&self, column: u32) {
        // A read leaves the cache line with the other threads.
        if !self.contains(column) {
            self.word_of(column).fetch_or(bits_of(column), Ordering::Relaxed);
        }
    }

    /// Visits the positions of the columns that pass. The cache misses of the lookups overlap, since no branch and no
    /// address of a store depends on them.
    #[inline]
    pub(super) fn for_each_passing<E>(
        &self,
        columns: &[u32],
        mut visit: impl FnMut(usize) -> Result<(), E>,
    ) -> Result<(), E> {
        for (number, block) in columns.chunks(BLOCK).enumerate() {
            let mut passing =
                block.iter().rfold(0_u64, |bits, &column| bits << 1 | u64::from(self.contains(column)));
            while passing != 0 {
                visit(number * BLOCK + passing.trailing_zeros() as usize)?;
                passing &= passing - 1;
            }
        }
        Ok(())
    }

    #[inline]
    fn contains(&self, column: u32) -> bool {
        let bits = bits_of(column);
        self.word_of(column).load(Ordering::Relaxed) & bits == bits
    }

    #[inline]
    fn word_of(&self, column: u32) -> &AtomicU64 {
        &self.0[((u64::from(column) * self.0.len() as u64) >> 32) as usize]
    }
}

/// Three bits. The high bits of a column choose its word, so these come from the low ones.
#[inline]
const fn bits_of(column: u32) -> u64 {
    1 << (column % 64) | 1 << (column / 64 % 64) | 1 << (column / 4096 % 64)
}
