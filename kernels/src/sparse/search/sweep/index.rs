//! The rows as the sweep reads them: each value in 16 or 8 bits, relative to the greatest magnitude in its column.

use std::ops::Range;

use bytemuck::{Pod, Zeroable};
use rayon::prelude::*;

use super::super::corpus::SparseCorpus;
use super::lengths::RowLengths;
use super::{GROUP, SEGMENT};
use crate::platform::aligned::AlignedBuf;
use crate::types::helpers::buckets::{Buckets, Scatter};
use crate::types::{Cancellation, KernelError};

/// The code of a column's greatest magnitude in a posting.
pub(super) const POSTING_STEPS: f64 = 32_767.0;
/// Stands in for a smaller greatest magnitude, whose scale would not fit an f32.
pub(super) const TINY: f64 = 1e-33;
/// The code of the greatest norm.
pub(super) const NORM_STEPS: f64 = 127.0;
/// Postings that are added in one step.
pub(super) const POSTINGS_PER_STEP: usize = 4;
/// A common column is in more than one of this many rows, and in at least [`MIN_COMMON_ROWS`].
const COMMON_ONE_IN: usize = 20;
const MIN_COMMON_ROWS: usize = SEGMENT / 32;
/// A column is rare if it has at most one entry for this many segments.
const RARE_SEGMENTS_PER_ENTRY: usize = 4;

/// Whether a column that this many rows have is faster as a byte for each row than as postings.
pub(in crate::sparse::search) const fn is_common(count: usize, rows: usize) -> bool {
    count > rows / COMMON_ONE_IN && count >= MIN_COMMON_ROWS
}

/// A 16-bit code above a row of a segment.
#[derive(Clone, Copy, Default, Zeroable, Pod)]
#[repr(transparent)]
pub(super) struct SweepPosting(i32);

impl SweepPosting {
    /// The factor that leaves a code as it is.
    pub(super) const ONE: f64 = (1 << 30) as f64;

    #[inline(always)]
    fn new(row: usize, code: i16) -> Self {
        Self(i32::from(code) << 16 | i32::from((row % SEGMENT) as u16))
    }

    #[inline(always)]
    pub(super) const fn row(self) -> usize {
        self.0 as usize % SEGMENT
    }

    #[inline(always)]
    fn code(self) -> f64 {
        (self.0 >> 16).into()
    }

    /// The row is not masked out, and raises the code by less than an eighth.
    #[inline(always)]
    pub(super) fn times(self, factor: i32) -> i16 {
        ((i64::from(self.0) * i64::from(factor)) >> 46) as i16
    }
}

/// A signed byte for each row of a group. The first 16 rows have the low bytes of the lanes and the others the high
/// bytes, so that none has to change lanes.
#[derive(Clone, Copy, Zeroable, Pod)]
#[repr(C, align(32))]
pub(super) struct ByteGroup([i8; GROUP]);

/// The spare cache line keeps the same rows of different columns out of the same cache set.
#[derive(Clone)]
#[repr(align(64))]
pub(super) struct ByteColumn(pub(super) [ByteGroup; SEGMENT / GROUP + 2]);

impl ByteColumn {
    const fn filled(code: i8) -> Self {
        Self([ByteGroup([code; GROUP]); _])
    }

    #[inline(always)]
    fn set(&mut self, row: usize, code: i8) {
        let is_second = (row % GROUP >= 16) == cfg!(target_endian = "little");
        self.0[row / GROUP].0[row % 16 * 2 + usize::from(is_second)] = code;
    }
}

#[derive(Clone, Copy)]
pub(super) struct SweepColumn {
    /// The code of a value of 1 in a posting.
    pub(super) scale: f32,
    /// Its list in each segment: see [`SweepIndex::common`].
    pub(super) list: u32,
}

pub(super) struct SweepSegment {
    pub(super) rows: Range<usize>,
    pub(super) lists: Buckets,
    /// With a step to spare at the end.
    pub(super) postings: Vec<SweepPosting>,
    pub(super) bytes: Vec<ByteColumn>,
    /// The norm of each row's common columns, in steps of `longest_common`, rounded up.
    pub(super) common_norms: Box<ByteColumn>,
    pub(super) longest_common: f64,
}

#[derive(Clone, Copy, Default)]
pub(super) struct RarePosting {
    pub(super) row: u32,
    pub(super) posting: SweepPosting,
}

