//! The filter for long sets of rare columns, such as hashed shingles. It neither numbers nor ranks the columns.
//!
//! A prefix filter (see `sparse/prefix`) is right for any fixed order of the columns. Here they keep their own, except that
//! those which a sample shows to be frequent come last. Rows that share a column of their prefixes then compare
//! signatures, in which each column flips one bit. Two signatures differ in no more bits than their sets differ in
//! columns (Sandes, Teodoro and Melo, 2020), which rules out nearly all pairs that are not similar.

use rayon::prelude::*;

use super::prefix_table::{Lookup, PrefixTable, hash};
use crate::platform::aligned::AlignedBuf;
use crate::platform::isa::{Level, compiled_for};
use crate::platform::prefetch::prefetch;
use crate::types::{Cancellation, Decimal, Pairs, SparseBatch};

/// One row in this many is sampled.
const SAMPLE_ONE_IN: usize = 16;
/// A column is frequent if the sample has it so often.
const FREQUENT: u8 = 4;
/// Bits of a signature for each column in which similar sets may differ. With fewer, too many flips would cancel.
const BITS_PER_DIFFERENCE: usize = 4;
/// Words of a signature that are compared at once, and the fewest that it has.
const STEP_WORDS: usize = 4;
/// 2⁶⁴/φ, for Fibonacci hashing.
const HASH_FACTOR: u64 = 0x9E37_79B9_7F4A_7C15;
/// Rows of one task.
const ROWS_PER_TASK: usize = 256;
/// A threshold of 1, in the units of a [`Decimal`].
const ONE: u64 = 10_000;

/// The threshold, in ten-thousandths.
#[derive(Clone, Copy)]
struct AtLeast(u64);

impl AtLeast {
    fn prefix_len(self, size: usize) -> usize {
        let min_shared = (size as u64 * self.0).div_ceil(ONE) as usize;
        (size + 1 - min_shared).min(size)
    }

    /// Whether two sets with `sizes` elements in total reach the threshold if they differ in `differing` elements.
    #[inline(always)]
    fn allows(self, differing: usize, sizes: usize) -> bool {
        differing as u64 * (ONE + self.0) <= sizes as u64 * (ONE - self.0)
    }

    /// A power of two, so that a longer signature folds into a shorter one.
    fn signature_words(self, size: usize) -> usize {
        let differing = (2 * size as u64 * (ONE - self.0) / (ONE + self.0)) as usize;
        (BITS_PER_DIFFERENCE * differing / 64 + 1).next_power_of_two().max(STEP_WORDS)
    }
}

/// How often a sample has each column, by its hash.
struct Frequencies(Vec<u8>);

impl Frequencies {
    fn of(rows: &SparseBatch<'_>) -> Self {
        let len = 2 * rows.nnz() / SAMPLE_ONE_IN + 1;
        let mut counts = vec![0_u8; len];
        for row in (0..rows.rows()).filter(|&row| hash(row as u32, SAMPLE_ONE_IN) == 0) {
            for &column in rows.row(row).0 {
                let count = &mut counts[hash(column, len) as usize];
                *count = count.saturating_add(1);
            }
        }
        Self(counts)
    }

    /// Fills `prefix` with the first columns of a set: the rare ones in their own order, then the others by frequency.
    fn write_prefix(&self, columns: &[u32], prefix: &mut [u32]) {
        let count = |column: u32| self.0[hash(column, self.0.len()) as usize];
        let mut len = 0;
        for &column in columns {
            let Some(next) = prefix.get_mut(len) else { return };
            *next = column;
            len += usize::from(count(column) < FREQUENT);
        }

        let missing = prefix.len() - len;
        if missing > 0 {
            let keys = columns.iter().map(|&column| u64::from(count(column)) << 32 | u64::from(column));
            let mut frequent: Vec<u64> = keys.filter(|key| key >> 32 >= FREQUENT.into()).collect();
            frequent.select_nth_unstable(missing - 1);
            for (next, key) in prefix[len..].iter_mut().zip(frequent) {
                *next = key as u32;
            }
        }
    }
}

/// A slice for each row.
struct RowSlices<T> {
    starts: Vec<usize>,
    items: AlignedBuf<T>,
}

impl<T: bytemuck::Pod + Send> RowSlices<T> {
    /// `fill` is given the columns of a row, and `len(columns)` zeros.
    fn of(
        rows: &SparseBatch<'_>,
        len: impl Fn(usize) -> usize,
        fill: impl Fn(&[u32], &mut [T]) + Sync,
        cancellation: &Cancellation,
    ) -> Self {
        let mut starts = vec![0; rows.rows() + 1];
        for row in 0..rows.rows() {
            starts[row + 1] = starts[row] + len(rows.row(row).0.len());
        }

        let mut items = AlignedBuf::zeroed(starts[rows.rows()]);
        let mut rest = &mut items[..];
        let slices: Vec<_> =
            starts.windows(2).filter_map(|row| rest.split_off_mut(..row[1] - row[0])).collect();
        slices.into_par_iter().enumerate().with_min_len(ROWS_PER_TASK).for_each(|(row, slice)| {
            if !cancellation.is_cancelled() {
                fill(rows.row(row).0, slice);
            }
        });
        Self { starts, items }
    }

