//! Sets as bit planes: blocks of 512 rows of similar size, with one plane for each column.

use rayon::prelude::*;

use crate::exact::SetThreshold;
use crate::platform::isa::{Level, compiled_for};
use crate::platform::prefetch::prefetch_all;
use crate::simd::bit_count::{count_ones, word_of};
use crate::simd::plane::Plane;
use crate::sparse::columns::Vocabulary;
use crate::types::helpers::buckets::Buckets;
use crate::types::{BitView, Cancellation, SparseBatch};

/// Rows are sorted by size within segments of at most this many blocks, which are gathered from the cache.
const SEGMENT_BLOCKS: usize = 128;
/// The most that compact planes take for each entry of their rows.
const MAX_BYTES_PER_ENTRY: usize = 48;
/// A block with this many entries for each column gives every column its own plane.
const DENSE_ENTRIES_PER_COLUMN: usize = 4;
/// How many sets ahead a block prefetches while it is built.
const PREFETCH_SETS: usize = 8;
/// 2³²/φ, whose multiples spread evenly.
const GOLDEN_RATIO_U32: u32 = 0x9E37_79B9;

/// Setting the bit of one entry.
const BUILD_ENTRY_NS: f64 = 3.0;
/// Sorting one row into its block.
const BUILD_ROW_NS: f64 = 20.0;
/// One query's visit to a block, besides its planes.
const COUNT_BLOCK_NS: f64 = 20.0;
/// Adding one plane to the counts.
const COUNT_PLANE_NS: f64 = 1.3;

pub(crate) struct Planes {
    pub(super) rows: usize,
    /// The column after the last, which no row has.
    pub(super) padding: u32,
    /// In an order that mixes the sizes, so that a query soon meets some rows that are near.
    pub(super) blocks: Vec<PlaneBlock>,
}

#[derive(Clone, Copy, Default)]
pub(super) struct Member {
    pub(super) row: u32,
    pub(super) size: u32,
}

pub(super) struct PlaneBlock {
    /// In ascending order of size; at least one.
    pub(super) members: Vec<Member>,
    pub(super) last_row: u32,
    pub(super) planes: Vec<Plane>,
    /// The plane of each column, where the columns that no member has share one. Without it, each has its own.
    pub(super) slots: Option<Vec<u16>>,
}

impl Planes {
    /// The most columns of sparse rows.
    pub(crate) const MAX_COLUMNS: usize = u16::MAX as usize;
    /// The most elements of a query.
    pub(crate) const MAX_QUERY_LEN: usize = SetThreshold::UNION_LIMIT / 2;

    /// Whether the planes of sparse rows take at most [`MAX_BYTES_PER_ENTRY`], supposing that columns are spread
    /// evenly.
    pub(crate) fn are_compact(rows: &SparseBatch<'_>, vocabulary: &Vocabulary) -> bool {
        let blocks = rows.rows().div_ceil(Plane::ROWS);
        let bytes =
            |&count: &u32| size_of::<u16>() * blocks + size_of::<Plane>() * blocks.min(count as usize);
        vocabulary.len() <= Self::MAX_COLUMNS
            && vocabulary.counts.iter().map(bytes).sum::<usize>() <= MAX_BYTES_PER_ENTRY * rows.nnz()
    }

    /// Rough nanoseconds of [`of_sparse`](Self::of_sparse).
    pub(crate) fn building_ns(rows: &SparseBatch<'_>) -> f64 {
        BUILD_ENTRY_NS * rows.nnz() as f64 + BUILD_ROW_NS * rows.rows() as f64
    }

    /// Rough nanoseconds for a query of `len` elements against this many rows.
    pub(crate) fn counting_ns(rows: usize, len: f64) -> f64 {
        rows.div_ceil(Plane::ROWS) as f64 * (COUNT_BLOCK_NS + COUNT_PLANE_NS * len)
    }

    /// Bytes in memory.
    pub(crate) fn bytes(&self) -> usize {
        let bytes = |PlaneBlock { members, planes, slots, .. }: &PlaneBlock| {
            size_of_val(&members[..]) + size_of_val(&planes[..]) + slots.as_deref().map_or(0, size_of_val)
        };
        self.blocks.iter().map(bytes).sum()
    }

    /// The vocabulary must be within [`MAX_COLUMNS`](Self::MAX_COLUMNS).
    pub(crate) fn of_sparse(
        rows: &SparseBatch<'_>,
        vocabulary: &Vocabulary,
        triangle: bool,
        cancellation: &Cancellation,
    ) -> Self {
        let entries = vocabulary.entries(rows);
        let starts = rows.indptr();
        let columns = vocabulary.len();
        let row = |row: usize| &entries[starts[row]..starts[row + 1]];
        let block = |members: &[Member]| {
            let sets: Vec<_> = members.iter().map(|member| row(member.row as usize)).collect();
            PlaneBlock::of_sparse(members, &sets, columns)
        };
        Self::new(rows.rows(), columns, triangle, &|at| row(at).len() as u32, &block, cancellation)
    }

    pub(crate) fn of_bits(
        level: Option<Level>,
        rows: BitView<'_>,
        triangle: bool,
        cancellation: &Cancellation,
    ) -> Self {
        let size = |row| {
            compiled_for(
                level,
                #[inline(always)]
                || count_ones(rows.row(row)),
            )
        };
        let block = |members: &[Member]| {
            compiled_for(
                level,
                #[inline(always)]
                || PlaneBlock::of_bits(members, rows),
            )
        };
        Self::new(rows.rows(), 8 * rows.width(), triangle, &size, &block, cancellation)
    }

