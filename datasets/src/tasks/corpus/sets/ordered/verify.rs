//! Reads two sets back, and decides exactly whether the later row is a duplicate of the earlier one.

use std::io;

use super::Survey;
use crate::tasks::corpus::sets::counts::{Counts, RowCounts};
use crate::tasks::corpus::sets::disk::{OwnedSet, SetLocation, SetReader};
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

/// What the rows are compared for.
#[derive(Clone, Copy)]
pub(super) enum Stage<'a> {
    /// To fill in the survey. No rows match.
    Survey(&'a Survey),
    Decision(&'a Survey, &'a Counts),
}

impl Stage<'_> {
    /// Whether a comparison of this row with earlier ones can change anything.
    pub(super) fn examines(self, row: u32) -> bool {
        match self {
            Self::Survey(survey) => !survey.wanted.contains(row),
            Self::Decision(survey, _) => survey.paired.contains(row),
        }
    }
}

pub(super) struct Verifier<'a> {
    job: &'a Job<'a>,
    pub stage: Stage<'a>,
    reader: SetReader<'a>,
    pair: SetPair,
    long_rows: &'a LongRows<SetPair>,
}

impl<'a> Verifier<'a> {
    pub(super) fn new(job: &'a Job<'a>, stage: Stage<'a>, long_rows: &'a LongRows<SetPair>) -> Self {
        let reader = SetReader::new(&job.sets, job.limits.cache_bytes);
        Self { job, stage, reader, pair: SetPair::default(), long_rows }
    }

    /// The score of two rows, if it reaches the threshold.
    pub(super) fn score(&mut self, row: u32, earlier: u32) -> Result<Option<f64>, SetError> {
        let jaccard = self.job.jaccard;
        self.with_sets(row, earlier, |pair| Ok(pair.score(jaccard)))
    }

    pub(super) fn compare(&mut self, row: u32, earlier: u32) -> Result<Option<Match>, SetError> {
        let Self { job, stage, .. } = *self;
        if !stage.examines(row) {
            return Ok(None);
        }
        #[cfg(test)]
        job.count_steps(1);

        self.with_sets(row, earlier, |pair| {
            let Some(score) = pair.score(job.jaccard) else { return Ok(None) };
            if !pair.later.wording().has_messages_like(pair.earlier.wording()) {
                return Ok(None);
            }

            pair.find_own_columns();
            let has_passage = job.passages.exist_in(&pair.is_own);
            let stays = match stage {
                Stage::Survey(survey) => {
                    survey.paired.insert(row);
                    if has_passage {
                        survey.wanted.insert(row);
                    }
                    true
                }
                Stage::Decision(_, counts) if has_passage => {
                    pair.read_counts(row, counts)?;
                    job.passages.keep_text(&pair.is_own, &pair.counts.frequencies)
                }
                Stage::Decision(..) => false,
            };
            Ok((!stays).then_some(Match { row, earlier, score }))
        })
    }

    /// As [`Counts::rows_with`] the row's rarest evidence, if it has counts and that leads to at most `limit` rows.
    pub(super) fn rows_with_evidence(
        &mut self,
        row: u32,
        limit: usize,
    ) -> Result<Option<Vec<u32>>, SetError> {
        let Stage::Decision(survey, counts) = self.stage else { return Ok(None) };
        if !survey.wanted.contains(row) {
            return Ok(None);
        }

        self.job.check_cancelled()?;
        let location = self.reader.locate(row)?;
        let mut borrowed = self.long_rows.borrow_for(location.words());
        let pair = borrowed.as_deref_mut().unwrap_or(&mut self.pair);
        pair.read_later(&mut self.reader, row, location)?;
        pair.read_counts(row, counts)?;
        match pair.later.wording().rarest_evidence(self.job.passages, &pair.counts.frequencies) {
            Some(evidence) if evidence.rows <= limit as u64 => Ok(counts.rows_with(&evidence, &pair.counts)?),
            _ => Ok(None),
        }
    }

    fn with_sets<T>(
        &mut self,
        row: u32,
        earlier: u32,
        work: impl FnOnce(&mut SetPair) -> io::Result<T>,
    ) -> Result<T, SetError> {
        let location = self.reader.locate(row)?;
        let earlier_location = self.reader.locate(earlier)?;
        let mut borrowed = self.long_rows.borrow_for(location.words().max(earlier_location.words()));
        let pair = borrowed.as_deref_mut().unwrap_or(&mut self.pair);
        self.job.check_cancelled()?;

        pair.read_later(&mut self.reader, row, location)?;
        self.reader.read_set(earlier_location, &mut pair.earlier)?;
        Ok(work(pair)?)
    }
}

#[derive(Default)]
pub(super) struct SetPair {
    earlier: OwnedSet,
    later: OwnedSet,
    later_row: Option<u32>,
    /// The later set's columns, with linear probing. It is empty until it is needed.
    table: Vec<u32>,
    /// For each of those columns, whether the earlier set lacks it.
    is_own: Vec<bool>,
    counts: RowCounts,
    counted_row: Option<u32>,
}

impl SetPair {
    /// The sets, the table, and the counts as they are read and kept.
    pub(super) const BYTES_PER_COLUMN: usize = (2 + BUCKETS_PER_COLUMN + 10) * size_of::<u32>();

    fn read_later(&mut self, reader: &mut SetReader<'_>, row: u32, location: SetLocation) -> io::Result<()> {
        if self.later_row != Some(row) {
            reader.read_set(location, &mut self.later)?;
            self.later_row = Some(row);
            self.table.clear();
        }
        Ok(())
    }

    /// Reads those of the later row.
    fn read_counts(&mut self, row: u32, counts: &Counts) -> io::Result<()> {
        if self.counted_row != Some(row) {
            counts.read(row, &self.later, &mut self.counts)?;
            self.counted_row = Some(row);
        }
        Ok(())
    }

    /// Borrows the table for the earlier set's columns.
    fn find_own_columns(&mut self) {
        fill_table(&mut self.table, &self.earlier.columns);
        let is_own = |&column: &u32| self.table[bucket_of(&self.table, column)] == FREE;
        self.is_own.clear();
        self.is_own.extend(self.later.columns.iter().map(is_own));
        self.table.clear();
    }

    /// The score, if the sets are a pair. Two small sets must also be one by their whole hashes, which give the score.
    fn score(&mut self, jaccard: Jaccard) -> Option<f64> {
        let mut sizes = (self.earlier.columns.len() + self.later.columns.len()) as u32;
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
            fill_table(&mut self.table, &self.later.columns);
        }
        for &column in &self.earlier.columns {
            possible -= u32::from(self.table[bucket_of(&self.table, column)] == FREE);
            if possible < needed {
                return None;
            }
        }
        Some(possible)
    }
}

fn fill_table(table: &mut Vec<u32>, columns: &[u32]) {
    let buckets = columns.len().saturating_mul(BUCKETS_PER_COLUMN).clamp(1, u32::MAX as usize);
    table.clear();
    table.reserve_exact(buckets);
    table.resize(buckets, FREE);

    let table = table.as_mut_slice();
    for &column in columns {
        table[bucket_of(table, column)] = column;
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
