//! Joins of sparse rows. The device lists the pairs that may reach the threshold, and the CPU decides and scores them.
//!
//! For the Jaccard index, rows are bit sets and the list is exact. For the cosine, they are unit vectors rounded to
//! bytes. Wide rows are folded first: columns are hashed into buckets, and a bucket holds the norm of its values. By
//! the Cauchy–Schwarz inequality, folding never lowers a cosine.

use rayon::prelude::*;
use tensor_shaders::sparse_join::MOST_COLUMNS;

use super::device::Gpu;
use super::device::fault::Fault;
use super::level::host_level;
use super::pair_lists::unit_rows::{self, MIN_COSINE};
use super::pair_lists::{Chunk, PairLists, Rule, TileStrip, strips};
use super::rows::tile_rows::TileRows;
use crate::accelerator::{FOLDED_COLUMNS, is_folded};
use crate::run::Fallback;
use crate::sparse::reference::join::scored;
use crate::types::{Cancellation, Decimal, Pairs, ScoredPair, Similarity, SparseBatch};

/// Whether the device supports a join, and it has enough pairs.
pub(super) fn check_shape(
    least_pairs: u64,
    pairs: &Pairs<'_>,
    similarity: Similarity,
    at_least: Decimal,
) -> Result<(), Fallback> {
    let dim = pairs.left().dim() as usize;
    let by_cosine = similarity == Similarity::Cosine;
    let least = if by_cosine { MIN_COSINE.ten_thousandths() } else { 1 };
    let can_filter = (least..=10_000).contains(&at_least.ten_thousandths());
    if !can_filter || (by_cosine && host_level().is_none()) {
        Err(Fallback::NoVersion)
    } else if dim > MOST_COLUMNS && !(by_cosine && is_folded(pairs)) {
        Err(Fallback::TooWide)
    } else if dim == 0 || pairs.count() < least_pairs.max(1) {
        Err(Fallback::TooFew)
    } else {
        Ok(())
    }
}

/// A join whose rows are on the device.
pub(super) struct DeviceSparseJoin<'a> {
    lists: PairLists<'a>,
    pairs: Pairs<'a>,
    similarity: Similarity,
    at_least: Decimal,
}

impl<'a> DeviceSparseJoin<'a> {
    pub(super) fn new(
        gpu: &'a Gpu,
        pairs: &Pairs<'a>,
        similarity: Similarity,
        at_least: Decimal,
        skip_empty_rows: bool,
    ) -> Result<Self, Fault> {
        let upload = |batch| match similarity {
            Similarity::Cosine => upload_directions(gpu, batch, is_folded(pairs), at_least),
            Similarity::Jaccard => upload_positions(gpu, batch, skip_empty_rows),
        };
        let left = upload(pairs.left())?;
        let right = if pairs.is_triangle() { None } else { Some(upload(pairs.right())?) };

        let rule = if similarity == Similarity::Cosine { Rule::Cosine } else { Rule::Jaccard(at_least) };
        let lists = PairLists::new(gpu, rule, left, right);
        Ok(Self { lists, pairs: *pairs, similarity, at_least })
    }

    /// The number of left rows done, and the pairs of those that no earlier call covered.
    pub(super) fn next_chunk(
        &mut self,
        cancellation: &Cancellation,
    ) -> Result<Option<(usize, Vec<ScoredPair>)>, Fault> {
        let Some(Chunk { end, pairs: listed }) = self.lists.next_chunk(cancellation)? else {
            return Ok(None);
        };

        let Self { pairs, similarity, at_least, .. } = *self;
        let decide = |&(i, j): &(u32, u32)| scored(&pairs, i as usize, j as usize, similarity, at_least);
        let found: Vec<_> = listed.par_iter().filter_map(decide).collect();
        if similarity == Similarity::Jaccard && found.len() < listed.len() {
            return Err(Fault::Mismatch("a pair below the threshold"));
        }
        Ok(Some((end, found)))
    }
}

fn upload_positions(
    gpu: &Gpu,
    batch: &SparseBatch<'_>,
    skip_empty_rows: bool,
) -> Result<Vec<TileStrip>, Fault> {
    let dim = batch.dim() as usize;
    strips(gpu, batch.rows(), TileRows::words_of_bits(dim), |rows| {
        let mut packed = TileRows::bits(rows.len(), dim, |row| batch.row(rows.start + row).0);
        if skip_empty_rows {
            // An empty row then counts as having one position, which it shares with no other.
            for info in &mut packed.infos {
                info.value = info.value.max(1);
            }
        }
        packed
    })
}

fn upload_directions(
    gpu: &Gpu,
    batch: &SparseBatch<'_>,
    is_folded: bool,
    at_least: Decimal,
) -> Result<Vec<TileStrip>, Fault> {
    let columns = if is_folded { FOLDED_COLUMNS } else { batch.dim() as usize };
    unit_rows::upload(gpu, batch.rows(), columns, |row, vector| {
        let (positions, values) = batch.row(row);
        let entries = positions.iter().zip(values).map(|(&at, &value)| (at, f64::from(value)));
        if is_folded {
            for (at, value) in entries {
                vector[bucket(at)] += value * value;
            }
            for square in vector {
                *square = square.sqrt();
            }
        } else {
            for (at, value) in entries {
                vector[at as usize] = value;
            }
        }
        at_least
    })
}

/// Fibonacci hashing, which also spreads columns that are a power of two apart.
const fn bucket(column: u32) -> usize {
    (column.wrapping_mul(0x9e37_79b1) >> (u32::BITS - FOLDED_COLUMNS.ilog2())) as usize
}
