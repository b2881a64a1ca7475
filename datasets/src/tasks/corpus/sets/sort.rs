//! An external distribution sort: a partition that fits is sorted in memory, and a larger one is split again.

use std::io;
use std::sync::Mutex;

use rayon::prelude::*;

use super::disk::{Partition, Partitions, Record};
use super::error::SetError;
use super::job::Job;

const MAX_DIGIT_BITS: u32 = 12;

/// Records in the order of their keys.
pub(super) struct Run<'a, T> {
    pub records: &'a mut [T],
    /// If these are only some records of a single key, the number of all. Otherwise they are all those of a range of keys.
    pub piece_of: Option<u64>,
}

type Visit<'a, W, T> = dyn Fn(&mut W, Run<'_, T>) -> io::Result<()> + Sync + 'a;

/// Gives all records to the workers, in sorted runs that come in no particular order.
pub(super) fn for_each_run<W: Send, T: Record>(
    job: &Job<'_>,
    partitions: Partitions<T>,
    share: f64,
    workers: &mut [W],
    visit: &Visit<'_, W, T>,
) -> Result<(), SetError> {
    job.begin_pass(share, partitions.records());
    Sort { job, visit }.visit_all(&partitions, workers)
}

struct Sort<'a, W, T> {
    job: &'a Job<'a>,
    visit: &'a Visit<'a, W, T>,
}

impl<W: Send, T: Record> Sort<'_, W, T> {
    /// Large partitions take turns, each on all workers, so only one file is open for each level of splits.
    fn visit_all(&self, source: &Partitions<T>, workers: &mut [W]) -> Result<(), SetError> {
        let capacity = (self.job.limits.sort_bytes / size_of::<T>()) as u64;
        let (small, large): (Vec<_>, Vec<_>) = source.filled().partition(|part| part.records <= capacity);
        self.visit_whole(source, &small, workers)?;

        for partition in large {
            if partition.min_key < partition.max_key {
                self.visit_all(&self.split(source, partition)?, workers)?;
            } else if T::ALLOWS_PIECES {
                self.visit_pieces(source, partition, workers)?;
            } else {
                self.visit_whole(source, &[partition], workers)?;
            }
        }
        Ok(())
    }

    fn visit_whole(
        &self,
        source: &Partitions<T>,
        partitions: &[Partition],
        workers: &mut [W],
    ) -> Result<(), SetError> {
        let longest = partitions.iter().map(|partition| partition.records as usize).max().unwrap_or(0);
        let busy = workers.iter_mut().take(partitions.len());
        let mut sorters: Vec<_> = busy.map(|worker| (worker, RadixSorter::new(longest + 1))).collect();

        self.job.run(&mut sorters, partitions.len(), |(worker, sorter), task| {
            source.read_all(&partitions[task], &mut sorter.records)?;
            sorter.sort(&partitions[task]);
            (self.visit)(worker, Run { records: &mut sorter.records, piece_of: None })?;
            self.job.advance(sorter.records.len());
            Ok(())
        })
    }

    fn visit_pieces(
        &self,
        source: &Partitions<T>,
        partition: Partition,
        workers: &mut [W],
    ) -> Result<(), SetError> {
        let unread = Mutex::new(partition);
        self.job.run(workers, partition.chunks, |worker, _| {
            let mut records = source.take_chunk(&unread)?;
            (self.visit)(worker, Run { records: &mut records, piece_of: Some(partition.records) })?;
            self.job.advance(records.len());
            Ok(())
        })
    }

    fn split(&self, source: &Partitions<T>, partition: Partition) -> Result<Partitions<T>, SetError> {
        let keys = partition.min_key..=partition.max_key;
        let parts = Partitions::new(&self.job.sets, &self.job.limits, keys, partition.records)?;
        let mut outboxes = self.job.workers(|| parts.outbox());

        let unread = Mutex::new(partition);
        self.job.run(&mut outboxes, partition.chunks, |outbox, _| {
            for record in source.take_chunk(&unread)? {
                parts.push(outbox, record)?;
            }
            Ok(())
        })?;

        outboxes.into_par_iter().try_for_each(|outbox| parts.flush(outbox))?;
        Ok(parts)
    }
}

struct RadixSorter<T> {
    records: Vec<T>,
    spare: Vec<T>,
}

impl<T: Record> RadixSorter<T> {
    fn new(capacity: usize) -> Self {
        Self { records: Vec::with_capacity(capacity), spare: Vec::with_capacity(capacity) }
    }

    /// Takes the least significant digit first, and as few digits as the partition's range of keys allows.
    fn sort(&mut self, partition: &Partition) {
        let Partition { min_key, max_key, .. } = *partition;
        if min_key == max_key {
            return;
        }

        let bits = (max_key - min_key).bit_width();
        let digit_bits = bits.div_ceil(bits.div_ceil(MAX_DIGIT_BITS));
        let mask = (1 << digit_bits) - 1;
        self.spare.resize(self.records.len(), T::zeroed());

        for shift in (0..bits).step_by(digit_bits as usize) {
            let digit = |record: &T| ((record.key() - min_key) >> shift) as usize & mask;
            let mut next = vec![0_u32; mask + 1];
            for record in &self.records {
                next[digit(record)] += 1;
            }

            let mut start = 0;
            for count in &mut next {
                start += std::mem::replace(count, start);
            }

            let sorted = self.spare.as_mut_slice();
            for record in &self.records {
                let place = &mut next[digit(record)];
                sorted[*place as usize] = *record;
                *place += 1;
            }
            std::mem::swap(&mut self.records, &mut self.spare);
        }
    }
}
