//! Codes rows as ranks and integer magnitudes, in ascending rank.

use std::borrow::Cow;
use std::ops::Range;

use rayon::prelude::*;

use super::ranks::{Ranks, UNSHARED};
use crate::exact::ExactRows;
use crate::platform::aligned::AlignedBuf;
use crate::platform::isa::Level;
use crate::simd::vectors::count_lower;
use crate::simd::{IntegerSimd, with_narrow_integers};
use crate::types::sparse::sparse_score::magnitude;
use crate::types::{Cancellation, Similarity};

/// More than any magnitude.
pub(super) const MAGNITUDES: u32 = 1 << 12;
/// The length of a row before rounding, which makes its mass about 2²⁴.
const LENGTH: f64 = (MAGNITUDES - 2) as f64;
/// More than the relative error of two norms, which are f64 sums of fewer than 2³² terms.
const NORM_ERROR: f64 = 1e-6;

const ROWS_PER_TASK: usize = 1_024;
/// Rows up to this length are sorted by counting the lower entries, which takes no unpredictable branch.
const SHORT_ROW: usize = 128;

/// The dot product that two coded rows reach if their cosine has at least this magnitude.
pub(crate) fn cutoff_of_cosine(cosine: f64) -> u32 {
    (cosine * LENGTH * LENGTH * (1.0 - NORM_ERROR)) as u32
}

/// A rank above a magnitude.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, bytemuck::Zeroable, bytemuck::Pod)]
#[repr(transparent)]
pub(super) struct CodedEntry(u32);

impl CodedEntry {
    /// Holds the place of a column that is unshared, or merged with another.
    const EMPTY: Self = Self(0);

    #[inline(always)]
    fn new(rank: u32, magnitude: f64) -> Self {
        let rounded_up = (magnitude as u32 + 1).min(MAGNITUDES - 1);
        if rank == UNSHARED { Self::EMPTY } else { Self(rank * MAGNITUDES + rounded_up) }
    }

    #[inline(always)]
    pub(super) const fn rank(self) -> u32 {
        self.0 / MAGNITUDES
    }

    #[inline(always)]
    pub(super) const fn magnitude(self) -> u32 {
        self.0 % MAGNITUDES
    }

    #[inline(always)]
    pub(super) const fn mass(self) -> u32 {
        self.magnitude() * self.magnitude()
    }
}

#[inline(always)]
pub(super) fn mass_of(entries: &[CodedEntry]) -> u32 {
    entries.iter().map(|entry| entry.mass()).sum()
}

/// Consecutive rows of the caller's.
pub(super) struct SourceRows<'a> {
    indptr: &'a [usize],
    indices: &'a [u32],
    /// `None` for sets, whose values all count as 1.
    values: Option<Cow<'a, [f32]>>,
}

impl<'a> SourceRows<'a> {
    pub(super) fn new<B: ExactRows>(rows: &'a B, range: Range<usize>, similarity: Similarity) -> Self {
        let values = (similarity == Similarity::Cosine).then(|| rows.scaled_values());
        Self { indptr: &rows.indptr()[range.start..=range.end], indices: rows.indices(), values }
    }

    pub(super) const fn len(&self) -> usize {
        self.indptr.len() - 1
    }

    /// Those of all entries.
    pub(super) fn columns(&self) -> &'a [u32] {
        &self.indices[self.indptr[0]..self.indptr[self.len()]]
    }

    fn range(&self, row: u32) -> Range<usize> {
        self.indptr[row as usize]..self.indptr[row as usize + 1]
    }

    /// Codes a row in the order of its columns.
    #[inline(always)]
    fn code(&self, row: u32, ranks: &Ranks, coded: &mut [CodedEntry]) {
        let columns = &self.indices[self.range(row)];
        if let Some(values) = &self.values {
            let values = &values[self.range(row)];
            let factor = LENGTH / magnitude(values);
            for ((entry, &column), value) in coded.iter_mut().zip(columns).zip(values) {
                *entry = CodedEntry::new(ranks.of(column), f64::from(value.abs()) * factor);
            }
        } else {
            let magnitude = LENGTH / (columns.len() as f64).sqrt();
            for (entry, &column) in coded.iter_mut().zip(columns) {
                *entry = CodedEntry::new(ranks.of(column), magnitude);
            }
        }
    }
}