pub(in crate::sparse::search) struct SweepIndex {
    /// Whether the rows are scaled to a norm of 1, for cosines.
    pub(super) is_normalised: bool,
    /// Whether any value is negative.
    pub(super) is_signed: bool,
    /// By number in the vocabulary.
    pub(super) columns: Vec<SweepColumn>,
    /// The lists that are stored as bytes. Earlier ones are postings, and the next stands for all rare columns.
    pub(super) common: Range<u32>,
    pub(super) segments: Vec<SweepSegment>,
    /// Columns that most segments lack have one list for all rows, so that memory stays linear in the entries.
    pub(super) rare_lists: Buckets,
    pub(super) rare_postings: Vec<RarePosting>,
    pub(super) lengths: RowLengths,
    /// The greatest norm of a row's common columns.
    pub(super) longest_common: f64,
}

/// The nearest integer, which must fit. Adding the constant leaves it in the low bits.
#[inline(always)]
pub(super) fn round(value: f64) -> i16 {
    (value + (3_u64 << 51) as f64).to_bits() as i16
}

impl SweepIndex {
    pub(in crate::sparse::search) fn new(
        corpus: &SparseCorpus<'_>,
        is_normalised: bool,
        cancellation: &Cancellation,
    ) -> Result<Self, KernelError> {
        let rows = corpus.rows().rows();
        let ranges: Vec<_> =
            (0..rows).step_by(SEGMENT).map(|first| first..rows.min(first + SEGMENT)).collect();

        let (lists, common) = assign_lists(&corpus.vocabulary.counts, rows);
        let mut index = Self {
            is_normalised,
            is_signed: corpus.is_signed(),
            columns: Vec::new(),
            common,
            segments: Vec::new(),
            rare_lists: Buckets::of_lens(&[]),
            rare_postings: Vec::new(),
            lengths: if is_normalised { RowLengths::NORMALISED } else { RowLengths::of(corpus) },
            longest_common: 0.0,
        };

        let greatest = index.greatest_magnitudes(corpus, &ranges, cancellation)?;
        let column = |(list, greatest)| SweepColumn {
            list,
            scale: (POSTING_STEPS / f64::from_bits(greatest).max(TINY)) as f32,
        };
        index.columns = lists.into_iter().zip(greatest).map(column).collect();

        index.add_rows(corpus, ranges, cancellation);
        cancellation.check()?;
        Ok(index)
    }

    /// Builds a segment for each range of rows, and then the lists of the rare columns.
    fn add_rows(
        &mut self,
        corpus: &SparseCorpus<'_>,
        ranges: Vec<Range<usize>>,
        cancellation: &Cancellation,
    ) {
        let common: Vec<_> =
            self.columns.iter().copied().filter(|column| self.common.contains(&column.list)).collect();
        let starts = corpus.rows().indptr();
        let max_entries = ranges.iter().map(|rows| starts[rows.end] - starts[rows.start]).max().unwrap_or(0);

        let ranges = ranges.into_par_iter().filter(|_| !cancellation.is_cancelled());
        let (segments, rare): (Vec<_>, Vec<_>) = ranges
            .map_init(
                || AlignedBuf::zeroed(max_entries + POSTINGS_PER_STEP),
                |buffer, rows| self.segment(corpus, rows, &common, buffer),
            )
            .unzip();
        self.longest_common = segments.iter().map(|segment| segment.longest_common).fold(0.0, f64::max);
        self.segments = segments;

        self.rare_lists =
            Buckets::of_keys(self.columns.len(), rare.iter().flatten().map(|&(column, _)| column));
        self.rare_postings = vec![RarePosting::default(); rare.iter().map(Vec::len).sum()];
        for (column, posting) in rare.into_iter().flatten() {
            self.rare_postings[self.rare_lists.place(column)] = posting;
        }
    }

    /// The byte of 0, and the steps from there to a column's greatest magnitude.
    pub(super) const fn byte_range(&self) -> (i8, f64) {
        if self.is_signed { (0, 127.0) } else { (i8::MIN, 255.0) }
    }

