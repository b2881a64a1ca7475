//! Runs the search of `sets` on texts in memory, without a scratch file.

use std::io;

use rayon::ThreadPoolBuilder;
use rayon::prelude::*;
use tensor_kernels::Control;

use super::sets::{BatchPosition, SetBatch, SetError, SetStore};
use super::{DroppedRows, ShingleCriteria};
use crate::memory::check_memory;
use crate::tasks::precedence::Precedence;
use crate::text::TextTable;
use crate::text::shingles::Shingler;

/// The usual share of hashing the texts in the time.
const HASHING_SHARE: f64 = 0.6;
/// Bytes of text in one task.
const BATCH_BYTES: usize = 1 << 18;
/// Even an empty text costs about as much as this many bytes.
const ROW_BYTES: usize = 32;
/// The budget is the size of the texts, but at least this.
const MIN_BUDGET: usize = 32 << 20;

/// The duplicates among some `rows` of a table, of which so many first ones are older. The result numbers
/// the others from 0, and then those. The threshold must be above 0.
///
/// A cancelled search gives [`io::ErrorKind::Interrupted`].
pub(in crate::tasks) fn dropped_among(
    table: TextTable<'_>,
    rows: &[u32],
    older_rows: usize,
    criteria: ShingleCriteria,
    control: &Control,
) -> io::Result<DroppedRows> {
    let ShingleCriteria { shingles: options, threshold } = &criteria;
    let precedence = Precedence { older_rows, order: None };
    let bytes_of = |&row: &u32| table.bytes(row as usize) + ROW_BYTES;
    let budget = rows.iter().map(bytes_of).sum::<usize>().max(MIN_BUDGET) as u64;
    check_memory(budget)?;
    let store = SetStore::in_memory(budget);

    let mut bytes = 0;
    let batches = Vec::from_iter(rows.split_inclusive(|row| {
        bytes = bytes % BATCH_BYTES + bytes_of(row);
        bytes >= BATCH_BYTES
    }));
    let hashing = control.part(HASHING_SHARE);
    hashing.begin(batches.len() as u64);
    let hash = |(shingler, sets): &mut (Shingler, SetBatch), (batch, rows): (usize, &&[u32])| {
        if control.is_cancelled() {
            return Err(SetError::Cancelled);
        }
        sets.clear();
        for row in rows.iter().map(|&row| row as usize) {
            sets.push(shingler.set_with_messages(&table.text(row), table.cells(row)));
        }
        hashing.advance(1);
        Ok(store.append(BatchPosition { shard: 0, batch: batch as u32 }, sets)?)
    };

    let threads = options.threads.count().min(batches.len()).max(1);
    let pool = ThreadPoolBuilder::new().num_threads(threads).build().map_err(io::Error::other)?;
    let buffers = || (Shingler::new(options), SetBatch::default());
    let hashed = pool.install(|| batches.par_iter().enumerate().try_for_each_init(buffers, hash));
    let found = hashed.and_then(|()| {
        pool.install(|| store.find_duplicates(*threshold, options.words, precedence, control, &drop))
    });
    found.map_err(|error| match error {
        SetError::Cancelled => io::ErrorKind::Interrupted.into(),
        SetError::Io(error) => error,
        SetError::TooManyRows { .. } => io::Error::other(error),
    })
}
