//! Selects the prefix of each row, and sends its entries to partitions by column.

use std::io;

use bytemuck::{Pod, Zeroable};
use rayon::prelude::*;

use super::disk::{Outbox, Partitions, Record, SetReader};
use super::error::SetError;
use super::frequencies::Frequencies;
use super::job::{Job, share};
use super::long_rows::LongRows;

/// The guess of where a prefix ends leaves room for this many times its length, and for some columns more.
const GUESS_FACTOR: f64 = 1.25;
const GUESS_MARGIN: f64 = 20.0;

/// Maps columns one to one, such that the high bits are even. Those of a prefix are mostly low.
#[inline]
pub(super) const fn scrambled(column: u32) -> u32 {
    column.wrapping_mul(0x9E37_79B1)
}

/// A column in the prefix of a row.
#[derive(Debug, Clone, Copy, Pod, Zeroable)]
#[repr(C)]
pub(super) struct Entry {
    /// Is [`scrambled`], here and in all later passes.
    pub column: u32,
    pub row: u32,
    size_and_core: u32,
}

impl Entry {
    fn new(column: u32, row: u32, size: u32, is_core: bool) -> Self {
        Self { column: scrambled(column), row, size_and_core: size << 1 | u32::from(is_core) }
    }

    /// The size of the row's set.
    pub(super) const fn size(&self) -> u32 {
        self.size_and_core >> 1
    }

    pub(super) const fn is_core(&self) -> bool {
        self.size_and_core & 1 == 1
    }
}

impl Record for Entry {
    const ALLOWS_PIECES: bool = true;

    fn key(&self) -> u32 {
        self.column
    }
}

pub(super) fn partition(job: &Job<'_>) -> Result<Partitions<Entry>, SetError> {
    let frequencies = Frequencies::estimate(job)?;
    let expected = job.jaccard.prefix_entries(job.sets.rows, job.sets.columns);
    let entries = Partitions::new(&job.sets, &job.limits, 0..=u32::MAX, expected)?;
    let long_rows = LongRows::new(&job.limits, RowBuffers::BYTES_PER_COLUMN);
    let mut workers = job.workers(|| Worker {
        job,
        frequencies: &frequencies,
        entries: &entries,
        outbox: entries.outbox(),
        reader: SetReader::sequential(&job.sets),
        buffers: RowBuffers::default(),
        long_rows: &long_rows,
    });

    job.begin_pass(share::PREFIXES, job.sets.batch_count() as u64);
    job.run(&mut workers, job.sets.batch_count(), |worker, batch| {
        for row in job.sets.rows_of(batch).filter(|&row| !job.copies.contains(row)) {
            job.check_cancelled()?;
            worker.send_prefix(row)?;
        }
        job.advance(1);
        Ok(())
    })?;

    workers.into_par_iter().try_for_each(|worker| entries.flush(worker.outbox))?;
    Ok(entries)
}

struct Worker<'a> {
    job: &'a Job<'a>,
    frequencies: &'a Frequencies,
    entries: &'a Partitions<Entry>,
    outbox: Outbox<Entry>,
    reader: SetReader<'a>,
    buffers: RowBuffers,
    long_rows: &'a LongRows<RowBuffers>,
}

impl Worker<'_> {
    fn send_prefix(&mut self, row: u32) -> io::Result<()> {
        let location = self.reader.locate(row)?;
        if location.size == 0 {
            return Ok(());
        }

        let mut borrowed = self.long_rows.borrow_for(location.size);
        let buffers = borrowed.as_deref_mut().unwrap_or(&mut self.buffers);
        self.reader.read_columns(location, &mut buffers.columns)?;

        let shape = self.job.jaccard.shape(location.size);
        let prefix_len = (shape.size - shape.after_prefix) as usize;
        let core_len = (shape.size - shape.after_core) as usize;
        let ranks = buffers.lowest_ranks(self.frequencies, prefix_len);
        ranks.select_nth_unstable(prefix_len - 1);
        let prefix = &mut ranks[..prefix_len];
        prefix.select_nth_unstable(core_len - 1);

        for (place, &rank) in prefix.iter().enumerate() {
            self.entries
                .push(&mut self.outbox, Entry::new(rank as u32, row, shape.size, place < core_len))?;
        }
        Ok(())
    }
}

#[derive(Default)]
struct RowBuffers {
    columns: Vec<u32>,
    ranks: Vec<u64>,
}

impl RowBuffers {
    const BYTES_PER_COLUMN: usize = size_of::<u32>() + size_of::<u64>();

    /// At least `wanted` of the lowest ranks of the columns, in any order.
    ///
    /// Columns are hashes, so the end of the prefix can be guessed, and most frequencies need not be looked up. The
    /// filters have no branches, because these could not be predicted.
    #[inline(never)]
    fn lowest_ranks(&mut self, frequencies: &Frequencies, wanted: usize) -> &mut [u64] {
        let columns = self.columns.as_slice();
        if self.ranks.len() < columns.len() {
            self.ranks.resize(columns.len(), 0);
        }
        let ranks = &mut self.ranks[..columns.len()];

        let fraction = (GUESS_FACTOR * wanted as f64 + GUESS_MARGIN) / columns.len() as f64;
        let guess = (fraction * f64::from(u32::MAX)) as u32;
        let mut low = 0;
        for &column in columns {
            ranks[low] = u64::from(column);
            low += usize::from(column < guess);
        }

        let mut rare = 0;
        for place in 0..low {
            let column = ranks[place];
            ranks[rare] = column;
            rare += usize::from(!frequencies.is_frequent(column as u32));
        }
        if rare >= wanted {
            return &mut ranks[..rare];
        }

        for (rank, &column) in ranks.iter_mut().zip(columns) {
            *rank = frequencies.rank(column);
        }
        ranks
    }
}
