//! Finds the rows whose stored bytes are equal. Fingerprints only name the candidates.

use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

use foldhash::HashMap;

use super::copies;
use super::disk::SetReader;
use super::error::SetError;
use super::job::{Job, share};

/// Stands for a row that differs from the first one with its fingerprint.
const COLLIDED: u32 = u32::MAX;

/// For each row, the first that equals it. An empty row equals no other.
pub(super) fn first_equal_rows(job: &Job<'_>) -> Result<Vec<u32>, SetError> {
    copies::find(job)?;

    let first_equal = Vec::from_iter((0..job.sets.rows).map(AtomicU32::new));
    let mut comparers = job.workers(|| Comparer::new(job));
    job.begin_pass(share::RESULT, job.sets.batch_count() as u64);
    job.run(&mut comparers, job.sets.batch_count(), |comparer, batch| {
        for row in job.sets.rows_of(batch).filter(|&row| job.copies.contains(row)) {
            let (original, _) = job.copies.original_and_kept(row);
            let is_equal = comparer.are_equal(row, original)?;
            first_equal[row as usize].store(if is_equal { original } else { COLLIDED }, Relaxed);
        }
        job.advance(1);
        Ok(())
    })?;

    let mut first_equal = Vec::from_iter(first_equal.into_iter().map(AtomicU32::into_inner));
    separate_collisions(job, &mut comparers[0], &mut first_equal)?;
    Ok(first_equal)
}

/// Compares each row that has collided with the distinct earlier ones that share its fingerprint.
fn separate_collisions(
    job: &Job<'_>,
    comparer: &mut Comparer<'_>,
    first_equal: &mut [u32],
) -> Result<(), SetError> {
    let mut distinct = HashMap::<u32, Vec<u32>>::default();
    for (row, first) in (0..).zip(first_equal).filter(|(_, first)| **first == COLLIDED) {
        job.check_cancelled()?;
        let earlier = distinct.entry(job.copies.original_and_kept(row).0).or_default();
        *first = row;
        for &other in &*earlier {
            if comparer.are_equal(row, other)? {
                *first = other;
                break;
            }
        }
        if *first == row {
            earlier.push(row);
        }
    }
    Ok(())
}

/// Has a reader for the later rows, which ascend, and one with a cache for the earlier ones.
struct Comparer<'a>([(SetReader<'a>, Vec<u32>); 2]);

impl<'a> Comparer<'a> {
    fn new(job: &'a Job<'_>) -> Self {
        Self(
            [0, job.limits.cache_bytes]
                .map(|cache_bytes| (SetReader::new(&job.sets, cache_bytes), Vec::new())),
        )
    }

    fn are_equal(&mut self, row: u32, earlier: u32) -> Result<bool, SetError> {
        for ((reader, words), row) in self.0.iter_mut().zip([row, earlier]) {
            let location = reader.locate(row)?;
            reader.read_columns(location, words)?;
        }
        Ok(self.0[0].1 == self.0[1].1)
    }
}

#[cfg(test)]
mod tests {
    use tensor_kernels::Control;

    use crate::tasks::corpus::sets::{BatchPosition, SetBatch, SetStore};

    #[test]
    fn rows_with_one_fingerprint_are_equal_only_if_their_bytes_are() {
        let rows = [["a", ""], ["", "a"], ["a", ""], ["a\0", ""], ["", "a"], ["a\0", ""]];
        let mut batch = SetBatch::default();
        rows.iter().for_each(|cells| batch.push_cells(&cells.map(str::to_owned)));
        batch.push_cells(&[]);
        batch.push_cells(&[]);
        batch.clear_fingerprints();

        let store = SetStore::in_memory(0);
        store.append(BatchPosition { shard: 0, batch: 0 }, &batch).unwrap();
        assert_eq!(store.first_equal_rows(&Control::new()).unwrap(), [0, 1, 0, 3, 1, 3, 6, 7]);
    }
}
