//! Reads all sets once more, and counts the shingles of one kind that the wanted rows have.

use std::io;

use bytemuck::{Pod, Zeroable};

use super::common::Common;
use super::filter::Filter;
use super::{Count, Kind, NO_LIST};
use crate::tasks::corpus::sets::bits::Bits;
use crate::tasks::corpus::sets::disk::{Outbox, OwnedSet, Partitions, Record, Scratch, SetReader};
use crate::tasks::corpus::sets::error::SetError;
use crate::tasks::corpus::sets::job::{Job, share};
use crate::tasks::corpus::sets::long_rows::LongRows;
use crate::tasks::corpus::sets::sort::{Run, for_each_run};

/// A shingle of any row.
#[derive(Debug, Clone, Copy, Pod, Zeroable)]
#[repr(C)]
struct Entry {
    column: u32,
    row: u32,
    position: u32,
    /// That of its message.
    size: u32,
}

impl Record for Entry {
    const ALLOWS_PIECES: bool = true;

    fn key(&self) -> u32 {
        self.column
    }
}

pub(super) struct Counting<'a> {
    pub job: &'a Job<'a>,
    pub kind: Kind,
    pub wanted: &'a Bits,
    pub counts: &'a Partitions<Count>,
    pub lists: &'a Scratch,
}

impl Counting<'_> {
    /// Adds to the counts and the lists, and returns the shingles that are in neither.
    pub(super) fn run(&self) -> Result<Common, SetError> {
        let job = self.job;
        let is_wanted = |row| self.wanted.contains(row);
        let shingles = self.wanted_shingles()?;
        if shingles == 0 {
            return Ok(Common::default());
        }
        let mut common = Common::choose(job, self.kind, self.wanted)?;

        let filter = Filter::new(shingles, job.limits.counters);
        self.for_each_part(&mut job.workers(|| ()), is_wanted, |(), _, _, columns| {
            columns.iter().for_each(|&column| filter.insert(column));
            Ok(())
        })?;

        let entries = Partitions::new(&job.sets, &job.limits, 0..=u32::MAX, 2 * shingles)?;
        let mut workers = job.workers(|| (common.tally(), entries.outbox()));
        let is_distinct = |row| !job.copies.contains(row);
        self.for_each_part(&mut workers, is_distinct, |(tally, outbox), row, start, columns| {
            let size = columns.len() as u32;
            filter.for_each_passing(columns, |at| {
                if common.count(tally, columns[at], size) {
                    return Ok(());
                }
                entries.push(outbox, Entry { column: columns[at], row, position: (start + at) as u32, size })
            })
        })?;
        drop(filter);
        for (tally, outbox) in workers {
            common.add(tally);
            entries.flush(outbox)?;
        }

        let mut outboxes = job.workers(|| self.counts.outbox());
        for_each_run(job, entries, share::COUNTS, &mut outboxes, &|outbox, run| {
            self.count_run(outbox, &run)
        })?;
        outboxes.into_iter().try_for_each(|outbox| self.counts.flush(outbox))?;
        Ok(common)
    }

    fn wanted_shingles(&self) -> io::Result<u64> {
        let mut reader = SetReader::sequential(&self.job.sets);
        let mut shingles = 0;
        for row in (0..self.job.sets.rows).filter(|&row| self.wanted.contains(row)) {
            let location = reader.locate(row)?;
            shingles += u64::from(match self.kind {
                Kind::Text => location.size,
                Kind::Messages => location.messages,
            });
        }
        Ok(shingles)
    }

    /// Visits the text or each message of the chosen rows, with its row and its position there.
    fn for_each_part<W: Send>(
        &self,
        workers: &mut [W],
        is_chosen: impl Fn(u32) -> bool + Sync,
        visit: impl Fn(&mut W, u32, usize, &[u32]) -> io::Result<()> + Sync,
    ) -> Result<(), SetError> {
        let job = self.job;
        let long_rows = LongRows::new(&job.limits, size_of::<u32>());
        let with_buffers = |worker| (worker, SetReader::sequential(&job.sets), OwnedSet::default());
        let mut workers = Vec::from_iter(workers.iter_mut().map(with_buffers));

        job.begin_pass(share::COUNTS, job.sets.batch_count() as u64);
        job.run(&mut workers, job.sets.batch_count(), |(worker, reader, own_set), batch| {
            for row in job.sets.rows_of(batch).filter(|&row| is_chosen(row)) {
                let location = reader.locate(row)?;
                let mut borrowed = long_rows.borrow_for(location.words());
                let set = borrowed.as_deref_mut().unwrap_or(own_set);
                reader.read_set(location, set)?;
                self.kind
                    .parts_of(set)
                    .try_for_each(|(start, columns)| visit(worker, row, start, columns))?;
            }
            job.advance(1);
            Ok(())
        })
    }

    fn count_run(&self, outbox: &mut Outbox<Count>, run: &Run<'_, Entry>) -> io::Result<()> {
        if let Some(rows) = run.piece_of {
            let rows = u32::try_from(rows).unwrap_or(u32::MAX);
            return self.send(outbox, run.records, Count { rows, list: NO_LIST, ..Count::zeroed() });
        }

        let is_wanted = |entry: &Entry| self.wanted.contains(entry.row);
        let columns = || {
            let all = run.records.chunk_by(|a, b| a.column == b.column);
            all.filter(|entries| entries.len() > 1 && entries.iter().any(is_wanted))
        };
        let mut list = self.lists.append(&Vec::from_iter(columns().flatten().map(|entry| entry.row)))?;
        for entries in columns() {
            let rows = entries.len() as u32;
            let shortest_message = entries.iter().map(|entry| entry.size).min().unwrap_or(0);
            self.send(outbox, entries, Count { rows, shortest_message, list, ..Count::zeroed() })?;
            list += u64::from(rows) * size_of::<u32>() as u64;
        }
        Ok(())
    }

    /// Gives the count of a column to those of its entries that are wanted.
    fn send(&self, outbox: &mut Outbox<Count>, entries: &[Entry], count: Count) -> io::Result<()> {
        let mut wanted = entries.iter().filter(|entry| self.wanted.contains(entry.row));
        wanted.try_for_each(|&Entry { row, position, .. }| {
            self.counts.push(outbox, Count { row, position, ..count })
        })
    }
}
