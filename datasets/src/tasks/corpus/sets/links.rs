//! Turns the columns that several prefixes have into links, in partitions by row.

use std::io;

use bytemuck::{Pod, Zeroable};
use rayon::prelude::*;

use super::disk::{Outbox, Partitions, Record};
use super::error::SetError;
use super::jaccard::Jaccard;
use super::job::{Job, share};
use super::prefixes::Entry;
use super::sort::{Run, for_each_run};

/// A column of more rows is indexed without a look at their sizes.
const MAX_LINKED_ROWS: usize = 64;

/// Stands for one column of a row's prefix, and leads to an earlier row that has it too, or to the index.
#[derive(Debug, Clone, Copy, Pod, Zeroable)]
#[repr(C)]
pub(super) struct Link {
    pub row: u32,
    /// The earlier row, or the column.
    pub target: u32,
    /// The size of the earlier row, or one of the two constants.
    pub tag: u32,
}

impl Link {
    /// An indexed column in the row's core.
    pub(super) const CORE: u32 = u32::MAX;
    /// An indexed column in the rest of the row's prefix.
    pub(super) const REST: u32 = u32::MAX - 1;
}

impl Record for Link {
    fn key(&self) -> u32 {
        self.row
    }
}

pub(super) struct Links {
    pub partitions: Partitions<Link>,
    /// At most so many distinct columns are left for the index.
    pub indexed_columns: u64,
}

pub(super) fn from_prefixes(job: &Job<'_>, entries: Partitions<Entry>) -> Result<Links, SetError> {
    let links = Partitions::new(&job.sets, &job.limits, 0..=job.sets.rows, entries.records() / 2)?;
    let mut workers =
        job.workers(|| Worker { job, links: &links, outbox: links.outbox(), indexed_columns: 0 });
    for_each_run(job, entries, share::LINKS, &mut workers, &Worker::link_run)?;

    let indexed_columns = workers.iter().map(|worker| worker.indexed_columns).sum();
    workers.into_par_iter().try_for_each(|worker| links.flush(worker.outbox))?;
    Ok(Links { partitions: links, indexed_columns })
}

struct Worker<'a> {
    job: &'a Job<'a>,
    links: &'a Partitions<Link>,
    outbox: Outbox<Link>,
    indexed_columns: u64,
}

impl Worker<'_> {
    fn link_run(&mut self, run: Run<'_, Entry>) -> io::Result<()> {
        if run.piece_of.is_some() {
            return self.link_to_index(run.records);
        }

        for entries in run.records.chunk_by_mut(|a, b| a.column == b.column) {
            match entries.len() {
                1 => {}
                2..=MAX_LINKED_ROWS => self.link_few(entries)?,
                _ => self.link_to_index(entries)?,
            }
        }
        Ok(())
    }

    fn link_few(&mut self, entries: &mut [Entry]) -> io::Result<()> {
        entries.sort_unstable_by_key(Entry::size);
        let pairs: usize =
            with_smaller_partners(self.job.jaccard, entries).map(|(_, partners)| partners.len()).sum();
        if pairs > self.job.limits.links_per_entry * entries.len() {
            return self.link_to_index(entries);
        }

        for (entry, partners) in with_smaller_partners(self.job.jaccard, entries) {
            for partner in partners {
                let earlier = if partner.row < entry.row { partner } else { entry };
                let link = Link { row: entry.row.max(partner.row), target: earlier.row, tag: earlier.size() };
                self.links.push(&mut self.outbox, link)?;
            }
        }
        Ok(())
    }

    fn link_to_index(&mut self, entries: &[Entry]) -> io::Result<()> {
        self.indexed_columns += 1;
        for entry in entries {
            let tag = if entry.is_core() { Link::CORE } else { Link::REST };
            self.links.push(&mut self.outbox, Link { row: entry.row, target: entry.column, tag })?;
        }
        Ok(())
    }
}

/// The length filter: each of the entries, which ascend by size, with those before it that are large enough for it.
fn with_smaller_partners(jaccard: Jaccard, entries: &[Entry]) -> impl Iterator<Item = (&Entry, &[Entry])> {
    let mut first = 0;
    entries.iter().enumerate().skip(1).map(move |(place, entry)| {
        while first < place
            && !jaccard.is_reached(entries[first].size(), entries[first].size() + entry.size())
        {
            first += 1;
        }
        (entry, &entries[first..place])
    })
}