pub(super) struct CodedRows {
    /// Where each row starts, and where the last one ends.
    pub(super) starts: Vec<u32>,
    pub(super) entries: AlignedBuf<CodedEntry>,
    pub(super) max_mass: u32,
}

impl CodedRows {
    pub(super) fn new(
        level: Option<Level>,
        source: &SourceRows<'_>,
        rows: &[u32],
        ranks: &Ranks,
        cancellation: &Cancellation,
    ) -> Self {
        let mut starts = Vec::with_capacity(rows.len() + 1);
        let mut len = 0;
        for &row in rows {
            starts.push(len as u32);
            len += source.range(row).len();
        }
        starts.push(len as u32);

        let mut entries = AlignedBuf::zeroed(len);
        let mut rest = &mut entries[..];
        let mut tasks = Vec::new();
        for (first, rows) in (0..).step_by(ROWS_PER_TASK).zip(rows.chunks(ROWS_PER_TASK)) {
            let part;
            (part, rest) = rest.split_at_mut((starts[first + rows.len()] - starts[first]) as usize);
            tasks.push((rows, part));
        }

        let tasks = tasks.into_par_iter().filter(|_| !cancellation.is_cancelled());
        let masses = tasks.map(|(rows, part)| {
            with_narrow_integers!(level, |simd| code_rows(simd, source, rows, ranks, part))
        });
        let max_mass = masses.max().unwrap_or(0);
        Self { starts, entries, max_mass }
    }

    pub(super) const fn len(&self) -> usize {
        self.starts.len() - 1
    }

    pub(super) fn row(&self, row: usize) -> &[CodedEntry] {
        &self.entries[self.starts[row] as usize..self.starts[row + 1] as usize]
    }
}

/// Fills `entries`, which must be empty ones, and returns the greatest mass of a row.
#[inline(always)]
fn code_rows<S: IntegerSimd>(
    simd: S,
    source: &SourceRows<'_>,
    rows: &[u32],
    ranks: &Ranks,
    mut entries: &mut [CodedEntry],
) -> u32 {
    let mut unsorted = [CodedEntry::EMPTY; SHORT_ROW];
    // Vectors compare signed words.
    let can_count = ranks.count() <= Ranks::MAX_COUNT / 2 && !ranks.are_merged;
    let mut max_mass = 0;
    for &row in rows {
        let coded;
        (coded, entries) = entries.split_at_mut(source.range(row).len());
        if can_count && coded.len() <= SHORT_ROW {
            source.code(row, ranks, &mut unsorted);
            sort_by_counting(simd, &unsorted, coded);
        } else {
            source.code(row, ranks, coded);
            coded.sort_unstable();
            if ranks.are_merged {
                merge_equal_ranks(coded);
            }
        }
        max_mass = max_mass.max(mass_of(coded));
    }
    max_mass
}

/// Sorts as many entries as `sorted` holds. Only empty ones are equal, and their places are empty already.
#[inline(always)]
fn sort_by_counting<S: IntegerSimd>(simd: S, unsorted: &[CodedEntry; SHORT_ROW], sorted: &mut [CodedEntry]) {
    let keys: &[i32] = bytemuck::cast_slice(unsorted);
    for (some, entries) in keys.as_chunks().0.iter().zip(unsorted[..sorted.len()].chunks(16)) {
        let places = count_lower(simd, &keys[..sorted.len()], some);
        for (&entry, place) in entries.iter().zip(places) {
            sorted[place as usize] = entry;
        }
    }
}

fn merge_equal_ranks(row: &mut [CodedEntry]) {
    for equal in row.chunk_by_mut(|a, b| a.rank() == b.rank()).filter(|equal| equal.len() > 1) {
        let mass: f64 = equal.iter().map(|entry| f64::from(entry.mass())).sum();
        equal[0] = CodedEntry::new(equal[0].rank(), mass.sqrt());
        equal[1..].fill(CodedEntry::EMPTY);
    }
    row.sort_unstable();
}
