//! The first pass: finds the rows that repeat an earlier one. No other pass sees them, and they share its fate.

use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Mutex, PoisonError};

use bytemuck::{Pod, Zeroable};
use foldhash::HashMap;
use rayon::prelude::*;

use super::bits::Bits;
use super::disk::{Fingerprint, Partitions, Record, SetReader};
use super::error::SetError;
use super::job::{Job, share};
use super::sort::for_each_run;

pub(super) struct Copies {
    is_copy: Bits,
    /// For a copy, an earlier equal row. For any other row, the one that is kept in its place.
    stand_ins: Vec<AtomicU32>,
}

impl Copies {
    pub(super) fn new(rows: u32) -> Self {
        Self { is_copy: Bits::new(rows), stand_ins: (0..rows).map(AtomicU32::new).collect() }
    }

    #[inline]
    pub(super) fn contains(&self, row: u32) -> bool {
        self.is_copy.contains(row)
    }

    /// Notes that a row is dropped, and its copies with it.
    pub(super) fn replace(&self, row: u32, kept: u32) {
        self.stand_ins[row as usize].store(kept, Ordering::Relaxed);
    }

    /// The first row that equals this one, and the row that is kept in its place.
    pub(super) fn original_and_kept(&self, mut row: u32) -> (u32, u32) {
        let stand_in = |row: u32| self.stand_ins[row as usize].load(Ordering::Relaxed);
        while self.contains(row) {
            row = stand_in(row);
        }
        (row, stand_in(row))
    }

    fn add(&self, copy: u32, earlier: u32) {
        self.is_copy.insert(copy);
        self.replace(copy, earlier);
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Pod, Zeroable)]
#[repr(C)]
struct Entry {
    fingerprint: Fingerprint,
    row: u32,
}

impl Record for Entry {
    const ALLOWS_PIECES: bool = true;

    fn key(&self) -> u32 {
        self.fingerprint[0]
    }
}

/// Fills the job's copies. An empty set is a copy of nothing.
pub(super) fn find(job: &Job<'_>) -> Result<(), SetError> {
    let entries = Partitions::new(&job.sets, &job.limits, 0..=u32::MAX, job.sets.rows.into())?;
    let mut workers = job.workers(|| (SetReader::sequential(&job.sets), entries.outbox()));
    job.run(&mut workers, job.sets.batch_count(), |(reader, outbox), batch| {
        for row in job.sets.rows_of(batch) {
            let location = reader.locate(row)?;
            if location.size > 0 {
                entries.push(outbox, Entry { fingerprint: location.fingerprint, row })?;
            }
        }
        Ok(())
    })?;
    workers.into_par_iter().try_for_each(|(_, outbox)| entries.flush(outbox))?;

    // The first row so far of each fingerprint that comes in pieces.
    let first_rows = Mutex::new(HashMap::<Fingerprint, u32>::default());
    for_each_run(job, entries, share::COPIES, &mut job.workers(|| ()), &|(), run| {
        for entries in run.records.chunk_by_mut(|a, b| a.key() == b.key()) {
            entries.sort_unstable();
        }
        for equal in run.records.chunk_by(|a, b| a.fingerprint == b.fingerprint) {
            let Entry { fingerprint, row } = equal[0];
            equal[1..].iter().for_each(|copy| job.copies.add(copy.row, row));
            if run.piece_of.is_some() {
                let mut first_rows = first_rows.lock().unwrap_or_else(PoisonError::into_inner);
                let first = first_rows.entry(fingerprint).or_insert(row);
                if *first != row {
                    job.copies.add(row.max(*first), row.min(*first));
                    *first = row.min(*first);
                }
            }
        }
        Ok(())
    })
}