    fn new(
        rows: usize,
        columns: usize,
        triangle: bool,
        size: &(dyn Fn(usize) -> u32 + Sync),
        block: &(dyn Fn(&[Member]) -> PlaneBlock + Sync),
        cancellation: &Cancellation,
    ) -> Self {
        // A self-join skips the segments before a row's own, so it gains from having several.
        let blocks = if triangle { (2 * rows / Plane::ROWS).isqrt() } else { SEGMENT_BLOCKS };
        let segment = blocks.clamp(1, SEGMENT_BLOCKS) * Plane::ROWS;

        let of_segment = |first: usize| -> Vec<PlaneBlock> {
            let sizes: Vec<u32> = (first..rows).take(segment).map(size).collect();
            by_size(first as u32, &sizes)
                .par_chunks(Plane::ROWS)
                .filter(|_| !cancellation.is_cancelled())
                .map(block)
                .collect()
        };
        let segments: Vec<_> = (0..rows)
            .into_par_iter()
            .step_by(segment)
            .filter(|_| !cancellation.is_cancelled())
            .map(of_segment)
            .collect();

        // Mix the sizes, beginning with a middle one.
        let mut blocks: Vec<_> = segments.into_iter().flatten().enumerate().collect();
        let middle = blocks.len().min(SEGMENT_BLOCKS) / 2;
        blocks
            .sort_unstable_by_key(|(at, _)| (at.wrapping_sub(middle) as u32).wrapping_mul(GOLDEN_RATIO_U32));
        Self { rows, padding: columns as u32, blocks: blocks.into_iter().map(|(_, block)| block).collect() }
    }
}

/// Consecutive rows in ascending order of size, by a counting sort.
fn by_size(first_row: u32, sizes: &[u32]) -> Vec<Member> {
    let largest = sizes.iter().copied().max().unwrap_or(0);
    let mut buckets = Buckets::of_keys(largest as usize + 1, sizes.iter().copied());
    let mut members = vec![Member::default(); sizes.len()];
    for (&size, row) in sizes.iter().zip(first_row..) {
        members[buckets.place(size)] = Member { row, size };
    }
    members
}

impl PlaneBlock {
    fn new(members: &[Member], planes: Vec<Plane>, slots: Option<Vec<u16>>) -> Self {
        let last_row = members.iter().map(|member| member.row).max().unwrap_or(0);
        Self { members: members.to_vec(), last_row, planes, slots }
    }

    fn of_sparse(members: &[Member], sets: &[&[u32]], columns: usize) -> Self {
        let fetched = sets.iter().enumerate().map(|(at, &set)| {
            if let Some(ahead) = sets.get(at + PREFETCH_SETS) {
                prefetch_all(ahead);
            }
            set
        });
        let entries: usize = sets.iter().map(|set| set.len()).sum();
        if DENSE_ENTRIES_PER_COLUMN * columns <= entries {
            let planes = set_bits(fetched, columns + 1, |column| column as usize);
            return Self::new(members, planes, None);
        }

        // Number the columns that occur from 1. The others share the empty plane 0.
        let mut slots = vec![0_u16; columns + 1];
        fetched.flatten().for_each(|&column| slots[column as usize] = 1);
        let mut used = 0;
        for slot in &mut slots {
            used += *slot;
            *slot *= used;
        }
        let planes =
            set_bits(sets.iter().copied(), usize::from(used) + 1, |column| slots[column as usize].into());
        Self::new(members, planes, Some(slots))
    }

    #[inline(always)]
    fn of_bits(members: &[Member], rows: BitView<'_>) -> Self {
        let mut planes = vec![Plane::ZERO; 64 * rows.width().div_ceil(8) + 1];
        let squares = planes.as_chunks_mut::<64>().0;
        let mut sets: [&[u8]; Plane::ROWS] = [&[]; _];
        for (set, member) in sets.iter_mut().zip(members) {
            *set = rows.row(member.row as usize);
            prefetch_all(set);
        }

        // Copy the rows into squares of 64 rows by 64 columns, whose transposes are the planes.
        for at in 0..64 {
            for (word, square) in squares.iter_mut().enumerate() {
                for (lane, bits) in square[at].0.iter_mut().enumerate() {
                    *bits = sets[64 * lane + at].get(8 * word..).map_or(0, word_of);
                }
            }
        }
        for square in squares {
            transpose(square);
        }
        Self::new(members, planes, None)
    }
}

/// `count` planes, with each set's bit in the `slot` of each of its columns.
fn set_bits<'a>(
    sets: impl Iterator<Item = &'a [u32]>,
    count: usize,
    slot: impl Fn(u32) -> usize,
) -> Vec<Plane> {
    let mut planes = vec![Plane::ZERO; count];
    for (at, set) in sets.enumerate() {
        for &column in set {
            planes[slot(column)].0[at / 64 % 8] |= 1 << (at % 64);
        }
    }
    planes
}

/// Transposes eight squares of 64 × 64 bits, one in each lane, by exchanging ever smaller quadrants.
#[inline(always)]
fn transpose(square: &mut [Plane; 64]) {
    for half in [32, 16, 8, 4, 2, 1] {
        let low_halves = u64::MAX / ((1 << half) + 1);
        for pair in 0..32 {
            let at = pair + (pair & !(half - 1));
            let mut upper = square[at];
            let mut lower = square[at + half];
            for (upper, lower) in upper.0.iter_mut().zip(&mut lower.0) {
                let differing = (*upper >> half ^ *lower) & low_halves;
                *upper ^= differing << half;
                *lower ^= differing;
            }
            square[at] = upper;
            square[at + half] = lower;
        }
    }
}
