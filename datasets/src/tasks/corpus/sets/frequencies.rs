//! Estimates from a sample of rows which columns are frequent, so that prefixes can avoid them.
//!
//! Any order of columns gives the same answer. So counters are shared, and an increment may be lost in a race.

use std::hash::BuildHasher;
use std::sync::atomic::{AtomicU8, Ordering};

use foldhash::quality::FixedState;
use rayon::prelude::*;

use super::disk::SetReader;
use super::error::SetError;
use super::job::Job;
use super::long_rows::LongRows;

const COLUMNS_PER_COUNTER: u64 = 8;
/// The sample has one column for this many counters.
const COUNTERS_PER_SAMPLED_COLUMN: u64 = 2;
/// Few counters reach this by chance.
const FREQUENT: u8 = 4;
/// A counter rises half as fast after each so many steps, so that a byte tells thousands from millions.
const STEPS_PER_DOUBLING: u8 = 16;

pub(super) struct Frequencies {
    counters: Vec<AtomicU8>,
    /// A bit for each counter, which is more likely to be in the cache.
    is_frequent: Vec<u64>,
}

impl Frequencies {
    pub(super) fn estimate(job: &Job<'_>) -> Result<Self, SetError> {
        let len = (job.sets.columns / COLUMNS_PER_COUNTER + 1).min(job.limits.counters as u64);
        let stride = COUNTERS_PER_SAMPLED_COLUMN * job.sets.columns / len + 1;
        let counters = (0..len).map(|_| AtomicU8::new(0)).collect();
        let mut frequencies = Self { counters, is_frequent: Vec::new() };

        let long_rows = LongRows::new(&job.limits, size_of::<u32>());
        let mut readers = job.workers(|| SetReader::sequential(&job.sets));
        job.run(&mut readers, job.sets.batch_count(), |reader, batch| {
            let mut own_columns = Vec::new();
            for row in job.sets.rows_of(batch) {
                let random = FixedState::default().hash_one(row);
                if random > u64::MAX / stride || job.copies.contains(row) {
                    continue;
                }

                let location = reader.locate(row)?;
                let mut borrowed = long_rows.borrow_for(location.size);
                let columns = borrowed.as_deref_mut().unwrap_or(&mut own_columns);
                reader.read_columns(location, columns)?;
                frequencies.count(columns, random);
            }
            Ok(())
        })?;

        frequencies.is_frequent = frequencies.counters.par_chunks(64).map(frequent_bits).collect();
        Ok(frequencies)
    }

    /// Increments Morris counters.
    fn count(&self, columns: &[u32], random: u64) {
        let ceiling = STEPS_PER_DOUBLING.saturating_mul(random.trailing_zeros() as u8 + 1);
        for &column in columns {
            let counter = &self.counters[self.counter_of(column)];
            let count = counter.load(Ordering::Relaxed);
            if count < ceiling {
                counter.store(count + 1, Ordering::Relaxed);
            }
        }
    }

    /// Keeps the order of columns, since most lookups are for low ones.
    #[inline]
    fn counter_of(&self, column: u32) -> usize {
        ((u64::from(column) * self.counters.len() as u64) >> 32) as usize
    }

    #[inline]
    pub(super) fn is_frequent(&self, column: u32) -> bool {
        let counter = self.counter_of(column);
        self.is_frequent[counter / 64] >> (counter % 64) & 1 == 1
    }

    /// The column's place in the order. The low half is the column, and the high half is 0 unless it is frequent.
    #[inline]
    pub(super) fn rank(&self, column: u32) -> u64 {
        if !self.is_frequent(column) {
            return u64::from(column);
        }
        let count = self.counters[self.counter_of(column)].load(Ordering::Relaxed);
        u64::from(count) << 32 | u64::from(column)
    }
}

fn frequent_bits(counters: &[AtomicU8]) -> u64 {
    counters
        .iter()
        .rfold(0, |bits, counter| bits << 1 | u64::from(counter.load(Ordering::Relaxed) >= FREQUENT))
}
