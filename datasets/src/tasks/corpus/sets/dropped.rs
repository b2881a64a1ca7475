//! The answer: a bit in memory for each row, and the kept row and score of each dropped row on disk.

use std::io;
use std::path::Path;
use std::sync::{Mutex, PoisonError};

use bytemuck::{Pod, Zeroable};

use super::bits::Bits;
use super::disk::{Outbox, Partitions, Record, Scratch};
use super::error::SetError;
use super::job::{Job, share};
use super::sort::for_each_run;
use crate::scratch::{ScratchFile, Segment};

/// Dropped rows that are read back at once.
const SEGMENT_ROWS: usize = 1 << 13;

/// A row, and an earlier one that it reaches the threshold with.
#[derive(Debug, Clone, Copy, Pod, Zeroable)]
#[repr(C)]
pub(super) struct Match {
    pub row: u32,
    pub earlier: u32,
    pub score: f64,
}

impl Record for Match {
    fn key(&self) -> u32 {
        self.row
    }
}

/// The rows that have been dropped so far, in any order and by any thread.
pub(super) struct DropLog {
    /// By the positions of the rows.
    dropped: Bits,
    /// By their numbers.
    matches: Partitions<Match>,
    outbox: Mutex<Outbox<Match>>,
}

impl DropLog {
    pub(super) fn new(job: &Job<'_>) -> io::Result<Self> {
        let dropped = Bits::new(job.sets.rows);
        // The fewest partitions leave the most memory to the index.
        let matches = Partitions::new(&job.sets, &job.limits, 0..=job.sets.rows, 0)?;
        Ok(Self { dropped, outbox: Mutex::new(matches.outbox()), matches })
    }

    #[inline]
    pub(super) fn is_kept(&self, row: u32) -> bool {
        !self.dropped.contains(row)
    }

    pub(super) fn drop_rows(&self, job: &Job<'_>, matches: &[Match]) -> io::Result<()> {
        let number = |position| job.precedence.number(position, job.own_rows() as usize);
        let mut outbox = self.outbox.lock().unwrap_or_else(PoisonError::into_inner);
        for &found in matches {
            self.dropped.insert(found.row);
            let numbered = Match { row: number(found.row), earlier: number(found.earlier), ..found };
            self.matches.push(&mut outbox, numbered)?;
        }
        Ok(())
    }

    /// Sorts the log by row.
    pub(super) fn finish(self, job: &Job<'_>) -> Result<DroppedRows, SetError> {
        self.matches.flush(self.outbox.into_inner().unwrap_or_else(PoisonError::into_inner))?;

        let file = job.sets.new_scratch()?;
        let dropped = Bits::new(job.own_rows());
        let mut written = job.workers(Vec::new);
        for_each_run(job, self.matches, share::RESULT, &mut written, &|segments, run| {
            run.records.iter().for_each(|found| dropped.insert(found.row));
            for matches in run.records.chunks(SEGMENT_ROWS) {
                segments.push(file.append_segment(matches[0].row, matches)?);
            }
            Ok(())
        })?;

        let mut segments = written.concat();
        segments.sort_unstable_by_key(|segment| segment.first_row);
        job.control.finish();
        Ok(DroppedRows { rows: job.own_rows() as usize, dropped, file, segments })
    }
}

/// A duplicate, or a document that contains a test item.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct DroppedRow {
    /// Its number in the whole corpus.
    pub row: usize,
    /// The first kept row that it is a duplicate of. The rows of an older corpus, or the test items, are numbered on
    /// from the last row.
    pub kept: usize,
    /// The Jaccard index of the two, or the share of the item.
    pub score: f64,
}

/// Which rows of a corpus are dropped, and for which.
#[derive(Debug)]
pub struct DroppedRows {
    rows: usize,
    dropped: Bits,
    file: Scratch,
    segments: Vec<Segment>,
}

impl DroppedRows {
    /// Stores the ascending dropped rows of a corpus in a `scratch` folder. All numbers must fit in 32 bits.
    pub(in crate::tasks::corpus) fn of_ascending(
        scratch: &Path,
        rows: usize,
        found: impl Iterator<Item = io::Result<DroppedRow>>,
    ) -> io::Result<Self> {
        let file = Scratch::File(ScratchFile::new(scratch)?);
        let dropped = Bits::new(rows as u32);
        let mut found = found.map(|found| {
            found.map(|DroppedRow { row, kept, score }| Match {
                row: row as u32,
                earlier: kept as u32,
                score,
            })
        });

        let mut segments = Vec::new();
        loop {
            let matches = found.by_ref().take(SEGMENT_ROWS).collect::<io::Result<Vec<_>>>()?;
            let Some(first) = matches.first() else { return Ok(Self { rows, dropped, file, segments }) };
            segments.push(file.append_segment(first.row, &matches)?);
            matches.iter().for_each(|found| dropped.insert(found.row));
        }
    }

    /// The number of all rows, kept or not.
    #[must_use]
    pub const fn rows(&self) -> usize {
        self.rows
    }

    /// The number of dropped rows.
    #[must_use]
    pub fn count(&self) -> usize {
        self.segments.iter().map(|segment| segment.len).sum()
    }

    /// Whether a row stays. One beyond the last was not dropped either.
    #[must_use]
    pub fn is_kept(&self, row: usize) -> bool {
        row >= self.rows || !self.dropped.contains(row as u32)
    }

    /// Reads the dropped rows from their scratch file, in ascending order.
    pub fn iter(&self) -> impl Iterator<Item = io::Result<DroppedRow>> {
        let dropped_row = |found: Match| DroppedRow {
            row: found.row as usize,
            kept: found.earlier as usize,
            score: found.score,
        };
        self.segments.iter().flat_map(move |segment| match self.file.read_segment(segment) {
            Ok(matches) => matches.into_iter().map(dropped_row).map(Ok).collect(),
            Err(error) => vec![Err(error)],
        })
    }
}
