//! Finds large groups of equal rows, such as rows of zeros. No filter can tell them apart, but ties go to the lower
//! row, so all but the first `k` of a group can be left out of a search.

use crate::coding::sample;
use crate::types::{Cancellation, RowMask, SearchRows, SearchSpec};

/// A group that has a hundredth of the rows is nearly always drawn three times.
const SAMPLE_ROWS: usize = 512;
const MIN_DRAWS: usize = 3;
/// The sample has at most one row in this many.
const MIN_ROWS_PER_DRAW: usize = 16;
/// A mask is made only if it leaves out more than one row in this many.
const MAX_ROWS_PER_COPY: usize = 512;

/// The rows of each group, in ascending order.
#[derive(Debug)]
pub(super) struct Copies(Vec<Vec<u32>>);

impl Copies {
    /// Reads only a sample, unless that has such a group.
    pub(super) fn find(rows: SearchRows<'_>, cancellation: &Cancellation) -> Option<Self> {
        let frequent: Vec<_> =
            frequent_rows(rows).into_iter().map(|row| (hash_of_middle(rows, row), row)).collect();

        let mut groups = vec![Vec::new(); frequent.len()];
        for row in 0..rows.rows() {
            if frequent.is_empty() || cancellation.is_cancelled() {
                break;
            }
            let own = hash_of_middle(rows, row);
            let group =
                frequent.iter().position(|&(hash, other)| hash == own && rows.are_identical(row, other));
            if let Some(group) = group {
                groups[group].push(row as u32);
            }
        }

        if cancellation.is_cancelled() {
            return None;
        }
        Some(Self(groups))
    }

    /// The rows that the search allows, without the surplus copies; `None` if there are hardly any.
    pub(super) fn thinned(&self, rows: usize, spec: &SearchSpec<'_>) -> Option<RowMask> {
        let k = spec.goal.k?;
        let has_surplus = self.0.iter().any(|group| group.len().saturating_sub(k) > rows / MAX_ROWS_PER_COPY);
        if !has_surplus {
            return None;
        }

        let mut mask = spec.only.cloned().unwrap_or_else(|| RowMask::from_fn(rows, |_| true));
        for group in &self.0 {
            let allowed = group.iter().filter(|&&row| spec.allows(row as usize));
            for &row in allowed.skip(k) {
                mask.forbid(row as usize);
            }
        }
        Some(mask)
    }
}

/// One row of each group that a sample draws at least [`MIN_DRAWS`] times.
fn frequent_rows(rows: SearchRows<'_>) -> Vec<usize> {
    let draws = SAMPLE_ROWS.min(rows.rows() / MIN_ROWS_PER_DRAW);
    let drawn = (0..draws).map(|index| sample::nth(rows.rows(), index));
    let mut drawn: Vec<_> = drawn.map(|row| (hash(rows.stored(row)), row)).collect();
    drawn.sort_unstable();

    let groups = drawn.chunk_by(|a, b| a.0 == b.0 && rows.are_identical(a.1, b.1));
    groups.filter(|group| group.len() >= MIN_DRAWS).map(|group| group[0].1).collect()
}

/// The middle of a row tells it from most others, and is one cache line.
fn hash_of_middle(rows: SearchRows<'_>, row: usize) -> u32 {
    let bytes = rows.stored(row);
    let middle_line = bytes.chunks(64).nth(bytes.len() / 128);
    hash(middle_line.unwrap_or_default())
}

/// It ignores the sign bits, so that zeros of both signs are alike.
fn hash(bytes: &[u8]) -> u32 {
    let words = bytes.as_chunks().0.iter().map(|&word| u32::from_le_bytes(word) & 0x7FFF_7FFF);
    words
        .zip(0_u32..)
        .fold(0, |sum, (word, at)| sum.wrapping_add((word ^ word >> 15).wrapping_mul(at << 1 | 1)))
}
