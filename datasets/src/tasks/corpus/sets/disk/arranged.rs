//! Copies stored sets into a preferred order, after which every pass can read them in sequence.

use bytemuck::Zeroable;

use super::store::RowHeader;
use super::{BatchPosition, SetReader, SetStore, StoredSets};
use crate::tasks::corpus::sets::error::SetError;
use crate::tasks::corpus::sets::job::{Job, share};

/// The words in a new batch.
const BATCH_WORDS: usize = 1 << 16;
/// What a row takes in a window beside its set: its header, its start, and its entry in the list of rows.
const ROW_WORDS: usize = 12;

/// The job's sets with the older ones first, and the others in this `order`.
///
/// A worker takes as many consecutive positions as it can hold, and reads their rows in the order of the file.
pub(in crate::tasks::corpus::sets) fn arranged(job: &Job<'_>, order: &[u32]) -> Result<StoredSets, SetError> {
    let older = job.precedence.older_rows as u32;
    let rows = Vec::from_iter((0..older).chain(order.iter().map(|row| older + row)));
    let mut reader = SetReader::sequential(&job.sets);
    let sizes = (0..job.sets.rows).map(|row| reader.locate(row).map(|location| location.stored_words()));
    let sizes = sizes.collect::<Result<Vec<u32>, _>>()?;

    let windows = split(&rows, &sizes, job.limits.sort_bytes / size_of::<u32>() * 2);
    let store = SetStore::with_file(job.sets.new_scratch()?, job.limits.budget);
    let mut workers = job.workers(|| (SetReader::sequential(&job.sets), Vec::new()));
    job.begin_pass(share::ARRANGING, windows.len() as u64);
    job.run(&mut workers, windows.len(), |(reader, words), window| {
        let rows = windows[window];
        let mut starts = vec![0];
        for &row in rows {
            starts.push(starts[starts.len() - 1] + sizes[row as usize] as usize);
        }
        words.resize(starts[rows.len()], 0);

        let mut headers = vec![RowHeader::zeroed(); rows.len()];
        let mut ascending = Vec::from_iter(rows.iter().copied().zip(0_u32..));
        ascending.sort_unstable();
        for (row, at) in ascending.into_iter().map(|(row, at)| (row, at as usize)) {
            let location = reader.locate(row)?;
            reader.read_stored(location, &mut words[starts[at]..starts[at + 1]])?;
            headers[at] = location.header(0);
        }

        let mut first = 0;
        for (batch, rows) in (0..).zip(split(rows, &sizes, BATCH_WORDS)) {
            let end = first + rows.len();
            for at in first..end {
                headers[at].start = (starts[at] - starts[first]) as u32;
            }
            let position = BatchPosition { shard: window as u32, batch };
            store.append_rows(position, &headers[first..end], &words[starts[first]..starts[end]])?;
            first = end;
        }
        job.advance(1);
        Ok(())
    })?;
    store.finish()
}

/// Runs of rows, each of which ends with the one that brings it to so many words.
fn split<'a>(rows: &'a [u32], sizes: &[u32], words: usize) -> Vec<&'a [u32]> {
    let mut filled = 0;
    let is_last = |&row: &u32| {
        filled += sizes[row as usize] as usize + ROW_WORDS;
        let is_full = filled >= words;
        if is_full {
            filled = 0;
        }
        is_full
    };
    rows.split_inclusive(is_last).collect()
}
