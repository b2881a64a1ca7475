//! A hash table from a column to the rows that have it in their prefix. It can return occasional false positives.

use std::ops::Range;

use crate::platform::aligned::AlignedBuf;
use crate::platform::prefetch::prefetch;
use crate::types::Cancellation;
use crate::types::helpers::buckets::{Buckets, Scatter};

/// Postings that are read at once. Most lookups need no more, which makes their branches predictable.
const WINDOW: usize = 8;
/// Buckets that are prefetched at a time.
const AHEAD: usize = 12;

/// A number below `count`.
#[inline(always)]
pub(super) fn hash(column: u32, count: usize) -> u32 {
    ((u64::from(column.wrapping_mul(0x9E37_79B1)) * count.min(u32::MAX as usize) as u64) >> 32) as u32
}

pub(super) struct PrefixTable {
    rows: usize,
    buckets: Buckets,
    bucket_count: usize,
    /// After a window of padding, each bucket in order of rows. A posting is a row below the [`tag`] of a column.
    postings: AlignedBuf<u32>,
    row_bits: u32,
}

/// A second hash, in the bits that the row leaves free.
#[inline(always)]
const fn tag(column: u32, row_bits: u32) -> u32 {
    column.wrapping_mul(0x85EB_CA6B) & !row_bits
}

/// Buffers for lookups.
#[derive(Default)]
pub(super) struct Lookup {
    buckets: Vec<Range<usize>>,
    windows: Vec<[u32; WINDOW]>,
    rows: Vec<u32>,
    /// All false between two lookups.
    seen: Vec<bool>,
    /// Postings read so far.
    pub(super) postings: usize,
}

impl PrefixTable {
    /// The prefix of row i is `columns[starts[i]..starts[i + 1]]`.
    pub(super) fn new(columns: &[u32], starts: &[usize], cancellation: &Cancellation) -> Self {
        let (rows, bucket_count) = (starts.len() - 1, columns.len() / 4 + 1);
        let row_bits = ((rows as u64).next_power_of_two() - 1) as u32;
        let mut buckets =
            Buckets::of_keys(bucket_count, columns.iter().map(|&column| hash(column, bucket_count)));
        let mut postings = AlignedBuf::zeroed(WINDOW + columns.len());
        let mut scatter = Scatter::new(&mut postings[WINDOW..]);
        for row in (0..rows).take_while(|_| !cancellation.is_cancelled()) {
            for &column in &columns[starts[row]..starts[row + 1]] {
                scatter.put(buckets.place(hash(column, bucket_count)), tag(column, row_bits) | row as u32);
            }
        }
        drop(scatter);
        Self { rows, buckets, bucket_count, postings, row_bits }
    }

    /// The rows from `first` on whose prefix shares a column with this one, each once.
    pub(super) fn sharing_rows<'a>(
        &self,
        lookup: &'a mut Lookup,
        prefix: &[u32],
        first: usize,
    ) -> &'a mut [u32] {
        let Lookup { buckets, windows, rows, seen, postings: read } = lookup;
        let (postings, mut len) = (&self.postings[..], 0);
        seen.resize(self.rows, false);
        rows.resize(self.rows + 1, 0);
        buckets.clear();
        buckets.extend(prefix.iter().map(|&column| self.buckets.range(hash(column, self.bucket_count))));
        let fetch =
            |bucket: &Range<usize>| [0, 4 * WINDOW - 1].map(|byte| prefetch(&postings[bucket.end], byte));
        buckets.iter().take(AHEAD).for_each(|bucket| _ = fetch(bucket));
        for (at, (bucket, &column)) in buckets.iter().zip(prefix).enumerate() {
            buckets.get(at + AHEAD).map(fetch);
            let (tag, mut end) = (tag(column, self.row_bits), bucket.end);
            // Backwards, so that a self-join can stop at its own row. The tags of other columns leave numbers beyond
            // the rows.
            loop {
                let window = postings[end..].as_chunks::<WINDOW>().0[0];
                windows.push(window.map(|posting| posting ^ tag));
                if (end <= bucket.start + WINDOW) | ((window[0] & self.row_bits) < first as u32) {
                    break;
                }
                end -= WINDOW;
            }
            if windows.len() >= 256 || at + 1 == prefix.len() {
                len =
                    add_new_rows(windows.as_flattened_mut(), first as u32..self.rows as u32, rows, len, seen);
                *read += WINDOW * windows.drain(..).len();
            }
        }
        rows[..len].iter().for_each(|&row| seen[row as usize] = false);
        &mut rows[..len]
    }
}

/// Appends the wanted numbers that were not yet seen to `rows[..len]`, without a branch, and returns the new length.
fn add_new_rows(
    numbers: &mut [u32],
    wanted: Range<u32>,
    rows: &mut [u32],
    mut len: usize,
    seen: &mut [bool],
) -> usize {
    let mut kept = 0;
    for at in 0..numbers.len() {
        let number = numbers[at];
        numbers[kept] = number;
        kept += usize::from(number.wrapping_sub(wanted.start) < wanted.end - wanted.start);
    }
    for &row in &numbers[..kept] {
        rows[len] = row;
        len += usize::from(!std::mem::replace(&mut seen[row as usize], true));
    }
    len
}