    /// A segment, and its entries in rare columns. `postings` is a buffer.
    fn segment(
        &self,
        corpus: &SparseCorpus<'_>,
        rows: Range<usize>,
        common: &[SweepColumn],
        postings: &mut [SweepPosting],
    ) -> (SweepSegment, Vec<(u32, RarePosting)>) {
        let starts = corpus.rows().indptr();
        let columns = &self.columns[..];
        let rare_list = self.common.end;
        let entries = &corpus.vocabulary.entries(corpus.rows())[starts[rows.start]..starts[rows.end]];
        let mut lists = Buckets::of_keys(
            rare_list as usize + 1,
            entries.iter().map(|&column| columns[column as usize].list),
        );

        let mut scatter = Scatter::new(postings);
        let mut rare = Vec::new();
        // Common columns become postings first: a branch on the kind of column would be unpredictable.
        self.for_each_entry(corpus, rows.clone(), |row, column, value| {
            let SweepColumn { scale, list } = columns[column as usize];
            let posting = SweepPosting::new(row, round(value * f64::from(scale)));
            scatter.put(lists.place(list), posting);
            if list == rare_list {
                rare.push((column, RarePosting { row: row as u32, posting }));
            }
        });
        drop(scatter);

        // Turn the postings of common columns into bytes, and keep the lists before them.
        let (zero, steps) = self.byte_range();
        let mut squares = vec![0.0; rows.len()];
        let mut bytes = vec![ByteColumn::filled(zero); common.len()];
        for (bytes, column) in bytes.iter_mut().zip(common) {
            let to_byte = steps / POSTING_STEPS;
            let to_value = f64::from(column.scale).recip();
            for posting in &postings[lists.range(column.list)] {
                bytes.set(posting.row(), zero.wrapping_add(round(posting.code() * to_byte) as i8));
                squares[posting.row()] += ((posting.code().abs() + 1.0) * to_value).powi(2);
            }
        }
        let postings = postings[..lists.range(self.common.start).start + POSTINGS_PER_STEP].to_vec();

        // Bound the norm of each row's common columns.
        let longest_common = squares.iter().copied().fold(f64::MIN_POSITIVE, f64::max).sqrt();
        let mut common_norms = Box::new(ByteColumn::filled(0));
        for (row, square) in squares.iter().enumerate() {
            common_norms.set(row, (square.sqrt() * (NORM_STEPS / longest_common) + 1.0) as i8);
        }
        (SweepSegment { rows, lists, postings, bytes, common_norms, longest_common }, rare)
    }

    /// The greatest magnitude in each column, as the bits of an f64.
    fn greatest_magnitudes(
        &self,
        corpus: &SparseCorpus<'_>,
        ranges: &[Range<usize>],
        cancellation: &Cancellation,
    ) -> Result<Vec<u64>, KernelError> {
        // Magnitudes are in the order of their bits.
        let mut greatest = vec![0_u64; corpus.vocabulary.len()];
        for range in ranges {
            cancellation.check()?;
            self.for_each_entry(corpus, range.clone(), |_, column, value| {
                greatest[column as usize] = greatest[column as usize].max(value.abs().to_bits());
            });
        }
        Ok(greatest)
    }

    /// Calls `visit(row, number of the column, value)`. The values of a long row are 0.
    #[inline(always)]
    fn for_each_entry(
        &self,
        corpus: &SparseCorpus<'_>,
        rows: Range<usize>,
        mut visit: impl FnMut(usize, u32, f64),
    ) {
        let batch = corpus.rows();
        let norms = &corpus.norms().of_rows;
        let columns = corpus.vocabulary.entries(batch);
        for row in rows {
            let scale = if self.is_normalised {
                norms[row].recip()
            } else if self.lengths.is_long(row as u32) {
                0.0
            } else {
                1.0
            };
            for (&column, &value) in columns[batch.indptr()[row]..].iter().zip(batch.row(row).1) {
                visit(row, column, f64::from(value) * scale);
            }
        }
    }
}

/// The list of each column, and those of the common columns.
fn assign_lists(counts: &[u32], rows: usize) -> (Vec<u32>, Range<u32>) {
    let is_common = |count: u32| is_common(count as usize, rows);
    let has_postings =
        |count: u32| !is_common(count) && RARE_SEGMENTS_PER_ENTRY * count as usize > rows / SEGMENT;
    let start = counts.iter().filter(|&&count| has_postings(count)).count() as u32;
    let common = start..start + counts.iter().filter(|&&count| is_common(count)).count() as u32;

    let mut next_postings = 0..start;
    let mut next_bytes = common.clone();
    let list = |&count: &u32| match count {
        _ if has_postings(count) => next_postings.next(),
        _ if is_common(count) => next_bytes.next(),
        _ => None,
    };
    let lists = counts.iter().map(list).map(|list| list.unwrap_or(common.end)).collect();
    (lists, common)
}