    #[inline(always)]
    fn row(&self, row: usize) -> &[T] {
        self.rows()(row)
    }

    #[inline(always)]
    fn rows<'a>(&'a self) -> impl Fn(usize) -> &'a [T] {
        let starts = &self.starts[..];
        let items = &self.items[..];
        move |row| &items[starts[row]..starts[row + 1]]
    }
}

/// The prefix and the signature of each row.
struct Sketches {
    prefixes: RowSlices<u32>,
    signatures: RowSlices<u64>,
}

fn write_signature(columns: &[u32], signature: &mut [u64]) {
    let last_word = signature.len() - 1;
    for &column in columns {
        let hash = u64::from(column).wrapping_mul(HASH_FACTOR);
        signature[(hash >> 32) as usize & last_word] ^= 1 << (hash >> 58);
    }
}

/// The Hamming distance of two signatures, with the longer one folded to the length of the shorter.
#[inline(always)]
fn differing_bits(a: &[u64], b: &[u64]) -> usize {
    let (short, long) = if a.len() <= b.len() { (a, b) } else { (b, a) };
    let short = short.as_chunks::<STEP_WORDS>().0;
    let long = long.as_chunks::<STEP_WORDS>().0;

    let mut count = 0;
    for (mut at, mut words) in short.iter().copied().enumerate() {
        while let Some(others) = long.get(at) {
            for (word, other) in words.iter_mut().zip(others) {
                *word ^= other;
            }
            at += short.len();
        }
        count += words.iter().map(|word| word.count_ones() as usize).sum::<usize>();
    }
    count
}

pub(super) struct SignatureFilter<'a> {
    pairs: Pairs<'a>,
    at_least: AtLeast,
    right: Sketches,
    /// `None` in a self-join.
    left: Option<Sketches>,
    table: PrefixTable,
}

/// Buffers for probing, and counts of the work done.
#[derive(Default)]
pub(super) struct SignatureProbe {
    pub(super) lookup: Lookup,
    pub(super) signatures: usize,
}

impl<'a> SignatureFilter<'a> {
    pub(super) fn new(
        level: Level,
        pairs: &Pairs<'a>,
        at_least: Decimal,
        cancellation: &Cancellation,
    ) -> Self {
        let at_least = AtLeast(at_least.ten_thousandths() as u64);
        let frequencies = Frequencies::of(pairs.right());
        let prefix = |columns: &[u32], prefix: &mut [u32]| frequencies.write_prefix(columns, prefix);
        let signature = |columns: &[u32], words: &mut [u64]| {
            compiled_for(
                Some(level),
                #[inline(always)]
                || write_signature(columns, words),
            )
        };
        let sketches = |rows| Sketches {
            prefixes: RowSlices::of(rows, |size| at_least.prefix_len(size), prefix, cancellation),
            signatures: RowSlices::of(rows, |size| at_least.signature_words(size), signature, cancellation),
        };

        let left = (!pairs.is_triangle()).then(|| sketches(pairs.left()));
        let right = sketches(pairs.right());
        let table = PrefixTable::new(&right.prefixes.items, &right.prefixes.starts, cancellation);
        Self { pairs: *pairs, at_least, right, left, table }
    }

    /// The right rows that may reach the threshold with left row `i`, each once, in no particular order.
    pub(super) fn candidates<'p>(&self, level: Level, probe: &'p mut SignatureProbe, i: usize) -> &'p [u32] {
        let left = self.left.as_ref().unwrap_or(&self.right);
        let candidates =
            self.table.sharing_rows(&mut probe.lookup, left.prefixes.row(i), self.pairs.first_partner(i));

        let size = self.pairs.left().row(i).0.len();
        let signature = left.signatures.row(i);
        let starts = self.pairs.right().indptr();
        let signatures = self.right.signatures.rows();
        for &j in candidates.iter() {
            prefetch(signatures(j as usize), 0);
        }

        // Keep those whose size and signature both allow the threshold.
        let mut kept = 0;
        compiled_for(
            Some(level),
            #[inline(always)]
            || {
                for at in 0..candidates.len() {
                    let j = candidates[at] as usize;
                    let other = starts[j + 1] - starts[j];
                    candidates[kept] = j as u32;
                    kept += usize::from(
                        self.at_least.allows(size.abs_diff(other), size + other)
                            && self.at_least.allows(differing_bits(signature, signatures(j)), size + other),
                    );
                }
            },
        );

        probe.signatures += candidates.len();
        &candidates[..kept]
    }
}
