//! Reads two sets back, and decides exactly whether they are a pair.

use crate::tasks::corpus::sets::disk::{OwnedSet, SetReader};
use crate::tasks::corpus::sets::dropped::Match;
use crate::tasks::corpus::sets::error::SetError;
use crate::tasks::corpus::sets::jaccard::Jaccard;
use crate::tasks::corpus::sets::job::Job;
use crate::tasks::corpus::sets::long_rows::LongRows;
use crate::tasks::corpus::sets::prefixes::scrambled;
use crate::text::shingles::shared_hashes;

/// No set has this column.
const FREE: u32 = u32::MAX;
/// In so sparse a table, most lookups end at their first bucket.
const BUCKETS_PER_COLUMN: usize = 6;

pub(super) struct Verifier<'a> {
    job: &'a Job<'a>,
    reader: SetReader<'a>,
    pair: SetPair,
    long_rows: &'a LongRows<SetPair>,
}

impl<'a> Verifier<'a> {
    pub(super) fn new(job: &'a Job<'a>, long_rows: &'a LongRows<SetPair>) -> Self {
        let reader = SetReader::new(&job.sets, job.limits.cache_bytes);
        Self { job, reader, pair: SetPair::default(), long_rows }
    }

    pub(super) fn compare(&mut self, row: u32, earlier: u32) -> Result<Option<Match>, SetError> {
        #[cfg(test)]
        self.job.count_steps(1);
        let location = self.reader.locate(row)?;
        let earlier_location = self.reader.locate(earlier)?;
        let mut borrowed = self.long_rows.borrow_for(location.size.max(earlier_location.size));
        let pair = borrowed.as_deref_mut().unwrap_or(&mut self.pair);
        self.job.check_cancelled()?;

        if pair.later_row != Some(row) {
            self.reader.read_set(location, &mut pair.later)?;
            pair.later_row = Some(row);
            pair.table.clear();
        }
        self.reader.read_set(earlier_location, &mut pair.earlier)?;
        Ok(pair.score(self.job.jaccard).map(|score| Match { row, earlier, score }))
    }
}

#[derive(Default)]
pub(super) struct SetPair {
    earlier: OwnedSet,
    later: OwnedSet,
    later_row: Option<u32>,
    /// The later set's columns, with linear probing. It is empty until it is needed.
    table: Vec<u32>,
}

impl SetPair {
    pub(super) const BYTES_PER_COLUMN: usize = (2 + BUCKETS_PER_COLUMN) * size_of::<u32>();

    /// The score, if the sets are a pair. Two small sets must also be one by their whole hashes, which give the score.
    fn score(&mut self, jaccard: Jaccard) -> Option<f64> {
        let mut sizes = (self.earlier.columns.len() + self.later.columns.len()) as u32;
        if sizes == 0 {
            return Some(1.0);
        }

        let mut shared = self.shared_columns(jaccard.least_shared(sizes))?;
        if !self.earlier.hashes.is_empty() && !self.later.hashes.is_empty() {
            sizes = (self.earlier.hashes.len() + self.later.hashes.len()) as u32;
            shared = shared_hashes(&self.earlier.hashes, &self.later.hashes) as u32;
        }
        jaccard.is_reached(shared, sizes).then(|| f64::from(shared) / f64::from(sizes - shared))
    }

    /// The number of shared columns, unless it is below `needed`.
    fn shared_columns(&mut self, needed: u32) -> Option<u32> {
        let mut possible = self.earlier.columns.len() as u32;
        if self.earlier.columns == self.later.columns {
            return Some(possible);
        }

        if self.table.is_empty() {
            self.fill_table();
        }
        for &column in &self.earlier.columns {
            possible -= u32::from(self.table[bucket_of(&self.table, column)] == FREE);
            if possible < needed {
                return None;
            }
        }
        Some(possible)
    }

    fn fill_table(&mut self) {
        let buckets = self.later.columns.len().saturating_mul(BUCKETS_PER_COLUMN).clamp(1, u32::MAX as usize);
        self.table.reserve_exact(buckets);
        self.table.resize(buckets, FREE);

        let table = self.table.as_mut_slice();
        for &column in &self.later.columns {
            table[bucket_of(table, column)] = column;
        }
    }
}

/// The bucket that holds the column, or the free one where it belongs.
#[inline]
fn bucket_of(table: &[u32], column: u32) -> usize {
    let mut bucket = ((u64::from(scrambled(column)) * table.len() as u64) >> 32) as usize;
    // One branch for both ends of the search, because which of them comes cannot be predicted.
    while (table[bucket] ^ column).min(table[bucket] ^ FREE) != 0 {
        bucket = if bucket + 1 == table.len() { 0 } else { bucket + 1 };
    }
    bucket
}
