//! Counts exactly how many distinct rows have each shingle of some *wanted* rows, and lists those rows.
//!
//! The few shingles that a sample shows to be `common` are counted in memory, and get no list. The others are sorted by
//! column for `counting`, and their counts are sorted back by row.

mod common;
mod counting;
mod filter;

use std::io;

use bytemuck::{Pod, Zeroable};

use self::common::Common;
use self::counting::Counting;
use super::bits::Bits;
use super::disk::{OwnedSet, Partitions, Record, Scratch};
use super::error::SetError;
use super::job::{Job, share};
use super::sort::for_each_run;
use crate::scratch::Segment;
use crate::text::conditions::{Evidence, Frequency};
use crate::text::shingles::messages::split_messages;

/// A segment ends with the row that brings it to so many counts.
const SEGMENT_COUNTS: usize = 128;
/// The offset of a list that would be too long.
const NO_LIST: u64 = u64::MAX;
/// The frequency of a shingle that has no count.
const UNIQUE: Frequency = Frequency { rows: 1, shortest_message: 0 };

/// Which shingles of a row are counted. The same shingle has a count of each kind.
#[derive(Clone, Copy)]
enum Kind {
    Text,
    Messages,
}

impl Kind {
    const ALL: [Self; 2] = [Self::Text, Self::Messages];

    /// The text or each message of a set, with the position of its first column.
    fn parts_of(self, set: &OwnedSet) -> impl Iterator<Item = (usize, &[u32])> {
        let (text, messages) = match self {
            Self::Text => (Some((0, &*set.columns)), &[][..]),
            Self::Messages => (None, &*set.messages),
        };
        let placed = split_messages(messages).scan(set.columns.len(), |next, message| {
            Some((std::mem::replace(next, *next + message.len() + 1), message))
        });
        text.into_iter().chain(placed)
    }
}

/// A shingle of a wanted row that other rows have too.
#[derive(Debug, Clone, Copy, Pod, Zeroable)]
#[repr(C)]
struct Count {
    row: u32,
    position: u32,
    rows: u32,
    shortest_message: u32,
    /// Where those rows are listed.
    list: u64,
}

impl Record for Count {
    fn key(&self) -> u32 {
        self.row
    }
}

pub(super) struct Counts {
    common: Vec<Common>,
    file: Scratch,
    /// Ascending by row.
    segments: Vec<Segment>,
    lists: Scratch,
}

/// The counts of one row, by position.
#[derive(Default)]
pub(super) struct RowCounts {
    pub frequencies: Vec<Frequency>,
    lists: Vec<u64>,
}

impl Counts {
    pub(super) fn new(job: &Job<'_>, wanted: &Bits) -> Result<Self, SetError> {
        let lists = job.sets.new_scratch()?;
        let expected = job.sets.columns * wanted.count() as u64 / u64::from(job.sets.rows.max(1));
        let counts = Partitions::new(&job.sets, &job.limits, 0..=job.sets.rows, expected)?;
        let count = |kind| Counting { job, kind, wanted, counts: &counts, lists: &lists }.run();
        let common = Kind::ALL.into_iter().map(count).collect::<Result<_, _>>()?;

        let file = job.sets.new_scratch()?;
        let mut written = job.workers(Vec::new);
        for_each_run(job, counts, share::COUNTS, &mut written, &|segments, run| {
            let mut offset = file.append(run.records)?;
            let mut rest = &*run.records;
            while let Some(last) = rest.get(SEGMENT_COUNTS).or(rest.last()) {
                let len = rest.partition_point(|count| count.row <= last.row);
                segments.push(Segment { first_row: rest[0].row, len, offset });
                offset += size_of_val(&rest[..len]) as u64;
                rest = &rest[len..];
            }
            Ok(())
        })?;

        let mut segments = written.concat();
        segments.sort_unstable_by_key(|segment| segment.first_row);
        Ok(Self { common, file, segments, lists })
    }

    /// Reads the counts of a wanted row, which has this set.
    pub(super) fn read(&self, row: u32, set: &OwnedSet, counts: &mut RowCounts) -> io::Result<()> {
        let RowCounts { frequencies, lists } = counts;
        frequencies.clear();
        frequencies.resize(set.columns.len() + set.messages.len(), UNIQUE);
        lists.clear();
        lists.resize(frequencies.len(), NO_LIST);

        for (kind, common) in Kind::ALL.into_iter().zip(&self.common) {
            for (start, columns) in kind.parts_of(set) {
                for (frequency, &column) in frequencies[start..].iter_mut().zip(columns) {
                    *frequency = common.frequency_of(column).unwrap_or(UNIQUE);
                }
            }
        }

        let earlier = &self.segments[..self.segments.partition_point(|segment| segment.first_row <= row)];
        let Some(segment) = earlier.last() else { return Ok(()) };
        for count in self.file.read_segment::<Count>(segment)?.into_iter().filter(|count| count.row == row) {
            let Count { position, rows, shortest_message, list, .. } = count;
            frequencies[position as usize] = Frequency { rows, shortest_message };
            lists[position as usize] = list;
        }
        Ok(())
    }

    /// The rows that have some of the evidence, with repeats and in no order. `None` if they are not listed.
    pub(super) fn rows_with(&self, evidence: &Evidence, counts: &RowCounts) -> io::Result<Option<Vec<u32>>> {
        if evidence.positions.iter().any(|&position| counts.lists[position] == NO_LIST) {
            return Ok(None);
        }

        let mut rows = Vec::new();
        for &position in &evidence.positions {
            let start = rows.len();
            rows.resize(start + counts.frequencies[position].rows as usize, 0);
            self.lists.read(counts.lists[position], &mut rows[start..])?;
        }
        Ok(Some(rows))
    }
}
