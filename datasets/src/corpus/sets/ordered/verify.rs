//! Reads two sets back, and decides exactly whether they are a pair.

use std::io;

use crate::corpus::sets::disk::{OwnedSet, SetLocation, SetReader};
use crate::corpus::sets::dropped::Match;
use crate::corpus::sets::jaccard::Jaccard;
use crate::corpus::sets::job::Job;
use crate::corpus::sets::observer::SetError;
use crate::corpus::sets::prefixes::scrambled;
use crate::shingles::shared_hashes;

/// No set has this column.
const FREE: u32 = u32::MAX;
/// In so sparse a table, most lookups end at their first bucket.
const BUCKETS_PER_COLUMN: usize = 6;

pub(super) struct Verifier<'a> {
    job: &'a Job<'a>,
    reader: SetReader<'a>,
    pair: SetPair,
}

impl<'a> Verifier<'a> {
    pub(super) fn new(job: &'a Job<'a>) -> Self {
        Self { job, reader: SetReader::new(&job.sets), pair: SetPair::default() }
    }

    pub(super) fn compare(&mut self, row: u32, earlier: u32) -> Result<Option<Match>, SetError> {
        #[cfg(test)]
        self.job.count_steps(1);
        let location = self.reader.locate(row)?;
        let earlier_location = self.reader.locate(earlier)?;
        let permit = self.job.long_rows.admit(location.size.max(earlier_location.size));
        self.job.check_cancelled()?;

        self.read_later(row, location)?;
        self.reader.read_set(earlier_location, &mut self.pair.earlier)?;
        let score = self.pair.score(self.job.jaccard);

        if permit.is_some() {
            self.pair = SetPair::default();
        }
        Ok(score.map(|score| Match { row, earlier, score }))
    }

    fn read_later(&mut self, row: u32, location: SetLocation) -> io::Result<()> {
        if self.pair.later_row != Some(row) {
            self.reader.read_set(location, &mut self.pair.later)?;
            self.pair.later_row = Some(row);
            self.pair.table.clear();
        }
        Ok(())
    }
}

#[derive(Default)]
struct SetPair {
    earlier: OwnedSet,
    later: OwnedSet,
    later_row: Option<u32>,
    /// The later set's columns, with linear probing. It is empty until it is needed.
    table: Vec<u32>,
}

impl SetPair {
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
